//! What must hold in every state. These rules know only what clients and peers can see.

use bytes::Bytes;
use raft::{Forwarder, Index, Raft, Term};

use crate::member::BASE;

/// A broken rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Violation {
    /// A leader lacks an entry that was committed in its term or before.
    LostWrite,
    /// Two members have committed different entries at one index.
    Divergence,
    /// Two members lead the same term.
    TwoLeaders,
    /// A read may be answered without an entry that was committed before it began.
    StaleRead,
    /// A renewal may be confirmed by a leader that was replaced before it began, or that has missed a commit from then.
    StaleRenewal,
    /// A proposal is committed twice.
    AppliedTwice,
    /// A member refuses a message as one that no correct peer can have sent.
    Contradiction,
    /// An assertion has failed.
    Panic,
}

/// A forwarded renewal, and what had happened before it began.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Renewal {
    pub forwarder: Forwarder,
    pub committed: Index,
    /// The last term in which a leader was elected.
    pub last_led: Term,
}

impl Renewal {
    /// Checks what this member would do if the renewal arrived now.
    pub fn check(&self, raft: &Raft) -> Result<(), Violation> {
        let is_stale = raft.term() < self.last_led || raft.commit() < self.committed;
        if is_stale && raft.is_confirmed_by(self.forwarder) { Err(Violation::StaleRenewal) } else { Ok(()) }
    }
}

#[derive(Clone, Debug, Hash)]
struct Commit {
    term: Term,
    data: Bytes,
    /// The term of the first member that knew it to be committed.
    known_in: Term,
}

/// The entries after [`BASE`] that any member has ever known to be committed. A client may have been told so.
#[derive(Clone, Debug, Default, Hash)]
pub struct Committed(Vec<Commit>);

impl Committed {
    pub fn last(&self) -> Index {
        BASE + self.0.len() as u64
    }

    pub fn last_term(&self) -> Term {
        self.0.last().map_or(Term(0), |commit| commit.term)
    }

    /// Whether this member knows of no further entry, and of no other one.
    pub fn covers(&self, raft: &Raft) -> bool {
        raft.commit() <= self.last()
            && raft
                .committed_after(BASE)
                .zip(&self.0)
                .all(|(entry, it)| (entry.term, &entry.data) == (it.term, &it.data))
    }

    /// Adds what this member has committed.
    pub fn extend(&mut self, raft: &Raft) -> Result<(), Violation> {
        for entry in raft.committed_after(self.last()) {
            if !entry.data.is_empty() && self.0.iter().any(|commit| commit.data == entry.data) {
                return Err(Violation::AppliedTwice);
            }
            self.0.push(Commit { term: entry.term, data: entry.data.clone(), known_in: raft.term() });
        }
        if self.covers(raft) { Ok(()) } else { Err(Violation::Divergence) }
    }

    /// Checks the log of a leader. One that was deposed without knowing it may lack later entries.
    pub fn check_leader(&self, raft: &Raft) -> Result<(), Violation> {
        let mut needed = self.0.iter().zip(BASE.next().onward()).filter(|(commit, _)| commit.known_in <= raft.term());
        let has_all = needed.all(|(commit, index)| raft.term_of(index) == Some(commit.term));
        if has_all { Ok(()) } else { Err(Violation::LostWrite) }
    }
}
