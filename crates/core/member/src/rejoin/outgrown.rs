//! A strict first start whose `--initial-cluster` has grown before the cluster began.
//!
//! The two lists derive different clusters, and each waits for members of the other. The longer list prevails. A strict
//! start with it still needs the answers of all members of the shorter one, so any of them that has data prevents it.
//!
//! Invariants:
//!
//! - No vote is forgotten, and no entry except those of a bootstrap. The member can therefore keep its id.
//! - No list is given up for one that lacks a member. This directory may replace a lost one, and that member may have
//!   the data.

use super::requester::is_bootstrap;
use crate::boot::repair::set_aside;
use crate::history::{HistorySummary, unconfirmed};
use crate::log::Log;
use crate::{Fault, dirs, files};
use disk::{Disk, Overlay};
use store::lineage::FOUNDING_TERM;
use store::roster::{Member, Roster};

/// Whether `listed` has all members of `roster`, and more. The empty roster of a joining member proves nothing.
pub fn is_outgrown(roster: &Roster, listed: &[Member]) -> bool {
    (1..listed.len()).contains(&roster.members().len())
        && roster.members().all(|member| listed.iter().any(|it| it.id == member.id))
}

/// Whether the member has begun a cluster, and its files, with these `summaries`, hold nothing but that bootstrap.
pub(crate) fn holds_only_bootstrap(disk: &dyn Disk, summaries: &[HistorySummary]) -> Result<bool, Fault> {
    let (_, log) = Log::open(&Overlay::new(disk), dirs::LOG, 0)?;
    let is_founder = unconfirmed::minutes(disk)?.is_some();
    let has_voted = log.hard_state.term > FOUNDING_TERM;
    Ok(is_founder && !has_voted && is_bootstrap(summaries))
}

/// Sets the files of an [outgrown](is_outgrown) first start aside, and returns their new path.
///
/// # Errors
/// If a disk operation fails.
pub fn abandon_bootstrap(disk: &dyn Disk) -> Result<String, Fault> {
    // Without the logs, this record would look like a loss of data.
    files::remove(disk, dirs::PROGRESS)?;
    set_aside(disk)
}
