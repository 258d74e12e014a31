//! What a member remembers if its write-ahead log may have lost its end.
//!
//! A start truncates a torn tail, after which the log looks whole. An empty marker therefore precedes the truncation.
//! `member/tail-in-doubt` lasts until the peers [settle](raft::Doubt) the doubt. If they do not, or there are none, it
//! becomes `member/possible-loss`, which only a salvage reads.

use super::progress::Progress;
use super::repair::stop;
use crate::dirs::{LOG, POSSIBLE_LOSS, PROGRESS, TAIL_IN_DOUBT};
use crate::ids::{Index, Term};
use crate::log::{self, Log, Recovered, Unopened};
use crate::{Fault, files};
use disk::Disk;
use raft::Doubt;

/// What a start knows about the end of the log.
pub(super) struct Tail {
    /// Whether entries may be missing that were there before this start.
    is_suspect: bool,
    /// Whether the file ends with its last record, and no orderly stop explains that.
    is_flush: bool,
    is_only_voter: bool,
    /// An applied entry that the log lacks.
    missing: Option<(Index, Term)>,
    /// A description of that loss.
    pub loss: Option<String>,
}

impl Tail {
    /// Changes nothing. Fails as [`check`] does if the logs have gone back to a time without other voters.
    pub fn examine(disk: &dyn Disk, log: &Unopened, is_only_voter: bool, is_forced: bool) -> Result<Tail, Fault> {
        let (recovered, end) = (&log.recovered, log.recovered.end());
        let (record, loss) = Progress::missing_from(disk, recovered)?.unzip();
        if is_only_voter && !is_forced {
            check(disk, recovered, OnlyVoter::Now)?;
        }
        let stop = stop::of(disk, recovered)?;
        let is_torn = stop.map_or(recovered.torn_tail.is_some(), |stop| end.0 < stop.applied.0);
        Ok(Tail {
            is_suspect: is_torn || record.is_some(),
            is_flush: stop.is_none() && log.is_flush(),
            is_only_voter: is_only_voter || is_forced,
            missing: record.map(|record| record.applied),
            loss,
        })
    }

    /// Keeps the evidence that resuming the log destroys.
    pub fn before_resume(&self, disk: &dyn Disk) -> Result<(), Fault> {
        if self.is_suspect { mark(disk) } else { Ok(()) }
    }

    /// Whether the file had lost its preallocated end, which no torn write explains. `log` is the resumed one.
    pub fn is_cut(&self, log: &Log) -> Result<bool, Fault> {
        Ok(self.is_flush && log.is_preallocated()?)
    }

    /// Returns the arguments for [`raft::Raft::doubt_tail`], if the member must wait for its peers.
    pub fn after_resume(&self, disk: &dyn Disk, log: &Log) -> Result<Option<(Index, Term)>, Fault> {
        mark_if_cut(disk, log, self.is_flush)?;
        if !files::exists(disk, TAIL_IN_DOUBT)? {
            return Ok(None);
        }
        if !self.is_only_voter {
            return Ok(Some(self.missing.unwrap_or_default()));
        }
        conclude(disk, Doubt::Abandoned(Index(0))).map(|()| None)
    }
}

/// What the caller of [`check`] knows of the voters.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OnlyVoter {
    /// This member is the only one.
    Now,
    /// Nothing, so only `member/progress` counts.
    IfRecorded,
}

/// Refuses a log that ends before `member/progress`, if the member was or is the only voter.
pub(super) fn check(disk: &dyn Disk, log: &Recovered, only_voter: OnlyVoter) -> Result<(), Fault> {
    match Progress::missing_from(disk, log)? {
        Some((record, loss)) if (only_voter == OnlyVoter::Now || record.is_only_voter) && record.is_binding(disk) => {
            let choices = "Put the current files back, restore a backup, or accept the loss and start once with --force-new-cluster";
            Err(Fault::incomplete(LOG, format!("{loss}: acknowledged writes are lost. {choices}")))
        }
        _ => Ok(()),
    }
}

/// Keeps the evidence that a repair destroys when it truncates or replaces the log. Returns the argument for
/// [`mark_if_cut`].
pub(super) fn before_repair(disk: &dyn Disk) -> Result<bool, Fault> {
    if stop::read(disk)?.is_some() {
        return Ok(false);
    }
    let log::End { last, is_flush } = log::scan_end(disk, LOG)?;
    if last.is_none() || Log::read(disk, LOG).is_ok_and(|log| log.recovered.torn_tail.is_some()) {
        mark(disk)?;
    }
    Ok(is_flush)
}

/// A file that has ended with its last record was cut, if this disk preallocates. Only the reopened `log` shows that.
pub(super) fn mark_if_cut(disk: &dyn Disk, log: &Log, was_flush: bool) -> Result<(), Fault> {
    if was_flush && log.is_preallocated()? { mark(disk) } else { Ok(()) }
}

fn mark(disk: &dyn Disk) -> Result<(), Fault> {
    if !files::exists(disk, TAIL_IN_DOUBT)? {
        return files::write(disk, TAIL_IN_DOUBT, b"");
    }
    // The process may have exited before the marker was durable.
    disk.sync_dir(disk::parent(TAIL_IN_DOUBT)).map_err(files::at(TAIL_IN_DOUBT))
}

/// Records how a doubt has ended. Until then, a restart begins the wait again.
///
/// # Errors
/// If a disk operation fails. The call can be repeated.
pub fn conclude(disk: &dyn Disk, doubt: Doubt) -> Result<(), Fault> {
    match doubt {
        Doubt::Waiting => Ok(()),
        Doubt::Settled => files::remove(disk, TAIL_IN_DOUBT),
        Doubt::Abandoned(_) => {
            // The log will continue without the recorded entry.
            files::remove(disk, PROGRESS)?;
            match files::exists(disk, TAIL_IN_DOUBT)? {
                true => files::rename(disk, TAIL_IN_DOUBT, POSSIBLE_LOSS),
                false => Ok(()),
            }
        }
    }
}

/// A description of the evidence that `log`, of a stopped member, has lost its end.
///
/// # Errors
/// If a disk operation fails.
pub fn possible_loss(disk: &dyn Disk, log: &Recovered) -> Result<Option<String>, Fault> {
    let loss = Progress::missing_from(disk, log)?.map(|(_, loss)| loss);
    Ok(loss.or(is_unsettled(disk)?.then(|| "a crash has torn the end of its log".to_owned())))
}

/// Whether a start has found that the log may have lost entries, and no peer has shown otherwise.
pub(crate) fn is_unsettled(disk: &dyn Disk) -> Result<bool, Fault> {
    Ok(files::exists(disk, TAIL_IN_DOUBT)? || files::exists(disk, POSSIBLE_LOSS)?)
}

/// Removes what describes a log that is gone.
pub(crate) fn forget(disk: &dyn Disk) -> Result<(), Fault> {
    [PROGRESS, TAIL_IN_DOUBT, POSSIBLE_LOSS].iter().try_for_each(|path| files::remove(disk, path))
}
