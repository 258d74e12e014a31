//! A response has the term of the entries that it reflects. Patroni detects a stale member by it.

use proto::etcdserverpb::{RangeRequest, ResponseHeader, WatchCreateRequest};
use quorate_client::{Client, Config};
use rustix::process::Signal;
use std::path::PathBuf;
use testkit::{Cluster, ELECTIONS, TIMEOUT, http1, in_time, until};

fn stale_read() -> RangeRequest {
    RangeRequest { key: "k".into(), serializable: true, count_only: true, ..RangeRequest::default() }
}

#[tokio::test]
async fn a_follower_that_catches_up_answers_with_the_term_of_each_revision() {
    let cluster = Cluster::start("terms-catch-up", 3, &[]).await;
    cluster.make_leader(1).await;
    // An unanswered ping must not end the watch while the follower is paused.
    let mut patient = Config::to([cluster.members[0].endpoint()]).with_timeout(TIMEOUT);
    patient.keep_alive_time = TIMEOUT;
    let (follower, leader) = (Client::new(patient).unwrap(), cluster.members[1].client());
    let mut watch = follower.watch_stream(WatchCreateRequest { key: "k".into(), ..Default::default() }).await.unwrap();
    watch.recv().await.unwrap();
    let write = async || {
        for _ in 0..100 {
            leader.kv().put("k", vec![0; 64 << 10]).await.unwrap();
        }
        leader.range(stale_read()).await.unwrap().header.unwrap()
    };
    cluster.members[0].pause();
    let old = write().await;
    leader.move_leader(cluster.id(2).await).await.unwrap();
    let new = write().await;
    assert!(new.raft_term > old.raft_term);
    cluster.members[0].signal(Signal::CONT);

    // The last revision of the old term is also the first of the new one.
    let is_last = |header: Option<ResponseHeader>| {
        let ResponseHeader { revision, raft_term, .. } = header.unwrap();
        assert!(revision >= old.revision || raft_term <= old.raft_term, "term {raft_term} at {revision}, {old:?}");
        assert!(revision <= old.revision || raft_term > old.raft_term, "term {raft_term} at {revision}, {old:?}");
        revision == new.revision
    };
    let reads = async { while !is_last(follower.range(stale_read()).await.unwrap().header) {} };
    let statuses = async { while !is_last(follower.status().await.unwrap().header) {} };
    let events = async { while !is_last(watch.recv().await.unwrap().unwrap().header) {} };
    in_time("the follower catches up", async { tokio::join!(reads, statuses, events) }).await;
}

async fn lost_elections_change_no_term(program: PathBuf) {
    let mut cluster =
        Cluster::plan_of("terms-alone", vec![program; 2], &[&ELECTIONS[..], &["--pre-vote=false"]].concat());
    cluster.start_all();
    let leader = cluster.leader().await;
    cluster.members[leader].crash();
    let member = &cluster.members[1 - leader];
    let current_term =
        async || http1::get(member.client_port, "/debug/vars").await.json()["raft.status"]["term"].as_u64();
    let before = current_term().await.expect("a term");
    until("an election begins", async || current_term().await.filter(|term| *term > before)).await;

    let (status, read) = (member.status().await.unwrap(), member.client().range(stale_read()).await.unwrap());
    assert!(status.raft_term <= before, "{status:?}");
    assert_eq!([status.header.unwrap().raft_term, read.header.unwrap().raft_term], [status.raft_term; 2]);
}

#[tokio::test]
async fn a_candidate_reports_its_applied_term() {
    lost_elections_change_no_term(testkit::our_program()).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    #[tokio::test]
    async fn a_candidate_reports_its_applied_term() {
        super::lost_elections_change_no_term(testkit::etcd_3_7("etcd")).await;
    }
}
