//! Clients: one request at a time each, through any member.

use super::client_state::{InFlight, Renewing};
use super::pending_changes::Verdict;
use super::{CLUSTER, Event, World};
use crate::check::record::{Answer, Read};
use crate::check::{self, auth::Observation};
use crate::load::{self, Request};
use crate::model::LocalRequest;
use crate::mutant::Mutant;
use member::core::Input;
use member::corruption;
use member::ids::{Index, Term};
use store::{Header, ReadError, Refusal, Reply};

impl World {
    pub(super) fn ask(&mut self, client: usize) {
        if self.quiescing || self.clients[client].open.is_some() {
            return;
        }
        let anyone = self.rngs.load.usize(..self.slots.len());
        let (probed, repeated) = self.clients[client].probe.map(|probe| self.request_of(probe)).unzip();
        let slot = probed.or(self.clients_at).unwrap_or(anyone);
        let again = self.now + 1 + self.rngs.load.u64(..self.think_time);
        let machine = &self.slots[slot];
        if machine.clients_cut.record_effect(&mut self.ledger, self.now) || machine.paused.is_active(self.now) {
            return self.at(again, Event::Request(client));
        }
        self.record.counts.asked += 1;
        let number = self.record.counts.asked;
        // Use the newest leases, or older ones that may have expired.
        let older = if self.rngs.load.bool() { 0 } else { self.rngs.load.usize(..60) };
        let mut leases: Vec<i64> = self.record.leases.keys().rev().skip(older).take(4).copied().collect();
        if !self.leases.is_empty() {
            leases.clone_from(&self.leases);
        }
        let revision = self.record.counts.answered as i64 / 2;
        let (monotonic, member_id) = (self.slots[slot].monotonic(self.now), self.slots[slot].id);
        let Some(member) = self.slots[slot].alive.as_ref() else { return self.at(again, Event::Request(client)) };
        let view = member.view();
        if corruption::is_marked_corrupt(view.alarms(), member_id) {
            // The edge rejects requests on a corrupt member.
            self.record.counts.refused_as_corrupt += 1;
            return self.at(again, Event::Request(client));
        }
        let revision = view.revision().max(revision.min(1));
        let mut asked =
            repeated.unwrap_or_else(|| load::ask(&mut self.rngs.load, &self.mix, number, revision, &leases));
        let caller = self.draw_caller(&view, &mut asked, &leases);
        if let Request::KeepAlive(lease) = asked
            && !self.permits(&view, &caller, LocalRequest::Renew(lease))
        {
            self.record.counts.answered += 1;
            return self.at(again, Event::Request(client));
        }
        let imitates_etcd = self.slots[slot].imitates_etcd;
        let member = self.slots[slot].alive.as_mut().expect("the member is running");
        let id = member.ids.next_id();
        let skips_round = self.tuning.mutant == Some(Mutant::ReadsWithoutRound);
        let known_before = self.record.known;
        let (mut renewal, mut write) = (None, None);
        self.trace.record(self.now, [6, slot as u64, id], || format!("client {client} asks m{slot} {id:x}: {asked:?}"));
        let read = match asked {
            Request::Write(request) => {
                write = Some(request.clone());
                if request.lease_revoke.is_some() {
                    self.record.revocations.insert(id);
                }
                member.propose(id, *request, None);
                None
            }
            Request::Read(request) => {
                if !request.serializable && !skips_round {
                    member.core.step(Input::Read(id));
                }
                Some(request)
            }
            Request::KeepAlive(lease) => {
                if !member.leads() {
                    let open = InFlight { number, id, caller, write, known_before, read: None, renewal };
                    if !self.forward_renewal(slot, client, open, lease) {
                        self.record.counts.answered += 1;
                        self.at(again, Event::Request(client));
                    }
                    return;
                }
                // A read round confirms that this member is still the leader.
                if !imitates_etcd {
                    member.confirm_leadership(id, None);
                }
                let had_ended = self.record.ended.contains(&lease);
                renewal = Some(Renewing { lease, had_ended, asked: (self.now, monotonic), expired: None });
                None
            }
        };
        let at_once = read.as_ref().is_some_and(|request| request.serializable || skips_round);
        self.clients[client].open = Some(InFlight { number, id, caller, write, known_before, read, renewal });
        self.pending.insert((slot, id), client);
        self.at(self.now + self.client_timeout, Event::Timeout(client, number));
        if at_once || (renewal.is_some() && imitates_etcd) {
            self.answered_read(slot, id);
        }
        self.dispatch(slot);
    }

    pub(super) fn time_out(&mut self, client: usize, number: u64) {
        if self.clients[client].open.as_ref().is_none_or(|open| open.number != number) {
            return;
        }
        let open = self.clients[client].open.take();
        self.pending.retain(|_, waiting| *waiting != client);
        let retries = self.tuning.mutant == Some(Mutant::RetriesAfterTimeout) && !self.quiescing;
        if let Some(open) = open.filter(|open| open.write.is_some() && retries) {
            return self.retry(client, open);
        }
        self.at(self.now + 1, Event::Request(client));
    }

    /// For a mutant: retries a write under a new id, and attributes the response to the first attempt.
    fn retry(&mut self, client: usize, open: InFlight) {
        let slot = self.rngs.load.usize(..self.slots.len());
        let Some(member) = self.slots[slot].alive.as_mut() else {
            return self.at(self.now + 1, Event::Request(client));
        };
        let id = member.ids.next_id();
        let write = open.write.clone().expect("only writes are retried");
        if write.lease_revoke.is_some() {
            self.record.revocations.insert(id);
        }
        member.propose(id, *write, None);
        self.original_ids.insert(id, open.id);
        self.pending.insert((slot, id), client);
        self.at(self.now + self.client_timeout, Event::Timeout(client, open.number));
        self.clients[client].open = Some(open);
        self.dispatch(slot);
    }

    pub(super) fn answered_write(&mut self, slot: usize, id: u64, outcome: Result<Reply, Refusal>) {
        check::revocations::decided(&mut self.record.ends, id, outcome.is_ok());
        if outcome.is_ok() {
            self.changes.answered(slot, id, Verdict::Accepted);
            self.resume_rejoin(slot, id);
        } else {
            self.changes.answered(slot, id, Verdict::Refused);
            self.cancel_rejoin(slot, id);
        }
        let Some(open) = self.close(slot, id) else { return };
        let id = self.original_ids.remove(&id).unwrap_or(id);
        let index = self.record.index_of.get(&id).copied().unwrap_or_default();
        self.trace
            .record(self.now, [7, id, index.0], || format!("m{slot} answers {id:x} at index {index}: {outcome:?}"));
        self.record.known = self.record.known.max(index);
        let header = self.header(slot);
        self.record.counts.revoked += u64::from(matches!(outcome, Ok(Reply::LeaseRevoke(_))));
        if let Ok(Reply::Login(login)) = &outcome {
            check::guarantee(login.index == index, format_args!("the login at {index} reports {}", login.index));
            self.record.auth.add(index, Observation::Login(login.auth_revision));
        }
        let outcome = outcome.map(|reply| reply.encode(&header).into());
        self.record.answers.insert(id, Answer { known_before: open.known_before, header, outcome });
    }

    pub(super) fn answered_read(&mut self, slot: usize, id: u64) {
        self.resume_rejoin(slot, id);
        if let Some(client) = self.pending.get(&(slot, id))
            && let Some(InFlight { renewal: Some(renewing), .. }) = self.clients[*client].open
        {
            return self.renew(slot, id, renewing.lease);
        }
        let Some(open) = self.close(slot, id) else { return };
        let Some(request) = open.read else { return };
        let header = self.header(slot);
        let member = self.slots[slot].alive.as_ref().expect("the responding member is running");
        let view = member.view();
        if !self.permits(&view, &open.caller, LocalRequest::Read(request.key.clone(), request.range_end.clone())) {
            return;
        }
        let outcome = match view.range(&request) {
            Ok(reply) => Ok(reply.encode(&header).into()),
            Err(ReadError::Refusal(refusal)) => Err(refusal),
            Err(ReadError::Fault(fault)) => return self.failed(slot, &fault.to_string()),
        };
        let applied = view.applied();
        self.trace.record(self.now, [8, id, applied.0], || format!("m{slot} answers read {id:x} at index {applied}"));
        let known_before = if request.serializable { Index(0) } else { open.known_before };
        if !request.serializable {
            self.record.known = self.record.known.max(applied);
        }
        self.record.reads.push(Read { request, known_before, applied, header, outcome });
    }

    /// Returns the header that the edge adds. The response supplies the revision.
    fn header(&self, slot: usize) -> Header {
        let raft_term = self.slots[slot].alive.as_ref().map_or(Term(0), |member| member.core.status().term);
        Header { cluster_id: CLUSTER, member_id: self.slots[slot].id, revision: 0, raft_term }
    }

    pub(super) fn reject(&mut self, slot: usize, id: u64) {
        self.changes.answered(slot, id, Verdict::Refused);
        self.cancel_rejoin(slot, id);
        if let Some(member) = self.slots[slot].alive.as_mut()
            && member.leases.reject(id)
        {
            check::revocations::not_proposed(&mut self.record.ends, id);
            return;
        }
        // The request fails, and the client continues with its next one.
        if let Some(client) = self.pending.remove(&(slot, id)) {
            self.clients[client].open = None;
            let again = self.now + 1 + self.rngs.load.u64(..self.think_time);
            self.at(again, Event::Request(client));
        }
    }

    /// Retries a superseded proposal under the same id, if it has no response yet
    /// (`docs/decisions/010-lost-leaders.md`).
    pub(super) fn retry_superseded(&mut self, slot: usize, id: u64) {
        let open = self.pending.get(&(slot, id)).and_then(|client| self.clients[*client].open.as_ref());
        let write = open.filter(|open| open.id == id).and_then(|open| open.write.clone());
        if let (Some(write), Some(member)) = (write, self.slots[slot].alive.as_mut()) {
            self.trace.record(self.now, [16, slot as u64, id], || format!("m{slot} proposes {id:x} again"));
            member.propose(id, *write, None);
            self.dispatch(slot);
        }
    }

    /// Returns a pending renewal.
    pub(super) fn renewing(&mut self, slot: usize, id: u64) -> Option<&mut Renewing> {
        let client = *self.pending.get(&(slot, id))?;
        self.clients[client].open.as_mut()?.renewal.as_mut()
    }

    /// Completes a request and schedules the client's next one.
    pub(super) fn close(&mut self, slot: usize, id: u64) -> Option<InFlight> {
        let client = self.pending.get(&(slot, id)).copied()?;
        let machine = &self.slots[slot];
        if machine.clients_cut.record_effect(&mut self.ledger, self.now)
            | machine.responses_lost.record_effect(&mut self.ledger, self.now)
        {
            // The response is lost, and the client will time out. The member must not retry the write.
            if let Some(open) = &mut self.clients[client].open {
                open.write = None;
            }
            return None;
        }
        self.pending.remove(&(slot, id));
        let open = self.clients[client].open.take()?;
        self.clients[client].probe.iter_mut().for_each(|probe| probe.served_at = self.now);
        self.record.counts.answered += 1;
        let again = self.now + 1 + self.rngs.load.u64(..self.think_time);
        self.at(again, Event::Request(client));
        Some(open)
    }
}
