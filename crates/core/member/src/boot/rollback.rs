//! The marker of a member that lacks entries which it has acknowledged.
//!
//! Only the leader that received the acknowledgements can reveal the loss. Without the marker, a restart after that
//! leader's failure would let the member vote. The file contains the term and the index of the [`Rollback`] in decimal.

use super::dirs::ROLLED_BACK;
use crate::core::Rollback;
use crate::ids::{Index, Term};
use crate::log::Recovered;
use crate::{Fault, files};
use disk::Disk;

/// Records the rollback durably.
///
/// # Errors
/// If a disk operation fails.
pub fn mark(disk: &dyn Disk, Rollback { term, index }: Rollback) -> Result<(), Fault> {
    files::write(disk, ROLLED_BACK, format!("{term} {index}\n").as_bytes())
}

/// Whether there is a marker, even an incomplete one.
///
/// # Errors
/// If a disk operation fails.
pub fn is_marked(disk: &dyn Disk) -> Result<bool, Fault> {
    files::exists(disk, ROLLED_BACK)
}

/// Removes the marker durably, if there is one.
///
/// # Errors
/// If a disk operation fails.
pub fn clear(disk: &dyn Disk) -> Result<(), Fault> {
    files::remove(disk, ROLLED_BACK)
}

/// Refuses a marked log, unless it has the entries again: the current files were put back, or a build that ignores the
/// marker has caught up.
///
/// # Errors
/// [`Fault::RolledBack`] for such a log, or if a disk operation fails.
pub fn check(disk: &dyn Disk, log: &Recovered) -> Result<(), Fault> {
    if !is_marked(disk)? {
        return Ok(());
    }
    let (last, last_term) = log.end();
    match parse(&files::read(disk, ROLLED_BACK)?) {
        // The length alone is not enough: an old image can have as many entries, from a deposed leader.
        Some(Rollback { term, index }) if last >= index && last_term >= term => Ok(()),
        // A marker that a crash has cut short still shows that a rollback was found.
        _ => Err(Fault::RolledBack { id: log.identity.member_id.0 }),
    }
}

fn parse(marker: &[u8]) -> Option<Rollback> {
    let (term, index) = str::from_utf8(marker).ok()?.strip_suffix('\n')?.split_once(' ')?;
    Some(Rollback { term: Term(term.parse().ok()?), index: Index(index.parse().ok()?) })
}
