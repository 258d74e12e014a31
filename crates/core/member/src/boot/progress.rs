//! A record outside both logs of roughly how far a member has come. It reveals a loss that both logs share.
//!
//! It names an applied entry, which is committed and was durable in the write-ahead log. Such an entry is never
//! truncated, so an outdated record is still true, and refuses no healthy start.
//!
//! The file has five little-endian u64 and their CRC-32C: member id, cluster id, index, term and flags. It is
//! overwritten in place, within one sector.

use super::open_error::OpenError;
use super::repair::stop;
use crate::Fault;
use crate::dirs::{LOG, PROGRESS, STOPPED, STORE};
use crate::files;
use crate::ids::{Index, MemberId, Term};
use crate::log::{Identity, Log, Recovered};
use disk::Disk;
use store::{Roster, Store, View};

const ONLY_VOTER: u64 = 1;
const UNSYNCED: u64 = 2;
const RECORDS_VOTE: u64 = 4;

/// The contents of the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The member that has written it.
    pub identity: Identity,
    /// The index and term of an entry that it has applied.
    pub applied: (Index, Term),
    /// Whether no other member could supply that entry in an election.
    pub is_only_voter: bool,
    /// False with `--unsafe-no-fsync`. A power loss can then keep the record and lose the entry.
    pub is_synced: bool,
}

impl Progress {
    /// The progress of a running member.
    pub fn of(disk: &dyn Disk, identity: Identity, view: &View) -> Progress {
        let is_only_voter = is_only_voter(view.roster(), identity.member_id);
        Progress { identity, applied: (view.applied(), view.term()), is_only_voter, is_synced: disk.syncs() }
    }

    /// Replaces the record durably.
    ///
    /// # Errors
    /// If a disk operation fails. The call can be repeated.
    pub fn write(&self, disk: &dyn Disk) -> Result<(), Fault> {
        let Progress { identity, applied: (index, term), is_only_voter, is_synced } = *self;
        let flags = RECORDS_VOTE | if is_only_voter { ONLY_VOTER } else { 0 } | if is_synced { 0 } else { UNSYNCED };
        files::write_record(disk, PROGRESS, &[identity.member_id.0, identity.cluster_id, index.0, term.0, flags])
    }

    /// The record, if it exists and is intact.
    pub(crate) fn read(disk: &dyn Disk) -> Result<Option<Progress>, Fault> {
        Ok(files::read_record(disk, PROGRESS)?.map(|[member_id, cluster_id, index, term, flags]| Progress {
            identity: Identity { member_id: MemberId(member_id), cluster_id },
            applied: (Index(index), Term(term)),
            is_only_voter: flags & ONLY_VOTER != 0,
            is_synced: flags & UNSYNCED == 0,
        }))
    }

    /// Whether a log with this end has lost the entry. One with a later term was continued by a build that ignores the
    /// record.
    pub(crate) fn is_beyond(&self, (index, term): (Index, Term)) -> bool {
        index < self.applied.0 && term <= self.applied.1
    }

    /// The record and a description of the loss, if this log has lost the entry.
    pub(crate) fn missing_from(disk: &dyn Disk, log: &Recovered) -> Result<Option<(Progress, String)>, Fault> {
        let record = Progress::read(disk)?.filter(|it| it.identity == log.identity && it.is_beyond(log.end()));
        let (last, _) = log.end();
        Ok(record.map(|it| (it, format!("{LOG} ends at index {last}, but {PROGRESS} records index {}", it.applied.0))))
    }

    /// Whether the member on this disk may rely on finding the entry.
    pub(crate) fn is_binding(&self, disk: &dyn Disk) -> bool {
        self.is_synced && disk.syncs()
    }
}

/// Whether the last run may not have kept the second record of the vote current. The log may have lost a later vote, and
/// would then agree with that record again. A build without that record writes this one without the flag.
pub(super) fn is_vote_outdated(disk: &dyn Disk) -> Result<bool, Fault> {
    match files::read_record::<5>(disk, PROGRESS)? {
        Some([.., flags]) => Ok(flags & RECORDS_VOTE == 0),
        None => files::exists(disk, PROGRESS),
    }
}

/// Raises the commit index of `log` to the recorded entry, if it has that. The log syncs the index only with later entries.
///
/// # Errors
/// If a disk operation fails.
pub fn raise_commit(disk: &dyn Disk, log: &mut Recovered) -> Result<(), Fault> {
    if let Some(Progress { identity, applied, .. }) = Progress::read(disk)?
        && identity == log.identity
        && log.entries.iter().any(|entry| (entry.index, entry.term) == applied)
    {
        log.hard_state.commit = log.hard_state.commit.max(applied.0);
    }
    Ok(())
}

/// Removes the record if that of an orderly stop, which is exact, has taken its place. Returns whether it has.
///
/// # Errors
/// If a disk operation fails.
pub fn yield_to_stop(disk: &dyn Disk) -> Result<bool, Fault> {
    Ok(files::exists(disk, STOPPED)? && files::remove(disk, PROGRESS).map(|()| true)?)
}

/// Refuses to create the logs of a member whose other files show that it had data. A member that `joins` under another
/// id is exempt, because its cluster has the data. Returns a warning instead if the lost entries were never synced.
///
/// # Errors
/// [`OpenError::LogsLost`] for such a directory, or if a disk operation fails.
pub fn check_logs_exist(disk: &dyn Disk, identity: Identity, joins: bool) -> Result<Option<String>, OpenError> {
    if files::exists(disk, crate::dirs::SETTING_ASIDE)? || Log::exists(disk, LOG)? || Store::exists(disk, STORE)? {
        return Ok(None);
    }

    let (path, owner, (index, _), is_binding) = match (stop::read(disk)?, Progress::read(disk)?) {
        (Some(stop), _) => (STOPPED, stop.identity, stop.applied, true),
        (None, Some(progress)) => (PROGRESS, progress.identity, progress.applied, progress.is_binding(disk)),
        (None, None) => return Ok(None),
    };

    let loss = format!("{LOG} and {STORE} have no data, but {path} records index {index}");
    match (joins && owner != identity, is_binding) {
        (true, _) => Ok(None),
        (false, false) => Ok(Some(loss)),
        (false, true) => {
            let choices = "Put the files back, restore a backup, or move the directory `member` aside to begin empty";
            Err(OpenError::LogsLost(format!("{loss}. {choices}")))
        }
    }
}

pub(crate) fn is_only_voter(roster: &Roster, id: MemberId) -> bool {
    roster.members().filter(|member| !member.is_learner).map(|member| member.id).eq([id])
}
