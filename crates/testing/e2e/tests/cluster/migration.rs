//! The cluster version rises above 3.5 or 3.6 only on request, and `etcdctl migration` reports the state of a cluster.

use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmRequest, AlarmType};
use std::path::Path;
use testkit::{Cluster, Member, changes, command, http1, ours, until};

pub const HELD: &str = "the cluster version is held";

/// The cluster version on this member.
pub async fn cluster_version(member: &Member) -> String {
    let page = http1::get(member.client_port, "/version").await.json();
    page["etcdcluster"].as_str().expect("a version").to_owned()
}

/// Waits until all running members have this cluster version.
pub async fn await_version(cluster: &Cluster, version: &str) {
    for member in cluster.members.iter().filter(|member| member.is_running()) {
        until(version, async || (cluster_version(member).await == version).then_some(())).await;
    }
}

/// Runs `etcdctl` against a member. Checks its exit code, and that its output has these fragments. Returns the output.
pub async fn etcdctl(member: &Member, line: &str, code: i32, fragments: &[&str]) -> String {
    let mut etcdctl = command::new(ours("etcdctl"));
    etcdctl.args(["--endpoints", &member.endpoint()]).args(line.split(' '));
    let output = tokio::task::spawn_blocking(move || command::run(&mut etcdctl, b"")).await.expect("etcdctl exits");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{line}: {text}");
    for fragment in fragments {
        assert!(text.contains(fragment), "{line}: {fragment:?} is not in {text}");
    }
    text
}

pub fn restore(cluster: &Cluster, number: usize, file: &Path) {
    let (member, pairs) = (&cluster.members[number], cluster.members.iter().map(Member::pair).collect::<Vec<_>>());
    let mut etcdutl = command::new(ours("etcdutl"));
    etcdutl.args(["snapshot", "restore"]).arg(file).arg("--data-dir").arg(&member.data);
    etcdutl.args(["--name", &member.name, "--initial-cluster", &pairs.join(",")]);
    command::succeed(etcdutl.args(["--initial-advertise-peer-urls", &member.peer_url()]), b"");
}

/// Saves a backup with the cluster version 3.6 and the record of a downgrade that has ended.
async fn save_backup_of_3_6(file: &Path) {
    let mut cluster = Cluster::start("backup-3.6", 1, &[]).await;
    await_version(&cluster, "3.7.0").await;
    etcdctl(&cluster.members[0], "downgrade enable 3.6", 0, &[]).await;
    // A new leader checks the version at once.
    cluster.crash_all();
    cluster.start_all();
    cluster.leader().await;
    await_version(&cluster, "3.6.0").await;
    // A learner that never starts keeps the version from rising.
    let (member, url) = (&cluster.members[0], format!("http://127.0.0.1:{}", cluster.ports.port(3)));
    member.client().member_add_as_learner(vec![url]).await.expect("a learner");
    etcdctl(member, "downgrade cancel", 0, &[]).await;
    etcdctl(member, &format!("snapshot save {}", file.display()), 0, &[]).await;
}

#[tokio::test]
async fn a_version_of_3_6_is_held_until_the_migration_is_finished() {
    let mut cluster = Cluster::plan("held", 3, &testkit::ELECTIONS);
    let file = cluster.directory.join("backup.db");
    save_backup_of_3_6(&file).await;
    (0..3).for_each(|number| restore(&cluster, number, &file));
    cluster.start_all();
    etcdctl(&cluster.members[cluster.leader().await], "downgrade cancel", 0, &[]).await;
    for number in [0, 1] {
        cluster.make_leader(number).await;
        cluster.members[number].logged(HELD).await;
    }
    let fragments = ["leader, Quorate, 3.7", "Cluster version: 3.6", "one member: yes", "`etcdctl migration finish "];
    etcdctl(&cluster.members[0], "migration status", 0, &fragments).await;

    cluster.members[2].crash();
    etcdctl(&cluster.members[0], "migration finish", 1, &["(m3) is unreachable"]).await;
    let fragments = ["m3 is unreachable", "one member: no"];
    etcdctl(&cluster.members[0], "migration status --command-timeout 1s -w table", 1, &fragments).await;
    cluster.start_all();
    cluster.leader().await;
    assert_eq!(cluster_version(&cluster.members[2]).await, "3.6.0");
    assert_eq!(crate::records::mark(&cluster.members[1]).await.matches(HELD).count(), 1);

    let client = cluster.members[0].client();
    until("it is raised", async || client.downgrade_enable("finish-migration").await.ok()).await;
    for member in &cluster.members {
        assert_eq!(cluster_version(member).await, "3.7.0");
    }
    etcdctl(&cluster.members[0], "migration finish", 0, &["The cluster version is 3.7"]).await;
    etcdctl(&cluster.members[0], "migration status", 0, &["the migration is finished"]).await;
}

#[tokio::test]
async fn a_cancelled_downgrade_is_undone_when_a_member_returns() {
    let mut cluster = Cluster::start("cancelled", 3, &[]).await;
    cluster.make_leader(1).await;
    await_version(&cluster, "3.7.0").await;
    etcdctl(&cluster.members[0], "downgrade enable 3.6", 0, &[]).await;
    cluster.make_leader(0).await;
    await_version(&cluster, "3.6.0").await;
    etcdctl(&cluster.members[0], "migration finish", 1, &["a downgrade is in progress"]).await;

    cluster.members[2].crash();
    etcdctl(&cluster.members[1], "downgrade cancel", 0, &[]).await;
    assert_eq!(cluster_version(&cluster.members[1]).await, "3.6.0");
    cluster.start_all();
    // This member has not seen the cancellation.
    cluster.make_leader(2).await;
    await_version(&cluster, "3.7.0").await;
}

#[tokio::test]
async fn the_migration_commands_need_root_and_report_alarms() {
    let cluster = Cluster::start("migration-root", 1, &["--bcrypt-cost", "4"]).await;
    let member = &cluster.members[0];
    for line in ["user add root:secret", "user add alice:secret", "user grant-role root root"] {
        etcdctl(member, line, 0, &[]).await;
    }
    let alarm =
        AlarmRequest { action: AlarmAction::Activate.into(), alarm: AlarmType::Nospace.into(), ..Default::default() };
    member.client().alarm(alarm).await.expect("an alarm");
    etcdctl(member, "auth enable", 0, &[]).await;

    etcdctl(member, "migration finish --user alice:secret", 1, &["permission denied"]).await;
    etcdctl(member, "migration finish --user root:secret", 0, &[]).await;
    let json = etcdctl(member, "migration status --user root:secret -w json", 1, &["fewer than three voters"]).await;
    let json: serde_json::Value = serde_json::from_str(&json).expect("only JSON is printed");
    let problem =
        format!("the alarm NOSPACE is active; see `etcdctl alarm list --endpoints={} --user=root`", member.endpoint());
    assert_eq!(json["problems"], serde_json::json!([problem]));
    assert!(json["safe"] == false && json["members"][0]["hash"].is_u64(), "{json}");
}

#[tokio::test]
async fn member_lists_that_differ_are_reported() {
    const DIFFERS: &str = "the member list of a peer differs";
    // The second member refuses the second learner, which the first accepts. Its entry is as etcd writes it.
    let mut cluster = Cluster::plan("lists-differ", 2, &["--strict-reconfig-check=false"]);
    cluster.members[0].flags(&["--max-learners", "2"]);
    cluster.start_all();
    cluster.make_leader(0).await;
    let id = 0xabc;
    let [first, second] = [4, 5].map(|number| format!("http://127.0.0.1:{}", cluster.ports.port(number)));
    cluster.members[0].client().member_add_as_learner(vec![first]).await.expect("a learner");
    changes::forward(&cluster.members[0], cluster.id(1).await, changes::learner(id, &second)).await;

    let lacks = format!("it lacks member {id:x}");
    for (member, difference) in cluster.members.iter().zip([&lacks, &format!("it has the additional member {id:x}")]) {
        member.logged(difference).await;
    }
    let problem = format!("the member list of m2 differs from that of m1: {lacks}");
    etcdctl(&cluster.members[0], "migration status", 1, &[&problem]).await;
    assert!(cluster.terminate_all().await.iter().all(|member| member.log.matches(DIFFERS).count() == 1));
}

#[tokio::test]
async fn hashes_that_differ_are_reported() {
    let cluster = crate::corruption::forged("hashes-differ", 3).await;
    let client = cluster.members[1].client();
    until("the alarm is raised", async || client.alarm_list().await.ok()?.alarms.pop()).await;
    let fragments = ["hash of m2 differs from that of m1 at revision 21", "the alarm CORRUPT is active"];
    etcdctl(&cluster.members[0], "migration status", 1, &fragments).await;
}
