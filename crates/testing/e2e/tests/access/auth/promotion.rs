//! A learner joins a cluster with authentication. A follower forwards its promotion with the caller's token.

use super::fixture::{Fixture, ours};
use super::session::Refusal;
use proto::etcdserverpb::{Member, MemberAddRequest, MemberListRequest, MemberListResponse, MemberPromoteRequest};
use proto::methods::path;
use std::path::PathBuf;

/// The last member, if it has been added.
async fn last_member(fixture: &Fixture) -> Option<Member> {
    let root = fixture.log_in(0, "root").await;
    let list = root.call::<MemberListResponse>(path::MEMBER_LIST, MemberListRequest { linearizable: true }).await;
    list.expect("a list").members.into_iter().find(|member| member.peer_urls == [fixture.cluster.members[2].peer_url()])
}

/// Starts a leader and a follower, and adds the third program as a learner. Returns its id.
async fn with_learner(title: &str, programs: Vec<PathBuf>, flags: &[&str]) -> (Fixture, u64) {
    let mut fixture = Fixture::plan(title, programs, &[&["--strict-reconfig-check=false"], flags].concat());
    let members = &mut fixture.cluster.members;
    let voters = format!("--initial-cluster={},{}", members[0].pair(), members[1].pair());
    for voter in &mut members[..2] {
        voter.flags(&[&voters]);
        voter.start();
    }
    members[2].flags(&["--initial-cluster-state=existing"]);
    let add = MemberAddRequest { peer_urls: vec![members[2].peer_url()], is_learner: true };
    fixture.sync().await;
    fixture.set_up().await;
    fixture.elect(0).await;
    fixture.log_in(0, "root").await.change(path::MEMBER_ADD, add).await;
    let id = last_member(&fixture).await.expect("the learner").id;
    fixture.sync().await;
    fixture.cluster.members[2].start();
    (fixture, id)
}

async fn expect_voter(fixture: Fixture) {
    // A learner refuses this call.
    let session = fixture.anonymous(2);
    testkit::until("the member is a voter", async || session.send::<()>(path::AUTH_STATUS, ()).await.ok()).await;
    fixture.expect_account(2, "alice").await;
    fixture.common_state().await;
    fixture.finish().await;
}

async fn promote(title: &str, programs: Vec<PathBuf>) {
    let (fixture, id) = with_learner(title, programs, &[]).await;
    let request = MemberPromoteRequest { id };
    assert_eq!(fixture.anonymous(1).call::<()>(path::MEMBER_PROMOTE, request).await, Err(Refusal::NoUser));
    assert_eq!(fixture.log_in(1, "alice").await.call::<()>(path::MEMBER_PROMOTE, request).await, Err(Refusal::Denied));
    let root = fixture.log_in(1, "root").await;
    fixture.cluster.members[2].logged("ready to serve").await;
    testkit::until("the learner is promoted", async || {
        if let Err(status) = root.send::<()>(path::MEMBER_PROMOTE, request).await {
            assert!(status.message().ends_with("which is in sync with leader"), "{status}");
        }
        last_member(&fixture).await.filter(|member| !member.is_learner)
    })
    .await;
    expect_voter(fixture).await;
}

#[tokio::test]
async fn root_promotes_through_a_follower() {
    promote("promote", ours(3)).await;
}

#[tokio::test]
async fn the_leader_promotes_automatically() {
    let (fixture, _) = with_learner("promote-automatically", ours(3), &["--auto-promote-learners"]).await;
    expect_voter(fixture).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn promotions_are_forwarded_to_and_from_etcd() {
        let real = testkit::etcd_3_7("etcd");
        let ours = testkit::our_program;
        promote("promote-to-etcd", vec![real.clone(), ours(), ours()]).await;
        promote("promote-from-etcd", vec![ours(), real, ours()]).await;
    }
}
