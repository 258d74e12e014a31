//! The history that the readable parts of a member's two logs show. Changes nothing.
//!
//! The logs are judged separately, because either may come from another cluster.

use super::proof::Proof;
use super::suffix::Suffix;
use crate::Fault;
use crate::boot::dirs;
use crate::boot::progress::Progress;
use crate::history::{self, HistorySummary, Lineage};
use crate::ids::{Index, MemberId, Term};
use disk::Disk;
use store::lineage::FOUNDING_TERM;
use store::{Roster, Survey};

/// What the files of a member have committed, as far as they can be read.
pub struct Contents {
    store: Survey,
    /// The committed entries of the write-ahead log.
    log: Lineage,
    /// Those before its gaps.
    earlier: Vec<Lineage>,
    /// All its entries.
    tail: Lineage,
    /// The store after the committed entries that continue it.
    both: Lineage,
    /// See [`history::saved`].
    saved: Option<Lineage>,
    /// The position in `member/progress`. Both logs may have lost it, and the saved lineage ends at its last mark.
    reached: Option<Lineage>,
    /// Whether these are the files of a restore, without a [first request](history::first_request).
    is_unused_restore: bool,
    /// Whether each file was written by this version, for the log in which it lies.
    is_known: bool,
}

impl Contents {
    /// Reads both logs, which may be damaged or missing.
    ///
    /// # Errors
    /// If a disk operation fails.
    pub fn read(disk: &dyn Disk) -> Result<Contents, Fault> {
        let log = unless_foreign(Suffix::read(disk))?;
        let store = unless_foreign(Survey::of(disk, dirs::STORE).map_err(Fault::from))?;

        let is_known = log.is_some() && store.is_some();
        Ok(Contents { is_known, ..Contents::of(disk, &log.unwrap_or_default(), &store.unwrap_or_default()) })
    }

    pub(super) fn of(disk: &dyn Disk, log: &Suffix, store: &Survey) -> Contents {
        let commit = log.reliable_commit();
        let saved = history::saved::read(disk);
        let tail = log.lineage(log.last());

        let continued = if log.continues(store.applied) { commit } else { Index(0) };
        let both = history::committed(&store.lineage.clone().continuing(saved.as_ref()), &log.entries, continued);

        // Damage may have removed the later entries from the log.
        let last_term = tail.term.max(store.applied.1).max(saved.as_ref().map_or(Term(0), |saved| saved.term));
        let known = saved.iter().chain([&store.lineage]).max_by_key(|known| (known.applied, known.has_origin()));
        let lacks_request = known.is_some_and(history::lacks_first_request) && !history::has_request(&log.entries);
        let is_unused_restore = lacks_request || history::begins_with_restore(log.base, last_term);

        Contents {
            store: store.clone(),
            log: log.lineage(commit),
            earlier: log.earlier.clone(),
            tail,
            both,
            saved,
            reached: reached_position(disk, log),
            is_unused_restore,
            is_known: true,
        }
    }

    /// The summaries that the member `id` would show: first for the whole, and then for each part of these files.
    pub fn summaries(&self, id: MemberId) -> Vec<HistorySummary> {
        let parts = self.parts().map(|part| HistorySummary::new(id, part.clone(), &Roster::default()));
        let mut whole = HistorySummary::new(id, self.both.clone(), &self.store.roster);
        whole.is_unused_restore = self.is_unused_restore;

        [whole].into_iter().chain(parts).collect()
    }

    /// Whether any part has another history than `other`.
    pub(super) fn is_apart_from(&self, other: &Lineage) -> bool {
        self.parts().any(|part| part.is_apart_from(other))
    }

    /// Whether an image must not replace these files. That of a mere bootstrap is apart from nothing, and ends at the
    /// same position as a restore. That of a running cluster may undo a restore.
    pub(super) fn refuses(&self, image: &Lineage) -> bool {
        if image.is_blank() || self.is_apart_from(image) {
            return true;
        }
        if self.is_unused_restore && image.term > FOUNDING_TERM {
            return true;
        }

        // A member without an origin is apart from a native history, as between summaries. Unlike the other parts,
        // these would show the origin if the member knew it.
        let known = self.saved.as_ref().unwrap_or(&self.store.marked);
        known.applied > Index(0) && !known.has_origin() && image.is_native()
    }

    /// Whether the two logs have different histories.
    pub(super) fn is_mixed(&self) -> bool {
        self.log_parts().any(|log| log.is_apart_from(&self.store.lineage) || log.is_apart_from(self.store_marks()))
    }

    /// The lineage of the store, unless it is damaged.
    pub(super) fn intact_store(&self) -> Option<&Lineage> {
        self.store.damage.is_none().then_some(&self.store.lineage)
    }

    /// The proof for a repair that needs only the member's own files.
    pub(super) fn proof_of_store(&self) -> Proof {
        Proof { marked: self.store_marks().clone(), ends: vec![self.store.lineage.clone()] }
    }

    /// The proof for a member that gives up its log. Its last entries may have been committed without its knowledge,
    /// and then lost by the others in a rollback or a forced start.
    pub(super) fn proof_of_all(&self) -> Option<Proof> {
        let mut proof = self.proof_of_committed()?;
        proof.ends.push(self.tail.clone());
        Some(proof)
    }

    /// The proof for a repair in which a peer's image replaces entries. There is none if nothing can be compared.
    pub(super) fn proof_of_committed(&self) -> Option<Proof> {
        if !self.is_known {
            return None;
        }

        let marked = if self.store.lineage.is_blank() {
            self.log_parts().find(|part| part.has_marks()).unwrap_or(&self.log)
        } else {
            self.store_marks()
        };
        // A damaged store that shows no entries may still have had some.
        if marked.applied == Index(0) && self.store.damage.is_some() {
            return None;
        }

        Some(Proof { marked: marked.clone(), ends: self.parts().cloned().collect() })
    }

    fn parts(&self) -> impl Iterator<Item = &Lineage> {
        [&self.store.lineage, self.store_marks()]
            .into_iter()
            .chain(self.log_parts())
            .chain(&self.saved)
            .chain(&self.reached)
    }

    fn log_parts(&self) -> impl Iterator<Item = &Lineage> {
        [&self.log].into_iter().chain(&self.earlier)
    }

    /// Damage to the last marks leaves the end of the store without any, but the earlier ones still tell its history.
    fn store_marks(&self) -> &Lineage {
        if self.store.marked.has_marks() { &self.store.marked } else { &self.store.lineage }
    }
}

/// The position in `member/progress`, unless that is unreadable or has another identity than `log`.
fn reached_position(disk: &dyn Disk, log: &Suffix) -> Option<Lineage> {
    let progress = Progress::read(disk).ok().flatten()?;
    if log.identity.is_some_and(|own| own != progress.identity) {
        return None;
    }

    let (index, term) = progress.applied;
    Some(Lineage::unmarked(index, term, 0))
}

fn unless_foreign<T>(read: Result<T, Fault>) -> Result<Option<T>, Fault> {
    match read {
        Err(fault) if fault.is_damage() => Ok(None),
        read => read.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unused_restore_accepts_only_an_image_from_before_the_first_election() {
        let empty = Contents::read(&disk::SimDisk::new(1, Default::default())).unwrap();
        let restored = Contents { is_unused_restore: true, ..empty };
        let refuses = |term, revision| restored.refuses(&Lineage::unmarked(Index(3), term, revision));

        assert!(!refuses(FOUNDING_TERM, 9));
        assert!(refuses(FOUNDING_TERM.next(), 9));
        assert!(refuses(FOUNDING_TERM, 1), "a bootstrap");
    }
}
