//! Writes in flight, and the messages that are held until they complete.
//!
//! ```text
//!    take: append 7 ─▶ Log      held: ack, vote grant ──┐ waits for append 7
//!    take: append 8 ─▶ Log                              │
//!    appended(7) ◀─ Log ────────────────────────────────┴─▶ messages
//! ```
//!
//! Every append has a claim: the index up to which the log is durable once it completes. When a newer leader replaces
//! entries, the claims of appends in flight are cut. Otherwise a late acknowledgement would mark the new entries as
//! durable while a write in flight is still going to change them. This applies even if a second replacement restores
//! identical entries. etcd achieves the same by dropping acknowledgements from before a term change.

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

use crate::{AppendMark, HardState, Index, Message, Term};

/// Output that is held until a write completes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Held {
    pub(crate) messages: Vec<Message>,
    /// This member's vote for itself in this term.
    pub(crate) own_vote: Option<Term>,
}

/// Omits repeated messages, of which a disk that hangs would collect any number. See `fingerprint`.
impl Hash for Held {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let first = self.messages.iter().enumerate().filter(|(at, message)| !self.messages[..*at].contains(message));
        first.for_each(|(_, message)| message.hash(hasher));
        self.own_vote.hash(hasher);
    }
}

impl Held {
    pub(crate) fn is_empty(&self) -> bool {
        self.messages.is_empty() && self.own_vote.is_none()
    }

    fn absorb(&mut self, mut later: Held) {
        self.messages.append(&mut later.messages);
        self.own_vote = later.own_vote.or(self.own_vote);
    }
}

#[derive(Clone, Debug)]
struct InFlight {
    sequence: u64,
    /// The durable index after this write, excluding entries that later writes replace.
    claim: Index,
    must_sync: bool,
    held: Held,
}

/// The result of an acknowledgement from the Log.
#[derive(Debug, Default)]
pub(crate) struct Done {
    pub(crate) durable: Index,
    pub(crate) held: Held,
}

/// The writes in flight. See the module documentation.
#[derive(Clone, Debug)]
pub(crate) struct Writes {
    in_flight: VecDeque<InFlight>,
    sequence: u64,
    acknowledged: u64,
    /// The hard state last passed to the Log.
    pub(crate) submitted: HardState,
    /// Output that is not attached to an append yet.
    pub(crate) held: Held,
}

/// Omits the sequence numbers, which only count the earlier writes. See `fingerprint`.
impl Hash for Writes {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.submitted, &self.held, self.in_flight.len()).hash(hasher);
        self.in_flight.iter().for_each(|write| (write.claim, write.must_sync, &write.held).hash(hasher));
    }
}

impl Writes {
    pub(crate) fn new(submitted: HardState) -> Writes {
        Writes { in_flight: VecDeque::new(), sequence: 0, acknowledged: 0, submitted, held: Held::default() }
    }

    /// Begins an append after which the log ends at `(index, term)`. All held output waits for this append.
    pub(crate) fn begin(&mut self, index: Index, term: Term, must_sync: bool) -> AppendMark {
        self.sequence += 1;
        let held = match must_sync {
            true => std::mem::take(&mut self.held),
            false => Held::default(),
        };
        self.in_flight.push_back(InFlight { sequence: self.sequence, claim: index, must_sync, held });
        AppendMark { sequence: self.sequence, index, term }
    }

    /// Whether no synced write is in flight, so that held output can be released.
    pub(crate) fn is_clear(&self) -> bool {
        self.in_flight.iter().all(|write| !write.must_sync)
    }

    /// Attaches held output to the newest synced write in flight. Returns it if there is none.
    pub(crate) fn settle(&mut self) -> Held {
        let held = std::mem::take(&mut self.held);
        match self.in_flight.iter_mut().rev().find(|write| write.must_sync) {
            Some(write) => {
                write.held.absorb(held);
                Held::default()
            }
            None => held,
        }
    }

    /// Entries from `from` on are replaced or gone: no write in flight may claim them any more.
    pub(crate) fn cut_claims(&mut self, from: Index) {
        for write in &mut self.in_flight {
            write.claim = write.claim.min(from - 1);
        }
    }

    /// Completes all appends up to this sequence number. An older or repeated mark has no effect.
    pub(crate) fn done(&mut self, sequence: u64) -> Done {
        assert!(sequence <= self.sequence, "the Log acknowledges append {sequence}, which was never given to it");
        let mut done = Done::default();
        while let Some(write) = self.in_flight.pop_front_if(|write| write.sequence <= sequence) {
            done.durable = done.durable.max(write.claim);
            done.held.absorb(write.held);
        }
        self.acknowledged = self.acknowledged.max(sequence);
        done
    }

    pub(crate) fn is_done(&self, sequence: u64) -> bool {
        sequence <= self.acknowledged
    }

    pub(crate) fn count(&self) -> usize {
        self.in_flight.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MemberId, MessageKind};

    fn hold(writes: &mut Writes, index: u64) {
        let mut message = Message::new(MessageKind::AppResp, MemberId(2));
        message.index = Index(index);
        writes.held.messages.push(message);
    }

    fn indices(held: &Held) -> Vec<u64> {
        held.messages.iter().map(|message| message.index.0).collect()
    }

    #[test]
    fn responses_wait_for_their_write() {
        let mut writes = Writes::new(HardState::default());
        hold(&mut writes, 1);
        writes.begin(Index(1), Term(1), true);
        hold(&mut writes, 2);
        writes.begin(Index(2), Term(1), true);
        hold(&mut writes, 3);
        assert!(writes.settle().is_empty(), "the newest write is still in progress");
        let first = writes.done(1);
        assert_eq!((first.durable, indices(&first.held)), (Index(1), vec![1]));
        let second = writes.done(2);
        assert_eq!((second.durable, indices(&second.held)), (Index(2), vec![2, 3]));
        assert!(writes.done(1).held.is_empty(), "an old mark changes nothing");
        hold(&mut writes, 4);
        assert_eq!(indices(&writes.settle()), [4]);
    }

    #[test]
    fn a_commit_only_write_delays_no_messages() {
        let mut writes = Writes::new(HardState::default());
        writes.begin(Index(5), Term(1), false);
        hold(&mut writes, 5);
        assert!(writes.is_clear());
        assert_eq!(indices(&writes.settle()), [5]);
    }

    #[test]
    fn replaced_entries_lose_their_claims() {
        let mut writes = Writes::new(HardState::default());
        writes.begin(Index(3), Term(1), true);
        writes.cut_claims(Index(2));
        writes.begin(Index(3), Term(2), true);
        writes.cut_claims(Index(2));
        writes.begin(Index(3), Term(1), true);
        assert_eq!(writes.done(1).durable, Index(1));
        assert_eq!(writes.done(2).durable, Index(1));
        assert_eq!(writes.done(3).durable, Index(3));
    }
}
