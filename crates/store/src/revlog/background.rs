//! Work beside applying that takes room on the disk. It is given up when applying needs that room.

use std::fmt;

use disk::Disk;

use super::rewrite::{GaveUp, Sweep};
use crate::hashes::Hashes;

/// See the module's essay.
pub(crate) struct Background<D: Disk> {
    /// A rewriting under way.
    pub(crate) sweep: Option<Box<Sweep<D>>>,
    /// The last rewriting found no room.
    pub(crate) gave_up: Option<GaveUp>,
    /// How many rewritings were given up for lack of space.
    pub(crate) times_given_up: u64,
    /// Segments with few dead records are rewritten too: an operator has asked for the room.
    pub(crate) is_thorough: bool,
    /// Unfinished hashes keep deleted files open, so their space is not freed.
    pub(crate) hashes: Hashes<D>,
}

impl<D: Disk> Default for Background<D> {
    fn default() -> Background<D> {
        Background { sweep: None, gave_up: None, times_given_up: 0, is_thorough: false, hashes: Hashes::default() }
    }
}

impl<D: Disk> fmt::Debug for Background<D> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Background {{ sweep: {}, hashes: {:?} }}", self.sweep.is_some(), self.hashes)
    }
}

impl<D: Disk> Background<D> {
    /// What still holds when another log has taken the place of this one: the hashes of former compactions, and counters.
    pub(crate) fn after_install(self) -> Background<D> {
        Background { sweep: None, gave_up: None, ..self }
    }

    /// A rewriting found no room: what is there stays as it is.
    pub(crate) fn no_room(&mut self, gave_up: GaveUp) {
        self.gave_up = Some(gave_up);
        self.times_given_up += 1;
    }
}
