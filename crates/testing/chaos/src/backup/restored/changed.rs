//! Deliberately corrupted snapshots. Restoring them must fail, or the comparison must find the difference.

use crate::backup::Image;
use crate::backup::download::HASH_BYTES;
use crate::backup::expected::all_at;
use anyhow::{Context, Result};
use prost::Message;
use sha2::{Digest, Sha256};
use sim::model::Model;
use std::fs;
use std::path::{Path, PathBuf};

/// The first half of a complete snapshot.
pub fn cut(image: &Path) -> Result<PathBuf> {
    let (bytes, path) = (fs::read(image)?, image.with_extension("cut"));
    fs::write(&path, &bytes[..bytes.len() / 2])?;
    Ok(path)
}

/// A copy with one byte of one value changed, and a matching hash. None if every key has a lease.
pub fn with_other_value(image: &Image, model: &Model) -> Result<Option<PathBuf>> {
    let Ok(range) = model.range(&all_at(image.revision)) else { return Ok(None) };
    // An encoded pair without a lease ends with its value.
    let Some(kv) = range.kvs.iter().find(|kv| kv.lease == 0 && !kv.value.is_empty()) else { return Ok(None) };
    let changed = with_other_end(&fs::read(&image.path)?, &kv.encode_to_vec());
    let path = image.path.with_extension("changed");
    fs::write(&path, changed.with_context(|| format!("{} does not hold {kv:?}", image.path.display()))?)?;
    Ok(Some(path))
}

/// Finds `row` in a snapshot and changes its last byte.
fn with_other_end(snapshot: &[u8], row: &[u8]) -> Option<Vec<u8>> {
    let mut data = snapshot[..snapshot.len().checked_sub(HASH_BYTES)?].to_vec();
    let index = data.windows(row.len()).position(|bytes| bytes == row)?;
    data[index + row.len() - 1] ^= 1;
    let hash = Sha256::digest(&data);
    data.extend_from_slice(&hash);
    Some(data)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_byte_and_the_hash_differ() {
        let data = b"one row, another row, a third".to_vec();
        let snapshot = [&data[..], &Sha256::digest(&data)[..]].concat();
        let changed = with_other_end(&snapshot, b"another row").unwrap();
        assert!(changed.starts_with(b"one row, another rov, a third"));
        assert_eq!(changed[data.len()..], Sha256::digest(&changed[..data.len()])[..]);
        assert_eq!(with_other_end(&snapshot, b"a fourth"), None);
    }
}
