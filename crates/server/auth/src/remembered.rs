//! Passwords that were verified before, for clients that send theirs with every request.
//!
//! A quick answer must not allow quick guesses. A password is therefore remembered for one source, and a wrong one from
//! that source makes the next check slow again.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{Context, Digest, SHA256};
use std::collections::HashMap;

/// All passwords are forgotten when there are this many.
const ENTRIES_MAX: usize = 65_536;

/// A digest for each pair of source and user.
#[derive(Default)]
pub(super) struct Remembered(HashMap<u64, Digest>);

/// Identifies a password together with the stored hash that it matches. A new password has a new hash.
pub(super) fn digest(password: &str, hash: &[u8]) -> Digest {
    let mut context = Context::new(&SHA256);
    context.update(&hash.len().to_le_bytes());
    context.update(hash);
    context.update(password.as_bytes());
    context.finish()
}

impl Remembered {
    /// Whether this digest is remembered. If another one is, it is forgotten.
    pub fn recalls(&mut self, key: u64, digest: &Digest) -> bool {
        let matches =
            self.0.get(&key).is_some_and(|known| verify_slices_are_equal(known.as_ref(), digest.as_ref()).is_ok());
        if !matches {
            self.0.remove(&key);
        }
        matches
    }

    pub fn remember(&mut self, key: u64, digest: Digest) {
        if self.0.len() >= ENTRIES_MAX {
            self.0.clear();
        }
        self.0.insert(key, digest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_guess_is_answered_quickly() {
        let (mut remembered, right) = (Remembered::default(), digest("right", b"hash"));
        for wrong in [digest("wrong", b"hash"), digest("right", b"new hash")] {
            remembered.remember(1, right);
            assert!(!remembered.recalls(2, &right), "another source");
            assert!(remembered.recalls(1, &right));
            assert!(!remembered.recalls(1, &wrong));
            assert!(!remembered.recalls(1, &right));
        }
    }
}
