//! API version 2 through several members: operations are atomic, and TTLs outlast elections.

use futures_util::future::join_all;
use proto::etcdserverpb::CompactionRequest;
use serde_json::Value;
use testkit::v2::{self, ENABLE, succeed, wait};
use testkit::{Cluster, ELECTIONS, http1, put_request, until};

/// Runs this many clients on each member at the same time.
async fn on_all_members<T>(cluster: &Cluster, count: usize, client: impl AsyncFn(u16, usize) -> T) -> Vec<T> {
    let ports = cluster.members.iter().map(|member| member.client_port).cycle();
    join_all(ports.zip(0..count * cluster.members.len()).map(|(port, number)| client(port, number))).await
}

fn text(value: &Value) -> String {
    value.as_str().expect("a string").to_owned()
}

#[tokio::test]
async fn concurrent_increments_lose_none() {
    let cluster = Cluster::start("v2-increments", 3, &[ENABLE]).await;
    succeed(cluster.members[0].client_port, "PUT /counter value=0").await;
    on_all_members(&cluster, 2, async |port, number| {
        for _ in 0..20 {
            until("an increment succeeds", async || {
                let node = &succeed(port, "GET /counter?quorum=true").await["node"];
                let value: u32 = text(&node["value"]).parse().expect("a number");
                let condition = [format!("prevValue={value}"), format!("prevIndex={}", node["modifiedIndex"])];
                let answer =
                    v2::ask(port, &format!("PUT /counter?{} value={}", condition[number % 2], value + 1)).await;
                assert!([200, 412].contains(&answer.status.as_u16()), "{answer:?}");
                answer.status.is_success().then_some(())
            })
            .await;
        }
    })
    .await;
    assert_eq!(succeed(cluster.members[1].client_port, "GET /counter?quorum=true").await["node"]["value"], "120");
}

#[tokio::test]
async fn concurrent_writes_without_a_condition_all_succeed() {
    let cluster = Cluster::start("v2-writes", 3, &[ENABLE]).await;
    let created = on_all_members(&cluster, 8, async |port, number| {
        let mut created = Vec::new();
        for round in 0..10 {
            succeed(port, &format!("PUT /new/{round}/directory/{number}")).await;
            succeed(port, "PUT /shared").await;
            succeed(port, "PUT /shared?prevExist=true").await;
            succeed(port, "PUT /shared?refresh=true&ttl=1000").await;
            let node = &succeed(port, "POST /queue").await["node"];
            created.push((node["createdIndex"].as_u64(), text(&node["key"])));
        }
        created
    })
    .await;
    let mut created = created.concat();
    created.sort();
    assert!(created.is_sorted_by(|earlier, later| earlier.1 < later.1), "names rise with the index: {created:?}");
    for (path, count) in [("/queue", 240), ("/new/9/directory", 24)] {
        let listed = succeed(cluster.members[0].client_port, &format!("GET {path}?quorum=true")).await;
        assert_eq!(listed["node"]["nodes"].as_array().expect("nodes").len(), count);
    }
}

#[tokio::test]
async fn a_removed_directory_leaves_no_keys_behind() {
    let cluster = Cluster::start("v2-removal", 3, &[ENABLE]).await;
    let lines =
        ["PUT /d/e/a", "DELETE /d?recursive=true", "POST /d/e", "DELETE /d/e?dir=true", "PUT /d", "DELETE /d/e/a"];
    let client = cluster.client();
    on_all_members(&cluster, 2, async |port, number| {
        for round in 0..40 {
            let answer = v2::ask(port, lines[(number + round) % lines.len()]).await;
            assert!(!answer.status.is_server_error(), "{answer:?}");
            let (key, range_end) = ("/quorate/v2/keys/".into(), "/quorate/v2/keys0".into());
            let range = proto::etcdserverpb::RangeRequest { key, range_end, ..Default::default() };
            let stored = client.range(range).await.expect("a range").kvs;
            for kv in stored.iter().filter(|kv| kv.key != "/quorate/v2/keys/d") {
                let parent = &kv.key[..kv.key.iter().rposition(|byte| *byte == b'/').expect("a slash")];
                assert!(stored.iter().any(|it| it.key == parent && it.value.starts_with(b"dir ")), "{stored:?}");
            }
        }
    })
    .await;
}

#[tokio::test]
async fn a_ttl_continues_across_an_election() {
    let mut cluster = Cluster::start("v2-election", 3, &[&[ENABLE], &ELECTIONS[..]].concat()).await;
    let leader = cluster.leader().await;
    let port = cluster.members[cluster.others(leader)[0]].client_port;
    let mut events = wait(port, "/lock?wait=true&stream=true").await;
    let long = succeed(port, "PUT /long?ttl=1000").await;
    succeed(port, "PUT /lock?ttl=1").await;
    cluster.members[leader].crash();
    assert_eq!(events.next().await.as_deref(), Some("set /lock"));
    assert_eq!(events.next().await.as_deref(), Some("expire /lock"));
    assert_eq!(succeed(port, "GET /long").await["node"]["expiration"], long["node"]["expiration"]);
}

#[tokio::test]
async fn keys_expire_if_the_leader_does_not_serve_the_api() {
    let mut cluster = Cluster::plan("v2-follower", 3, &[]);
    cluster.members[1].flags(&[ENABLE]);
    cluster.start_all();
    cluster.leader().await;
    cluster.make_leader(0).await;
    let port = cluster.members[1].client_port;
    succeed(port, "PUT /a?ttl=0").await;
    assert_eq!(wait(port, "/a?wait=true&waitIndex=3").await.next().await.as_deref(), Some("expire /a"));
    assert_eq!(http1::get(port, "/v2/stats/leader").await.status, 403);
    assert_ne!(http1::get(port, "/v2/stats/self").await.json()["recvAppendRequestCnt"], 0);
}

#[tokio::test]
async fn a_new_cluster_serves_before_all_members_have_started() {
    let mut cluster =
        Cluster::plan("v2-members", 3, &[&[ENABLE, "--strict-reconfig-check=false"], &ELECTIONS[..]].concat());
    cluster.members[..2].iter_mut().for_each(testkit::Member::start);
    cluster.leader().await;
    let port = cluster.members[0].client_port;
    succeed(port, "PUT /a").await;

    let members = http1::get(port, "/v2/members").await.json()["members"].clone();
    let absent =
        members.as_array().expect("members").iter().find(|it| it["clientURLs"][0].is_null()).expect("a member");
    let remove = async || {
        http1::ask(port, http1::request("DELETE", &format!("/v2/members/{}", text(&absent["id"])), &[], "")).await
    };
    assert_eq!([remove().await.status, remove().await.status], [204, 410]);
    let urls = serde_json::json!({ "peerURLs": absent["peerURLs"] }).to_string();
    let added =
        http1::ask(port, http1::request("POST", "/v2/members", &[("content-type", "application/json")], urls)).await;
    assert_eq!((added.status.as_u16(), &added.json()["peerURLs"]), (201, &absent["peerURLs"]));
}

#[tokio::test]
async fn a_stream_of_sets_does_not_starve_other_writes() {
    let cluster = Cluster::start("v2-starvation", 3, &[ENABLE]).await;
    let leader = cluster.leader().await;
    let [busy, port] = [leader, cluster.others(leader)[0]].map(|number| cluster.members[number].client_port);
    succeed(busy, "PUT /a value=1").await;
    let is_done = std::cell::Cell::new(false);
    let sets = join_all((0..16).map(async |_| {
        while !is_done.get() {
            succeed(busy, "PUT /a value=1").await;
        }
    }));
    let others = async {
        let lines = ["PUT /a?prevExist=true value=1", "PUT /a?prevValue=1 value=1", "PUT /a?refresh=true&ttl=1000"];
        for line in lines.repeat(10) {
            succeed(port, line).await;
        }
        is_done.set(true);
    };
    tokio::join!(sets, others);
}

#[tokio::test]
async fn a_member_that_installs_a_snapshot_knows_the_changes_and_the_ttls() {
    let mut cluster =
        Cluster::start("v2-snapshot", 3, &[ENABLE, "--snapshot-count=10", "--snapshot-catchup-entries=10"]).await;
    let behind = cluster.others(cluster.leader().await)[0];
    let leader = cluster.kill_for_snapshot(behind).await;
    let [at_leader, port] = [leader, behind].map(|number| cluster.members[number].client_port);
    for line in ["PUT /a", "DELETE /a?prevIndex=2"].into_iter().chain(["PUT /other"; 200]) {
        succeed(at_leader, line).await;
    }
    succeed(at_leader, "PUT /b?ttl=2").await;
    cluster.start_all();
    cluster.leader().await;
    succeed(port, "GET /other?quorum=true").await;
    cluster.members[behind].logged("applied snapshot").await;
    assert_eq!(succeed(port, "GET /a?wait=true&waitIndex=3").await["action"], "compareAndDelete");
    cluster.make_leader(behind).await;
    assert_eq!(succeed(port, "GET /b?wait=true&waitIndex=205").await["action"], "expire");
}

#[cfg(feature = "all")]
mod with_tools {
    use super::*;

    #[tokio::test]
    async fn the_clock_of_a_follower_ends_no_ttl() {
        let mut cluster = Cluster::plan("v2-clock", 3, &[ENABLE]);
        let clock = cluster.directory.join("clock");
        testkit::clock::attach(&mut cluster.members[1], &clock);
        cluster.start_all();
        cluster.make_leader(0).await;
        let port = cluster.members[0].client_port;
        succeed(port, "PUT /lock?ttl=1000").await;
        // The expiry of another key shows that time has passed: for a probe, and then for a removal by the follower.
        for offset in [0, 2000] {
            testkit::clock::set(&clock, offset).expect("the clock is set");
            let index = v2::index(&v2::ask(port, "PUT /timer?ttl=5").await) + 1;
            assert_eq!(succeed(port, &format!("GET /timer?wait=true&waitIndex={index}")).await["action"], "expire");
        }
        succeed(port, "GET /lock").await;
    }
}

#[cfg(feature = "all")]
mod timed {
    use super::*;
    use std::time::{Duration, Instant};

    #[tokio::test]
    async fn an_election_does_not_extend_a_ttl() {
        let mut cluster = Cluster::start("v2-deadline", 3, &[&[ENABLE], &ELECTIONS[..]].concat()).await;
        let leader = cluster.leader().await;
        let port = cluster.members[cluster.others(leader)[0]].client_port;
        let written = Instant::now();
        succeed(port, "PUT /lock?ttl=7").await;
        cluster.members[leader].crash();
        assert_eq!(succeed(port, "GET /lock?wait=true").await["action"], "expire");
        testkit::assert_in_time("the expiry", written.elapsed(), Duration::from_millis(7_800));
    }
}

#[tokio::test]
async fn the_wait_for_a_lock_outlasts_a_compaction_and_a_restart() {
    let mut cluster = Cluster::start("v2-compaction", 3, &[ENABLE]).await;
    let leader = cluster.leader().await;
    let (port, follower, client) = (cluster.members[leader].client_port, cluster.others(leader)[0], cluster.client());
    for line in [
        "PUT /held",
        &format!("PUT /released value={}", "x".repeat(100_000)),
        "DELETE /released",
        "PUT /held?refresh=true&prevExist=true&ttl=999",
    ] {
        succeed(port, line).await;
    }
    client.put(put_request("v3", "")).await.expect("a put");
    client.compact(CompactionRequest { revision: 6, physical: true }).await.expect("a compaction");
    cluster.wait_until_consistent().await;
    cluster.members[follower].client().defragment().await.expect("the compacted records are removed");
    cluster.members[follower].crash();
    cluster.members[follower].start();
    cluster.leader().await;
    let mut waits = Vec::new();
    for port in cluster.members.iter().map(|member| member.client_port) {
        let is_current = async || v2::ask(port, "GET /held?quorum=true").await.status.is_success().then_some(());
        until("the member has caught up", is_current).await;
        assert_eq!(v2::ask(port, "GET /released?wait=true&waitIndex=4").await.json()["errorCode"], 401);
        // python-etcd sends the modified index of the lock plus one.
        waits.push(wait(port, "/held?wait=true&waitIndex=6").await);
    }
    succeed(port, "DELETE /held").await;
    for mut wait in waits {
        assert_eq!(wait.next().await.as_deref(), Some("delete /held"));
    }
}
