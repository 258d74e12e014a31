//! Members of Quorate and etcd 3.7 accept each other's changes, password hashes and tokens.

use crate::auth::fixture::Fixture;
use crate::auth::secrets::password;
use crate::auth::services;
use crate::auth::session::Refusal::{Denied, InvalidToken, OldRevision, WrongPassword};

/// Member 0 runs Quorate and member 1 etcd. Each pair is a member that makes changes, and one that issues tokens.
const DIRECTIONS: [(usize, usize); 2] = [(0, 1), (1, 0)];

fn plan(title: &str) -> Fixture {
    Fixture::plan(title, vec![testkit::our_program(), testkit::etcd_3_7("etcd"), testkit::our_program()], &[])
}

#[tokio::test]
async fn changes_and_simple_tokens_come_from_either_side() {
    let mut fixture = plan("mixed");
    fixture.start_all().await;
    fixture.set_up().await;
    for (changer, issuer) in DIRECTIONS {
        fixture.elect(changer).await;
        let (root, user) = (fixture.log_in(changer, "root").await, format!("user{changer}"));
        root.add_account(&user).await;
        fixture.expect_account(issuer, &user).await;

        let session = fixture.log_in(issuer, &user).await;
        root.grant(&user, "shared/").await;
        root.grant_role(&user, "alice").await;
        fixture.expect_access(session.token(), "shared/key", Ok(())).await;
        fixture.expect_access(session.token(), "alice/key", Ok(())).await;
        fixture.common_state().await;

        root.revoke(&user, "shared/").await;
        fixture.expect_access(session.token(), "shared/key", Err(Denied)).await;
        root.revoke_role(&user, "alice").await;
        fixture.expect_access(session.token(), "alice/key", Err(Denied)).await;
        root.delete_role(&user).await;
        fixture.expect_access(session.token(), &format!("{user}/key"), Err(Denied)).await;
        fixture.common_state().await;

        let anonymous = fixture.anonymous(issuer);
        root.set_password(&user, &password("new")).await;
        fixture.expect_access(session.token(), "shared/key", Err(InvalidToken)).await;
        assert_eq!(anonymous.authenticate(&user, &password(&user)).await, Err(WrongPassword));
        let token = anonymous.authenticate(&user, &password("new")).await.expect("a token");
        root.delete_user(&user).await;
        fixture.expect_access(&token, "shared/key", Err(InvalidToken)).await;

        root.disable().await;
        anonymous.enable().await;
        fixture.expect_access(root.token(), "shared/key", Err(InvalidToken)).await;
        fixture.common_state().await;
    }
    fixture.finish().await;
}

#[tokio::test]
async fn jwts_come_from_either_side() {
    let mut fixture = plan("mixed-jwt");
    fixture.use_jwt("1h");
    fixture.start_all().await;
    fixture.set_up().await;
    for (changer, issuer) in DIRECTIONS {
        let alice = fixture.log_in(issuer, "alice").await;
        fixture.expect_access(alice.token(), "alice/key", Ok(())).await;
        fixture.log_in(changer, "root").await.add_user(&format!("user{changer}")).await;
        fixture.expect_access(alice.token(), "alice/key", Err(OldRevision)).await;
        let lease = fixture.with_token(0, alice.token()).grant_lease(600).await;

        let root = fixture.log_in(issuer, "root").await;
        root.set_password("root", &password("root")).await;
        assert_eq!(fixture.with_token(0, root.token()).state().await, Err(OldRevision));
        let revoke = proto::etcdserverpb::LeaseRevokeRequest { id: lease };
        let revoked = fixture.with_token(0, root.token()).call::<()>(proto::methods::path::LEASE_REVOKE, revoke).await;
        assert_eq!(revoked, Err(OldRevision));
    }
    fixture.common_state().await;
    fixture.finish().await;
}

#[tokio::test]
async fn leases_are_renewed_and_expire_under_either_leader() {
    let mut fixture = plan("mixed-leases");
    fixture.start_all().await;
    fixture.set_up().await;
    for leader in [0, 1] {
        fixture.elect(leader).await;
        services::renew_lease(&fixture).await;
        services::expire_lease(&fixture).await;
    }
    fixture.common_state().await;
    fixture.finish().await;
}
