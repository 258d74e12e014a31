//! A member's write-ahead log, and the second record of its term and vote.

use std::collections::VecDeque;

use raft::{Append, Entry, HardState, Term};

#[derive(Clone, Debug, Hash)]
struct Log {
    hard_state: HardState,
    entries: Vec<Entry>,
}

/// See the module documentation.
#[derive(Clone, Debug, Hash)]
pub struct Disk {
    /// `None` if no start will read it again.
    log: Option<Log>,
    /// The log before each of its last synced writes, newest first.
    earlier: VecDeque<Log>,
    /// How many of those a lost block can have held.
    block_writes: usize,
    /// Whether the record exists. It then has the term and the vote of the last write.
    has_record: bool,
}

impl Disk {
    /// The disk of a member that does not restart.
    pub const UNREAD: Disk = Disk { log: None, earlier: VecDeque::new(), block_writes: 0, has_record: true };

    pub fn new() -> Disk {
        let hard_state = HardState { term: Term(1), ..HardState::default() };
        Disk { log: Some(Log { hard_state, entries: Vec::new() }), ..Disk::UNREAD }
    }

    pub fn read(&self) -> (HardState, Vec<Entry>) {
        let Log { hard_state, entries } = self.log.clone().expect("the member may restart");
        (hard_state, entries)
    }

    pub fn has_record(&self) -> bool {
        self.has_record
    }

    /// From now on, a lost block can take up to this many synced writes.
    pub fn set_block_writes(&mut self, count: usize) {
        self.block_writes = count;
        self.earlier.truncate(count);
    }

    /// How many synced writes a lost block can take now.
    pub fn losable_writes(&self) -> usize {
        self.earlier.len()
    }

    pub fn write(&mut self, append: &Append) {
        let Some(log) = &mut self.log else { return };
        if append.must_sync {
            self.earlier.push_front(log.clone());
            self.earlier.truncate(self.block_writes);
        }

        if let Some(first) = append.entries.first() {
            log.entries.retain(|entry| entry.index < first.index);
        }
        log.entries.extend(append.entries.iter().cloned());

        log.hard_state = append.hard_state.unwrap_or(log.hard_state);
        self.has_record = true;
    }

    /// Loses the last block of the log with this many synced writes, which may be none.
    pub fn tear(&mut self, writes: usize, keeps_record: bool) {
        let (last, _) = self.read();
        self.has_record &= keeps_record;

        if let Some(mut log) = self.earlier.drain(..writes).next_back() {
            if self.has_record {
                (log.hard_state.term, log.hard_state.vote) = (last.term, last.vote);
            }
            self.log = Some(log);
        }
    }
}
