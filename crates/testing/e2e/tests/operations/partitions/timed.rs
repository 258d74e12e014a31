//! These tests wait for timeouts to pass, to show that a side acknowledges nothing.

mod bootstraps;
mod damaged;
mod membership;

use super::*;
use futures_util::future::join_all;
use proto::etcdserverpb::MemberListRequest;

const REJOIN: [&str; 2] = ["--auto-rejoin", "--auto-rejoin-interval=0s"];
const UNCHECKED: &str = "--strict-reconfig-check=false";

/// Writes through one member, and returns when a member that has missed the writes needs a snapshot.
async fn load_at(member: &Member) -> Load {
    let load = Load::paced(quorate_client::Config::to([member.endpoint()]), "load", 1, Duration::from_millis(10));
    load.wait_for_writes(50).await;
    load
}

/// The members serve their own data, but none acknowledges a write.
async fn refuse_writes(members: &[Member]) {
    join_all(members.iter().map(|member| has(member, "key"))).await;
    acknowledge_nothing(members).await;
}

/// Like [`refuse_writes`], for members that have never had a leader, and therefore serve no reads.
async fn acknowledge_nothing(members: &[Member]) {
    let results = join_all(members.iter().map(|member| try_put(member, "refused"))).await;
    assert!(results.iter().all(Result::is_err), "a write was acknowledged: {results:?}");
}

/// The cluster still serves. Stops the load, and finds its writes on each of these members.
async fn expect_load(load: Load, members: &[Member]) {
    load.wait_for_writes(20).await;
    let acknowledged = load.stop().await;
    for member in members {
        mark(member, "later").await;
        expect_all(&member.client(), "load", &acknowledged).await;
    }
}

/// The ids in the member's own list, and whether each is a learner.
async fn roles(member: &Member) -> Vec<(u64, bool)> {
    let list = async || member.client().member_list(MemberListRequest { linearizable: false }).await.ok();
    until("a member list", list).await.members.iter().map(|member| (member.id, member.is_learner)).collect()
}

/// Adds a learner through m1, and returns its id.
async fn add_learner(five: &Five, url: String) -> u64 {
    five.members[0].client().member_add_as_learner(vec![url]).await.expect("a learner").member.expect("its id").id
}

/// The URL of a learner that never starts.
fn spare_url(five: &Five) -> String {
    format!("http://127.0.0.1:{}", five.ports.port(15))
}
