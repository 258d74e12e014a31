//! Lease expiry, revocation and TTLs.

use super::fixture::{Fixture, SECOND, put};
use crate::history::{Outcome, Request, Response, WatchRecord};
use proto::etcdserverpb::{LeaseGrantRequest, PutRequest};

/// A lease of five seconds, with a key, renewed after three.
fn leased() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.request(Request::Grant(LeaseGrantRequest { ttl: 5, id: 77 }));
    let Request::Put(request) = put("l/1", "a") else { unreachable!("a put") };
    fixture.request(Request::Put(PutRequest { lease: 77, ..request }));
    fixture.now = 3 * SECOND;
    fixture.request(Request::Renew(77));
    fixture
}

#[test]
fn a_lease_that_ends_in_time() {
    let mut fixture = leased();
    fixture.now = 8 * SECOND;
    fixture.execute(&Request::Revoke(77));
    fixture.assert_valid();
}

#[test]
fn a_lease_that_ends_early() {
    let mut fixture = leased();
    fixture.now = 7 * SECOND;
    fixture.execute(&Request::Revoke(77));
    fixture.assert_violation("lease 4d ended 0.995 s early, at revision 3");
}

#[test]
fn a_lease_that_is_renewed_after_its_end() {
    let mut fixture = leased();
    fixture.now = 8 * SECOND;
    fixture.execute(&Request::Revoke(77));
    fixture.now = 9 * SECOND;
    fixture.request(Request::Renew(77));
    fixture.assert_violation("lease 4d ended 5.995 s early");
}

#[test]
fn a_lease_may_be_revoked_at_any_time() {
    let mut fixture = leased();
    fixture.request(Request::Revoke(77));
    fixture.assert_valid();
}

#[test]
fn a_revocation_that_is_repeated_after_its_answer_was_lost() {
    let mut fixture = leased();
    let index = fixture.request(Request::Revoke(77));
    fixture.history.ops[index].outcome = Outcome::Refused("etcdserver: requested lease not found".to_owned());
    fixture.assert_valid();
}

#[test]
fn a_revoked_lease_whose_keys_stay() {
    let mut fixture = leased();
    let index = fixture.request(Request::Revoke(77));
    let Outcome::Answered(Response::Revoke(header)) = &mut fixture.history.ops[index].outcome else {
        panic!("the revocation was answered")
    };
    header.revision = 2;
    fixture.assert_violation("lease 4d was revoked, but its keys existed until 3");
}

/// A lease whose grant or renewal returns this TTL.
fn with_ttl(ttl: i64, renewal: bool) -> Fixture {
    let mut fixture = leased();
    for op in &mut fixture.history.ops {
        match &mut op.outcome {
            Outcome::Answered(Response::Grant(response)) if !renewal => response.ttl = ttl,
            Outcome::Answered(Response::Renew(response)) if renewal => response.ttl = ttl,
            _ => {}
        }
    }
    fixture
}

#[test]
fn a_lease_granted_or_renewed_with_the_wrong_ttl() {
    with_ttl(1, false).assert_violation("lease 4d was granted for 1 s, less than requested");
    with_ttl(1, true).assert_violation("lease 4d was granted for 5 s, but renewed with another TTL");
    with_ttl(6, true).assert_violation("lease 4d was granted for 5 s, but renewed with another TTL");
    // A TTL of 0 means that the lease has ended.
    with_ttl(0, true).assert_valid();
    // A longer TTL than requested is valid only if renewals return it too.
    with_ttl(6, false).assert_violation("lease 4d was granted for 6 s, but renewed with another TTL");
}

#[test]
fn a_renewal_deducts_only_the_time_beyond_an_election_timeout() {
    let renewed = |ttl, millis: u64| {
        let mut fixture = with_ttl(ttl, true);
        for op in fixture.history.ops.iter_mut().filter(|op| matches!(op.request, Request::Renew(_))) {
            op.end = op.begin + millis * 1_000_000;
        }
        fixture
    };
    renewed(4, 1_001).assert_valid();
    renewed(4, 1_000).assert_violation("renewed with another TTL");
    renewed(3, 2_000).assert_violation("renewed with another TTL");
}

/// All leases have expired by the final replay, but the key still exists.
#[test]
fn a_key_that_outlives_its_lease() {
    let mut fixture = leased();
    fixture.assert_valid();
    let replay = WatchRecord { is_replay: true, ..fixture.history.watches[0].clone() };
    fixture.history.watches.push(replay);
    fixture.assert_violation("key \"l/1\" still exists after quiescence, but lease 4d has ended");
}

#[test]
fn a_revocation_that_deletes_only_some_keys() {
    let mut fixture = leased();
    let Request::Put(request) = put("l/2", "b") else { panic!("a put") };
    fixture.request(Request::Put(PutRequest { lease: 77, ..request }));
    fixture.now = 9 * SECOND;
    fixture.execute(&Request::Revoke(77));
    fixture.assert_valid();
    for watch in &mut fixture.history.watches {
        watch.responses.iter_mut().for_each(|(_, response)| response.events.truncate(1));
    }
    fixture.assert_violation("the end of lease 4d");
}

/// A five-second lease is revoked, with and without keys.
#[test]
fn a_lease_that_is_renewed_after_it_was_revoked() {
    for keys in [true, false] {
        let mut fixture = if keys { leased() } else { Fixture::new() };
        if !keys {
            fixture.request(Request::Grant(LeaseGrantRequest { ttl: 5, id: 77 }));
        }
        fixture.request(Request::Revoke(77));
        fixture.assert_valid();
        let index = fixture.request(Request::Renew(77));
        fixture.assert_violation("lease 4d was renewed after it was known to have ended");
        let Outcome::Answered(Response::Renew(response)) = &mut fixture.history.ops[index].outcome else {
            panic!("it was answered")
        };
        response.ttl = 0;
        fixture.assert_valid();
    }
}
