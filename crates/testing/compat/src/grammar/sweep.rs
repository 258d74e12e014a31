//! Enumerates every combination of a range's options. The lanes of a run start at different offsets, so that together
//! they cover all.

use crate::request;
use bytes::Bytes;
use proto::etcdserverpb::RangeRequest;

/// Ranges: one key, from a key on, up to a key, all, and none.
const SPANS: [(&[u8], &[u8]); 5] = [(b"a", b""), (b"aa", b"\0"), (b"aa", b"c/2"), (b"\0", b"\0"), (b"c/1", b"a")];
const LIMITS: [i64; 4] = [0, 1, 3, -1];
const FILTERS: usize = 5;
const REVISIONS: usize = 3;
/// The last factors are sort orders, sort targets and three flags.
const COMBINATIONS: usize = SPANS.len() * LIMITS.len() * FILTERS * REVISIONS * 3 * 5 * 2 * 2 * 2;
/// Coprime to [`COMBINATIONS`], and large so that consecutive requests differ in many options.
const STRIDE: usize = 7_919;
/// Each lane sends at least this many combinations.
const PER_LANE: usize = 1_800;

/// The first combination for this seed's lane.
pub(super) fn first(seed: u64) -> usize {
    (seed as usize).wrapping_mul(PER_LANE) % COMBINATIONS
}

/// The range request with this number.
pub(super) fn combination(number: usize) -> RangeRequest {
    let mut rest = number * STRIDE % COMBINATIONS;
    let mut one_of = |count: usize| {
        let choice = rest % count;
        rest /= count;
        choice
    };
    let (key, range_end) = SPANS[one_of(SPANS.len())];
    let mut range = RangeRequest {
        key: Bytes::from_static(key),
        range_end: Bytes::from_static(range_end),
        limit: LIMITS[one_of(LIMITS.len())],
        sort_order: one_of(3) as i32,
        sort_target: one_of(5) as i32,
        keys_only: one_of(2) == 1,
        count_only: one_of(2) == 1,
        serializable: one_of(2) == 1,
        revision: [0, request::current(-5), request::compacted(0)][one_of(REVISIONS)],
        ..RangeRequest::default()
    };
    let bound = request::current(-10);
    match one_of(FILTERS) {
        0 => {}
        1 => range.min_mod_revision = bound,
        2 => range.max_mod_revision = bound,
        3 => range.min_create_revision = bound,
        _ => range.max_create_revision = bound,
    }
    range
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grammar::Grammar;
    use crate::lane::Lane;
    use std::collections::HashSet;
    use testkit::Release;

    #[test]
    fn combinations_are_distinct() {
        let all: HashSet<String> = (0..COMBINATIONS).map(|number| format!("{:?}", combination(number))).collect();
        assert_eq!(all.len(), COMBINATIONS);
    }

    #[test]
    fn the_default_seeds_cover_all_combinations() {
        let mut covered = HashSet::new();
        for seed in 0..crate::SEEDS {
            let mut grammar = Grammar::new(Lane::of(seed, Release::V3_7));
            grammar.generate();
            covered.extend((first(seed)..grammar.swept).map(|number| number % COMBINATIONS));
        }
        assert_eq!(covered.len(), COMBINATIONS);
    }
}
