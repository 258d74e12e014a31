//! A protection causes no outage and no false alarm where nothing is lost.

use super::support::{
    IN_DOUBT, WAITING, expect_refusal, expect_values, fill, flip, rebuilds, tear_unacknowledged_write,
};
use crate::SHORT;
use crate::records::mark;
use crate::rejoin::{REJOIN, expect_voter, wipe};
use proto::etcdserverpb::DeleteRangeRequest;
use rustix::io::Errno;
use std::io::Write;
use testkit::damage::{self, Log};
use testkit::{Cluster, Member, command, http1, ours, put_eventually, until};

/// The report in one line, whatever the exit code is.
fn doctor(member: &Member) -> String {
    let arguments = ["--endpoints", &member.client_url(), "--command-timeout=40s", "doctor"];
    let report = command::run(command::new(ours("etcdctl")).args(arguments), b"").stdout;
    String::from_utf8_lossy(&report).split_whitespace().collect::<Vec<_>>().join(" ")
}

fn has_finding(member: &Member, code: &str) -> bool {
    let arguments = ["--endpoints", &member.client_url(), "--command-timeout=40s", "doctor", "-w", "json"];
    let report = command::run(command::new(ours("etcdctl")).args(arguments), b"").stdout;
    String::from_utf8_lossy(&report).contains(&format!("\"{code}\""))
}

async fn await_metric(member: &Member, line: &str) {
    let line = format!("\n{line}\n");
    until(&line, async || {
        http1::try_get(member.client_port, "/metrics").await.ok().filter(|it| it.text().contains(&line))
    })
    .await;
}

#[tokio::test]
async fn a_member_that_was_killed_with_a_full_disk_votes_at_once() {
    let mut cluster = Cluster::plan("alarm-full", 3, &SHORT);
    let disk = cluster.members[1].slow_disk();
    cluster.start_all();
    fill(&cluster).await;
    cluster.make_leader(0).await;

    let log = cluster.members[1].data.join("member/log");
    disk.fail_writes(&log, Errno::NOSPC);
    put_eventually(&cluster.members[0].client(), "last", "").await;
    until("a write is repeated", async || (disk.affected_calls() > 1).then_some(())).await;
    cluster.crash_all();
    disk.release();

    (0..2).for_each(|number| cluster.members[number].start());
    put_eventually(&cluster.members[1].client(), "later", "").await;
    assert!(!mark(&cluster.members[1]).await.contains(IN_DOUBT));
}

/// Checks the log, `doctor`, and the metric of the alert.
async fn expect_no_suspicion(member: &Member) {
    assert!(!mark(member).await.contains("may be failing"));
    assert!(!has_finding(member, "repaired"));

    let metrics = http1::get(member.client_port, "/metrics").await.text();
    let times: Vec<_> = metrics.lines().filter(|line| line.starts_with("quorate_last_repair")).collect();
    assert!(!times.is_empty() && times.iter().all(|line| line.ends_with(" 0")), "{times:?}");
}

#[tokio::test]
async fn a_stop_with_a_disk_that_filled_during_a_deletion_casts_no_suspicion_on_it() {
    let mut cluster = Cluster::plan("alarm-deletion", 1, &[]);
    let disk = cluster.members[0].slow_disk();
    cluster.start_all();
    fill(&cluster).await;
    let member = &mut cluster.members[0];

    disk.fail_writes(&member.data.join("member/store"), Errno::NOSPC);
    let all = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() };
    // The store may reach the full disk before the response, or after it.
    drop(member.client().delete(all).await);
    member.logged("no space left on device").await;
    assert!(member.terminate().await.log.contains("stopping with a full disk"));
    disk.release();

    // A large deletion takes several writes, so a part of it has reached the disk.
    let file = damage::segments(&member.data, Log::Revisions).pop().expect("a segment");
    std::fs::File::options().append(true).open(file).unwrap().write_all(&[7; 10]).unwrap();
    member.start();
    put_eventually(&member.client(), "later", "").await;
    member.logged("the end of the revision log was torn").await;
    expect_no_suspicion(member).await;
}

#[tokio::test]
async fn a_replaced_volume_casts_no_suspicion_on_the_disk_but_damage_does() {
    let mut cluster = Cluster::start("alarm-volume", 3, &REJOIN).await;
    fill(&cluster).await;
    cluster.make_leader(0).await;

    let old = wipe(&mut cluster, 2).await;
    cluster.members[2].start();
    expect_voter(&cluster, 2, old).await;
    await_metric(&cluster.members[2], "quorate_recorded_repairs{kind=\"rejoin\"} 1").await;
    expect_no_suspicion(&cluster.members[2]).await;

    // Only the volume of the revision log is new.
    let old = cluster.id(1).await;
    let member = &mut cluster.members[1];
    member.terminate().await;
    damage::wipe(&member.data.join("member/store"));
    member.start();
    expect_values(member).await;
    assert_eq!(rebuilds(member, 1).await, ["store-from-log"]);
    expect_no_suspicion(member).await;

    member.terminate().await;
    flip(member, Log::Revisions, 10);
    damage::segments(&member.data, Log::WriteAhead).iter().for_each(|file| damage::cut(file, 0));
    member.start();
    expect_voter(&cluster, 1, old).await;
    cluster.members[1].logged("its disk may be failing").await;
    assert!(has_finding(&cluster.members[1], "repaired"));
}

#[tokio::test]
async fn a_leader_that_has_run_all_along_proves_that_a_torn_write_was_not_lost() {
    let mut cluster = Cluster::start("alarm-leader", 3, &SHORT).await;
    fill(&cluster).await;
    cluster.make_leader(0).await;
    cluster.members[2].crash();
    put_eventually(&cluster.members[0].client(), "last", "").await;

    cluster.members[1].crash();
    tear_unacknowledged_write(&cluster.members[1]);
    until("the leader steps down", async || cluster.members[0].status().await.filter(|it| it.leader == 0)).await;

    let member = &mut cluster.members[1];
    member.start();
    put_eventually(&member.client(), "later", "").await;
    member.logged(IN_DOUBT).await;
    member.logged("the write-ahead log has all committed entries").await;
    assert!(!doctor(member).contains("may have lost acknowledged"));
}

#[tokio::test]
async fn a_wait_for_all_voters_is_named_survives_restarts_and_leaves_no_warning() {
    let mut cluster = Cluster::start("alarm-wait", 3, &[&SHORT[..], &["--torn-tail-timeout=1h"]].concat()).await;
    fill(&cluster).await;
    cluster.kill_all_when_durable().await;
    tear_unacknowledged_write(&cluster.members[1]);
    (0..2).for_each(|number| cluster.members[number].start());

    let member = &mut cluster.members[1];
    member.logged(WAITING).await;
    let ready = until("the port opens", async || http1::try_get(member.client_port, "/readyz").await.ok()).await;
    assert!(ready.text().contains(WAITING), "{}", ready.text());
    let report = doctor(member);
    assert!(
        report.contains("m2 does not vote until it hears from m3") && !report.contains("An election takes"),
        "{report}"
    );
    assert!(has_finding(member, "waiting"));

    let marker = member.data.join("member/tail-in-doubt");
    let waited = || std::fs::read_to_string(&marker).ok()?.split(' ').next()?.parse::<u64>().ok();
    until("the wait is recorded", async || waited().filter(|seconds| *seconds >= 2)).await;
    member.crash();
    member.clear_log();
    member.flags(&[&format!("--torn-tail-timeout={}s", waited().unwrap() + 3600)]);
    member.start();
    let line = member.logged(WAITING).await;
    assert!(line.contains("them in 3600 s") || line.contains("them in 359"), "{line}");

    member.crash();
    member.flags(&["--torn-tail-timeout=2s"]);
    member.start();
    put_eventually(&member.client(), "later", "").await;
    await_metric(member, "quorate_recorded_repairs{kind=\"possible-loss\"} 1").await;
    let concluded = member.data.join("member/possible-loss");
    until("the wait is concluded", async || concluded.exists().then_some(())).await;
    member.crash();
    member.start();

    cluster.members[2].start();
    let member = &cluster.members[1];
    member.logged("all voters were checked").await;
    await_metric(member, "quorate_recorded_repairs{kind=\"possible-loss\"} 0").await;
    assert!(!concluded.exists() && !doctor(member).contains("may have lost acknowledged"));
}

#[tokio::test]
async fn a_copy_of_a_running_single_member_starts_with_a_warning() {
    let mut cluster = Cluster::start("alarm-copy", 1, &[]).await;
    let early_log = cluster.directory.join("log");
    put_eventually(&cluster.members[0].client(), "first", "").await;
    damage::copy(&cluster.members[0].data.join("member/log"), &early_log);
    fill(&cluster).await;
    cluster.kill_all_when_durable().await;

    let member = &mut cluster.members[0];
    damage::copy(&early_log, &member.data.join("member/log"));
    for _ in 0..2 {
        member.start();
        expect_values(member).await;
        put_eventually(&member.client(), "later", "").await;
        member.logged("the write-ahead log lacks its end").await;
        await_metric(member, "quorate_recorded_repairs{kind=\"possible-loss\"} 1").await;
        member.crash();
    }
}

/// Copies the files of a running single member, restarts it, and copies them back over its directory, as kubeadm does.
async fn rolled_back(title: &str, write: Option<&str>) -> Cluster {
    let mut cluster = Cluster::start(title, 1, &[]).await;
    fill(&cluster).await;
    let backup = cluster.directory.join("backup");
    let member = &mut cluster.members[0];
    member.kill_when_durable().await;
    damage::copy(&member.data, &backup);

    member.start();
    crate::migration::etcdctl(member, &format!("--command-timeout=40s {}", write.unwrap_or("get k")), 0, &[]).await;
    member.terminate().await;
    command::succeed(command::new("cp").arg("-r").arg(backup.join("member")).arg(&member.data), b"");
    cluster
}

#[tokio::test]
async fn older_files_over_a_stopped_single_member_start_if_no_client_has_written() {
    let mut cluster = rolled_back("alarm-older", None).await;
    let member = &mut cluster.members[0];
    member.start();
    expect_values(member).await;
    member.logged("the missing entries have changed no data").await;
    assert!(!member.data.join("member/repairs").exists() && !member.data.join("member/possible-loss").exists());
}

#[tokio::test]
async fn older_files_that_lack_any_write_are_refused_with_advice_that_works() {
    for (number, write) in ["put later 1", "lease grant 1000", "role add later"].into_iter().enumerate() {
        let mut cluster = rolled_back(&format!("alarm-lost-{number}"), Some(write)).await;
        let member = &mut cluster.members[0];
        expect_refusal(member, &["member/stopped records index", "start once with --force-new-cluster"]).await;

        member.flags(&["--force-new-cluster"]);
        member.start();
        expect_values(member).await;
    }
}

#[tokio::test]
async fn large_copies_are_counted_and_reported_until_an_operator_removes_them() {
    let cluster = Cluster::start("alarm-kept", 1, &[]).await;
    let member = &cluster.members[0];
    let [small, large] =
        ["dropped-5-6-00000000", "dropped-7-9-00000000"].map(|name| member.data.join("member").join(name));

    std::fs::write(&small, [0; 1000]).unwrap();
    await_metric(member, "quorate_kept_copies_bytes{kind=\"dropped\"} 1000").await;
    assert!(!doctor(member).contains("copies"));

    std::fs::File::create(&large).unwrap().set_len(23_999_000).unwrap();
    until("the copies are reported", async || doctor(member).contains("`etcdutl dropped FILE`").then_some(())).await;
    assert!(has_finding(member, "kept-copies") && small.exists() && large.exists());

    std::fs::remove_file(large).unwrap();
    await_metric(member, "quorate_kept_copies_bytes{kind=\"dropped\"} 1000").await;
}
