//! The cluster version and `etcdctl migration`, while a cluster moves from etcd to Quorate.

use crate::migration::{HELD, await_version, cluster_version, etcdctl};
use proto::etcdserverpb::CompactionRequest;
use testkit::load::Load;
use testkit::{Cluster, etcd_3_5, etcd_3_7, our_program, put_request};

async fn switch(cluster: &mut Cluster, number: usize) {
    cluster.make_leader((number + 1) % 3).await;
    cluster.members[number].crash();
    cluster.members[number].program = our_program();
    cluster.start_all();
    cluster.leader().await;
}

async fn compact_all(cluster: &Cluster) {
    let client = cluster.client();
    let put = client.put(put_request("a", "")).await.expect("a put");
    let revision = put.header.expect("a header").revision;
    client.compact(CompactionRequest { revision, physical: true }).await.expect("a compaction");
}

#[tokio::test]
async fn a_version_of_3_5_is_held_until_the_migration_is_finished() {
    let mut cluster = Cluster::plan_of("held-3.5", vec![etcd_3_5("etcd"); 3], &[]);
    cluster.start_all();
    cluster.leader().await;
    await_version(&cluster, "3.5.0").await;
    etcdctl(&cluster.members[0], "migration finish", 1, &["the endpoint runs etcd"]).await;
    for (number, rest) in ["m1, m2, m3.", "m2, m3.", "m3."].into_iter().enumerate() {
        compact_all(&cluster).await;
        let fragments = ["m3 runs etcd 3.5.1; releases before 3.5.33", "version: 3.5", &format!("run etcd: {rest}")];
        let text = etcdctl(&cluster.members[0], "migration status", 0, &fragments).await;
        assert_eq!(text.matches("switch it soon").count(), 3 - number, "{text}");
        if number > 0 {
            etcdctl(&cluster.members[0], "migration finish", 1, &["(m3) runs etcd 3.5.1"]).await;
        }
        switch(&mut cluster, number).await;
    }

    cluster.crash_all();
    cluster.start_all();
    let leader = &cluster.members[cluster.leader().await];
    etcdctl(leader, "migration status", 0, &["return to etcd 3.5"]).await;
    leader.logged(HELD).await;
    assert_eq!(cluster_version(leader).await, "3.5.0");
    etcdctl(leader, "migration finish", 0, &[]).await;
    await_version(&cluster, "3.7.0").await;
}

#[tokio::test]
async fn status_tells_etcd_3_7_from_quorate_under_load() {
    let programs = vec![etcd_3_7("etcd"), etcd_3_7("etcd"), our_program(), etcd_3_7("etcd"), our_program()];
    let flags = ["--max-learners", "2", "--strict-reconfig-check=false"];
    let mut cluster = Cluster::plan_of("status-3.7", programs, &flags);
    cluster.start_first(3).await;
    for number in [3, 4] {
        let url = cluster.members[number].peer_url();
        cluster.members[0].client().member_add_as_learner(vec![url]).await.expect("a learner");
    }
    for member in &cluster.members[..3] {
        etcdctl(member, "member list", 0, &[]).await;
    }
    cluster.start_all();
    cluster.leader().await;
    await_version(&cluster, "3.7.0").await;

    let load = Load::start(&cluster, "status", 4, &[0, 1, 2]);
    for _ in 0..10 {
        load.wait_for_writes(20).await;
        let fragments = ["learner, etcd", "learner, Quorate", "m5 is a learner", "still run etcd: m1, m2, m4."];
        tokio::join!(etcdctl(&cluster.members[0], "migration status", 0, &fragments), compact_all(&cluster));
    }
    load.stop().await;
    for member in cluster.members.iter_mut().filter(|member| member.program == our_program()) {
        assert!(!member.terminate().await.log.contains("member list of a peer differs"));
    }
}
