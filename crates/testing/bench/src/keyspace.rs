//! The keys and values of a load: the same for every server and every run.
//!
//! Keys are 17 to 45 bytes long and spread over the key order. A value holds the number of its key, followed by
//! incompressible bytes, so a wrong reply cannot pass the check by chance.

use std::ops::RangeInclusive;

use bytes::Bytes;
use fastrand::Rng;

/// How long keys are, in bytes.
pub const KEY_BYTES: RangeInclusive<usize> = 17..=45;

/// A value begins with the number of its key.
const NUMBER_BYTES: usize = 8;

/// A fixed set of keys, each with its value.
pub struct Keyspace {
    keys: Vec<Bytes>,
    /// The bytes that follow the key number in every value.
    filler: Vec<u8>,
}

impl Keyspace {
    /// `count` keys with values of `value_bytes`.
    pub fn new(count: usize, value_bytes: usize) -> Self {
        assert!(count > 0, "a load needs a key");
        assert!(value_bytes >= NUMBER_BYTES, "a value must hold its key number");
        let mut rng = Rng::with_seed(1);
        let key = |number: usize| {
            let length = rng.usize(KEY_BYTES);
            // Multiplication by an odd number is a bijection, so the keys are distinct.
            let mixed = (number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let tail = "/registry/pods/default/objects";
            Bytes::from(format!("{mixed:016x}{tail}")[..length].to_owned())
        };
        let keys = (0..count).map(key).collect();
        let filler = (NUMBER_BYTES..value_bytes).map(|_| rng.u8(..)).collect();
        Self { keys, filler }
    }

    /// How many keys there are.
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// The average size of a key and its value, in bytes.
    pub fn pair_bytes(&self) -> f64 {
        let keys: usize = self.keys.iter().map(Bytes::len).sum();
        keys as f64 / self.keys.len() as f64 + (NUMBER_BYTES + self.filler.len()) as f64
    }

    /// The key with this number.
    pub fn key(&self, number: usize) -> Bytes {
        self.keys[number].clone()
    }

    /// The value for this number, which may exceed the number of keys.
    pub fn value(&self, number: usize) -> Bytes {
        [&(number as u64).to_be_bytes()[..], &self.filler].concat().into()
    }

    /// Whether this is the value of the key with this number.
    pub fn is_value(&self, number: usize, value: &[u8]) -> bool {
        self.number_of(value) == Some(number)
    }

    /// The number in a value, or `None` if the value is invalid.
    pub fn number_of(&self, value: &[u8]) -> Option<usize> {
        let (number, filler) = value.split_first_chunk()?;
        (filler == self.filler).then(|| u64::from_be_bytes(*number) as usize)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn keys_differ_and_have_every_length() {
        let keyspace = Keyspace::new(5000, 256);
        let keys: BTreeSet<Bytes> = (0..keyspace.len()).map(|number| keyspace.key(number)).collect();
        assert_eq!(keys.len(), 5000);
        let lengths: BTreeSet<usize> = keys.iter().map(Bytes::len).collect();
        assert_eq!(lengths, KEY_BYTES.collect());
        assert!((keyspace.pair_bytes() - (31.0 + 256.0)).abs() < 1.0);
    }

    #[test]
    fn a_value_belongs_to_its_key_only() {
        let keyspace = Keyspace::new(10, 256);
        let value = keyspace.value(3);
        assert_eq!(value.len(), 256);
        assert!(keyspace.is_value(3, &value));
        assert!(!keyspace.is_value(4, &value));
        assert!(!keyspace.is_value(3, &value[..255]));
        assert!(!keyspace.is_value(3, b""));
        assert_eq!(keyspace.number_of(&keyspace.value(1234)), Some(1234));
        assert_eq!(keyspace.number_of(&value[..255]), None);
        assert!(Keyspace::new(1, 8).is_value(0, &[0; 8]));
    }
}
