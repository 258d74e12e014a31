//! Leases. None may expire during a lane, because the revision of the expiry would be unpredictable. A TTL is therefore
//! long or invalid, or the lease is revoked at once.

use super::Grammar;
use crate::excluded::LEASE_IDS_AT_RESTART;
use crate::request;
use proto::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest};

/// The number of client-chosen ids. It is small, so that most ids are granted and have several keys.
const IDS: i64 = 4;

impl Grammar {
    /// The lease of a key: a client-chosen id, a server-assigned one if the lane allows it, or none.
    pub(super) fn lease_for_key(&mut self) -> i64 {
        if self.lane.assigned_leases && self.one_in(3) {
            return request::assigned_lease(self.rng.i64(0..20));
        }
        self.chosen_lease()
    }

    /// An id that a client might choose.
    pub(super) fn chosen_lease(&mut self) -> i64 {
        if self.one_in(12) {
            return self.extreme();
        }
        self.rng.i64(0..=IDS)
    }

    fn any_lease(&mut self) -> i64 {
        if self.one_in(4) {
            return request::assigned_lease(self.rng.i64(0..20));
        }
        self.chosen_lease()
    }

    pub(super) fn grant(&mut self) -> LeaseGrantRequest {
        let mut id = if self.one_in(4) { 0 } else { self.chosen_lease() };
        if LEASE_IDS_AT_RESTART.applies_to(self.lane.release) && self.lane.is_mixed() && !(0..i64::MAX).contains(&id) {
            id = IDS + 1;
        }
        let ttl = match self.rng.u32(0..10) {
            0 => 9_000_000_000,
            1 => [9_000_000_001, i64::MAX, i64::MAX - 1][self.rng.usize(0..3)],
            _ => self.rng.i64(100_000..200_000),
        };
        LeaseGrantRequest { id, ttl }
    }

    pub(super) fn short_grant(&mut self) -> LeaseGrantRequest {
        let ttl = [0, 1, 2, -1, i64::MIN][self.rng.usize(0..5)];
        // Far from the ids that are used for keys.
        LeaseGrantRequest { id: 1000, ttl }
    }

    pub(super) fn revoke(&mut self) -> LeaseRevokeRequest {
        LeaseRevokeRequest { id: self.any_lease() }
    }

    /// Several renewals on one stream.
    pub(super) fn keep_alives(&mut self) -> Vec<i64> {
        let count = self.rng.usize(1..5);
        (0..count).map(|_| self.any_lease()).collect()
    }

    pub(super) fn time_to_live(&mut self) -> LeaseTimeToLiveRequest {
        LeaseTimeToLiveRequest { id: self.any_lease(), keys: self.rng.bool() }
    }
}
