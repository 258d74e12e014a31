//! Decodes the Huffman code of HTTP/2 headers (RFC 7541, section 5.2 and appendix B).

use std::sync::LazyLock;

/// The code length of each byte, in bits. The code is canonical, so the lengths determine it: codes are assigned in
/// order of length, and within one length in order of byte value.
const BITS: [u8; 256] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28,
    28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12,
    10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6,
    5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22,
    22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20,
    22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
    26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28,
    27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28,
    27, 27, 27, 27, 27, 26,
];
const BITS_MAX: usize = 30;

struct Code {
    /// All byte values, in the order of their codes.
    bytes: Vec<u8>,
    /// For each length: the first code, the index of its byte in `bytes`, and the number of codes.
    lengths: [(u32, usize, u32); BITS_MAX + 1],
    /// For each value of the next eight bits: the length of the code that they begin with, or 9 if it is longer.
    shortest: [u8; 256],
}

static CODE: LazyLock<Code> = LazyLock::new(|| {
    let mut bytes: Vec<u8> = (0..=u8::MAX).collect();
    bytes.sort_by_key(|byte| BITS[usize::from(*byte)]);
    let mut lengths = [(0, 0, 0); BITS_MAX + 1];
    let (mut first, mut at) = (0, 0);
    for (length, entry) in lengths.iter_mut().enumerate() {
        let count = bytes[at..].iter().take_while(|byte| usize::from(BITS[usize::from(**byte)]) == length).count();
        first *= 2;
        *entry = (first, at, count as u32);
        first += count as u32;
        at += count;
    }
    let shortest = std::array::from_fn(|bits| {
        let is_code = |length: &usize| (bits as u32 >> (8 - length)) < lengths[*length].0 + lengths[*length].2;
        (1..=8).find(is_code).unwrap_or(9) as u8
    });
    Code { bytes, lengths, shortest }
});

/// Appends the decoded string to `out`. Returns `None` if its padding is invalid or it contains the end-of-string code.
pub fn decode(mut coded: &[u8], out: &mut Vec<u8>) -> Option<()> {
    let table = &*CODE;
    // The next `count` bits are the highest of `window`. The others are zero.
    let (mut window, mut count) = (0_u64, 0);
    loop {
        while count <= 56
            && let Some(byte) = coded.split_off_first()
        {
            window |= u64::from(*byte) << (56 - count);
            count += 8;
        }
        // The padding is all ones, and no short code is.
        if count < 8 && window.leading_ones() as usize == count {
            return Some(());
        }
        let shortest = usize::from(table.shortest[(window >> 56) as usize]);
        let (length, at) = (shortest..=BITS_MAX.min(count)).find_map(|length| {
            let (first, at, codes) = table.lengths[length];
            let offset = ((window >> (64 - length)) as u32).checked_sub(first)?;
            (offset < codes).then_some((length, at + offset as usize))
        })?;
        out.push(table.bytes[at]);
        (window, count) = (window << length, count - length);
    }
}

#[cfg(test)]
mod tests {
    use super::{BITS, CODE};

    fn decode(coded: &[u8]) -> Option<Vec<u8>> {
        let mut text = Vec::new();
        super::decode(coded, &mut text).map(|()| text)
    }

    /// The examples of RFC 7541, appendix C.4 and C.6.
    #[test]
    fn decodes_the_examples_of_the_rfc() {
        for (coded, text) in [
            (&[0xf1, 0xe3, 0xc2, 0xe5, 0xf2, 0x3a, 0x6b, 0xa0, 0xab, 0x90, 0xf4, 0xff][..], "www.example.com"),
            (&[0xa8, 0xeb, 0x10, 0x64, 0x9c, 0xbf], "no-cache"),
            (&[0x64, 0x02], "302"),
            (
                &[0x9d, 0x29, 0xad, 0x17, 0x18, 0x63, 0xc7, 0x8f, 0x0b, 0x97, 0xc8, 0xe9, 0xae, 0x82, 0xae, 0x43, 0xd3],
                "https://www.example.com",
            ),
            (&[], ""),
        ] {
            assert_eq!(decode(coded).as_deref(), Some(text.as_bytes()));
        }
    }

    fn encode(text: &[u8]) -> Vec<u8> {
        let mut bits = Vec::new();
        for byte in text {
            let length = usize::from(BITS[usize::from(*byte)]);
            let (first, at, count) = CODE.lengths[length];
            let index = CODE.bytes[at..at + count as usize].iter().position(|other| other == byte).unwrap();
            let code = first + index as u32;
            bits.extend((0..length).rev().map(|at| (code >> at & 1) as u8));
        }
        bits.resize(bits.len().next_multiple_of(8), 1);
        bits.chunks(8).map(|byte| byte.iter().fold(0, |value, bit| value << 1 | bit)).collect()
    }

    #[test]
    fn every_byte_is_decoded_at_every_offset() {
        for byte in 0..=u8::MAX {
            for before in 0..8 {
                for after in [&b""[..], b"a", &[0xfe; 3]] {
                    let text = [&b"/abcdefgh"[..before], &[byte], after].concat();
                    assert_eq!(decode(&encode(&text)), Some(text));
                }
            }
        }
    }

    #[test]
    fn invalid_encodings_are_rejected() {
        // A whole byte of padding, padding of zeros, and the end-of-string code.
        for coded in [&[0x64, 0x02, 0xff][..], &[0x18], &[0xff; 4], &[0xff; 40]] {
            assert_eq!(decode(coded), None, "{coded:x?}");
        }
    }
}
