//! The work that members do on their own, or in several steps for a client, continues with authentication.

use super::fixture::{Fixture, ours};
use super::secrets::{VALUE, key};
use super::session::{Refusal, put, range};
use proto::etcdserverpb::*;
use proto::health::{HealthCheckRequest, HealthCheckResponse};
use proto::methods::path;
use proto::v3electionpb::{CampaignRequest, CampaignResponse, LeaderRequest, LeaderResponse, ResignRequest};
use proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest};
use testkit::{ELECTIONS, http1};

/// Attaches a key to a short lease, and waits until every member has deleted it.
pub async fn expire_lease(fixture: &Fixture) {
    let alice = fixture.log_in(0, "alice").await;
    testkit::until("a key is attached before its lease expires", async || {
        let lease = alice.grant_lease(1).await;
        alice.send::<()>(path::PUT, PutRequest { lease, ..put("alice/expiring") }).await.ok()
    })
    .await;
    for number in 0..fixture.cluster.members.len() {
        let alice = fixture.log_in(number, "alice").await;
        testkit::until("the key is deleted", async || (alice.has("alice/expiring").await == Ok(false)).then_some(()))
            .await;
    }
}

/// Renews and inspects a lease at every member. Followers forward these requests to the leader.
pub async fn renew_lease(fixture: &Fixture) {
    let alice = fixture.log_in(0, "alice").await;
    let id = alice.grant_lease(3600).await;
    alice.change(path::PUT, PutRequest { lease: id, ..put("alice/leased") }).await;
    fixture.sync().await;
    for number in 0..fixture.cluster.members.len() {
        let client = fixture.client(number, "alice");
        let renewed =
            testkit::until("the lease is renewed", async || client.lease_keep_alive_once(id).await.ok()).await;
        assert_eq!(renewed.ttl, 3600);
        let request = LeaseTimeToLiveRequest { id, keys: true };
        let found = testkit::until("the lease is found", async || client.lease_time_to_live(request).await.ok()).await;
        assert_eq!(found.keys, [key("alice/leased")]);
    }
}

#[tokio::test]
async fn leases_are_renewed_and_expire() {
    let fixture = Fixture::start("leases", ours(3), &ELECTIONS).await;
    renew_lease(&fixture).await;
    expire_lease(&fixture).await;
    fixture.common_state().await;
    fixture.finish().await;
}

#[tokio::test]
async fn locks_and_elections_have_the_permissions_of_their_caller() {
    let fixture = Fixture::start("locks", ours(1), &[]).await;
    fixture.log_in(0, "root").await.add_account("bob").await;
    let (alice, bob) = (fixture.log_in(0, "alice").await, fixture.log_in(0, "bob").await);
    let leases = [alice.grant_lease(3600).await, alice.grant_lease(3600).await];
    let expect_denied = |result: Result<(), tonic::Status>| {
        let status = result.expect_err("bob has no permission");
        assert!(status.message().ends_with("permission denied"), "{status}");
    };

    let lock = |lease| LockRequest { name: key("alice/lock").into(), lease };
    let held: LockResponse = alice.call(path::LOCK, lock(leases[0])).await.expect("the lock");
    let unlock = UnlockRequest { key: held.key };
    expect_denied(bob.send(path::LOCK, lock(leases[1])).await);
    expect_denied(bob.send(path::UNLOCK, unlock.clone()).await);
    let release = async {
        testkit::keys_below(&fixture.client(0, "alice"), &key("alice/lock/"), 2).await;
        // A change of users does not affect a waiter that keeps its permission.
        fixture.log_in(0, "root").await.add_user("carol").await;
        alice.change(path::UNLOCK, unlock).await;
    };
    assert_eq!(tokio::join!(alice.call(path::LOCK, lock(leases[1])), release).0, Ok(()));

    let campaign = CampaignRequest { name: key("alice/election").into(), lease: leases[0], value: VALUE.into() };
    let leader = LeaderRequest { name: campaign.name.clone() };
    let won: CampaignResponse = alice.call(path::ELECTION_CAMPAIGN, campaign).await.expect("the leadership");
    let resign = ResignRequest { leader: won.leader };
    expect_denied(bob.send(path::ELECTION_LEADER, leader.clone()).await);
    expect_denied(bob.send(path::ELECTION_RESIGN, resign.clone()).await);
    let found: LeaderResponse = alice.call(path::ELECTION_LEADER, leader).await.expect("a leader");
    assert_eq!(found.kv.expect("a key").value, VALUE);
    alice.change(path::ELECTION_RESIGN, resign).await;
    fixture.finish().await;
}

#[tokio::test]
async fn history_is_compacted_automatically() {
    let fixture = Fixture::start("compaction", ours(1), &["--auto-compaction-retention=100ms"]).await;
    let alice = fixture.log_in(0, "alice").await;
    for _ in 0..2 {
        alice.put("alice/key").await.expect("a put");
    }
    let read = async || alice.call::<()>(path::RANGE, RangeRequest { revision: 2, ..range("alice/key") }).await.err();
    assert_eq!(testkit::until("the first version is compacted", read).await, Refusal::Compacted);
    fixture.finish().await;
}

#[tokio::test]
async fn health_checks_and_metrics_need_no_login() {
    let fixture = Fixture::start("health", ours(1), &[]).await;
    let (port, anonymous) = (fixture.cluster.members[0].client_port, fixture.anonymous(0));
    for page in ["/health", "/health?serializable=true", "/livez", "/readyz", "/version"] {
        testkit::until(&format!("{page} succeeds"), async || {
            (http1::get(port, page).await.status == 200).then_some(())
        })
        .await;
    }
    let health = anonymous.call::<HealthCheckResponse>(path::HEALTH_CHECK, HealthCheckRequest::default()).await;
    assert_eq!(health.map(|health| health.status), Ok(1));
    let line = format!("\netcd_debugging_auth_revision {}\n", anonymous.auth_status().await.auth_revision);
    assert!(http1::get(port, "/metrics").await.text().contains(&line), "{line}");
    fixture.finish().await;
}
