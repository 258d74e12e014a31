//! Gives requests and watches a caller, and checks reads and renewals in place of the edge.
//!
//! Writes are proposed unchecked, so that Store takes every decision about them. In a run without users, nothing here
//! changes a request or draws from another random stream.

use super::World;
use crate::check::auth::{Observation, accounts_of};
use crate::load::{Request, auth};
use crate::model::{LocalRequest, ROOT};
use crate::mutant::Mutant;
use member::ids::Index;
use proto::etcdserverpb::InternalRaftRequest;
use store::auth::{AuthChange, Caller, Operation};
use store::{Refusal, View};

impl World {
    /// Adds users and roles to the load. `percent` of the clients' requests go to the Auth service.
    pub fn set_auth_load(&mut self, percent: u8) {
        self.auth_percent = Some(percent);
    }

    /// Proposes a request as root, without a waiting client.
    pub fn propose_as_root(&mut self, slot: usize, request: InternalRaftRequest) {
        self.propose(slot, InternalRaftRequest { header: Some(Caller::root().header()), ..request });
    }

    /// Creates the users and roles if the leader knows no administrator.
    pub(super) fn set_up_auth(&mut self) {
        if self.auth_percent.is_none() || self.quiescing {
            return;
        }
        let Some(leader) = self.leader() else { return };
        let view = self.slots[leader].alive.as_ref().expect("the leader is running").view();
        if !accounts_of(view.auth()).has_role(ROOT, ROOT) {
            auth::setup(&mut self.rngs.auth).into_iter().for_each(|request| self.propose_as_root(leader, request));
        }
    }

    /// Draws the caller of a request, and replaces some requests with those of the Auth service.
    pub(super) fn draw_caller(&mut self, view: &View, request: &mut Request, leases: &[i64]) -> Caller {
        let Some(percent) = self.auth_percent else { return Caller::default() };
        let (rng, revision) = (&mut self.rngs.auth, view.auth().revision());
        let mut caller = auth::caller(rng, revision);
        if rng.u8(..100) < percent {
            *request = Request::Write(Box::new(auth::request(rng, view.auth())));
            if rng.bool() {
                caller = auth::caller_at(ROOT, revision);
            }
        }
        if let Request::Write(write) = request {
            write.header = Some(caller.header());
            write.txn.iter_mut().for_each(|txn| auth::adapt_txn(rng, txn, leases));
        }
        if rng.u8(..10) == 0 {
            let lookup = auth::lookup(rng, leases);
            self.permits(view, &caller, lookup);
        }
        caller
    }

    /// Decides about a request from a View, and records the decision.
    pub(super) fn permits(&mut self, view: &View, caller: &Caller, request: LocalRequest) -> bool {
        let decision = self.decide(view, caller, &request);
        if self.auth_percent.is_some() || decision.is_err() {
            let index = view.applied();
            self.trace.record(self.now, [17, index.0, u64::from(decision.is_ok())], || {
                format!("{request:?} of {caller:?} at index {index}: {decision:?}")
            });
            self.record.auth.add(index, Observation::Decision(caller.clone(), request, decision));
        }
        decision.is_ok()
    }

    fn decide(&self, view: &View, caller: &Caller, request: &LocalRequest) -> Result<(), Refusal> {
        let operation = match request {
            LocalRequest::Read(key, end) if end == "\0" && self.tuning.mutant == Some(Mutant::ChecksFirstKeyOnly) => {
                Operation::Read { key, range_end: b"" }
            }
            LocalRequest::Read(key, range_end) => Operation::Read { key, range_end },
            LocalRequest::Renew(lease) => Operation::RenewLease(*lease),
            LocalRequest::LeaseKeys(lease) => Operation::ReadLease(*lease),
            LocalRequest::ListLeases => Operation::ListLeases,
            LocalRequest::Maintenance => Operation::Admin,
        };
        if matches!(request, LocalRequest::Renew(_) | LocalRequest::LeaseKeys(_)) {
            view.may(caller, Operation::Authenticated)?;
        }
        view.may(caller, operation)
    }

    /// Draws the caller of a new watch. Returns it, and the caller that Hub is given; they differ only for a mutant.
    pub(super) fn draw_watch_caller(&mut self, view: &View, read: &LocalRequest) -> (Caller, Caller) {
        if self.auth_percent.is_none() {
            return Default::default();
        }
        let caller = auth::caller(&mut self.rngs.auth, view.auth().revision());
        let checks_once = self.tuning.mutant == Some(Mutant::WatchOutlivesPermission) && view.auth().is_enabled();
        if checks_once && self.decide(view, &caller, read).is_ok() {
            return (caller, Caller::root());
        }
        (caller.clone(), caller)
    }

    /// Records the users and roles of a View that is about to be published, and the changes reported for the entries
    /// after index `after`.
    pub(super) fn observe_batch(&mut self, view: &View, after: Index, changes: Vec<AuthChange>) {
        if !changes.is_empty() {
            self.record.auth.holds(view);
        }
        if self.auth_percent.is_some() {
            self.record.auth.add(view.applied(), Observation::Changes(after, changes));
        }
    }

    /// Records the state of an installed snapshot.
    pub(super) fn observe_snapshot(&mut self, slot: usize, view: &View) {
        self.record.holds(view);
        for watcher in self.watchers.iter_mut().filter(|watcher| watcher.at.is_some_and(|(at, _)| at == slot)) {
            // The member cannot know the permissions at the indexes that it has skipped.
            watcher.watches.iter_mut().for_each(|watch| watch.unchecked_from = view.applied());
        }
    }
}
