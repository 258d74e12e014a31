//! The intact suffix of a write-ahead log, and whether it is the log's final state.
//!
//! Later records of the log replace earlier ones, and a gap can hide votes, entries and truncations. An intact record
//! before a gap may therefore be outdated. One after it is not: a hard state replaces all hidden ones, and an entry or
//! a position shows where the log ended at that time.
//!
//! Invariants:
//!
//! - The entries are consecutive, and were all in the log at the same time.
//! - `has_vote` and `has_end` become true only through an intact record after the last gap that can hide one.

use crate::Fault;
use crate::boot::dirs;
use crate::history::{self, Lineage};
use crate::ids::{Index, Term};
use crate::log::{self, Hidden, Identity, Record, Scanned};
use disk::Disk;
use raft::{Entry, HardState};

/// The last run of consecutive intact entries.
#[derive(Default)]
pub struct Suffix {
    pub identity: Option<Identity>,
    /// The last intact hard state.
    pub hard_state: HardState,
    /// Whether no gap can hide a later one.
    pub has_vote: bool,
    /// The index before `entries`.
    pub base: Index,
    /// Its term, unless that is in a gap.
    pub base_term: Option<Term>,
    pub entries: Vec<Entry>,
    /// Whether no gap can hide later entries or a truncation.
    pub has_end: bool,
    /// The committed entries before each gap, if they have marks. They tell the history of the log.
    pub earlier: Vec<Lineage>,
    /// The first damage.
    pub damage: Option<String>,
    /// Whether intact records contradict each other, which no failing disk causes.
    is_invalid: bool,
}

impl Suffix {
    /// Fails as [`log::scan`] does.
    pub fn read(disk: &dyn Disk) -> Result<Suffix, Fault> {
        let mut suffix = Suffix::default();
        log::scan(disk, dirs::LOG, |scanned| match scanned {
            Scanned::Record(record) => suffix.record(record),
            Scanned::Gap { path, offset, hides } => {
                suffix.damage.get_or_insert_with(|| format!("{path} is corrupt or missing at offset {offset}"));
                suffix.gap(hides);
            }
        })?;
        if suffix.is_invalid {
            return Err(Fault::corrupt(dirs::LOG, format!("the entries in {} are out of order", dirs::LOG)));
        }

        assert!(suffix.entries.last().is_none_or(|last| last.index == suffix.last()), "the entries are consecutive");
        Ok(suffix)
    }

    pub fn last(&self) -> Index {
        self.base + self.entries.len() as u64
    }

    pub fn term_at(&self, index: Index) -> Option<Term> {
        match index.checked_since(self.base)? {
            0 => self.base_term,
            ahead => self.entries.get(ahead as usize - 1).map(|entry| entry.term),
        }
    }

    /// Whether it has another term at this index.
    pub fn contradicts(&self, (index, term): (Index, Term)) -> bool {
        self.term_at(index).is_some_and(|own| own != term)
    }

    /// Whether it has all its entries after a position that this member has applied.
    pub fn continues(&self, position: (Index, Term)) -> bool {
        (self.base..=self.last()).contains(&position.0) && !self.contradicts(position)
    }

    /// The index up to which its entries are known to be committed. A gap may hide that later ones have replaced them.
    pub fn reliable_commit(&self) -> Index {
        let commit = self.hard_state.commit.min(self.last());
        // The commit index may come from after a gap, and the entries from before it. No leader up to the term of that
        // hard state can have replaced an entry of that term or a later one.
        if self.has_end || self.term_at(commit) >= Some(self.hard_state.term) { commit } else { Index(0) }
    }

    /// The lineage of its entries up to `index`.
    pub fn lineage(&self, index: Index) -> Lineage {
        let start = self.base.through(index).take(2).find_map(|start| Some((start, self.term_at(start)?)));
        start.map(|start| history::of_log(start, &self.entries, index)).unwrap_or_default()
    }

    /// Makes a committed position the base. As in raft, later entries remain only if they follow it.
    pub fn begin_at(&mut self, (index, term): (Index, Term)) {
        let dropped = if self.continues((index, term)) { (index - self.base) as usize } else { self.entries.len() };
        self.entries.drain(..dropped);
        (self.base, self.base_term) = (index, Some(term));
    }

    fn record(&mut self, record: Record) {
        match record {
            Record::Identity(identity) => self.identity = Some(identity),
            Record::HardState(state) => (self.hard_state, self.has_vote) = (state, true),
            Record::Position { index, term } => {
                if self.term_at(index) == Some(term) {
                    self.entries.truncate((index - self.base) as usize);
                } else {
                    self.restart(index, Some(term));
                }
                self.has_end = true;
            }
            Record::Entry(entry) => {
                let is_next = entry.index.checked_since(self.last()) == Some(1);
                let term = self.term_at(self.last());

                // Without a gap, the log never skips an index or goes back in terms. After one, both may be what it
                // hides.
                self.is_invalid |= entry.index == Index(0) || self.has_end && (!is_next || Some(entry.term) < term);

                // Consecutive entries of one term come from one leader's log, whatever was written between them.
                if !(is_next && (self.has_end || term == Some(entry.term))) {
                    self.restart(entry.index.saturating_sub(1), None);
                }
                self.entries.push(entry);
                self.has_end = true;
            }
        }
    }

    fn gap(&mut self, hides: Hidden) {
        if self.has_end && matches!(hides, Hidden::Entry | Hidden::Unknown) {
            // The entries so far may be dropped below, but their marks are needed to refuse data of another history.
            self.earlier.extend(Some(self.lineage(self.reliable_commit())).filter(Lineage::has_marks));
        }

        match hides {
            // Exactly one entry is missing, so the end is still known, but the intact run begins after it.
            Hidden::Entry if self.has_end => self.restart(self.last().saturating_add(1), None),
            Hidden::Entry | Hidden::Nothing => {}
            Hidden::HardState => self.has_vote = false,
            Hidden::Unknown => (self.has_vote, self.has_end) = (false, false),
        }
    }

    fn restart(&mut self, base: Index, base_term: Option<Term>) {
        (self.base, self.base_term, self.entries) = (base, base_term, Vec::new());
    }
}
