//! The identifiers that all components share.

pub use ::ids::{Index, MemberId, Term};

/// Identifies a proposal of one member, and matches the response to its waiter.
pub type RequestId = u64;
/// One linearizable read that waits for a read round.
pub type ReadId = u64;

/// Generates ids that are unique for this member, even across restarts.
///
/// The upper 16 bits come from the member id and the next 40 from the incarnation number. The lowest 8 are a counter
/// that overflows into the incarnation. etcd uses the wall clock in milliseconds as the incarnation. Equal clock
/// readings at two starts then repeat ids, and a response can reach the wrong request. With random incarnations, two
/// runs of a billion ids each overlap with a probability below 1 in 100,000.
#[derive(Debug)]
pub struct IdGenerator {
    prefix: u64,
    suffix: u64,
}

impl IdGenerator {
    /// `incarnation` must differ at each start of the member. Only its lower 40 bits are used.
    pub fn new(member: MemberId, incarnation: u64) -> IdGenerator {
        IdGenerator { prefix: (member.0 & 0xffff) << 48, suffix: (incarnation & ((1 << 40) - 1)) << 8 }
    }

    /// The next id.
    pub fn next_id(&mut self) -> u64 {
        self.suffix += 1;
        self.prefix | (self.suffix & ((1 << 48) - 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_differ_between_members_and_restarts() {
        let mut first = IdGenerator::new(MemberId(1), 1_000);
        let mut second = IdGenerator::new(MemberId(2), 1_000);
        let mut restarted = IdGenerator::new(MemberId(1), 2_000);
        let made: std::collections::BTreeSet<u64> =
            (0..1_000).flat_map(|_| [first.next_id(), second.next_id(), restarted.next_id()]).collect();
        assert_eq!(made.len(), 3_000);
    }
}
