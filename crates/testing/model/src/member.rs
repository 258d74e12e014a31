//! One member: a `Raft` with a disk and a Store, each of which may fall behind.

use std::collections::VecDeque;

use bytes::Bytes;
use raft::{
    Append, ChangeKind, ConfChange, ConfState, Config, Doubt, Entry, Index, MemberId, Message, Output, Raft, ReadReady,
    Restored, Role, SnapshotMeta, Term, TornTail,
};

use crate::disk::Disk;

/// The position before the first entry. No log is compacted.
pub const BASE: Index = Index(0);
/// More than the ticks that change anything, so that only [`Member::lose_leader`] lets a timer expire.
const ELECTION_TICKS: u32 = 40;

/// A write that raft has requested. The hash omits its mark, which only counts the earlier ones.
#[derive(Clone, Debug)]
struct Write(Append);

impl std::hash::Hash for Write {
    fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
        (&self.0.entries, self.0.hard_state, self.0.must_sync).hash(hasher);
    }
}

/// What a member passes to the rest of the world in one step.
#[derive(Default)]
pub struct Effects {
    pub messages: Vec<Message>,
    pub reads: Vec<ReadReady>,
}

/// See the module documentation.
#[derive(Clone, Debug, Hash)]
pub struct Member {
    pub raft: Raft,
    has_pre_vote: bool,
    first_configuration: ConfState,
    pub disk: Disk,
    /// The marker of a doubt, with its term once a start has known that.
    marker: Option<Option<Term>>,
    /// The writes that wait for a slow disk. `None` while the disk is fast.
    unwritten: Option<VecDeque<Write>>,
    /// The same for a slow Store.
    unapplied: Option<VecDeque<Entry>>,
    pub applied: Index,
    /// The proposals of this run that may have to be sent again, each with the term to which it is bound.
    pub sent: Vec<(Bytes, Term)>,
    /// The leader that it has last reported down, and in which term.
    pub reported: Option<(MemberId, Term)>,
    /// The context of each open read, and the index that it must see.
    pub reads: Vec<(Bytes, Index)>,
}

/// The data of an entry that changes the configuration. `serial` makes it unique.
pub fn encode_change(changes: &[(ChangeKind, MemberId)], serial: u8) -> Bytes {
    changes.iter().flat_map(|(kind, id)| [*kind as u8, id.0 as u8]).chain([serial]).collect()
}

/// Several changes enter a joint configuration, and the leader's empty entry leaves it.
fn decode_change(data: &[u8]) -> ConfChange {
    let decode = |&[kind, id]: &[u8; 2]| {
        (ChangeKind::try_from(i32::from(kind)).expect("the model has encoded it"), MemberId(id.into()))
    };
    ConfChange { changes: data.as_chunks().0.iter().map(decode).collect(), ..ConfChange::default() }
}

impl Member {
    pub fn new(id: MemberId, first_configuration: ConfState, has_pre_vote: bool) -> Member {
        let disk = Disk::new();
        Member {
            raft: start(id, has_pre_vote, &first_configuration, &disk),
            has_pre_vote,
            first_configuration,
            disk,
            marker: None,
            unwritten: None,
            unapplied: None,
            applied: BASE,
            sent: Vec::new(),
            reported: None,
            reads: Vec::new(),
        }
    }

    pub fn leads(&self) -> bool {
        self.raft.role() == Role::Leader
    }

    /// Lets the timers expire until this member has no leader, or has stepped down.
    pub fn lose_leader(&mut self) {
        self.raft.forget_leader();
        for _ in 0..2 * ELECTION_TICKS {
            if !self.leads() {
                return;
            }
            self.raft.tick();
        }
        assert!(!self.leads() || self.raft.conf_state().voters.len() == 1, "a leader without answers steps down");
    }

    /// Loses everything that is not synced, and starts again with an empty Store.
    pub fn restart(&mut self) {
        self.raft = start(self.raft.id(), self.has_pre_vote, &self.first_configuration, &self.disk);
        if let Some(term) = &mut self.marker {
            let lacks_vote = !self.disk.has_record();
            self.raft.doubt_tail(TornTail { term: *term, lacks_vote, ..TornTail::default() });
            *term = if lacks_vote { None } else { term.or(Some(self.raft.term())) };
        }

        // A Store that is slow replays slowly too.
        self.unapplied.iter_mut().for_each(VecDeque::clear);
        (self.unwritten, self.applied) = (None, BASE);
        self.reported = None;
        self.sent.clear();
        self.reads.clear();
    }

    /// Loses the last block of the log with this many synced writes, which may be none.
    pub fn tear(&mut self, writes: usize, keeps_record: bool) {
        self.disk.tear(writes, keeps_record);
        self.marker = Some(None);
        self.restart();
    }

    pub fn is_slow(&self) -> [bool; 2] {
        [self.unwritten.is_some(), self.unapplied.is_some()]
    }

    pub fn has_backlog(&self) -> [bool; 2] {
        [
            self.unwritten.as_ref().is_some_and(|it| !it.is_empty()),
            self.unapplied.as_ref().is_some_and(|it| !it.is_empty()),
        ]
    }

    pub fn slow_disk(&mut self) {
        self.unwritten = Some(VecDeque::new());
    }

    pub fn slow_store(&mut self) {
        self.unapplied = Some(VecDeque::new());
    }

    /// Completes the oldest write of a slow disk. The disk is fast again when it has caught up.
    pub fn write_next(&mut self) {
        let Write(append) = take_next(&mut self.unwritten);
        self.write(append);
    }

    /// The same for a slow Store.
    pub fn apply_next(&mut self) {
        let entry = take_next(&mut self.unapplied);
        self.apply(&entry);
    }

    /// Carries out raft's work until it has none.
    pub fn work(&mut self) -> Effects {
        let mut effects = Effects::default();
        while self.raft.has_work() {
            let mut output = Output::default();
            self.raft.take(&mut output);
            assert!(output.restore.is_none(), "no log is compacted");
            effects.messages.append(&mut output.messages);
            effects.reads.append(&mut output.reads);

            for append in output.appends {
                match &mut self.unwritten {
                    Some(queue) => queue.push_back(Write(append)),
                    None => self.write(append),
                }
            }
            for entry in output.committed {
                match &mut self.unapplied {
                    Some(queue) => queue.push_back(entry),
                    None => self.apply(&entry),
                }
            }
        }

        self.marker.take_if(|_| self.raft.doubt() != Doubt::Waiting);
        effects
    }

    fn write(&mut self, append: Append) {
        self.disk.write(&append);
        self.raft.appended(append.mark);
    }

    fn apply(&mut self, entry: &Entry) {
        if entry.kind.is_change() {
            self.raft.apply_change(decode_change(&entry.data));
        }
        self.raft.applied(entry.index);
        self.applied = entry.index;
        self.sent.retain(|(data, _)| *data != entry.data);
    }
}

fn take_next<T>(backlog: &mut Option<VecDeque<T>>) -> T {
    let next = backlog.as_mut().and_then(VecDeque::pop_front).expect("there is a backlog");
    backlog.take_if(|queue| queue.is_empty());
    next
}

fn start(id: MemberId, pre_vote: bool, conf_state: &ConfState, disk: &Disk) -> Raft {
    let config = Config { pre_vote, election_ticks: ELECTION_TICKS, ..Config::new(id, id.0) };
    let snapshot = SnapshotMeta { index: BASE, term: Term(0), conf_state: conf_state.clone() };
    let (hard_state, entries) = disk.read();
    Raft::new(config, Restored { hard_state, snapshot, entries, applied: BASE })
}
