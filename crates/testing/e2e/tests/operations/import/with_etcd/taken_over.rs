//! A member is stopped or killed as etcd, and restarted as Quorate.

use proto::etcdserverpb::{
    CompactionRequest, LeaseGrantRequest, LeaseTimeToLiveRequest, MemberListRequest, PutRequest, RangeRequest,
};
use rustix::process::Signal;
use std::path::PathBuf;
use testkit::load::{Acknowledged, Load, expect_all};
use testkit::{Cluster, Member, command};

const IMPORTED: &str = "took over the data of an etcd member";

/// Makes the member run Quorate from its next start on.
fn switch_to_quorate(member: &mut Member) {
    member.program = testkit::our_program();
}

#[tokio::test]
async fn after_a_graceful_shutdown() {
    let real = testkit::etcd_3_7("etcd");
    let mut cluster = Cluster::plan_of("import-stopped", vec![real.clone()], &[]);
    cluster.start_all();
    cluster.leader().await;
    let client = cluster.members[0].client();
    client.lease_grant(LeaseGrantRequest { id: 77, ttl: 600 }).await.expect("a lease");
    for number in 0..50 {
        let (key, value) = (format!("key{}", number % 20), format!("value{number}"));
        let lease = if number % 20 == 3 { 77 } else { 0 };
        let put = PutRequest { key: key.into(), value: value.into(), lease, ..PutRequest::default() };
        client.put(put).await.expect("a put");
    }
    client.compact(CompactionRequest { revision: 20, physical: true }).await.expect("a compaction");
    let (id, hash) = (cluster.id(0).await, client.hash_kv(0).await.expect("a hash"));
    let list = async || {
        let list = client.member_list(MemberListRequest::default()).await.expect("a list");
        (list.members, list.header.expect("a header").cluster_id)
    };
    let members = list().await;

    // The data of a running etcd is not imported.
    let mut early = Member::new("early", testkit::our_program(), &cluster.directory, 1, 1);
    // Use other ports, because a port conflict would be reported first.
    let (client_port, peer_port) = (cluster.members[0].client_port, cluster.members[0].peer_port);
    let elsewhere = |port: u16| (format!(":{port}"), format!(":{}", port + 4));
    let moved = [elsewhere(client_port), elsewhere(peer_port)];
    early.arguments = cluster.members[0].arguments.clone();
    for argument in &mut early.arguments {
        *argument = moved.iter().fold(argument.clone(), |text, (from, to)| text.replace(from, to));
    }
    early.start();
    let stopped = early.ended().await;
    assert_eq!(stopped.status.code(), Some(1));
    assert!(stopped.log.contains("in use by a running etcd"), "{}", stopped.log);

    cluster.members[0].signal(Signal::TERM);
    cluster.members[0].ended().await;
    for start in 0..2 {
        switch_to_quorate(&mut cluster.members[0]);
        cluster.start_all();
        cluster.leader().await;
        let now = client.hash_kv(0).await.expect("a hash");
        let summary =
            |answer: &proto::etcdserverpb::HashKvResponse| (answer.hash, answer.compact_revision, answer.hash_revision);
        assert_eq!((cluster.id(0).await, summary(&now)), (id, summary(&hash)), "after start {start}");
        assert_eq!(list().await, members);
        let lease = client.lease_time_to_live(LeaseTimeToLiveRequest { id: 77, keys: true }).await.expect("a lease");
        assert_eq!(lease.keys, ["key3"]);
        cluster.members[0].signal(Signal::TERM);
        cluster.members[0].ended().await;
    }
    cluster.members[0].logged(IMPORTED).await;
    assert!(cluster.members[0].data.join("member/before-import/snap/db").is_file());
}

/// The writes that etcd recovers from a copy of its data. 3.5.1 can lose acknowledged ones, because its database may
/// record an entry as applied before it has the entry's data.
async fn recovered_by_etcd(cluster: &mut Cluster) -> Acknowledged {
    let (data, copy) = (cluster.members[0].data.clone(), cluster.directory.join("copy"));
    command::copy(&data, &copy);
    cluster.start_all();
    cluster.leader().await;
    let all = RangeRequest { key: "load/".into(), range_end: "load0".into(), ..RangeRequest::default() };
    let found = cluster.client().range(all).await.expect("a range").kvs;
    cluster.crash_all();
    std::fs::remove_dir_all(&data).and_then(|()| std::fs::rename(&copy, &data)).expect("the copy is put back");
    found.into_iter().map(|kv| (String::from_utf8_lossy(&kv.key).into_owned(), kv.mod_revision)).collect()
}

async fn killed(title: &str, real: PathBuf) {
    for round in 0..3 {
        let mut cluster = Cluster::plan_of(&format!("{title}-{round}"), vec![real.clone()], &[]);
        cluster.start_all();
        cluster.leader().await;
        let load = Load::start(&cluster, "load", 8, &[0]);
        load.wait_for_writes(300 + 70 * round).await;
        cluster.members[0].crash();
        load.stop().await;
        let recovered = recovered_by_etcd(&mut cluster).await;
        switch_to_quorate(&mut cluster.members[0]);
        cluster.start_all();
        cluster.leader().await;
        let client = cluster.members[0].client();
        expect_all(&client, "load", &recovered).await;
        // etcd 3.5 stores these outside its database.
        let member = client.member_list(MemberListRequest::default()).await.expect("a list").members.remove(0);
        assert_eq!((member.name, member.client_urls), ("m1".to_owned(), vec![cluster.members[0].client_url()]));
        cluster.members[0].logged(IMPORTED).await;
    }
}

#[tokio::test]
async fn killed_while_it_writes() {
    let real = testkit::etcd_3_7("etcd");
    killed("import-killed", real).await;
}

#[tokio::test]
async fn killed_as_etcd_3_5() {
    killed("import-killed-3.5", testkit::etcd_3_5("etcd")).await;
}

/// With `--wal-dir`, etcd's log is read from that directory, and Quorate's is created there.
#[tokio::test]
async fn with_its_log_on_another_disk() {
    let real = testkit::etcd_3_7("etcd");
    let mut cluster = Cluster::plan_of("import-wal-dir", vec![real], &[]);
    let wal = cluster.directory.join("wal");
    cluster.members[0].flags(&["--wal-dir", &wal.display().to_string()]);
    cluster.start_all();
    cluster.leader().await;
    let load = Load::start(&cluster, "load", 8, &[0]);
    load.wait_for_writes(300).await;
    cluster.members[0].crash();
    let acknowledged = load.stop().await;
    // As if the flag had been added later, leaving a copy of the log in the data directory.
    let old = cluster.members[0].data.join("member/wal");
    command::copy(&wal, &old);
    for _ in 0..2 {
        switch_to_quorate(&mut cluster.members[0]);
        let log = cluster.members[0].log.rest();
        cluster.start_all();
        cluster.leader().await;
        expect_all(&cluster.members[0].client(), "load", &acknowledged).await;
        let output = log.through("the end of the start", |line| line.contains("ready to serve")).await;
        assert_eq!(output.matches(IMPORTED).count(), 1);
        cluster.members[0].crash();
    }
    assert!(wal.join("log").is_dir());
}

#[tokio::test]
async fn one_of_three_while_the_others_run() {
    let real = testkit::etcd_3_7("etcd");
    let mut cluster = Cluster::plan_of("import-one-of-three", vec![real; 3], &["--snapshot-count", "200"]);
    cluster.start_all();
    // First a follower, then the leader.
    for (number, leads) in [(1, false), (0, true)] {
        cluster.make_leader(0).await;
        let load = Load::start(&cluster, &format!("leads-{leads}"), 4, &[0, 1, 2]);
        load.wait_for_writes(500).await;
        cluster.members[number].crash();
        load.wait_for_writes(100).await;
        switch_to_quorate(&mut cluster.members[number]);
        // It catches up as a Quorate member.
        cluster.members[number].start();
        cluster.leader().await;
        load.wait_for_writes(100).await;
        let acknowledged = load.stop().await;
        for member in &cluster.members {
            expect_all(&member.client(), &format!("leads-{leads}"), &acknowledged).await;
        }
        cluster.wait_until_consistent().await;
        cluster.members[number].logged(IMPORTED).await;
    }
}
