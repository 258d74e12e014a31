//! Runs the components of a member and dispatches their outputs.

use super::{Event, World};
use crate::chance::between;
use crate::check;
use crate::faults::Fault;
use crate::member::{Image, Job, Member};
use crate::mutant::Mutant;
use crate::time::Micros;
use member::core::{Apply, Executor, Input, Outputs, Strange, TurnedBack};
use member::store_driver::Effect;
use proto::etcdserverpb::InternalRaftRequest;
use raft::{Append, Message, MessageKind};
use std::rc::Rc;
use std::vec::Drain;

/// The delay of the response to a snapshot.
const ANSWER: Micros = 1_000;

impl World {
    pub(super) fn tick(&mut self, slot: usize, life: u32) {
        let now = self.now;
        let place = &mut self.slots[slot];
        let steady = place.steady(now);
        if place.life != life || place.alive.is_none() {
            return;
        }
        if !self.calm && place.frozen.holds_up(&mut self.ledger, now) {
            let until = place.frozen.until;
            return self.at(until, Event::Tick(slot, life));
        }
        place.look_at_disk(&mut self.ledger, now);
        place.tick_by.into_iter().for_each(|by| self.ledger.strikes(by, now));
        self.pair_up();
        let Some(member) = self.life(slot, life) else { return };
        for to in member.lost_snapshots() {
            member.core.step(Input::SnapshotSent(to, false));
        }
        member.core.step(Input::Tick);
        if !member.store_busy
            && let Err(fault) = member.flush_by_and_by(steady)
        {
            return self.failed(slot, &fault.to_string());
        }
        let Some(member) = self.life(slot, life) else { return };
        member.hub.tick(steady / 1_000);
        for _ in 0..4 {
            if member.hub.has_work()
                && let Err(fault) = member.hub.catch_up()
            {
                return self.failed(slot, &fault.to_string());
            }
        }
        member.leases.look(steady);
        let (kept, bounds) = (member.kept(), member.bounds());
        let met = member.met_bounds();
        self.record.counts.met.add(&met);
        check::room::settled(&mut self.record.most_waiting, &bounds, &kept);
        self.propose_for_leases(slot);
        let next = now + self.slots[slot].tick;
        self.at(next, Event::Tick(slot, life));
        self.settle(slot);
    }

    pub(super) fn write_log(&mut self, slot: usize, life: u32) {
        let place = &mut self.slots[slot];
        let Some(member) = place.alive.as_mut().filter(|_| place.life == life) else { return };
        member.log_busy = false;
        if let Err(fault) = member.write_log(&mut self.record) {
            return self.failed(slot, &fault.to_string());
        }
        self.settle(slot);
    }

    pub(super) fn work_store(&mut self, slot: usize, life: u32) {
        let (now, steady) = (self.now, self.slots[slot].steady(self.now));
        let Some(member) = self.life(slot, life) else { return };
        member.store_busy = false;
        let done = match member.work_store() {
            Ok(done) => done,
            Err(fault) => return self.failed(slot, &fault.to_string()),
        };
        for (index, link) in done.links.iter().filter(|_| !self.chains_unwatched) {
            check::chain::applied(&mut self.record, slot, *index, *link);
        }
        for &(request, index) in &done.requests {
            check::once::applied(&mut self.record.applied, (slot, life), request, index);
        }
        while let Some(member) = self.life(slot, life) {
            let effect = match member.next_effect() {
                Ok(Some(effect)) => effect,
                Ok(None) => break,
                Err(fault) => return self.failed(slot, &fault.to_string()),
            };
            let done = match effect {
                Effect::Answer(outcomes) => {
                    check::order::responds(member, &outcomes);
                    for (id, outcome) in outcomes {
                        if self.dies_at_output(slot) {
                            return;
                        }
                        self.answered_write(slot, id, outcome);
                    }
                    Ok(())
                }
                Effect::Leases(changes) => {
                    let done = member.carry_out(Effect::Leases(changes.clone()), steady);
                    for change in &changes {
                        check::lease::changed(&mut self.record, now, change);
                        check::ends::told(&mut self.record.ends, (slot, life), change);
                    }
                    done
                }
                effect => member.carry_out(effect, steady),
            };
            if let Err(fault) = done {
                return self.failed(slot, &fault.to_string());
            }
        }
        if let Some(member) = self.life(slot, life)
            && let Err(fault) = member.end_store_job(steady)
        {
            return self.failed(slot, &fault.to_string());
        }
        self.settle(slot);
    }

    /// Completes a sync of the revision log.
    pub(super) fn work_sync(&mut self, slot: usize, life: u32) {
        let Some(member) = self.life(slot, life) else { return };
        member.sync_busy = false;
        if let Err(fault) = member.work_sync() {
            return self.failed(slot, &fault.to_string());
        }
        self.begin_work(slot);
    }

    pub(super) fn deliver(&mut self, slot: usize, mut message: Message, image: Option<Rc<Image>>) {
        if message.to != self.slots[slot].id {
            return; // The message is for a previous member in this slot.
        }
        if let (Some(image), Some(snapshot)) = (&image, &message.snapshot) {
            if !self.calm && self.plan.strikes_snapshots(&mut self.chances.faults) {
                // Installing a snapshot is the riskiest time for a power loss.
                let operations = self.chances.faults.u64(1..40);
                self.befall(Fault::PowerLossSoon(slot, operations));
            }
            let Some(member) = self.slots[slot].alive.as_mut() else { return };
            let stored = member.receive_snapshot(snapshot.meta.index, &image.content);
            let ((sender, life), told) = (image.sender, self.now + ANSWER);
            if let Err(error) = stored {
                if self.slots[slot].disk.is_dead() {
                    return self.failed(slot, &error.to_string());
                }
                // A failure to store a snapshot is not fatal. The sender is notified.
                return self.at(told, Event::SnapshotSent(sender, life, message.to, None));
            }
            self.at(told, Event::SnapshotSent(sender, life, message.to, Some(image.number)));
        }
        if self.habits.mutant == Some(Mutant::LateAnswersCount)
            && message.kind == MessageKind::HeartbeatResp
            && !message.context.is_empty()
            && let Some(newest) = self.newest_heartbeats.get(&slot)
        {
            message.context = newest.clone();
        }
        if self.habits.mutant == Some(Mutant::DropsChanges)
            && message.entries.iter().any(|entry| entry.kind.is_change())
            && message.kind == MessageKind::Prop
            && self.changes.drops_next()
        {
            return;
        }
        let Some(member) = self.slots[slot].alive.as_mut() else { return };
        self.trace.note(self.now, [1, slot as u64, message.kind as u64 ^ (message.index << 8)], || {
            format!(
                "m{slot} gets {:?} from {:x} term {} index {}",
                message.kind, message.from, message.term, message.index
            )
        });
        member.core.step(Input::Message(message));
        self.settle(slot);
    }

    /// Dispatches the ready outputs of a member's components.
    pub(super) fn settle(&mut self, slot: usize) {
        // One pass is enough. Only a renewal can cause more outputs, and these can wait for the next tick.
        let steady = self.slots[slot].steady(self.now);
        if let Some(member) = self.slots[slot].alive.as_mut() {
            let mut outputs = Outputs::default();
            member.core.take(&mut outputs);
            check::raft::counts(&mut self.record.raft, &member.core);
            if let Some(term) = member.notice_leadership(steady) {
                check::raft::leads(&self.record.raft, &member.core);
                let id = self.slots[slot].id;
                self.trace.note(self.now, [2, slot as u64, term], || format!("m{slot} leads term {term}"));
                self.record.leads(term, id);
            }
            // The member may crash at any of the outputs.
            outputs.hand_on(&mut Hands { world: self, slot });
        }
        if let Some(member) = &self.slots[slot].alive {
            check::room::settled(&mut self.record.most_waiting, &member.bounds(), &member.waiting());
        }
        self.begin_work(slot);
        self.tell_renewals(slot);
        self.tell_watchers(slot);
    }

    /// Proposes a request without a waiting client, if the member is running. Returns the request id.
    pub(super) fn propose(&mut self, slot: usize, request: InternalRaftRequest) -> Option<u64> {
        let member = self.slots[slot].alive.as_mut()?;
        let id = member.ids.next_id();
        member.propose(id, request, None);
        self.settle(slot);
        Some(id)
    }

    /// Schedules the queued log writes, Store jobs and syncs.
    fn begin_work(&mut self, slot: usize) {
        let place = &mut self.slots[slot];
        let Some(member) = place.alive.as_mut() else { return };
        let mut begin = Vec::new();
        if !member.log_jobs.is_empty() && !member.log_busy {
            member.log_busy = true;
            let mut slow = if place.slow.strikes(&mut self.ledger, self.now) { 400_000 } else { 0 };
            slow += if place.full.lasts(self.now) { 50_000 } else { 0 };
            place.stalled.holds_up(&mut self.ledger, self.now);
            slow += place.stalled.until.saturating_sub(self.now);
            begin.push((between(&mut self.chances.disk, 50, 3_000) + slow, Event::Log(slot, place.life)));
        }
        if !member.store_jobs.is_empty() && !member.store_busy {
            member.store_busy = true;
            let mut slow = if place.store_slow.strikes(&mut self.ledger, self.now) { 150_000 } else { 0 };
            slow += if place.full.lasts(self.now) { 50_000 } else { 0 };
            place.stalled.holds_up(&mut self.ledger, self.now);
            slow += place.stalled.until.saturating_sub(self.now);
            begin.push((between(&mut self.chances.disk, 10, 500) + slow, Event::Store(slot, place.life)));
        }
        if member.has_syncs() && !member.sync_busy {
            member.sync_busy = true;
            let mut slow = if place.slow.strikes(&mut self.ledger, self.now) { 400_000 } else { 0 };
            place.stalled.holds_up(&mut self.ledger, self.now);
            slow += place.stalled.until.saturating_sub(self.now);
            begin.push((between(&mut self.chances.disk, 50, 20_000) + slow, Event::Sync(slot, place.life)));
        }
        for (wait, event) in begin {
            self.at(self.now + wait, event);
        }
    }
}

/// Passes Core's outputs to the other components and to the network.
struct Hands<'a> {
    world: &'a mut World,
    slot: usize,
}

impl Hands<'_> {
    /// The member, if it has not died at an earlier output.
    fn member(&mut self) -> Option<&mut Member> {
        self.world.slots[self.slot].alive.as_deref_mut()
    }

    /// Whether the member is running and does not crash at this output.
    fn goes_on(&mut self) -> bool {
        self.member().is_some() && !self.world.dies_at_output(self.slot)
    }
}

impl Executor for Hands<'_> {
    fn send(&mut self, messages: Drain<'_, Message>) {
        for message in messages {
            if !self.goes_on() {
                return;
            }
            let votes = message.kind == MessageKind::VoteResp && !message.reject;
            self.world.send(self.slot, message);
            if votes && let Some(by) = self.world.slots[self.slot].dies_at_vote.take() {
                self.world.crash_by(self.slot, true, by);
            }
        }
    }

    fn append(&mut self, appends: Vec<Append>) {
        if self.goes_on()
            && let Some(member) = self.member()
        {
            member.log_jobs.extend(appends);
        }
    }

    fn apply(&mut self, apply: Apply) {
        let Some(member) = self.world.slots[self.slot].alive.as_mut() else { return };
        if let Apply::Entries(entries) = &apply {
            self.world.record.counts.met.batches += u64::from(member.is_full_batch(entries));
            entries.iter().for_each(|entry| self.world.record.commits(self.slot, entry));
        }
        member.store_jobs.push_back(Job::Apply(apply));
    }

    fn discard_snapshot(&mut self, index: u64) {
        if let Some(Err(error)) = self.member().map(|member| member.discard_snapshot(index)) {
            self.world.failed(self.slot, &error.to_string());
        }
    }

    fn release(&mut self, index: u64) {
        if let Some(Err(fault)) = self.member().map(|member| member.release_log(index)) {
            self.world.failed(self.slot, &fault.to_string());
        }
    }

    fn read(&mut self, id: u64, ended: Result<(), TurnedBack>) {
        if ended.is_err() {
            return self.turned_back(id, TurnedBack::NoLeader);
        }
        if self.goes_on() {
            self.world.answered_read(self.slot, id);
        }
    }

    fn turned_back(&mut self, id: u64, why: TurnedBack) {
        let Some(member) = self.member() else { return };
        let is_bounded = why == TurnedBack::TooMany && member.core.status().leader == 0;
        self.world.record.counts.met.held += u64::from(is_bounded);
        self.world.reject(self.slot, id);
    }

    fn overtaken(&mut self, id: u64) {
        if self.member().is_some() {
            self.world.retry_superseded(self.slot, id);
        }
    }

    fn strange(&mut self, strange: Strange) {
        // All simulated members are correct, so an invalid message is a bug.
        panic!("m{} received an invalid message: {strange:?}", self.slot);
    }
}
