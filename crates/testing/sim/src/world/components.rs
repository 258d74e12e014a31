//! Runs the components of a member and dispatches their outputs.

use super::injection::Crash;
use super::{Event, World};
use crate::check;
use crate::faults::Fault;
use crate::link::time_of;
use crate::member::{Image, Job, Member};
use crate::mutant::Mutant;
use crate::random::between;
use crate::time::Micros;
use member::core::{Apply, Executor, Input, InvalidMessage, Outputs, Rejection};
use member::ids::{Index, MemberId};
use member::keeper::driver::Notice;
use member::store_driver::Effect;
use proto::etcdserverpb::InternalRaftRequest;
use raft::{Append, Message, MessageKind, SnapshotOutcome};
use std::rc::Rc;
use std::vec::Drain;

/// The delay of the response to a snapshot.
const SNAPSHOT_RESPONSE_DELAY: Micros = 1_000;

impl World {
    pub(super) fn tick(&mut self, slot: usize, incarnation: u32) {
        let now = self.now;
        let machine = &mut self.slots[slot];
        let monotonic = machine.monotonic(now);
        if machine.incarnation != incarnation || machine.alive.is_none() {
            return;
        }
        if self.faults_ended.is_none() && machine.frozen.record_blocking(&mut self.ledger, now) {
            let until = machine.frozen.until;
            return self.at(until, Event::Tick(slot, incarnation));
        }
        machine.record_disk_effects(&mut self.ledger, now);
        machine.tick_by.into_iter().for_each(|by| self.ledger.record_effect(by, now));
        self.schedule_follow_ups();
        self.report_lost_voters(slot);
        let Some(member) = self.running(slot, incarnation) else { return };
        for to in member.lost_snapshots() {
            member.core.step(Input::SnapshotSent { to, outcome: SnapshotOutcome::Failed });
        }
        member.core.step(Input::Tick);
        member.transfer_blindly();
        if !member.store_busy
            && let Err(fault) = member.flush_if_due(monotonic)
        {
            return self.failed(slot, &fault.to_string());
        }
        let Some(member) = self.running(slot, incarnation) else { return };
        member.hub.tick(monotonic / 1_000);
        for _ in 0..4 {
            if member.hub.has_work()
                && let Err(fault) = member.hub.catch_up()
            {
                return self.failed(slot, &fault.to_string());
            }
        }
        member.hub.pace_progress();
        member.leases.poll(monotonic);
        let (buffer_sizes, bounds) = (member.buffer_sizes(), member.bounds());
        let limit_hits = member.take_limit_hits();
        self.record.counts.limit_hits.add(&limit_hits);
        check::queues::check(&mut self.record.peak_queues, &bounds, &buffer_sizes);
        self.propose_for_leases(slot);
        let next = now + self.slots[slot].tick;
        self.at(next, Event::Tick(slot, incarnation));
        self.dispatch(slot);
    }

    pub(super) fn write_log(&mut self, slot: usize, incarnation: u32) {
        let machine = &mut self.slots[slot];
        let Some(member) = machine.alive.as_mut() else { return };
        if machine.incarnation != incarnation {
            return;
        }
        member.log_busy = false;
        if let Err(fault) = member.write_log(&mut self.record) {
            return self.failed(slot, &fault.to_string());
        }
        self.dispatch(slot);
    }

    pub(super) fn work_store(&mut self, slot: usize, incarnation: u32) {
        let (now, monotonic) = (self.now, self.slots[slot].monotonic(self.now));
        let Some(member) = self.running(slot, incarnation) else { return };
        member.store_busy = false;
        let applied_before = member.applied();
        let done = match member.work_store() {
            Ok(done) => done,
            Err(fault) => return self.failed(slot, &fault.to_string()),
        };
        for (index, link) in done.links.iter().filter(|_| !self.chain_checker_off) {
            check::chain::applied(&mut self.record, slot, *index, *link);
        }
        for &(request, index) in &done.requests {
            check::once::applied(&mut self.record.applied, (slot, incarnation), request, index);
        }
        let mut auth_changes = Vec::new();
        while let Some(member) = self.running(slot, incarnation) {
            let effect = match member.next_effect() {
                Ok(Some(effect)) => effect,
                Ok(None) => break,
                Err(fault) => return self.failed(slot, &fault.to_string()),
            };
            match &effect {
                // Changes that are reported after their View is published count as missing.
                Effect::Publish(view, _) => self.observe_batch(view, applied_before, std::mem::take(&mut auth_changes)),
                Effect::Replace(view) => self.observe_snapshot(slot, view),
                _ => {}
            }
            let member = self.running(slot, incarnation).expect("the member is running");
            let done = match effect {
                Effect::Auth(changes) => {
                    auth_changes = changes;
                    Ok(())
                }
                Effect::Answer(outcomes) => {
                    if !outcomes.is_empty() {
                        let (published, reported) = (member.view().applied(), member.core.status().applied);
                        let visible = check::order::Visible { published, reported, leases: member.leases.count() };
                        check::order::responds(&member.current_view(), &visible, &outcomes);
                    }
                    for (id, outcome) in outcomes {
                        if self.is_killed_at_output(slot) {
                            return;
                        }
                        match outcome.map_or_else(|refusal| Ok(Err(refusal)), |reply| reply.read().map(Ok)) {
                            Ok(outcome) => self.answered_write(slot, id, outcome),
                            Err(fault) => return self.failed(slot, &fault.to_string()),
                        }
                    }
                    Ok(())
                }
                Effect::Leases(changes) => {
                    let done = member.execute(Effect::Leases(changes.clone()), monotonic);
                    for change in &changes {
                        check::lease::changed(&mut self.record, now, change);
                        check::revocations::changed(&mut self.record.ends, (slot, incarnation), change);
                    }
                    done
                }
                effect => member.execute(effect, monotonic),
            };
            if let Err(fault) = done {
                return self.failed(slot, &fault.to_string());
            }
        }
        if let Some(member) = self.running(slot, incarnation)
            && let Err(fault) = member.end_store_job(monotonic)
        {
            return self.failed(slot, &fault.to_string());
        }
        self.dispatch(slot);
    }

    /// Completes a sync of the revision log.
    pub(super) fn work_sync(&mut self, slot: usize, incarnation: u32) {
        let Some(member) = self.running(slot, incarnation) else { return };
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
        if self.slots[slot]
            .volume
            .witness
            .is_some_and(|leader| (message.from, message.term) != (leader.id, leader.term))
        {
            return;
        }
        if let (Some(image), Some(snapshot)) = (&image, &message.snapshot) {
            if self.has_faults() && self.plan.interrupts_snapshot(&mut self.rngs.faults) {
                // Installing a snapshot is the riskiest time for a power loss.
                let operations = self.rngs.faults.u64(1..40);
                self.inject(Fault::PowerLossSoon(slot, operations));
            }
            let Some(member) = self.slots[slot].alive.as_mut() else { return };
            let stored = member.receive_snapshot(snapshot.meta.index, &image.content);
            let ((sender, incarnation), reply_at) = (image.sender, self.now + SNAPSHOT_RESPONSE_DELAY);
            if let Err(error) = stored {
                if self.slots[slot].disk.is_dead() {
                    return self.failed(slot, &error.to_string());
                }
                // A failure to store a snapshot is not fatal. The sender is notified.
                return self.at(reply_at, Event::SnapshotSent(sender, incarnation, message.to, None));
            }
            let machine = &mut self.slots[slot];
            machine.install_time = machine.speed.map_or(0, |speed| time_of(image.content.size(), speed.install));
            self.at(reply_at, Event::SnapshotSent(sender, incarnation, message.to, Some(image.clone())));
        }
        if self.tuning.mutant == Some(Mutant::CountsStaleHeartbeats)
            && message.kind == MessageKind::HeartbeatResp
            && !message.context.is_empty()
            && let Some(newest) = self.newest_heartbeats.get(&slot)
        {
            message.context = newest.clone();
        }
        if self.tuning.mutant == Some(Mutant::DropsChanges)
            && message.entries.iter().any(|entry| entry.kind.is_change())
            && message.kind == MessageKind::Prop
            && self.changes.drops_next()
        {
            return;
        }
        let Some(member) = self.slots[slot].alive.as_mut() else { return };
        self.trace.record(self.now, [1, slot as u64, message.kind as u64 ^ (message.index.0 << 8)], || {
            format!(
                "m{slot} gets {:?} from {:x} term {} index {}",
                message.kind, message.from, message.term, message.index
            )
        });
        member.core.step(Input::Message(message));
        self.dispatch(slot);
    }

    /// Dispatches the ready outputs of a member's components.
    pub(super) fn dispatch(&mut self, slot: usize) {
        // One pass is enough. Only a renewal can cause more outputs, and these can wait for the next tick.
        let monotonic = self.slots[slot].monotonic(self.now);
        if let Some(member) = self.slots[slot].alive.as_mut() {
            if let Some(rollback) = member.core.rollback() {
                return self.halt_after_rollback(slot, rollback);
            }
            let mut outputs = Outputs::default();
            member.core.step(Input::Time(std::time::Duration::from_micros(monotonic)));
            member.core.take(&mut outputs);
            check::queues::held(&member.core, &member.tuning.core);
            check::raft::commits(&mut self.record.raft, &member.core);
            if let Some(term) = member.update_leadership(monotonic) {
                check::raft::leads(&self.record.raft, &member.core);
                let id = self.slots[slot].id;
                self.trace.record(self.now, [2, slot as u64, term.0], || format!("m{slot} leads term {term}"));
                self.record.leads(term, id);
            }
            // The member may crash at any of the outputs.
            outputs.dispatch(&mut Dispatcher { world: self, slot });
        }
        if let Some(member) = &self.slots[slot].alive {
            check::queues::check(&mut self.record.peak_queues, &member.bounds(), &member.queue_sizes());
        }
        self.begin_work(slot);
        self.schedule_subtick(slot);
        self.schedule_deadline(slot, monotonic);
        self.complete_renewals(slot);
        self.notify_watchers(slot);
    }

    fn schedule_deadline(&mut self, slot: usize, monotonic: Micros) {
        let machine = &mut self.slots[slot];
        let Some(member) = machine.alive.as_mut() else { return };
        let Some(due) = member.core.deadline().map(|due| due.as_micros() as Micros + 1) else { return };
        if member.deadline.replace(due) != Some(due) {
            let (from, event) = (self.now.max(machine.frozen.until), Event::Deadline(slot, machine.incarnation));
            self.record.counts.limit_hits.paced += 1;
            self.at(from + due.saturating_sub(monotonic), event);
        }
    }

    pub(super) fn deadline(&mut self, slot: usize, incarnation: u32) {
        let Some(member) = self.running(slot, incarnation) else { return };
        // A slow clock may not have reached the deadline yet.
        member.deadline = None;
        if member.core.deadline().is_some() {
            self.dispatch(slot);
        }
    }

    /// Proposes a request without a waiting client, if the member is running. Returns the request id.
    pub fn propose(&mut self, slot: usize, request: InternalRaftRequest) -> Option<u64> {
        let member = self.slots[slot].alive.as_mut()?;
        let id = member.ids.next_id();
        member.propose(id, request, None);
        self.dispatch(slot);
        Some(id)
    }

    /// Schedules the queued log writes, Store jobs and syncs.
    fn begin_work(&mut self, slot: usize) {
        let machine = &mut self.slots[slot];
        let (sync_delay, store_delay) = machine.defect(self.now).map_or((0, 0), |(defect, left)| defect.delays(left));
        let Some(member) = machine.alive.as_mut() else { return };
        let mut begin = Vec::new();
        if !member.log_jobs.is_empty() && !member.log_busy {
            member.log_busy = true;
            member.log_batch = (sync_delay > 0).then_some(member.log_jobs.len());
            let mut slow = if machine.slow.record_effect(&mut self.ledger, self.now) { 400_000 } else { 0 };
            slow += if machine.full.is_active(self.now) { 50_000 } else { 0 };
            machine.stalled.record_blocking(&mut self.ledger, self.now);
            slow += machine.stalled.until.saturating_sub(self.now);
            slow += if member.log_jobs.iter().any(|append| append.must_sync) { sync_delay } else { 0 };
            begin.push((between(&mut self.rngs.disk, 50, 3_000) + slow, Event::Log(slot, machine.incarnation)));
        }
        if !member.store_jobs.is_empty() && !member.store_busy {
            member.store_busy = true;
            let mut slow = if machine.store_slow.record_effect(&mut self.ledger, self.now) { 150_000 } else { 0 };
            let installs = matches!(member.store_jobs.front(), Some(Job::Apply(Apply::Restore(_))));
            slow += if installs { machine.install_time } else { 0 };
            slow += if machine.full.is_active(self.now) { 50_000 } else { 0 };
            machine.stalled.record_blocking(&mut self.ledger, self.now);
            slow += machine.stalled.until.saturating_sub(self.now);
            begin.push((
                between(&mut self.rngs.disk, 10, 500) + slow + store_delay,
                Event::Store(slot, machine.incarnation),
            ));
        }
        if member.has_syncs() && !member.sync_busy {
            member.sync_busy = true;
            let mut slow = if machine.slow.record_effect(&mut self.ledger, self.now) { 400_000 } else { 0 };
            machine.stalled.record_blocking(&mut self.ledger, self.now);
            slow += machine.stalled.until.saturating_sub(self.now);
            begin.push((
                between(&mut self.rngs.disk, 50, 20_000) + slow + sync_delay,
                Event::Sync(slot, machine.incarnation),
            ));
        }
        for (wait, event) in begin {
            self.at(self.now + wait, event);
        }
    }
}

/// Passes Core's outputs to the other components and to the network.
struct Dispatcher<'a> {
    world: &'a mut World,
    slot: usize,
}

impl Dispatcher<'_> {
    /// Returns the member, unless it crashed at an earlier output.
    fn member(&mut self) -> Option<&mut Member> {
        self.world.slots[self.slot].alive.as_deref_mut()
    }

    /// Whether the member is running and does not crash at this output.
    fn survives_output(&mut self) -> bool {
        self.member().is_some() && !self.world.is_killed_at_output(self.slot)
    }
}

impl Executor for Dispatcher<'_> {
    fn send(&mut self, messages: Drain<'_, Message>) {
        for message in messages {
            if !self.survives_output() {
                return;
            }
            let votes = message.kind == MessageKind::VoteResp && !message.reject;
            self.world.send(self.slot, message);
            if votes && let Some(by) = self.world.slots[self.slot].power_loss_at_vote.take() {
                self.world.crash_by(self.slot, Crash::PowerLoss, by);
            }
        }
    }

    fn append(&mut self, appends: Vec<Append>) {
        if self.survives_output()
            && let Some(member) = self.member()
        {
            member.log_jobs.extend(appends);
        }
    }

    fn apply(&mut self, apply: Apply) {
        let Some(member) = self.world.slots[self.slot].alive.as_mut() else { return };
        if let Apply::Entries(entries) = &apply {
            self.world.record.counts.limit_hits.batches += u64::from(member.is_full_batch(entries));
            entries.iter().for_each(|entry| self.world.record.commits(self.slot, entry));
        }
        member.store_jobs.push_back(Job::Apply(apply));
    }

    fn discard_snapshot(&mut self, index: Index) {
        if let Some(Err(error)) = self.member().map(|member| member.discard_snapshot(index)) {
            self.world.failed(self.slot, &error.to_string());
        }
    }

    fn fetch(&mut self, fetch: raft::Fetch) {
        if self.member().is_some() {
            self.world.begin_fetch(self.slot, fetch);
        }
    }

    fn release(&mut self, release: member::log::Release) {
        if let Some(Err(fault)) = self.member().map(|member| member.release_log(release)) {
            self.world.failed(self.slot, &fault.to_string());
        }
    }

    fn notify(&mut self, notice: Notice) {
        let monotonic = self.world.slots[self.slot].monotonic(self.world.now);
        self.member().into_iter().for_each(|member| member.leases.notify(notice.clone(), monotonic));
    }

    fn read(&mut self, id: u64, ended: Result<(), Rejection>) {
        if ended.is_err() {
            return self.rejected(id, Rejection::NoLeader);
        }
        if self.survives_output() {
            self.world.answered_read(self.slot, id);
        }
    }

    fn rejected(&mut self, id: u64, why: Rejection) {
        let Some(member) = self.member() else { return };
        let is_bounded = why == Rejection::TooMany && member.core.status().leader == MemberId::NONE;
        self.world.record.counts.limit_hits.held += u64::from(is_bounded);
        self.world.reject(self.slot, id);
    }

    fn superseded(&mut self, id: u64) {
        if self.member().is_some() {
            self.world.retry_superseded(self.slot, id);
        }
    }

    fn invalid_message(&mut self, invalid_message: InvalidMessage) {
        // All simulated members are correct, so an invalid message is a bug unless one side has lost data.
        let ends = [self.world.slots[self.slot].id, invalid_message.from];
        let is_expected = ends.iter().any(|id| self.world.record.lost.contains(id));
        check::guarantee(is_expected, format_args!("m{} received an invalid message: {invalid_message:?}", self.slot));
    }
}
