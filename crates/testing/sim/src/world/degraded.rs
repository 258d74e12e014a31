//! Lasting defects of machines, and the probes that measure the service meanwhile.

use super::client_state::Client;
use super::{Event, World};
use crate::check::availability::{self, Limits, Probe, Service};
use crate::defect::{Defect, PACKET_BYTES_MAX};
use crate::faults::Fault;
use crate::load::Request;
use crate::mutant::Mutant;
use crate::time::{Micros, SECOND, TICK};
use member::core::{Status, TransferReason};
use member::ids::{Index, Term};
use proto::etcdserverpb::{InternalRaftRequest, PutRequest, RangeRequest};
use raft::{Message, MessageKind};

/// The shortest TTL that a member grants with the default election timeout.
const PROBE_TTL: i64 = 2;

impl World {
    /// Gives a machine a defect for `time`.
    pub fn degrade(&mut self, slot: usize, defect: Defect, time: Micros) {
        self.slots[slot].defect = Some((defect, self.now + time));
        if defect == Defect::FullDisk {
            self.inject(Fault::FullDisk(slot, time));
        }
    }

    /// Makes a member act like one of etcd: its heartbeats carry nothing of Quorate's, and its renewals have no round.
    pub fn imitate_etcd(&mut self, slot: usize) {
        self.slots[slot].imitates_etcd = true;
    }

    /// Sets the priority that a member has from its next start.
    pub fn set_priority(&mut self, slot: usize, priority: u32) {
        self.slots[slot].priority = priority;
    }

    /// The status of a running member.
    pub fn status_of(&self, slot: usize) -> Status {
        self.slots[slot].alive.as_ref().expect("the member is running").core.status()
    }

    /// Starts a writer, a reader and the holder of a lease at each of these members.
    pub fn add_probes(&mut self, slots: &[usize]) {
        // The other clients revoke only leases that they are given.
        self.leases = vec![1];
        for &slot in slots {
            let lease = 2_000_000 + slot as i64;
            self.grant(slot, lease, PROBE_TTL);
            self.run_for(SECOND / 20);
            for service in [Service::Write, Service::Read, Service::Renewal(lease)] {
                self.at(self.now, Event::Request(self.clients.len()));
                self.clients.push(Client { open: None, probe: Some(Probe { slot, service, served_at: self.now }) });
            }
        }
    }

    /// Runs the simulation for `time`, and checks the probes at each tick.
    pub fn serve_for(&mut self, time: Micros, limits: Limits) {
        for _ in 0..time / TICK {
            self.run_for(TICK);
            for probe in self.clients.iter().filter_map(|client| client.probe.as_ref()) {
                availability::check(probe, self.now, limits, |lease| self.has_ended(lease));
            }
        }
    }

    /// The member that executes the next request of a probe, and that request. Renewals are forwarded without delay.
    pub(super) fn request_of(&self, Probe { slot, service, .. }: Probe) -> (usize, Request) {
        match service {
            Service::Write => {
                let put =
                    PutRequest { key: "~probe".into(), value: vec![0; PACKET_BYTES_MAX].into(), ..Default::default() };
                (slot, Request::Write(Box::new(InternalRaftRequest { put: Some(put), ..Default::default() })))
            }
            Service::Read => (slot, Request::Read(RangeRequest { key: "~probe".into(), ..Default::default() })),
            Service::Renewal(lease) => {
                let leader = self.slots[slot].alive.as_ref().map(|member| member.core.status().leader);
                let leader = self.slots.iter().position(|machine| Some(machine.id) == leader);
                (leader.unwrap_or(slot), Request::KeepAlive(lease))
            }
        }
    }

    /// Alters a message about health or leadership, for a member that imitates etcd or for a mutant. Returns false if
    /// the message is dropped.
    pub(super) fn alter_signals(&self, from: usize, message: &mut Message) -> bool {
        let reason = || self.status_of(from).transfer.map(|transfer| transfer.reason);
        match (message.kind, self.tuning.mutant) {
            (MessageKind::Heartbeat | MessageKind::HeartbeatResp, _) if self.slots[from].imitates_etcd => {
                (message.log_term, message.index, message.reject_hint) = (Term(0), Index(0), Index(0));
            }
            (MessageKind::Heartbeat, Some(Mutant::HidesStalls)) => message.reject_hint.0 |= u64::MAX << 8,
            (MessageKind::TimeoutNow, Some(mutant)) => {
                return match mutant {
                    Mutant::StalledLeaderStays => false,
                    Mutant::IgnoresSlowSyncs => !matches!(self.slots[from].defect, Some((Defect::SlowSyncs(_), _))),
                    Mutant::IgnoresStore => reason() != Some(TransferReason::SlowStore),
                    Mutant::IgnoresCommits => reason() != Some(TransferReason::NoCommits),
                    _ => true,
                };
            }
            _ => {}
        }
        true
    }
}
