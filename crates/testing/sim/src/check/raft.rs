//! Checks raft's safety invariants during the run. The checker tracks what each log has made durable, and compares that
//! with what members send, commit and recover.
//!
//! - Durable entries, terms and votes survive a restart.
//! - A vote or acknowledgement is sent only after it is durable.
//! - A member votes for one candidate in a term.
//! - A leader commits an entry only if it is of the leader's term and durable on a majority of the voters in the
//!   applied configuration. Store receives only entries that a leader has committed.
//! - A new leader has every entry that leaders of lower terms committed.
//! - Entries with the same index and term are equal.

use disk::SimDisk;
use member::boot;
use member::core::Core;
use member::ids::{Index, MemberId, Term};
use raft::{Append, EntryKind, HardState, Message, MessageKind, Role};
use std::collections::BTreeMap;
use store::Entry;

/// The observed state of all logs.
#[derive(Debug, Default)]
pub struct Logs {
    /// By member.
    durable: BTreeMap<MemberId, DurableLog>,
    /// The logs that members had at each loss of their data. A leader may still count their acknowledgements.
    forgotten: BTreeMap<MemberId, Vec<DurableLog>>,
    /// The candidate, by voter and term.
    votes: BTreeMap<(MemberId, Term), MemberId>,
    /// The committed entries from index 1: the entry's term, and the term of the leader that committed it.
    committed: Vec<(Term, Term)>,
    /// Entries by index and term.
    entries: BTreeMap<(Index, Term), (EntryKind, bytes::Bytes)>,
}

/// The durable state of one member's log.
#[derive(Clone, Debug, Default)]
pub struct DurableLog {
    /// The index before the first entry of `terms`.
    before: Index,
    terms: Vec<Term>,
    term: Term,
    vote: MemberId,
    /// The highest index that the log held while the last batch was written. A later append in a batch may replace an
    /// earlier one.
    reached: Index,
    /// The first index that an interrupted write may have changed.
    torn_from: Option<Index>,
}

impl DurableLog {
    fn last(&self) -> Index {
        self.before + self.terms.len() as u64
    }

    /// Whether the log holds this entry. Entries that a snapshot covers are committed and count as held.
    fn holds(&self, index: Index, term: Term) -> bool {
        index <= self.before || self.terms.get((index - self.before - 1) as usize) == Some(&term)
    }

    fn apply_batch(&mut self, batch: &[Append]) {
        self.reached = Index(0);
        for append in batch {
            if let Some(snapshot) = &append.snapshot {
                (self.before, self.terms) = (snapshot.index, Vec::new());
            }
            if let Some(first) = append.entries.first() {
                assert!(
                    first.index > self.before && first.index <= self.last() + 1,
                    "a log ends at {} and continues at {}: the entries between were never durable",
                    self.last(),
                    first.index
                );
                self.terms.truncate((first.index - self.before - 1) as usize);
                self.terms.extend(append.entries.iter().map(|entry| entry.term));
            }
            self.reached = self.reached.max(self.last());
            if let Some(HardState { term, vote, .. }) = append.hard_state {
                (self.term, self.vote) = (term, vote);
            }
        }
    }
}

/// Records the initial entries of a cluster, which are committed without an election.
pub fn begins(logs: &mut Logs, entries: usize) {
    logs.committed = vec![(Term(1), Term(0)); entries];
}

/// Records the start of a log write.
pub fn writes(logs: &mut Logs, member: MemberId, batch: &[Append]) {
    let first = |append: &Append| match &append.snapshot {
        Some(_) => Some(Index(0)),
        None => append.entries.first().map(|entry| entry.index),
    };
    let durable = logs.durable.entry(member).or_default();
    durable.torn_from = batch.iter().filter_map(first).min().or(Some(Index::MAX));
}

/// How much of a batch the log has taken.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Written {
    /// The write has succeeded.
    All,
    /// The disk is full.
    Nothing,
}

/// Records the end of a write.
///
/// # Panics
/// If an entry differs from another one with the same index and term.
pub fn wrote(logs: &mut Logs, member: MemberId, batch: &[Append], written: Written) {
    let Logs { durable, entries, .. } = logs;
    let durable = durable.entry(member).or_default();
    durable.torn_from = None;
    // A write without a sync only updates the commit index.
    if written == Written::Nothing || !batch.iter().any(|append| append.must_sync) {
        return;
    }
    durable.apply_batch(batch);
    for entry in batch.iter().flat_map(|append| &append.entries) {
        let known = entries.entry((entry.index, entry.term)).or_insert_with(|| (entry.kind, entry.data.clone()));
        assert!(
            known.0 == entry.kind && known.1 == entry.data,
            "{member:x} differs from other members in the entry at index {} of term {}",
            entry.index,
            entry.term
        );
    }
}

/// Checks a log that has reported a batch as durable.
///
/// # Panics
/// If its disk has unsynced data.
pub fn is_durable(member: MemberId, disk: &SimDisk) {
    let unsynced = disk.unsynced_in(boot::dirs::LOG);
    assert_eq!(unsynced, 0, "the log of {member:x} reports unsynced data as durable");
}

/// Records that a member has lost its log, or a part of it.
pub fn forgets(logs: &mut Logs, member: MemberId) {
    if let Some(durable) = logs.durable.remove(&member) {
        logs.forgotten.entry(member).or_default().push(durable);
    }
}

/// Records that a member may have lost any entries at the end of its log. It must keep its term and its vote.
pub fn tears(logs: &mut Logs, member: MemberId) {
    let durable = logs.durable.get_mut(&member).expect("the member has run");
    logs.forgotten.entry(member).or_default().push(durable.clone());
    durable.torn_from = Some(Index(0));
}

/// Returns the durable term of a member.
pub fn term_of(logs: &Logs, member: MemberId) -> Option<Term> {
    logs.durable.get(&member).map(|durable| durable.term)
}

/// Records that a repair installs the image at this position. If the log has another entry there, the entries after it
/// can never be committed, and may be dropped.
pub fn installs(logs: &mut Logs, member: MemberId, index: Index, term: Term) {
    if let Some(durable) = logs.durable.get_mut(&member).filter(|durable| !durable.holds(index, term)) {
        durable.torn_from = Some(index.min(durable.torn_from.unwrap_or(index)));
    }
}

/// Checks the state that a member has recovered from its disk.
///
/// # Panics
/// If durable data is missing.
pub fn restarted(logs: &mut Logs, member: MemberId, core: &Core) {
    let status = core.raft_status();
    let before = logs.durable.remove(&member).unwrap_or_default();
    let last_intact = before.last().min(before.torn_from.map_or(Index::MAX, |from| from.saturating_sub(1)));
    for index in status.first.max(before.before + 1).through(last_intact) {
        let (is, was) = (core.term_at(index), before.terms[(index - before.before - 1) as usize]);
        assert_eq!(is, Some(was), "{member:x} has lost the entry at index {index} of its log, which was durable");
    }
    let vote_kept = status.term == before.term && (before.vote == MemberId::NONE || status.vote == before.vote);
    assert!(
        status.term > before.term || vote_kept,
        "{member:x} has lost its durable state: term {} and vote {:x}, now {} and {:x}",
        before.term,
        before.vote,
        status.term,
        status.vote
    );
    let terms = status.first.through(status.last).map(|index| core.term_at(index).expect("it is in memory")).collect();
    let durable = DurableLog {
        before: status.first - 1,
        terms,
        term: status.term,
        vote: status.vote,
        reached: status.last,
        torn_from: None,
    };
    logs.durable.insert(member, durable);
}

/// Checks an outgoing message.
///
/// # Panics
/// If it has a vote or acknowledgement that is not durable, or a second vote in a term.
pub fn sends(logs: &mut Logs, member: MemberId, message: &Message) {
    let durable = logs.durable.get(&member).expect("the sender has started");
    let voted = match message.kind {
        MessageKind::VoteResp if !message.reject => message.to,
        MessageKind::Vote => member,
        MessageKind::AppResp if !message.reject => {
            // An acknowledgement to an old leader may be sent after a newer leader has replaced the entries. This is
            // safe: the member held them before it entered the later term, and voted accordingly.
            let last = if durable.term > message.term { durable.reached } else { durable.last() };
            assert!(
                message.index <= last,
                "{member:x} acknowledges {} in term {} and its log is durable up to {last}",
                message.index,
                message.term
            );
            return;
        }
        _ => return,
    };
    let first = *logs.votes.entry((member, message.term)).or_insert(voted);
    assert_eq!(first, voted, "{member:x} votes twice in term {}", message.term);
    assert!(
        durable.term > message.term || (durable.term, durable.vote) == (message.term, voted),
        "{member:x} votes for {voted:x} in term {} before that is durable: term {}, vote {:x}",
        message.term,
        durable.term,
        durable.vote
    );
}

/// Checks a leader's commit index if it is higher than any seen before.
///
/// # Panics
/// If the entry is of another term or not durable on a majority.
pub fn commits(logs: &mut Logs, core: &Core) {
    let (status, known) = (core.status(), Index(logs.committed.len() as u64));
    let commit = status.commit;
    if commit <= known || status.role != Role::Leader {
        return;
    }
    let status = core.raft_status();
    let term = status.term;
    assert_eq!(
        core.term_at(commit),
        Some(term),
        "{:x} leads term {term} and counts the entry at {commit} as committed, which is of another term",
        status.id
    );
    let holds = |id: &&MemberId| {
        let forgotten = logs.forgotten.get(id).into_iter().flatten();
        forgotten.chain(logs.durable.get(id)).any(|log| log.holds(commit, term))
    };
    let copies = status.voters.iter().filter(holds).count();
    assert!(
        2 * copies > status.voters.len(),
        "{:x} leads term {term} and counts the entry at {commit} as committed: {copies} of {} voters hold it durably",
        status.id,
        status.voters.len()
    );
    let terms =
        known.next().through(commit).map(|index| (core.term_at(index).expect("the leader has the entry"), term));
    logs.committed.extend(terms);
}

/// Records an entry that `--force-new-cluster` has committed.
pub fn force_commits(logs: &mut Logs, index: Index, term: Term) {
    if index > Index(logs.committed.len() as u64) {
        logs.committed.push((term, term));
    }
}

/// Checks a new leader.
///
/// # Panics
/// If it lacks an entry that a leader of a lower term has committed.
pub fn leads(logs: &Logs, core: &Core) {
    let status = core.raft_status();
    let Some(place) = logs.committed.iter().rposition(|(_, by)| *by < status.term) else { return };
    let (index, (term, _)) = (Index(place as u64 + 1), logs.committed[place]);
    assert!(
        index < status.first || core.term_at(index) == Some(term),
        "{:x} leads term {} without the entry at {index} of term {term}, which was committed",
        status.id,
        status.term
    );
}

/// Checks an entry that a member passes to its Store.
///
/// # Panics
/// If no leader has committed it.
pub fn applies(logs: &Logs, member: usize, entry: &Entry) {
    let counted = logs.committed.get(entry.index.0 as usize - 1).map(|(term, _)| *term);
    assert_eq!(
        counted,
        Some(entry.term),
        "member {member} passes the entry at {} of term {} to Store, but no leader has committed it",
        entry.index,
        entry.term
    );
}
