//! Key ranges as they appear in requests.

/// Whether a range contains a key, following etcd's conventions.
pub fn covers(from: &[u8], end: &[u8], key: &[u8]) -> bool {
    match end {
        b"" => key == from,
        b"\0" => key >= from,
        end => key >= from && key < end,
    }
}
