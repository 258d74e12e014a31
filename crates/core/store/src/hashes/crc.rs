//! The CRC-32C of a concatenation, from the CRCs of its parts.
//!
//! A CRC is a polynomial over GF(2). Appending `n` bytes multiplies it by x^(8n) and adds their own CRC, modulo the
//! generator. Polynomials are reflected here, as in the CRC itself: the highest bit is the constant term.

const GENERATOR: u32 = 0x82f6_3b78;
const ONE: u32 = 1 << 31;

/// `POWERS[k][d]` is x^(8 · d · 256^k).
static POWERS: [[u32; 256]; 4] = {
    let mut powers = [[ONE; 256]; 4];
    let (mut base, mut at) = (ONE >> 8, 0);
    while at < powers.len() {
        let mut digit = 1;
        while digit < 256 {
            powers[at][digit] = multiply(powers[at][digit - 1], base);
            digit += 1;
        }
        base = multiply(powers[at][255], base);
        at += 1;
    }
    powers
};

/// The CRC of some bytes, and the factor that their length applies to the CRC of earlier bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Crc {
    pub(super) value: u32,
    factor: u32,
}

impl Crc {
    /// That of no bytes.
    pub(super) const EMPTY: Crc = Crc { value: 0, factor: ONE };

    /// That of the concatenated parts, which have less than 4 GiB.
    pub(super) fn of(parts: &[&[u8]]) -> Crc {
        let value = parts.iter().fold(0, |value, part| crc32c::crc32c_append(value, part));
        let len = u32::try_from(parts.iter().map(|part| part.len()).sum::<usize>()).expect("a row is below 4 GiB");
        let digits = len.to_le_bytes().into_iter().zip(&POWERS).filter(|(digit, _)| *digit > 0);
        let factor = digits.map(|(digit, powers)| powers[usize::from(digit)]).reduce(multiply).unwrap_or(ONE);
        Crc { value, factor }
    }

    /// That of these bytes, followed by those of `next`.
    pub(super) fn then(self, next: Crc) -> Crc {
        Crc { value: multiply(next.factor, self.value) ^ next.value, factor: multiply(next.factor, self.factor) }
    }
}

const fn multiply(mut one: u32, other: u32) -> u32 {
    let (mut product, mut bit) = (0, 0);
    while bit < 32 {
        product ^= one & ((other << bit).cast_signed() >> 31).cast_unsigned();
        one = (one >> 1) ^ (GENERATOR & (one & 1).wrapping_neg());
        bit += 1;
    }
    product
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_give_the_crc_of_the_whole() {
        let bytes: Vec<u8> = (0..17_000_000u32).map(|at| (at % 251) as u8).collect();
        let (mut joined, mut start) = (Crc::EMPTY, 0);
        for len in [0, 1, 255, 256, 257, 0, 65_536, 70_001, (1 << 24) + 3] {
            let (first, second) = bytes[start..start + len].split_at(len / 3);
            joined = joined.then(Crc::of(&[first, second]));
            start += len;
            assert_eq!(joined.value, crc32c::crc32c(&bytes[..start]), "{len}");
        }
        assert_eq!(joined, Crc::of(&[&bytes[..start]]));
    }
}
