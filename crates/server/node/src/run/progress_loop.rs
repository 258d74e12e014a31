//! Keeps the files current that describe the end of the write-ahead log: `member/progress`, and the marker of a doubt.
//! It also updates `member/lineage`, and renews `member/reserve`.
//!
//! No request waits for this thread, and it touches no file while nothing changes.

use super::fail::Fatal;
use super::inbox::Inbox;
use crate::repairs::Repairs;
use arc_swap::ArcSwap;
use disk::OsDisk;
use member::Fault;
use member::boot::progress::{self, Progress};
use member::boot::tail::{self, Unchecked};
use member::core::{Input, Status};
use member::history::{Lineage, saved};
use member::ids::Index;
use member::log::{Identity, dropped};
use raft::Doubt;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};
use store::View;

/// The interval between updates of the record.
const INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which a member in doubt looks whether that has ended.
const DOUBT_INTERVAL: Duration = Duration::from_millis(50);

/// What the thread reads and writes.
pub struct Context {
    pub identity: Identity,
    pub disk: OsDisk,
    pub view: Arc<ArcSwap<View>>,
    pub status: Arc<ArcSwap<Status>>,
    pub inbox: Arc<Inbox>,
    pub fatal: Fatal,
    pub repairs: Arc<Repairs>,
    /// The applied index at the start.
    pub first_applied: Index,
    /// The wait that the marker of a doubt records.
    pub waited_seconds: u64,
    /// Whether `repairs` has the possible loss of this run.
    pub is_loss_recorded: bool,
    /// Whether the end of a doubt has yet to be recorded.
    pub is_in_doubt: bool,
    /// The last contents of `member/lineage`.
    pub saved: Option<Lineage>,
}

/// Runs until the sender of `stop` is dropped, which must follow the shutdown of Store.
pub fn drive(mut context: Context, stop: &Receiver<()>) {
    let mut written = None;
    let mut is_failing = false;
    let mut is_running = true;

    // The start has removed the record of an orderly stop, so the first update is due at once.
    let mut interval = Duration::ZERO;
    while is_running {
        is_running = stop.recv_timeout(interval) == Err(RecvTimeoutError::Timeout);
        if context.fatal.is_halted() {
            return;
        }
        let updated = context.update(&mut written, is_running);
        // Outdated files are still true, so the member can continue.
        if let Some(error) = updated.as_ref().err()
            && !is_failing
        {
            tracing::warn!(%error, "cannot record the progress of this member; a start may not notice lost writes");
        }
        is_failing = updated.is_err();
        interval = if context.is_in_doubt && !is_failing { DOUBT_INTERVAL } else { INTERVAL };
    }
}

impl Context {
    fn update(&mut self, written: &mut Option<Progress>, is_running: bool) -> Result<(), Fault> {
        if self.is_in_doubt {
            self.record_doubt()?;
        }
        // The record may name an entry that the log lacks, and the next start must still know that.
        if self.is_in_doubt {
            return Ok(());
        }

        if !is_running && progress::yield_to_stop(&self.disk)? {
            return Ok(());
        }
        let progress = Progress::of(&self.disk, self.identity, &self.view.load());
        if progress.applied.0 > Index(0) && *written != Some(progress) {
            let started = Instant::now();
            progress.write(&self.disk)?;
            crate::metrics::disk::committed(started);
            *written = Some(progress);
            // The next update tries again. Until then, replaced entries need free space.
            let _ = dropped::reserve(&self.disk);
        }
        saved::update(&self.disk, &mut self.saved, self.view.load().lineage())
    }

    /// Passes on an operator's decision. Records how long the doubt has lasted, or how it has ended.
    fn record_doubt(&mut self) -> Result<(), Fault> {
        let status = self.status.load_full();
        let waited_seconds = status.doubt_time.waited_seconds;

        match status.doubt {
            Doubt::Waiting => {
                if tail::is_loss_accepted(&self.disk)? {
                    self.inbox.report(Input::AcceptLoss);
                }
                if waited_seconds > self.waited_seconds {
                    tail::record_wait(&self.disk, waited_seconds)?;
                    self.waited_seconds = waited_seconds;
                }
                return Ok(());
            }
            Doubt::Abandoned(last) if !self.is_loss_recorded => {
                let cause = format!("entries after index {last} may be lost with the end of the write-ahead log");
                let time = self.repairs.add_loss(&self.disk, cause);
                self.is_loss_recorded = true;

                let mut voters = self.view.load().voters();
                voters.retain(|id| *id != self.identity.member_id);
                let unchecked = Unchecked { time, committed: self.first_applied.min(last), voters };
                tail::record_unchecked(&self.disk, waited_seconds, last, &unchecked)?;
            }
            Doubt::Abandoned(_) | Doubt::Settled => {}
        }

        tail::conclude(&self.disk, status.doubt)?;
        self.is_in_doubt = false;
        Ok(())
    }
}
