//! The order in which Core's outputs are dispatched.
//!
//! ```text
//! send (to peers) ─▶ append ─▶ send (the rest) ─▶ apply ─▶ files ─▶ Keeper ─▶ responses
//! ```
//!
//! Messages come first, because replication takes longer than the local write, and the log thread may take the CPU once
//! it is woken. A single entry is written locally while it is sent to the second peer. The threads of crate `node` and
//! the loop of crate `sim` implement [`Executor`].

use super::{Apply, InvalidMessage, Outputs, Rejection};
use crate::ids::{Index, ReadId, RequestId};
use crate::keeper::driver::Notice;
use crate::log::Release;
use raft::{Append, Fetch, Message};
use std::vec::Drain;

/// Executes the outputs of Core in the order in which its methods are called.
pub trait Executor {
    /// Sends messages to peers.
    fn send(&mut self, messages: Drain<'_, Message>);
    /// Writes to the write-ahead log.
    fn append(&mut self, appends: Vec<Append>);
    /// Passes a job to Store.
    fn apply(&mut self, apply: Apply);
    /// Discards a received snapshot.
    fn discard_snapshot(&mut self, index: Index);
    /// Reads entries from the write-ahead log, and reports them as [`Input::Fetched`](super::Input::Fetched).
    fn fetch(&mut self, fetch: Fetch);
    /// Lets the write-ahead log release entries.
    fn release(&mut self, release: Release);
    /// Passes a notice to the lease driver.
    fn notify(&mut self, notice: Notice);
    /// Completes a read, which can now be served or has failed.
    fn read(&mut self, id: ReadId, ended: Result<(), Rejection>);
    /// Reports that a proposal was not appended to the log.
    fn rejected(&mut self, id: RequestId, why: Rejection);
    /// Reports that a proposal is [superseded](Rejection::Superseded), unless it already has a response.
    fn superseded(&mut self, id: RequestId);
    /// Reports an invalid message.
    fn invalid_message(&mut self, message: InvalidMessage);
}

impl Outputs {
    /// Dispatches all outputs. Leaves the vectors empty for reuse.
    pub fn dispatch(&mut self, to: &mut impl Executor) {
        // Each field is named, so that a new one does not compile until it has its place in the order.
        let Outputs {
            messages,
            appends,
            applies,
            notices,
            reads,
            failed_reads,
            rejected,
            superseded,
            fetches,
            release,
            invalid_messages,
            unwanted_snapshots,
        } = self;

        let is_single = appends.iter().map(|append| append.entries.len()).sum::<usize>() == 1;
        let first = if is_single { messages.len().min(1) } else { messages.len() };
        to.send(messages.drain(..first));
        if !appends.is_empty() {
            to.append(std::mem::take(appends));
        }
        to.send(messages.drain(..));

        applies.drain(..).for_each(|apply| to.apply(apply));

        unwanted_snapshots.drain(..).for_each(|index| to.discard_snapshot(index));
        fetches.drain(..).for_each(|fetch| to.fetch(fetch));
        if let Some(release) = release.take() {
            to.release(release);
        }

        notices.drain(..).for_each(|notice| to.notify(notice));

        reads.drain(..).for_each(|id| to.read(id, Ok(())));
        failed_reads.drain(..).for_each(|(id, why)| to.read(id, Err(why)));
        rejected.drain(..).for_each(|(id, why)| to.rejected(id, why));
        superseded.drain(..).for_each(|id| to.superseded(id));
        invalid_messages.drain(..).for_each(|message| to.invalid_message(message));
    }
}
