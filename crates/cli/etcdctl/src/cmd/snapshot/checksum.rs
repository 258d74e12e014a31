//! Verification of a snapshot's trailing SHA-256.

use aws_lc_rs::digest::{Context, SHA256};

/// Length of the checksum.
const CHECKSUM_BYTES: usize = 32;
/// The database size is a multiple of this, the smallest disk sector size.
const SECTOR_BYTES: u64 = 512;

/// Verifies a snapshot that arrives in chunks of any size.
pub struct Checksum {
    hash: Context,
    /// The last bytes so far, which may be the checksum.
    last: Vec<u8>,
    /// The number of bytes received.
    size: u64,
}

/// Why a snapshot failed verification.
#[derive(Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// A snapshot of this size cannot end with a checksum.
    Absent(u64),
    /// The checksum does not match the data.
    Different {
        /// The trailing checksum, in hexadecimal.
        expected: String,
        /// The computed checksum, in hexadecimal.
        found: String,
    },
}

impl Default for Checksum {
    fn default() -> Checksum {
        Checksum { hash: Context::new(&SHA256), last: Vec::new(), size: 0 }
    }
}

impl Checksum {
    /// Adds the next chunk.
    pub fn update(&mut self, chunk: &[u8]) {
        self.size += chunk.len() as u64;
        let before = (self.last.len() + chunk.len()).saturating_sub(CHECKSUM_BYTES);
        let from_last = before.min(self.last.len());
        let from_chunk = before - from_last;
        self.hash.update(&self.last[..from_last]);
        self.hash.update(&chunk[..from_chunk]);
        self.last.drain(..from_last);
        self.last.extend_from_slice(&chunk[from_chunk..]);
    }

    /// The number of bytes received, including the checksum.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Verifies the checksum.
    pub fn check(self) -> Result<(), Mismatch> {
        if self.size % SECTOR_BYTES != CHECKSUM_BYTES as u64 {
            return Err(Mismatch::Absent(self.size));
        }
        let found = self.hash.finish();
        let found = found.as_ref();
        let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        match found == self.last {
            true => Ok(()),
            false => Err(Mismatch::Different { expected: hex(&self.last), found: hex(found) }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use aws_lc_rs::digest::digest;

    fn snapshot() -> Vec<u8> {
        let data: Vec<u8> = (0..SECTOR_BYTES as u32).map(|at| at as u8).collect();
        let checksum = digest(&SHA256, &data);
        [&data[..], checksum.as_ref()].concat()
    }

    fn check(snapshot: &[u8], chunk: usize) -> Result<(), Mismatch> {
        let mut checksum = Checksum::default();
        snapshot.chunks(chunk).for_each(|chunk| checksum.update(chunk));
        assert_eq!(checksum.size(), snapshot.len() as u64);
        checksum.check()
    }

    #[test]
    fn chunks_may_have_any_length() {
        for chunk in [1, 31, 32, 33, 500, 512, 600] {
            assert_eq!(check(&snapshot(), chunk), Ok(()), "{chunk}");
        }
    }

    #[test]
    fn a_flipped_bit_is_detected_anywhere() {
        for at in [0, 300, 511, 512, 543] {
            let mut damaged = snapshot();
            damaged[at] ^= 1;
            assert!(matches!(check(&damaged, 100), Err(Mismatch::Different { .. })), "{at}");
        }
    }

    #[test]
    fn a_truncated_snapshot_has_no_checksum() {
        let whole = snapshot();
        for size in [0, 31, 512, 543] {
            assert_eq!(check(&whole[..size], 100), Err(Mismatch::Absent(size as u64)));
        }
    }
}
