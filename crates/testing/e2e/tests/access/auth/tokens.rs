//! Where a token is valid, and when it stops being valid.

use super::fixture::{Fixture, ours};
use super::secrets::password;
use super::session::Refusal::{Denied, InvalidToken, NoUser, OldRevision, WrongPassword};
use super::session::{Session, put, range};
use proto::etcdserverpb::RangeRequest;
use proto::methods::path;
use rustix::process::Signal;
use std::time::Duration;

#[tokio::test]
async fn a_token_is_valid_on_every_member_at_once() {
    let fixture = Fixture::start("everywhere", ours(3), &[]).await;
    for issuer in 0..3 {
        for number in 0..3 {
            let alice = fixture.log_in(issuer, "alice").await;
            // The member may not have applied the login yet, and must then wait for it.
            assert_eq!(fixture.with_token(number, alice.token()).put("alice/key").await, Ok(()));
        }
        fixture.expect_account(issuer, "alice").await;
    }
    fixture.finish().await;
}

#[tokio::test]
async fn simple_tokens_are_revoked_on_every_member() {
    let fixture = Fixture::start("revoked", ours(3), &[]).await;
    let (root, anonymous) = (fixture.log_in(0, "root").await, fixture.anonymous(2));

    // A new password revokes all tokens of that user, and no others.
    let sessions = [fixture.log_in(1, "alice").await, fixture.log_in(2, "alice").await];
    root.set_password("alice", &password("new")).await;
    for alice in sessions {
        fixture.expect_access(alice.token(), "alice/key", Err(InvalidToken)).await;
    }
    fixture.expect_access(root.token(), "alice/key", Ok(())).await;
    assert_eq!(anonymous.authenticate("alice", &password("alice")).await, Err(WrongPassword));
    let token = anonymous.authenticate("alice", &password("new")).await.expect("a token");
    fixture.expect_access(&token, "alice/key", Ok(())).await;

    // The token of a deleted user is not valid for a new user with that name.
    root.delete_user("alice").await;
    assert_eq!(anonymous.authenticate("alice", &password("new")).await, Err(WrongPassword));
    root.add_user("alice").await;
    root.grant_role("alice", "alice").await;
    fixture.expect_access(&token, "alice/key", Err(InvalidToken)).await;

    // Disabling authentication revokes all tokens and keeps the users.
    root.disable().await;
    anonymous.enable().await;
    fixture.expect_access(root.token(), "alice/key", Err(InvalidToken)).await;
    assert_eq!(anonymous.put("alice/key").await, Err(NoUser));
    fixture.expect_account(1, "alice").await;
    fixture.finish().await;
}

#[tokio::test]
async fn a_simple_token_has_the_current_permissions() {
    let fixture = Fixture::start("current", ours(1), &[]).await;
    let (root, alice) = (fixture.log_in(0, "root").await, fixture.log_in(0, "alice").await);
    root.grant("alice", "shared/").await;
    let header = root.auth_status().await.header.expect("a header");
    assert_eq!(header.revision, 1, "changes of users and roles create no revision");
    fixture.expect_access(alice.token(), "shared/key", Ok(())).await;
    root.revoke("alice", "shared/").await;
    fixture.expect_access(alice.token(), "shared/key", Err(Denied)).await;
    fixture.finish().await;
}

/// A session whose token was accepted once. A short-lived token can expire before its first use.
async fn accepted_once(fixture: &Fixture) -> Session {
    testkit::until("a new token is accepted", async || {
        let alice = fixture.log_in(0, "alice").await;
        alice.has("alice/key").await.is_ok().then_some(alice)
    })
    .await
}

#[tokio::test]
async fn an_unused_simple_token_expires() {
    let mut fixture = Fixture::start("expiry", ours(1), &[]).await;
    fixture.cluster.members[0].flags(&["--auth-token-ttl=1"]);
    fixture.restart().await;
    let alice = accepted_once(&fixture).await;
    // Each use renews the token, so the pauses must exceed its lifetime.
    let mut pause = Duration::from_millis(600);
    let refusal = testkit::until("the token expires", async || {
        pause *= 2;
        tokio::time::sleep(pause).await;
        alice.has("alice/key").await.err()
    });
    assert_eq!(refusal.await, InvalidToken);
    fixture.finish().await;
}

#[tokio::test]
async fn a_jwt_expires_while_it_is_used() {
    let mut fixture = Fixture::start("jwt-expiry", ours(1), &[]).await;
    fixture.use_jwt("1s");
    fixture.restart().await;
    let alice = accepted_once(&fixture).await;
    assert_eq!(testkit::until("the token expires", async || alice.has("alice/key").await.err()).await, InvalidToken);
    fixture.finish().await;
}

#[tokio::test]
async fn a_jwt_survives_restarts_but_no_change_of_users() {
    let mut fixture = Fixture::plan("jwt", ours(3), &[]);
    fixture.use_jwt("1h");
    fixture.start_all().await;
    fixture.set_up().await;
    let alice = fixture.log_in(1, "alice").await;
    fixture.restart().await;
    fixture.expect_access(alice.token(), "alice/key", Ok(())).await;
    fixture.expect_access(alice.token(), "other/key", Err(Denied)).await;
    fixture.log_in(2, "root").await.add_user("bob").await;
    fixture.expect_access(alice.token(), "alice/key", Err(OldRevision)).await;
    fixture.expect_account(0, "alice").await;
    fixture.finish().await;
}

#[tokio::test]
async fn a_jwt_administers_only_until_its_password_changes() {
    let mut fixture = Fixture::plan("jwt-password", ours(3), &[]);
    fixture.use_jwt("1h");
    fixture.start_all().await;
    fixture.set_up().await;

    // Other changes of users do not end a script that keeps one token.
    let root = fixture.log_in(0, "root").await;
    let lease = root.grant_lease(600).await;
    root.add_user("bob").await;
    root.set_password("bob", &password("bob")).await;
    root.set_password("root", &password("root")).await;

    for member in 0..3 {
        let old = fixture.with_token(member, root.token());
        assert_eq!(old.state().await, Err(OldRevision));
        let revocation = proto::etcdserverpb::LeaseRevokeRequest { id: lease };
        assert_eq!(old.call::<()>(path::LEASE_REVOKE, revocation).await, Err(OldRevision));
    }
    fixture.log_in(1, "root").await.add_user("carol").await;
    fixture.finish().await;
}

#[tokio::test]
async fn a_new_jwt_is_valid_at_a_member_that_lags() {
    let mut fixture = Fixture::plan("jwt-lag", ours(3), &[]);
    fixture.use_jwt("1h");
    fixture.start_all().await;
    fixture.set_up().await;
    fixture.elect(0).await;
    let local = RangeRequest { serializable: true, ..range("alice/key") };
    for user in ["bob", "carol", "dave"] {
        fixture.cluster.members[2].pause();
        fixture.log_in(0, "root").await.add_user(user).await;
        let alice = fixture.with_token(2, fixture.log_in(0, "alice").await.token());
        // The request is waiting when the member continues.
        let (read, ()) = tokio::join!(alice.call(path::RANGE, local.clone()), async {
            tokio::task::yield_now().await;
            fixture.cluster.members[2].signal(Signal::CONT);
        });
        assert_eq!(read, Ok(()));
    }
    fixture.finish().await;
}

#[tokio::test]
async fn the_client_replaces_an_outdated_token() {
    let mut fixture = Fixture::start("retry", ours(1), &[]).await;
    let client = fixture.client(0, "alice");
    client.log_in().await.expect("a token");
    fixture.log_in(0, "root").await.set_password("alice", &password("alice")).await;
    client.put(put("alice/simple")).await.expect("the revoked token is replaced");

    fixture.use_jwt("1h");
    fixture.restart().await;
    let client = fixture.client(0, "alice");
    client.log_in().await.expect("a token");
    fixture.log_in(0, "root").await.add_user("bob").await;
    client.put(put("alice/jwt")).await.expect("the old token is replaced for a write");
    fixture.log_in(0, "root").await.delete_user("bob").await;
    let found = client.range(range("alice/jwt")).await.expect("the old token is replaced for a read");
    assert_eq!(found.kvs[0].version, 1, "the refused attempt wrote nothing");
    fixture.finish().await;
}
