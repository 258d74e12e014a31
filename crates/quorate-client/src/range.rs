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

/// The start and the end of the range of one key.
pub fn key_range(key: &[u8]) -> (Bytes, Bytes) {
    (Bytes::copy_from_slice(key), Bytes::new())
}

/// The start and the end of the range of all keys that begin with `prefix`.
pub fn prefix_range(prefix: &[u8]) -> (Bytes, Bytes) {
    if prefix.is_empty() { (FROM_KEY, FROM_KEY) } else { (Bytes::copy_from_slice(prefix), prefix_end(prefix)) }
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
