//! Majority computations over member ids, independent of roles and time.

use crate::MemberId;

/// The state of a vote.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Tally {
    /// A majority granted the vote.
    Won,
    /// A majority can no longer be reached.
    Lost,
    /// Not decided yet.
    Pending,
}

/// The highest position, in the log or among the reads, that a majority of `voters` holds. `None` without voters,
/// which means no constraint.
pub(crate) fn majority_index<T: Copy + Ord + Default>(voters: &[MemberId], held: impl Fn(MemberId) -> T) -> Option<T> {
    const ON_STACK: usize = 9;
    let count = voters.len();
    if count == 0 {
        return None;
    }
    let mut stack = [T::default(); ON_STACK];
    let mut heap = Vec::new();
    let found = if count <= ON_STACK {
        &mut stack[..count]
    } else {
        heap.resize(count, T::default());
        &mut heap[..]
    };
    for (slot, id) in found.iter_mut().zip(voters) {
        *slot = held(*id);
    }
    found.sort_unstable();
    // The voters from this position on hold at least its index, and they are `count / 2 + 1`. With an even count, the
    // upper middle would be held by only half, and the other half need not know of it.
    Some(found[(count - 1) / 2])
}

/// Tallies `voters`. `vote` returns the vote of each, if known. An empty set always wins.
pub(crate) fn majority_vote(voters: &[MemberId], vote: impl Fn(MemberId) -> Option<bool>) -> Tally {
    let needed = voters.len() / 2 + 1;
    let mut yes = 0;
    let mut open = 0;
    for id in voters {
        match vote(*id) {
            Some(true) => yes += 1,
            Some(false) => {}
            None => open += 1,
        }
    }
    // Outside a joint configuration, the outgoing voters are an empty set, which must not block the result.
    if voters.is_empty() || yes >= needed {
        Tally::Won
    } else if yes + open >= needed {
        Tally::Pending
    } else {
        Tally::Lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voters(ids: &[u64]) -> Vec<MemberId> {
        ids.iter().copied().map(MemberId).collect()
    }

    #[test]
    fn majority_index_is_the_highest_that_a_majority_holds() {
        let held_by = |ids: &[u64]| majority_index(&voters(ids), |MemberId(id)| id * 10);
        assert_eq!(held_by(&[]), None);
        assert_eq!(held_by(&[4]), Some(40));
        assert_eq!(held_by(&[1, 2]), Some(10));
        assert_eq!(held_by(&[1, 2, 3]), Some(20));
        assert_eq!(held_by(&[1, 2, 3, 4]), Some(20));
        assert_eq!(held_by(&[5, 1, 4, 2, 3]), Some(30));
        let many: Vec<u64> = (1..=21).collect();
        assert_eq!(held_by(&many), Some(110));
    }

    #[test]
    fn votes() {
        let none = |_| None;
        assert_eq!(majority_vote(&voters(&[]), none), Tally::Won);
        assert_eq!(majority_vote(&voters(&[1]), none), Tally::Pending);
        let two_yes = |MemberId(id)| (id <= 2).then_some(true);
        assert_eq!(majority_vote(&voters(&[1, 2, 3]), two_yes), Tally::Won);
        assert_eq!(majority_vote(&voters(&[1, 2, 3, 4]), two_yes), Tally::Pending);
        let two_no = |MemberId(id)| (id <= 2).then_some(false);
        assert_eq!(majority_vote(&voters(&[1, 2, 3]), two_no), Tally::Lost);
        assert_eq!(majority_vote(&voters(&[1, 2, 3, 4]), two_no), Tally::Lost);
        assert_eq!(majority_vote(&voters(&[1, 2, 3, 4, 5]), two_no), Tally::Pending);
    }
}
