//! What a member remembers if its write-ahead log may have lost its end.
//!
//! A start truncates a torn tail, after which the log looks whole. A marker therefore precedes the truncation.
//! `member/tail-in-doubt` lasts until the peers [settle](raft::Doubt) the doubt. If they do not, or there are none, it
//! becomes `member/possible-loss`. That lasts until all voters were checked, and a salvage reports it.
//!
//! The marker is empty, or has the seconds that the member has waited. The term in doubt may follow them, and at the end
//! of the wait the fields of [`Unchecked`] instead.

use super::force_new::store_roster_after;
use super::open_error::OpenError;
use super::progress::{Progress, is_only_voter, is_vote_outdated};
use super::repair::stop;
use crate::dirs::{LOG, LOSS_ACCEPTED, POSSIBLE_LOSS, PROGRESS, TAIL_IN_DOUBT, VOTE};
use crate::ids::{Index, MemberId, Term};
use crate::log::{self, Log, Recovered, Unopened, VoteRecord};
use crate::{Fault, files};
use disk::{Disk, OpenMode, Overlay};
use raft::{Doubt, TornTail};
use std::time::Duration;
use store::Store;

/// A doubt that the peers must settle.
pub(super) struct Unsettled {
    /// What raft must know, except for the time limit.
    pub torn: TornTail,
    /// How long earlier runs have waited.
    pub waited: Duration,
}

/// A wait that has ended without some voters. Nothing was lost if none of them turns out to have later entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unchecked {
    /// When it has ended, in seconds since 1970.
    pub time: u64,
    /// An index that the log still had, and that was committed. A lost write may have replaced any later entry.
    pub committed: Index,
    /// The other voters at that time. One that has replaced them knows nothing of their entries.
    pub voters: Vec<MemberId>,
}

/// What a start knows about the end of the log.
pub(super) struct Tail {
    /// Whether the last run may have written entries that are missing.
    is_torn: bool,
    /// The last term in which the member may have acknowledged any, unless its vote is unknown.
    term: Term,
    /// Whether the file ends with its last record, and no orderly stop explains that.
    is_flush: bool,
    is_only_voter: bool,
    vote: VoteRecord,
    /// Whether a lost vote may be later than that record. This outlasts restarts during a doubt.
    is_vote_outdated: bool,
    /// An applied entry that the log lacks.
    missing: Option<(Index, Term)>,
    /// A description of that loss.
    pub loss: Option<String>,
}

impl Tail {
    /// Changes nothing. Fails as [`check`] does if the logs have gone back to a time without other voters.
    pub fn examine(disk: &dyn Disk, log: &Unopened, is_only_voter: bool, is_forced: bool) -> Result<Tail, OpenError> {
        let recovered = &log.recovered;
        let (record, loss) = Progress::missing_from(disk, recovered)?.unzip();
        if is_only_voter && !is_forced {
            check(disk, recovered, OnlyVoter::Now)?;
        }

        let stop = stop::of(disk, recovered)?;
        let is_torn = stop.map_or(log.shows_loss(), |stop| recovered.end().0 < stop.applied.0);
        Ok(Tail {
            is_torn,
            term: recovered.hard_state.term.max(recovered.end().1),
            is_flush: stop.is_none() && log.is_flush(),
            is_only_voter: is_only_voter || is_forced,
            vote: log.vote,
            is_vote_outdated: is_vote_outdated(disk)?,
            missing: record.map(|record| record.applied),
            loss,
        })
    }

    /// Keeps the evidence that resuming the log destroys.
    pub fn before_resume(&self, disk: &dyn Disk) -> Result<(), Fault> {
        // `member/progress` stays as it is during a doubt, so it shows no further loss.
        if self.is_torn || self.missing.is_some() && !is_in_doubt(disk)? { mark(disk) } else { Ok(()) }
    }

    /// Whether the file had lost its preallocated end, which no torn write explains. `log` is the resumed one.
    pub fn is_cut(&self, log: &Log) -> Result<bool, Fault> {
        Ok(self.is_flush && log.is_preallocated()?)
    }

    /// Returns the doubt, if the member must wait for its peers.
    pub fn after_resume(&self, disk: &dyn Disk, log: &mut Log) -> Result<Option<Unsettled>, Fault> {
        mark_if_cut(disk, log, self.is_flush)?;
        if self.is_only_voter && is_in_doubt(disk)? {
            conclude(disk, Doubt::Abandoned(Index(0)))?;
        }

        let is_in_doubt = is_in_doubt(disk)?;
        match self.vote {
            // A record of what is left of the log would make the next start trust it. Such a member appends nothing until
            // it knows its term again.
            VoteRecord::Unknown if is_in_doubt => files::remove(disk, VOTE)?,
            VoteRecord::Unknown => log.record_vote()?,
            VoteRecord::Ahead => log.repeat_hard_state()?,
            VoteRecord::Equal => {}
        }

        if !is_in_doubt {
            return Ok(None);
        }

        let lacks_vote = self.vote == VoteRecord::Unknown || self.is_vote_outdated;
        if lacks_vote && waited_and_term(disk).1.is_some() {
            mark(disk)?;
        }

        let (waited, term) = waited_and_term(disk);
        if term.is_none() && !lacks_vote {
            // Without it, the next start doubts its own term, which may be later and is just as safe.
            match write_numbers(disk, [waited, self.term.0]) {
                Err(fault) if !fault.is_full() => return Err(fault),
                _ => {}
            }
        }

        let term = term.filter(|term| *term <= self.term);
        let torn = TornTail { committed: self.missing.unwrap_or_default(), term, lacks_vote, ticks: None };
        Ok(Some(Unsettled { torn, waited: Duration::from_secs(waited) }))
    }
}

fn waited_and_term(disk: &dyn Disk) -> (u64, Option<Term>) {
    match numbers(disk, TAIL_IN_DOUBT)[..] {
        [waited, term] => (waited, Some(Term(term))),
        ref others => (others.first().copied().unwrap_or(0), None),
    }
}

/// What the caller of [`check`] knows of the voters.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnlyVoter {
    /// This member is the only one.
    Now,
    /// Nothing, so only `member/progress` counts.
    IfRecorded,
}

/// Refuses a log that ends before `member/progress`, if the member was or is the only voter.
pub(crate) fn check(disk: &dyn Disk, log: &Recovered, only_voter: OnlyVoter) -> Result<(), OpenError> {
    match Progress::missing_from(disk, log)? {
        Some((record, loss)) if (only_voter == OnlyVoter::Now || record.is_only_voter) && record.is_binding(disk) => {
            Err(OpenError::lost_end(&loss))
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
    if last.is_none() || Log::read(disk, LOG).is_ok_and(|log| log.shows_loss()) {
        mark(disk)?;
    }
    Ok(is_flush)
}

/// Reads the log for a tool, and tells whether a start would leave a doubt that nobody has ended.
///
/// # Errors
/// As [`Log::open`].
pub fn read_log(disk: &dyn Disk) -> Result<(Recovered, bool), Fault> {
    let log = Log::read(disk, LOG)?;

    let copy = Overlay::new(disk);
    Tail::examine(&copy, &log, false, false)?.before_resume(&copy)?;

    Ok((log.recovered, is_in_doubt(&copy)? && !is_loss_accepted(&copy)?))
}

/// Whether a start would wait for other voters, or be refused, because the log may have lost its end. No tool may then
/// turn the files into a member that votes. `would_doubt` is from [`read_log`].
///
/// # Errors
/// If a disk operation fails.
pub fn needs_decision(disk: &dyn Disk, store: &Store, log: &Recovered, would_doubt: bool) -> Result<bool, Fault> {
    if is_only_voter(&store_roster_after(store, &log.entries), log.identity.member_id) {
        return match check(disk, log, OnlyVoter::Now) {
            Err(OpenError::Fault(fault)) => Err(fault),
            checked => Ok(checked.is_err()),
        };
    }

    // The files may be a copy, so nothing shows whether the disk of their last run has preallocated.
    let may_be_cut = disk.may_preallocate() && !is_in_doubt(disk)? && log::scan_end(disk, LOG)?.is_flush;
    Ok(would_doubt || may_be_cut)
}

/// A file that has ended with its last record was cut, if this disk preallocates. Only the reopened `log` shows that.
pub(super) fn mark_if_cut(disk: &dyn Disk, log: &Log, was_flush: bool) -> Result<(), Fault> {
    if was_flush && log.is_preallocated()? { mark(disk) } else { Ok(()) }
}

pub(super) fn mark(disk: &dyn Disk) -> Result<(), Fault> {
    if !files::exists(disk, TAIL_IN_DOUBT)? {
        // That decision was about an earlier doubt.
        files::remove(disk, LOSS_ACCEPTED)?;
        return files::write(disk, TAIL_IN_DOUBT, b"");
    }

    // A further loss begins the doubt anew, in the current term.
    let emptied =
        disk.open(TAIL_IN_DOUBT, OpenMode::ReadWrite).and_then(|file| file.truncate(0).and_then(|()| file.sync()));
    emptied.map_err(files::at(TAIL_IN_DOUBT))?;
    // The process may have exited before the marker was durable.
    disk.sync_dir(disk::parent(TAIL_IN_DOUBT)).map_err(files::at(TAIL_IN_DOUBT))
}

/// Records how long the member has waited, so that a restart does not prolong the wait.
///
/// # Errors
/// If a disk operation fails. The call can be repeated.
pub fn record_wait(disk: &dyn Disk, seconds: u64) -> Result<(), Fault> {
    let (_, term) = waited_and_term(disk);
    write_numbers(disk, [seconds].into_iter().chain(term.map(|term| term.0)))
}

/// Records whom a wait has missed, unless checking them would prove nothing. `last` is the end of the log at the start.
/// Call this before [`conclude`].
///
/// # Errors
/// If a disk operation fails. The call can be repeated.
pub fn record_unchecked(disk: &dyn Disk, waited_seconds: u64, last: Index, unchecked: &Unchecked) -> Result<(), Fault> {
    let is_loss_known = Progress::read(disk)?.is_some_and(|progress| progress.applied.0 > last);
    // The marker of an earlier doubt is about to be replaced, and must not be removed with this one.
    if is_loss_known || files::exists(disk, POSSIBLE_LOSS)? {
        return Ok(());
    }

    let voters = unchecked.voters.iter().map(|id| id.0);
    write_numbers(disk, [waited_seconds, unchecked.time, unchecked.committed.0].into_iter().chain(voters))
}

/// That record, once the wait is concluded.
pub fn unchecked(disk: &dyn Disk) -> Option<Unchecked> {
    match numbers(disk, POSSIBLE_LOSS)[..] {
        [_, time, committed, ref voters @ ..] if !voters.is_empty() => Some(Unchecked {
            time,
            committed: Index(committed),
            voters: voters.iter().copied().map(MemberId).collect(),
        }),
        _ => None,
    }
}

/// Whether a doubt has not been concluded yet.
///
/// # Errors
/// If a disk operation fails.
pub fn is_in_doubt(disk: &dyn Disk) -> Result<bool, Fault> {
    files::exists(disk, TAIL_IN_DOUBT)
}

/// Lets a member in doubt continue without the voters that are down. The member may be running. Returns false, and
/// changes nothing, if there is no doubt.
///
/// # Errors
/// If a disk operation fails.
pub fn accept_loss(disk: &dyn Disk) -> Result<bool, Fault> {
    Ok(is_in_doubt(disk)? && files::create_marker(disk, LOSS_ACCEPTED).map(|()| true)?)
}

/// Whether [`accept_loss`] was called for the current doubt.
///
/// # Errors
/// If a disk operation fails.
pub fn is_loss_accepted(disk: &dyn Disk) -> Result<bool, Fault> {
    files::exists(disk, LOSS_ACCEPTED)
}

/// Removes the marker of a possible loss, because all voters were checked.
///
/// # Errors
/// If a disk operation fails.
pub fn all_checked(disk: &dyn Disk) -> Result<(), Fault> {
    files::remove(disk, POSSIBLE_LOSS)
}

fn write_numbers(disk: &dyn Disk, numbers: impl IntoIterator<Item = u64>) -> Result<(), Fault> {
    let words: Vec<String> = numbers.into_iter().map(|number| number.to_string()).collect();
    files::replace(disk, TAIL_IN_DOUBT, format!("{}\n", words.join(" ")).as_bytes())
}

/// The contents of a marker. One that cannot be read counts as empty, which proves the least.
fn numbers(disk: &dyn Disk, path: &str) -> Vec<u64> {
    let bytes = files::read(disk, path).unwrap_or_default();
    let words = String::from_utf8_lossy(&bytes);
    words.split_whitespace().map(str::parse).collect::<Result<_, _>>().unwrap_or_default()
}

/// Records how a doubt has ended. Until then, a restart continues the wait.
///
/// # Errors
/// If a disk operation fails. The call can be repeated.
pub fn conclude(disk: &dyn Disk, doubt: Doubt) -> Result<(), Fault> {
    match doubt {
        Doubt::Waiting => return Ok(()),
        Doubt::Settled => files::remove(disk, TAIL_IN_DOUBT)?,
        Doubt::Abandoned(_) => {
            // The log will continue without the recorded entry.
            files::remove(disk, PROGRESS)?;
            if is_in_doubt(disk)? {
                files::rename(disk, TAIL_IN_DOUBT, POSSIBLE_LOSS)?;
            }
        }
    }
    files::remove(disk, LOSS_ACCEPTED)
}

/// A description of the evidence that `log`, of a stopped member, has lost its end.
///
/// # Errors
/// If a disk operation fails.
pub fn possible_loss(disk: &dyn Disk, log: &Recovered) -> Result<Option<String>, Fault> {
    let loss = Progress::missing_from(disk, log)?.map(|(_, loss)| loss);
    let is_torn = log.torn_tail.is_some() || is_unsettled(disk)?;
    Ok(loss.or(is_torn.then(|| "a crash has torn the end of its log".to_owned())))
}

/// Whether a start has found that the log may have lost entries, and no peer has shown otherwise.
pub(crate) fn is_unsettled(disk: &dyn Disk) -> Result<bool, Fault> {
    Ok(is_in_doubt(disk)? || files::exists(disk, POSSIBLE_LOSS)?)
}

/// Removes what describes a log that is gone.
pub(crate) fn forget(disk: &dyn Disk) -> Result<(), Fault> {
    [PROGRESS, VOTE, TAIL_IN_DOUBT, LOSS_ACCEPTED, POSSIBLE_LOSS].iter().try_for_each(|path| files::remove(disk, path))
}
