//! Random seeds for ids and elections. They do not use the wall clock, which may show the same time at two starts.

use std::hash::{BuildHasher, RandomState};

/// A number that differs between members, starts and calls. The standard hasher gets its keys from the operating
/// system.
pub fn seed() -> u64 {
    RandomState::new().hash_one(std::process::id())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    #[test]
    fn seeds_also_differ_in_the_bits_used_for_ids() {
        let draws: Vec<u64> = (0..1_000).map(|_| super::seed()).collect();
        let whole: BTreeSet<u64> = draws.iter().copied().collect();
        let taken: BTreeSet<u64> = draws.iter().map(|draw| draw & ((1 << 40) - 1)).collect();
        assert_eq!((whole.len(), taken.len()), (1_000, 1_000));
    }
}
