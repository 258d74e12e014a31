//! Injects faults, and crashes and restarts members.

use super::disk_faults::DiskFault;
use super::{Event, World};
use crate::check;
use crate::faults::{FOLLOW_UP_MAX, Fault};
use crate::ledger::{Condition, FaultId};
use crate::member::{Member, Startup};
use crate::mutant::Mutant;
use crate::random::between;
use crate::time::{ELECTION_TIMEOUT, Micros};
use member::boot::Start;
use member::core::Input;
use member::log::Identity;
use std::collections::BTreeSet;

/// The minimum time between two follow-up faults.
const FOLLOW_UP_INTERVAL: Micros = 2_000_000;

/// How a process dies.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Crash {
    /// The machine survives, and with it all writes that are not synced.
    Kill,
    /// The disk may lose what is not synced.
    PowerLoss,
}

impl World {
    /// Handles a fatal error of a member. It is expected after a power loss or disk fault, and a bug otherwise.
    pub(super) fn failed(&mut self, slot: usize, message: &str) {
        let machine = &self.slots[slot];
        check::guarantee(!machine.has_healthy_disk(), format_args!("m{slot} stopped on a healthy disk: {message}"));
        // As in production, the next start does not use an index file that hides damage.
        if let Some(member) = machine.alive.as_ref()
            && !machine.volume.damaged.is_empty()
        {
            member.scrub_all(&machine.disk);
        }
        let crash = if machine.disk.is_dead() { Crash::PowerLoss } else { Crash::Kill };
        self.crash(slot, crash);
    }

    /// Crashes a process because of a fault. The fault's effect lasts until the restart.
    pub(super) fn crash_by(&mut self, slot: usize, crash: Crash, by: FaultId) {
        self.ledger.record_effect(by, self.now);
        let back = self.crash(slot, crash);
        self.ledger.record_effect(by, back);
    }

    /// Crashes a process. Returns the time of its restart.
    pub(super) fn crash(&mut self, slot: usize, crash: Crash) -> Micros {
        let power = crash == Crash::PowerLoss;
        self.slots[slot].record_disk_effects(&mut self.ledger, self.now);
        let died_by = self.slots[slot].clear_disk_faults().filter(|_| self.slots[slot].disk.is_dead());
        self.trace.record(self.now, [3, slot as u64, u64::from(power)], || {
            format!("m{slot} {}", if power { "loses power" } else { "is killed" })
        });
        self.record.counts.crashes += 1;
        let machine = &mut self.slots[slot];
        machine.alive = None;
        machine.incarnation += 1;
        (machine.paused, machine.full, machine.responder) = Default::default();
        (machine.outputs_left, machine.power_loss_at_vote) = (None, None);
        if power && !machine.disk.is_dead() {
            machine.disk.kill();
        }
        machine.disk = if machine.disk.is_dead() { machine.disk.restart() } else { machine.disk.restart_process() };
        let corrupted_by = machine.corrupted_by.take();
        if corrupted_by.is_some() && self.unlimited_faults {
            machine.down = true;
        } else if corrupted_by.is_some() && self.tuning.mutant != Some(Mutant::RestartsCorrupt) {
            self.replace(slot);
        }
        self.pending.retain(|(member, _), _| *member != slot);
        self.reset_links(|ends| ends.contains(&slot));
        self.changes.disconnect_clients(slot);
        self.disconnect(slot);
        let down = if self.quick_restarts {
            50_000
        } else if !self.has_faults() {
            100_000
        } else {
            between(&mut self.rngs.faults, 50_000, 4_000_000)
        };
        let back = self.now + down;
        self.slots[slot].restarts_at = back;
        self.at(back, Event::Restart(slot));
        // A machine without power closes no connections.
        if !power {
            self.report_exit(slot);
        }
        // The downtime after an exit on a corrupt disk counts as an effect of the corruption.
        corrupted_by.into_iter().for_each(|by| self.ledger.extend_effect(by, back));
        if let Some(by) = died_by {
            self.ledger.record_effect(by, self.now);
            self.ledger.record_effect(by, back);
        }
        back
    }

    pub(super) fn restart(&mut self, slot: usize) {
        let machine = &self.slots[slot];
        let is_postponed = self.repairs && self.now < machine.restarts_at;
        if machine.alive.is_none() && !machine.down && !is_postponed && (!self.has_formed || self.may_open(slot)) {
            self.open(slot);
        }
    }

    /// Starts a member from its files, or creates them.
    pub(super) fn open(&mut self, slot: usize) {
        let machine = &mut self.slots[slot];
        let identity = Identity { member_id: machine.id, cluster_id: super::CLUSTER };
        let start = if machine.joins { Start::Join } else { Start::New(self.first_changes.clone()) };
        if self.tuning.mutant == Some(Mutant::LogDirectoryUnsynced) {
            machine.disk.ignore_dir_syncs(member::boot::dirs::LOG);
        }
        let seed = self.rngs.members.u64(..);
        let startup =
            Startup { now: machine.monotonic(self.now), id_seed: seed.rotate_left(32), priority: machine.priority };
        match Member::open(machine.disk.clone(), identity, start, seed, startup, self.tuning) {
            Ok(member) => {
                // Only now, so that the first file of the revision log is durable.
                if self.tuning.mutant == Some(Mutant::SweepsUnsynced) {
                    machine.disk.ignore_dir_syncs(member::boot::dirs::STORE);
                }
                self.record.counts.indexed_starts += u64::from(member.has_used_index());
                let held = member.current_view();
                check::chain::applied(&mut self.record, slot, held.applied(), held.link());
                self.record.holds(&held);
                check::raft::restarted(&mut self.record.raft, machine.id, &member.core);
                machine.alive = Some(Box::new(member));
                let (incarnation, first) = (machine.incarnation, self.now + machine.tick);
                self.trace.record(self.now, [4, slot as u64, u64::from(incarnation)], || format!("m{slot} starts"));
                self.at(first, Event::Tick(slot, incarnation));
                self.at(first, Event::Compare(slot, incarnation));
                let machine = &mut self.slots[slot];
                if let Some((left, by)) = machine.crashes_left.take_if(|_| self.faults_ended.is_none()) {
                    machine.crashes_left = (left > 1).then_some((left - 1, by));
                    machine.outputs_left = Some((self.rngs.faults.u32(1..30), by));
                }
                self.note_start(slot);
                self.dispatch(slot);
            }
            Err(fault) => self.recover(slot, &fault),
        }
    }

    pub(super) fn fault(&mut self) {
        if !self.has_faults() {
            return;
        }
        let fault = self.plan.next(&mut self.rngs.faults, self.slots.len());
        self.trace.record(self.now, [5, fault.kind() as u64, 0], || format!("fault: {fault:?}"));
        self.inject(fault);
        let next = self.now + self.plan.wait(&mut self.rngs.faults);
        self.at(next, Event::Fault);
    }

    pub(super) fn fault_of(&mut self, kind: usize) {
        if self.has_faults() {
            let fault = Fault::of(kind, &mut self.rngs.faults, self.slots.len());
            self.trace.record(self.now, [5, fault.kind() as u64, 1], || format!("follow-up fault: {fault:?}"));
            self.inject(fault);
        }
    }

    /// Schedules the paired fault for each fault that has just had its first effect.
    pub(super) fn schedule_follow_ups(&mut self) {
        for kind in self.ledger.newly_effective() {
            if let Some(other) = self.plan.partner(kind)
                && self.now >= self.next_follow_up
            {
                self.next_follow_up = self.now + FOLLOW_UP_INTERVAL;
                let soon = self.now + self.rngs.faults.u64(1_000..FOLLOW_UP_MAX);
                self.at(soon, Event::FaultOf(other));
            }
        }
    }

    /// Corrupts a disk, if the cluster tolerates its loss.
    fn corrupt_disk(&mut self, slot: usize, by: FaultId, disk_fault: DiskFault) {
        if self.tolerates_loss_of(slot) && self.slots[slot].alive.is_some() {
            self.slots[slot].volume.is_affected = self.repairs;
            self.slots[slot].corrupted_by = Some(by);
            self.slots[slot].add_disk_fault(by, disk_fault);
        }
    }

    /// Injects a fault. The affected code records whether it has an effect.
    pub fn inject(&mut self, fault: Fault) {
        let by = self.ledger.begin(fault.kind());
        let count = self.slots.len();
        let condition = |time: Micros| Condition::new(self.now + time, by);
        match fault {
            Fault::PowerLoss(slot) => self.stop(slot, Crash::PowerLoss, by),
            Fault::Kill(slot) => self.stop(slot, Crash::Kill, by),
            Fault::Stop(slot) => self.stop_gracefully(slot, by),
            Fault::StopAll => (0..count).for_each(|slot| self.stop_gracefully(slot, by)),
            Fault::AllPowerLoss => (0..count).for_each(|slot| self.stop(slot, Crash::PowerLoss, by)),
            Fault::LeaderPowerLoss => {
                self.leader().into_iter().for_each(|leader| self.stop(leader, Crash::PowerLoss, by))
            }
            Fault::FollowersPowerLoss => {
                let leader = self.leader();
                (0..count).filter(|slot| Some(*slot) != leader).for_each(|slot| self.stop(slot, Crash::PowerLoss, by));
            }
            Fault::CrashLoop(slot, times) => {
                self.slots[slot].crashes_left = Some((times, by));
                self.stop(slot, Crash::Kill, by);
            }
            Fault::PowerLossAtVote(slot) => self.slots[slot].power_loss_at_vote = Some(by),
            Fault::KillSoon(slot, outputs) => self.slots[slot].outputs_left = Some((outputs, by)),
            Fault::Split(side) => self.net.split(&side.into_iter().collect(), count, by),
            Fault::OneWay(from, to) => self.net.cut(from, to, by),
            Fault::Isolate(slot) => self.net.split(&BTreeSet::from([slot]), count, by),
            Fault::Flap(from, to, times) => self.flap(from, to, times, by),
            Fault::Ring => self.net.ring(count, by),
            Fault::Bridge(slot) => self.net.bridge(slot, count, by),
            Fault::LeaderCannotSend | Fault::LeaderCannotReceive => {
                let mute = fault == Fault::LeaderCannotSend;
                self.leader().into_iter().for_each(|leader| self.net.one_way(leader, mute, count, by));
            }
            Fault::Heal => self.net.heal(),
            Fault::Clog(from, to, time) => self.net.clog(from, to, condition(time)),
            Fault::Reset(from, to) => self.reset(from, to, by),
            Fault::SlowDrain(from, to, time) => self.net.throttle(from, to, condition(time)),
            Fault::LateDuplicates(time) => self.net.duplicate_late(condition(time)),
            Fault::LossyNetwork(time) => self.net.lose(condition(time)),
            Fault::SlowMember(slot, time) => self.net.slow_member(slot, condition(time)),
            Fault::SlowNetwork(time) => self.net.slow_down(condition(time)),
            Fault::Pause(slot, time) => self.slots[slot].pause(condition(time)),
            Fault::PauseOthers(one, time) => {
                let paused = condition(time);
                (0..count).filter(|slot| *slot != one).for_each(|slot| self.slots[slot].pause(paused));
            }
            Fault::LeaderPaused(time) => {
                let paused = condition(time);
                self.leader().into_iter().for_each(|leader| self.slots[leader].pause(paused));
            }
            Fault::SlowDisk(slot, time) => self.slots[slot].slow = condition(time),
            Fault::SlowStore(slot, time) => self.slots[slot].store_slow = condition(time),
            Fault::SlowMachine(slot, time) => {
                let slow = condition(time);
                (self.slots[slot].slow, self.slots[slot].store_slow) = (slow, slow);
            }
            Fault::Stall(slot, time) => self.slots[slot].stall(condition(time)),
            Fault::PowerLossSoon(..) | Fault::BadDisk(_) | Fault::BadReads(_) | Fault::FullDisk(..) => {
                self.inject_disk_error(&fault, by);
            }
            Fault::DiskLost(_)
            | Fault::BitFlips(_)
            | Fault::Misdirected(_)
            | Fault::StaleReads(_)
            | Fault::MisdirectedReads(_) => self.inject_corruption(&fault, by),
            Fault::DamagedWal(slot, _) | Fault::DamagedStore(slot, _) | Fault::RolledBack(slot) => {
                if self.may_affect(slot) {
                    self.inject_damage(&fault, by);
                }
            }
            Fault::ClientsCut(slot, time) => self.cut_clients(slot, condition(time)),
            Fault::AllClientsCut(time) => {
                let cut = condition(time);
                (0..count).for_each(|slot| self.cut_clients(slot, cut));
            }
            Fault::ResponsesLost(slot, time) => self.slots[slot].responses_lost = condition(time),
            Fault::ClockDrift(slot, tick) => {
                let machine = &mut self.slots[slot];
                machine.set_clock(self.now, tick, machine.frozen);
                machine.tick_by = Some(by);
                self.record.fastest_tick = self.record.fastest_tick.min(tick);
            }
            Fault::ClockFrozen(slot, time) => {
                let frozen = condition(time);
                let machine = &mut self.slots[slot];
                machine.set_clock(self.now, machine.tick, frozen);
            }
            Fault::Alarm(slot, action) => self.alarm(slot, action, by),
            Fault::FalseReport(slots) => self.report_falsely(&slots, by),
            Fault::Transfer(slot) => self.transfer(slot, by),
        }
    }

    /// Crashes a member's process, if it is running.
    fn stop(&mut self, slot: usize, crash: Crash, by: FaultId) {
        if self.slots[slot].alive.is_some() {
            self.crash_by(slot, crash, by);
        }
    }

    /// Injects a fault that makes disk operations fail.
    fn inject_disk_error(&mut self, fault: &Fault, by: FaultId) {
        match *fault {
            Fault::PowerLossSoon(slot, operations) => {
                let at = self.slots[slot].disk.operations() + operations;
                self.slots[slot].add_disk_fault(by, DiskFault::PowerLoss(at));
            }
            Fault::BadDisk(slot) => self.slots[slot].add_disk_fault(by, DiskFault::FailsToWrite),
            Fault::BadReads(slot) => self.slots[slot].add_disk_fault(by, DiskFault::FailsToRead),
            Fault::FullDisk(slot, time) => {
                let machine = &mut self.slots[slot];
                machine.full = Condition::new(self.now + time, by);
                machine.add_disk_fault(by, DiskFault::Full);
                let (at, incarnation) = (machine.full.until, machine.incarnation);
                self.at(at, Event::SpaceFreed(slot, incarnation));
            }
            _ => {}
        }
    }

    /// Injects a fault that corrupts or loses a disk.
    fn inject_corruption(&mut self, fault: &Fault, by: FaultId) {
        match *fault {
            Fault::DiskLost(slot) if self.tolerates_loss_of(slot) => {
                self.slots[slot].corrupted_by = Some(by);
                self.crash_by(slot, Crash::PowerLoss, by);
            }
            Fault::BitFlips(slot) => self.corrupt_disk(slot, by, DiskFault::BitFlips),
            Fault::Misdirected(slot) => self.corrupt_disk(slot, by, DiskFault::MisdirectedWrites),
            Fault::StaleReads(slot) => self.corrupt_disk(slot, by, DiskFault::StaleReads),
            Fault::MisdirectedReads(slot) => self.corrupt_disk(slot, by, DiskFault::MisdirectedReads),
            _ => {}
        }
    }

    fn cut_clients(&mut self, slot: usize, cut: Condition) {
        self.slots[slot].clients_cut = cut;
        self.disconnect_clients(slot);
    }

    /// Shuts a process down gracefully: it writes its queued appends and closes both logs.
    fn stop_gracefully(&mut self, slot: usize, by: FaultId) {
        let machine = &mut self.slots[slot];
        if machine.paused.is_active(self.now) {
            return;
        }
        let Some(member) = machine.alive.take() else { return };
        match member.stop(&mut self.record) {
            Err(fault) if !fault.is_full() => self.failed(slot, &fault.to_string()),
            _ => self.crash_by(slot, Crash::Kill, by),
        }
    }

    /// Requests a leadership transfer to this slot. It counts as effective if the leader sends `TimeoutNow` within an
    /// election timeout.
    fn transfer(&mut self, slot: usize, by: FaultId) {
        let to = self.slots[slot].id;
        self.transfer = Condition::new(self.now + ELECTION_TIMEOUT, by);
        for machine in 0..self.slots.len() {
            if let Some(member) = self.slots[machine].alive.as_mut() {
                member.core.step(Input::Transfer(to));
                self.dispatch(machine);
            }
        }
    }
}
