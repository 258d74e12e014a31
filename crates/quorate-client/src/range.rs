//! Range ends for prefixes and open-ended ranges.

use bytes::Bytes;

/// As a range end: no upper bound. As a start key: the smallest possible key.
pub const FROM_KEY: Bytes = Bytes::from_static(&[0]);

/// The end of the range of all keys that begin with `prefix`.
///
/// This is the prefix, truncated after its last byte below 0xff, with that byte incremented. If there is no such byte,
/// the range has no upper bound.
pub fn prefix_end(prefix: &[u8]) -> Bytes {
    match prefix.iter().rposition(|byte| *byte < u8::MAX) {
        None => FROM_KEY,
        Some(last) => {
            let mut end = prefix[..=last].to_vec();
            end[last] += 1;
            end.into()
        }
    }
}

/// Turns a key into the range of all keys with that prefix (`prefix`), or of all keys from it on (`from_key`). An empty
/// key then means the smallest key.
pub fn widen(key: &mut Bytes, range_end: &mut Bytes, prefix: bool, from_key: bool) {
    if prefix {
        *range_end = prefix_end(key);
    }
    if from_key {
        *range_end = FROM_KEY;
    }
    if (prefix || from_key) && key.is_empty() {
        *key = FROM_KEY;
    }
}

/// The start and the end of the range of one key, or of all keys with that prefix.
pub fn range_of(key: &[u8], is_prefix: bool) -> (Bytes, Bytes) {
    let (mut key, mut range_end) = (Bytes::copy_from_slice(key), Bytes::new());
    widen(&mut key, &mut range_end, is_prefix, false);
    (key, range_end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_ends() {
        assert_eq!(prefix_end(b"a"), &b"b"[..]);
        assert_eq!(prefix_end(b"a\xff\xff"), &b"b"[..]);
        assert_eq!(prefix_end(b"ab"), &b"ac"[..]);
        assert_eq!(prefix_end(b"\xff"), FROM_KEY);
        assert_eq!(prefix_end(b""), FROM_KEY);
    }
}
