//! etcd exits on Quorate's data directory, and starts on it after an export.

use crate::import::{expect_etcdutl, refused, restore};
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::*;
use std::path::PathBuf;
use testkit::load::{Load, expect_all};
use testkit::{Cluster, command, put_request, v2};

/// What a member must keep.
async fn state(cluster: &Cluster) -> String {
    let client = cluster.client();
    let (status, hash) = (client.status().await.expect("a status"), client.hash_kv(0).await.expect("a hash"));
    let Some(ResponseHeader { cluster_id, member_id, revision, .. }) = status.header else { panic!("no header") };
    let members = client.member_list(MemberListRequest::default()).await.expect("a list").members;
    let lease = client.lease_time_to_live(LeaseTimeToLiveRequest { id: 77, keys: true }).await.expect("a lease");
    let old = client
        .range(RangeRequest { key: "key".into(), revision: 4, ..RangeRequest::default() })
        .await
        .expect("a range");
    let (user, alarms) = (client.user_get("u").await.expect("a user"), client.alarm_list().await.expect("alarms"));
    let parts = (hash.hash, hash.compact_revision, lease.granted_ttl, lease.keys, old.kvs, user.roles, alarms.alarms);
    format!("{cluster_id} {member_id} {revision} {members:?} {parts:?}")
}

async fn there_and_back(title: &str, real: PathBuf, release: &str) {
    let mut cluster = Cluster::plan_of(title, vec![real.clone()], &[]);
    cluster.start_all();
    cluster.leader().await;
    let client = cluster.client();
    client.put(put_request("first", "")).await.expect("a put");
    cluster.members[0].terminate().await;
    cluster.members[0].program = testkit::our_program();
    cluster.members[0].flags(&[v2::ENABLE]);
    cluster.start_all();
    cluster.leader().await;

    client.lease_grant(LeaseGrantRequest { id: 77, ttl: 600 }).await.expect("a lease");
    for value in ["a", "b", "c"] {
        let put = PutRequest { key: "key".into(), value: value.into(), lease: 77, ..PutRequest::default() };
        client.put(put).await.expect("a put");
    }
    client.compact(CompactionRequest { revision: 4, physical: true }).await.expect("a compaction");
    client.user_add("u", "password").await.expect("a user");
    client.role_add("r").await.expect("a role");
    client.user_grant_role("u", "r").await.expect("a grant");
    v2::succeed(cluster.members[0].client_port, "PUT /a value=1").await;
    let load = Load::start(&cluster, "load", 4, &[0]);
    load.wait_for_writes(200).await;
    let acknowledged = load.stop().await;
    let alarm = AlarmRequest { action: AlarmAction::Activate.into(), member_id: 5, alarm: AlarmType::Nospace.into() };
    client.alarm(alarm).await.expect("an alarm");
    let before = state(&cluster).await;
    cluster.crash_all();

    cluster.members[0].arguments.pop();
    cluster.members[0].program = real;
    assert!(refused(&mut cluster.members[0]).await.contains("is a directory"));
    let (code, output) = crate::import::etcdutl(&cluster.members[0], &["export"]);
    assert!(code == 0 && output.contains(release) && output.contains("API version 2 (1)"), "{output}");
    for _ in 0..2 {
        cluster.start_all();
        cluster.leader().await;
        assert_eq!(state(&cluster).await, before);
        expect_all(&client, "load", &acknowledged).await;
        expect_etcdutl(&cluster.members[0], &["import", "--dry-run"], 0, "etcd is running");
        cluster.members[0].terminate().await;
    }
}

#[tokio::test]
async fn to_3_5() {
    there_and_back("export-3.5", testkit::etcd_3_5("etcd"), "Start etcd 3.5").await;
}

#[tokio::test]
async fn to_3_7() {
    there_and_back("export-3.7", testkit::etcd_3_7("etcd"), "Start etcd 3.7").await;
}

#[tokio::test]
async fn etcd_exits_on_a_created_or_restored_directory() {
    let mut created = Cluster::start("guard-created", 1, &[]).await;
    created.client().put(put_request("key", "")).await.expect("a put");
    let (backup, endpoint) = (created.directory.join("backup.db"), created.members[0].client_url());
    let mut etcdctl = command::new(testkit::ours("etcdctl"));
    command::succeed(etcdctl.args(["--endpoints", &endpoint, "snapshot", "save"]).arg(&backup), b"");
    created.crash_all();
    let restored = Cluster::plan("guard-restored", 1, &[]);
    restore(&restored, 0, "anew", &backup, None, 0);
    for mut cluster in [created, restored] {
        for real in [testkit::etcd_3_5("etcd"), testkit::etcd_3_7("etcd")] {
            cluster.members[0].program = real;
            assert!(refused(&mut cluster.members[0]).await.contains("is a directory"));
        }
        cluster.members[0].program = testkit::our_program();
        cluster.start_all();
        cluster.leader().await;
        testkit::appears(&cluster.client(), "key").await;
    }
}

#[tokio::test]
async fn a_dry_run_passes_beside_an_etcd_that_writes() {
    let mut cluster = Cluster::plan_of("dry-run-writes", vec![testkit::etcd_3_5("etcd")], &[]);
    cluster.start_all();
    cluster.leader().await;

    let load = Load::start(&cluster, "load", 1, &[0]);
    for _ in 0..20 {
        load.wait_for_writes(1).await;
        let mut etcdutl = testkit::command::new(testkit::ours("etcdutl"));
        etcdutl.args(["import", "--dry-run", "--data-dir"]).arg(&cluster.members[0].data);
        let output = tokio::task::spawn_blocking(move || testkit::command::succeed(&mut etcdutl, b"")).await.unwrap();
        assert!(output.contains("can be imported"), "{output}");
    }
    load.stop().await;
}
