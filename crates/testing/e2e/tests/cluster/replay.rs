//! An entry has the same result on every member and at every start, whatever the flags are by then.

use crate::migration::etcdctl;
use proto::etcdserverpb::{LeaseGrantRequest, LeaseTimeToLiveRequest, MemberListRequest};
use testkit::damage::{self, Log};
use testkit::{Cluster, ELECTIONS, Member, changes, http1, put_request, until};

const UNCHECKED: &str = "--strict-reconfig-check=false";

/// The ids in the member's own list, and whether each is a learner.
async fn roles(member: &Member) -> Vec<(u64, bool)> {
    let list = member.client().member_list(MemberListRequest { linearizable: false }).await.expect("a list");
    list.members.iter().map(|member| (member.id, member.is_learner)).collect()
}

async fn removed(member: &Member) -> Vec<u64> {
    serde_json::from_str(&http1::get(member.peer_port, "/quorate/removed").await.text()).expect("a list of ids")
}

/// Adds a learner that never starts.
async fn add_spare(cluster: &Cluster, port: u16) -> u64 {
    let urls = vec![format!("http://127.0.0.1:{}", cluster.ports.port(port))];
    cluster.members[0].client().member_add_as_learner(urls).await.expect("a learner").member.expect("its id").id
}

/// Adds a learner through the first member as etcd does, in the name of the member `from`.
async fn add_without_limit(cluster: &Cluster, from: u64, id: u64, url: &str) {
    let leader = &cluster.members[0];
    changes::forward(leader, from, changes::learner(id, url)).await;
    until("it is added", async || roles(leader).await.contains(&(id, true)).then_some(())).await;
}

/// Starts the learner with this number and id, and promotes it.
async fn join(cluster: &mut Cluster, number: usize, id: u64, others: &[String]) {
    let pairs = cluster.members[..=number].iter().map(Member::pair).chain(others.iter().cloned());
    let pairs = pairs.collect::<Vec<_>>().join(",");
    cluster.members[number].flags(&["--initial-cluster", &pairs]);
    cluster.members[number].start();
    until("it is promoted", async || cluster.members[0].client().member_promote(id).await.ok()).await;
    cluster.wait_for_membership().await;
}

/// A cluster grows beside a spare learner. The learner and the flag are dropped, and the first store is damaged.
async fn grow_and_repair(title: &str, records_limit: bool) {
    let mut cluster = Cluster::plan(title, 3, &[&ELECTIONS[..], &[UNCHECKED, "--max-learners=2"]].concat());
    cluster.start_first(1).await;
    let spare = add_spare(&cluster, 8).await;
    let pair = [format!("spare=http://127.0.0.1:{}", cluster.ports.port(8))];
    for number in [1, 2] {
        let (url, mut id) = (cluster.members[number].peer_url(), number as u64);
        if records_limit {
            let added = cluster.members[0].client().member_add_as_learner(vec![url]).await;
            id = added.expect("a learner").member.expect("its id").id;
        } else {
            add_without_limit(&cluster, spare, id, &url).await;
        }
        join(&mut cluster, number, id, &pair).await;
    }
    cluster.client().member_remove(spare).await.expect("a removal");
    cluster.wait_for_membership().await;
    let before = roles(&cluster.members[0]).await;

    let first = &mut cluster.members[0];
    first.terminate().await;
    first.arguments.retain(|argument| argument != "--max-learners=2");
    let (file, offset) = damage::find(&first.data, Log::Revisions, b"peerURLs");
    damage::flip_bit(&file, offset);
    first.start();
    cluster.leader().await;
    cluster.members[0].logged("store-from-log").await;
    assert_eq!(roles(&cluster.members[0]).await, before);
    cluster.members[0].client().put(put_request("a", "")).await.expect("a put");
    cluster.wait_until_consistent().await;
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn a_repair_with_a_lower_limit_leaves_one_cluster() {
        grow_and_repair("replay-repair", true).await;
    }

    #[tokio::test]
    async fn a_repair_leaves_one_cluster_although_the_entries_have_no_limit() {
        grow_and_repair("replay-repair-old", false).await;
    }

    #[tokio::test]
    async fn a_short_lease_gets_the_minimum_of_its_proposer() {
        let mut cluster = Cluster::plan("replay-lease", 2, &ELECTIONS);
        cluster.members[0].flags(&["--election-timeout=4000"]);
        cluster.start_all();
        cluster.make_leader(0).await;
        let client = cluster.members[1].client();
        assert_eq!(client.lease_grant(LeaseGrantRequest { id: 7, ttl: 1 }).await.expect("a lease").ttl, 2);
        let left = client.lease_time_to_live(LeaseTimeToLiveRequest { id: 7, keys: false }).await.expect("a TTL");
        assert_eq!(left.granted_ttl, 2, "the leader's own minimum is 6");
    }
}

#[tokio::test]
async fn a_new_member_with_another_limit_replays_the_log_as_the_cluster_did() {
    let mut cluster = Cluster::plan("replay-join", 2, &[UNCHECKED]);
    cluster.members[0].flags(&["--max-learners=2"]);
    cluster.start_first(1).await;
    let (client, spare) = (cluster.members[0].client(), add_spare(&cluster, 8).await);
    add_without_limit(&cluster, spare, 1, "http://127.0.0.1:1").await;
    // The cluster refuses this one. It would occupy the URL of the new member.
    let url = cluster.members[1].peer_url();
    changes::forward(&cluster.members[0], spare, changes::learner(2, &url)).await;
    for id in [1, spare] {
        client.member_remove(id).await.expect("a removal");
    }
    let id = client.member_add_as_learner(vec![url]).await.expect("a learner").member.expect("its id").id;

    cluster.members[1].flags(&["--max-learners=3"]);
    join(&mut cluster, 1, id, &[]).await;
    assert_eq!(roles(&cluster.members[1]).await, roles(&cluster.members[0]).await);
    assert_eq!(removed(&cluster.members[1]).await, removed(&cluster.members[0]).await);
}

#[tokio::test]
async fn the_limit_of_the_proposer_holds_on_all_members() {
    let mut cluster = Cluster::plan("replay-limits", 2, &[&ELECTIONS[..], &[UNCHECKED]].concat());
    cluster.members[0].flags(&["--max-learners=2"]);
    cluster.start_all();
    cluster.leader().await;
    for port in [8, 9] {
        add_spare(&cluster, port).await;
    }
    let entries = async |member: &Member| member.status().await.expect("a status").raft_index;
    let (before, first) = (roles(&cluster.members[0]).await, &cluster.members[0]);
    cluster.wait_until_consistent().await;
    let index = entries(first).await;
    etcdctl(first, "member add x --learner --peer-urls=http://127.0.0.1:1", 1, &["too many learner members"]).await;
    assert_eq!(entries(first).await, index, "etcd would judge the entry by its own flag");

    cluster.members[1].terminate().await;
    cluster.members[1].start();
    cluster.leader().await;
    assert_eq!(roles(&cluster.members[1]).await, before);
    cluster.members[1].logged("--max-learners is below the number of learners").await;
}

#[tokio::test]
async fn a_pending_successor_is_listed_and_can_be_cancelled() {
    const ID: u64 = 0x5acc_e550_0000_0001;
    let mut cluster = Cluster::start("replay-successor", 3, &[&ELECTIONS[..], &[UNCHECKED]].concat()).await;
    cluster.make_leader(0).await;
    // The spare learner keeps the successor from being added.
    let (spare, old, url) = (add_spare(&cluster, 8).await, cluster.id(2).await, cluster.members[2].peer_url());
    cluster.members.pop().expect("the third member").crash();
    changes::forward(&cluster.members[0], spare, changes::removal(old, ID, &url)).await;
    for member in &cluster.members {
        until("the lost member is removed", async || removed(member).await.contains(&old).then_some(())).await;
    }
    let (id, remove) = (format!("{ID:x}"), format!("member remove {ID:x}"));
    etcdctl(&cluster.members[1], "member list", 0, &[&format!("member {id} is still to be added at {url}")]).await;
    assert!(!roles(&cluster.members[0]).await.contains(&(ID, true)), "a joining member would count it");

    etcdctl(&cluster.members[1], &remove, 0, &["removed from cluster"]).await;
    cluster.crash_all();
    cluster.start_all();
    cluster.make_leader(0).await;
    etcdctl(&cluster.members[0], &remove, 1, &["member not found"]).await;
    cluster.client().member_remove(spare).await.expect("a removal");
    for member in &cluster.members {
        assert!(!etcdctl(member, "member list", 0, &[]).await.contains(&id));
    }
    assert!(!removed(&cluster.members[0]).await.contains(&ID), "it was never added");

    // An older build does not understand the cancellation.
    changes::forward(&cluster.members[0], cluster.id(1).await, changes::learner(ID, &url)).await;
    until("it is removed again", async || removed(&cluster.members[0]).await.contains(&ID).then_some(())).await;
}
