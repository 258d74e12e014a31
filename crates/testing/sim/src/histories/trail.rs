//! The ground truth about a data directory. It is copied with the files, and the members never see it.

use member::ids::{Index, MemberId, Term};
use std::hash::{DefaultHasher, Hash, Hasher};
use store::Roster;
use store::roster::Member;

/// Everything that a directory has applied.
#[derive(Clone, Debug, Default)]
pub struct Trail {
    /// For each index, a hash of all entries up to it.
    hashes: Vec<u64>,
    /// Whether it begins with a backup.
    pub is_restored: bool,
    /// Whether it has an entry of a leader.
    pub has_elected: bool,
    /// Whether one of these is a request.
    pub has_request: bool,
    /// Whether it was restored or forced, or has had several members that had all run.
    pub is_established: bool,
    /// The members that have run, also those that were removed since.
    pub ran: Vec<Member>,
}

pub fn hash_of(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Trail {
    /// The trail of a restore that ends at `index`. `backup` identifies the data and the members.
    pub fn restored(backup: u64, index: Index) -> Trail {
        Trail { hashes: vec![backup; index.0 as usize], is_restored: true, is_established: true, ..Trail::default() }
    }

    /// The last index.
    pub fn end(&self) -> Index {
        Index(self.hashes.len() as u64)
    }

    /// Identifies the entries up to `index`.
    pub fn at(&self, index: Index) -> u64 {
        index.checked_since(Index(1)).map_or(0, |offset| self.hashes[offset as usize])
    }

    /// This trail without the entries after `index`.
    pub fn until(&self, index: Index) -> Trail {
        Trail { hashes: self.hashes[..index.0 as usize].to_vec(), ..self.clone() }
    }

    /// Adds an entry, unless it is only applied again.
    pub fn push(&mut self, index: Index, term: Term, is_normal: bool, data: &[u8]) {
        if index > self.end() {
            assert_eq!(index, self.end() + 1, "the trail has no gap");
            self.hashes.push(hash_of((self.at(index - 1), term, data)));
            self.has_elected |= term > Term(1);
            self.has_request |= is_normal && !data.is_empty();
        }
    }

    pub fn note_members(&mut self, roster: &Roster) {
        for member in roster.members().filter(|member| member.has_run()) {
            if !self.has_run(member.id) {
                self.ran.push(member.clone());
            }
        }
        self.is_established |= roster.members().len() > 1 && roster.members().all(Member::has_run);
    }

    pub fn has_run(&self, id: MemberId) -> bool {
        self.ran.iter().any(|member| member.id == id)
    }

    pub fn is_fresh_restore(&self) -> bool {
        self.is_restored && !self.has_elected
    }

    /// Whether it is more than the entries that every bootstrap writes.
    pub fn has_data(&self) -> bool {
        self.is_restored || self.has_elected
    }

    /// Whether neither is a prefix of the other.
    pub fn differs_from(&self, other: &Trail) -> bool {
        let shared = self.end().min(other.end());
        self.at(shared) != other.at(shared)
    }
}
