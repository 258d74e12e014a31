//! Reads entries from a leader's log for members that catch up. A read takes time, so the log and the leader can change
//! meanwhile.

use super::{Event, World};
use crate::check;
use crate::random::between;
use member::core::Input;
use raft::Fetch;

impl World {
    /// Schedules a fetch of a running member.
    pub(super) fn begin_fetch(&mut self, slot: usize, fetch: Fetch) {
        let machine = &self.slots[slot];
        let slow = if machine.slow.is_active(self.now) { 400_000 } else { 0 };
        let at = machine.stalled.until.max(self.now) + slow + between(&mut self.rngs.catch_up, 50, 10_000);
        self.at(at, Event::Fetch(slot, machine.incarnation, fetch));
    }

    /// Completes a fetch. As in production, a failure is not fatal: the peer gets a snapshot.
    pub(super) fn fetch(&mut self, slot: usize, incarnation: u32, fetch: Fetch) {
        let Some(member) = self.running(slot, incarnation) else { return };
        let read = member.read_log(&fetch);
        let machine = &mut self.slots[slot];
        let is_healthy = machine.has_healthy_disk();
        let entries = read.unwrap_or_else(|fault| {
            check::guarantee(!is_healthy, format_args!("m{slot} cannot read its log on a healthy disk: {fault}"));
            Vec::new()
        });
        check::queues::fetched(&fetch, &entries);
        self.record.counts.fetched += entries.len() as u64;
        self.trace.record(self.now, [17, slot as u64, entries.len() as u64], || {
            format!("m{slot} reads {} entries for {fetch:?}", entries.len())
        });
        machine.alive.as_mut().expect("the member is running").core.step(Input::Fetched(fetch, entries));
        self.dispatch(slot);
    }

    /// Returns the bytes of a running member's log in memory and on its disk, which must be healthy.
    pub fn log_bytes(&self, slot: usize) -> (u64, u64) {
        let machine = &self.slots[slot];
        let memory = machine.alive.as_ref().expect("the member is running").core.raft_status().tail_bytes;
        (memory as u64, check::queues::log_files(&machine.disk).iter().map(|(_, bytes)| bytes).sum())
    }
}
