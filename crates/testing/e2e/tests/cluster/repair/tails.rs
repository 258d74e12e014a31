//! Logs that have lost their end in a way that looks like a crash.

use super::support::{SETTLED, doctor, expect_refusal, expect_values, fill, has_key, tear_unacknowledged_write};
use crate::SHORT;
use crate::records::{mark, records};
use base64::prelude::{BASE64_STANDARD, Engine};
use proto::etcdserverpb::RangeRequest;
use testkit::damage::{self, Log, frame_ends};
use testkit::manual::Page;
use testkit::{Cluster, Member, command, http1, ours, put_request, until};

const SYNCS: &str = "--unsafe-no-fsync=false";
const LOST: &str = "this member has lost entries that it had applied";
const KEPT: &str = "kept the entries that a leader has replaced";

/// All members have crashed after a write that member 2 has missed. A sector of that entry is zeros on member 1.
async fn crash_with_damage(title: &str, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::start(title, 3, &[&SHORT[..], flags].concat()).await;
    cluster.make_leader(0).await;
    fill(&cluster).await;
    cluster.members[2].crash();
    let image = cluster.directory.join("image");
    cluster.members[1].pause();
    damage::copy(&cluster.members[1].data, &image);
    cluster.members[1].signal(rustix::process::Signal::CONT);
    cluster.make_leader(0).await;
    let put = put_request("last", "last".repeat(1000));
    cluster.members[0].client().put(put).await.expect("a put");
    cluster.crash_all();
    let data = &cluster.members[1].data;
    damage::tear(data, "last".repeat(1000).as_bytes());
    damage::copy(&image.join("member/store"), &data.join("member/store"));
    cluster
}

async fn has_last(member: &Member) -> bool {
    has_key(member, "last").await
}

#[tokio::test]
async fn a_damaged_last_entry_is_kept_although_the_intact_member_starts_late() {
    let mut cluster = crash_with_damage("tail-kept", &[]).await;
    cluster.members[1].start();
    cluster.members[1].logged("the write-ahead log may have lost its end").await;
    cluster.members[1].crash();
    (1..3).for_each(|number| cluster.members[number].start());
    // The two would have elected a leader before they complain that there is none.
    cluster.members[2].logged("no leader").await;
    cluster.members[0].start();
    assert!(has_last(&cluster.members[2]).await);
    let member = &cluster.members[1];
    member.logged(SETTLED).await;
    until("the marker is gone", async || (!member.data.join("member/tail-in-doubt").exists()).then_some(())).await;
    assert!(!doctor(member).contains("may have lost"));
}

#[tokio::test]
async fn a_member_reports_what_may_be_lost_when_it_stops_waiting() {
    let mut cluster = crash_with_damage("tail-reported", &["--torn-tail-timeout=1s"]).await;
    (1..3).for_each(|number| cluster.members[number].start());
    assert!(!has_last(&cluster.members[2]).await);
    let member = &mut cluster.members[1];
    member.logged("acknowledged writes may be lost").await;
    member.logged("\"after-index\":").await;
    until("the loss is recorded", async || member.data.join("member/possible-loss").exists().then_some(())).await;
    for _ in 0..2 {
        let metrics = until("metrics", async || http1::try_get(member.client_port, "/metrics").await.ok()).await;
        assert!(metrics.text().contains("quorate_recorded_repairs{kind=\"possible-loss\"} 1"));
        member.crash();
        member.start();
    }
    has_last(member).await;
    let arguments = ["--endpoints", &member.client_url(), "doctor"];
    let report = command::run(command::new(ours("etcdctl")).args(arguments), b"").stdout;
    assert!(String::from_utf8_lossy(&report).contains("m2 may have lost acknowledged writes"));
}

#[tokio::test]
async fn a_member_that_returns_after_the_wait_keeps_the_last_copy() {
    let mut cluster = crash_with_damage("tail-dropped", &["--torn-tail-timeout=1s"]).await;
    let (data, value) = (cluster.members[0].data.clone(), "last".repeat(1000));
    // The power failure has taken all that was not synced, so the leader has forgotten that the entry was committed.
    let (log, offset) = damage::find(&data, Log::WriteAhead, value.as_bytes());
    let mut bytes = std::fs::read(&log).unwrap();
    let end = frame_ends(&bytes).find(|end| *end as u64 > offset).expect("the entry");
    bytes[end..].fill(0);
    std::fs::write(&log, bytes).unwrap();
    damage::copy(&cluster.directory.join("image/member/store"), &data.join("member/store"));
    let _ = std::fs::remove_file(data.join("member/progress"));

    (1..3).for_each(|number| cluster.members[number].start());
    assert!(!has_last(&cluster.members[2]).await);
    let member = &mut cluster.members[0];
    member.start();
    assert!(!has_last(member).await);
    member.logged(KEPT).await;
    cluster.members[1].logged("a voter has dropped entries that may be lost writes").await;
    let member = &mut cluster.members[0];
    let file = data.join(records(&mark(member).await, KEPT).last().expect("a line")["file"].as_str().expect("a path"));
    until("space is set aside again", async || data.join("member/reserve").exists().then_some(())).await;
    member.terminate().await;
    member.start();
    expect_values(member).await;
    let page = Page::read(&cluster);
    let find = page.commands("The end of a log is lost").remove(0);
    let lines = page.run(&find.replace("/var/lib/etcd/m3/data", &data.to_string_lossy())).await;
    let last: serde_json::Value =
        serde_json::from_str(lines.lines().find(|line| line.contains("bGFzdA==")).expect("an entry")).unwrap();
    assert_eq!(last["put"], serde_json::json!({ "key": "bGFzdA==", "value": BASE64_STANDARD.encode(value) }));

    damage::flip_bit(&file, 1000);
    for (path, cause) in [(&file, "corrupt"), (&log, "has no dropped entries"), (&data, "is no file")] {
        let output = command::run(command::new(ours("etcdutl")).arg("dropped").arg(path), b"");
        assert!(!output.status.success() && String::from_utf8_lossy(&output.stderr).contains(cause), "{output:?}");
    }
}

#[tokio::test]
async fn a_power_failure_that_tears_every_log_delays_nothing() {
    let mut cluster = Cluster::start("tail-all", 3, &SHORT).await;
    fill(&cluster).await;
    cluster.kill_all_when_durable().await;
    cluster.members.iter().for_each(tear_unacknowledged_write);
    cluster.start_all();
    cluster.leader().await;
    for member in &mut cluster.members {
        member.logged(SETTLED).await;
        expect_values(member).await;
    }
}

/// A single member that was killed after it had recorded its last write.
async fn killed(title: &str, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::start(title, 1, flags).await;
    fill(&cluster).await;
    cluster.kill_all_when_durable().await;
    cluster
}

fn cut_both_logs(member: &Member) {
    for log in [Log::WriteAhead, Log::Revisions] {
        let (file, offset) = damage::find(&member.data, log, b"value 015;");
        damage::cut(&file, offset);
    }
}

fn delete_both_logs(member: &Member) {
    ["member/log", "member/store"].iter().for_each(|dir| damage::wipe(&member.data.join(dir)));
}

async fn count_keys(member: &Member) -> i64 {
    let range = RangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() };
    until("a read succeeds", async || member.client().range(range.clone()).await.ok()).await.count
}

fn expect_salvage_to_report_a_loss(cluster: &Cluster) {
    let mut salvage = command::new(ours("etcdutl"));
    salvage.arg("salvage").arg(&cluster.members[0].data).arg("--output").arg(cluster.directory.join("salvaged.db"));
    let output = command::run(&mut salvage, b"");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(!output.status.success() && text.contains("the end of the write-ahead log"), "{text}");
}

#[tokio::test]
async fn a_single_member_refuses_two_logs_that_have_lost_their_end_or_their_files() {
    let mut cluster = killed("tail-single", &[SYNCS]).await;
    let (member, intact) = (&mut cluster.members[0], cluster.directory.join("intact"));
    damage::copy(&member.data, &intact);
    delete_both_logs(member);
    let (choices, section) = ("Put the files back, restore a backup, or move", "The end of a log is lost");
    expect_refusal(member, &["member/progress records index", choices, section]).await;
    assert!(!member.data.join("member/first-start").exists());

    damage::copy(&intact, &member.data);
    cut_both_logs(member);
    let exported = cluster.directory.join("exported");
    damage::copy(&member.data, &exported);
    let mut restore = command::new(ours("etcdutl"));
    restore.args(["snapshot", "restore"]).arg(&exported).arg("--data-dir").arg(cluster.directory.join("restored"));
    let mut compare = command::new(ours("etcdutl"));
    for (command, succeeds) in [(&mut restore, false), (compare.arg("compare").arg(&exported), true)] {
        let output = command::run(command, b"");
        assert_eq!(output.status.success(), succeeds, "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("member/progress records index"), "{output:?}");
    }
    let export = command::run(command::new(ours("etcdutl")).args(["export", "--data-dir"]).arg(&exported), b"");
    let refusal = String::from_utf8_lossy(&export.stderr);
    assert!(!export.status.success() && refusal.contains("--force-new-cluster"), "{refusal}");
    let stopped =
        expect_refusal(member, &["acknowledged writes are lost", "restore a backup", "--force-new-cluster", section])
            .await;
    assert!(!stopped.log.contains("A damaged log"));
    for flag in ["--force-new-cluster", "--force-new-cluster=false"] {
        member.flags(&[flag]);
        member.start();
        assert_eq!(count_keys(member).await, 15);
        member.terminate().await;
    }
    assert!(!member.data.join("member/progress").exists(), "the record of the stop takes its place");
    expect_salvage_to_report_a_loss(&cluster);
}

#[tokio::test]
async fn a_single_member_only_warns_if_either_run_does_not_sync() {
    for (first, second) in [("--unsafe-no-fsync", SYNCS), (SYNCS, "--unsafe-no-fsync")] {
        let mut cluster = killed("tail-unsynced", &[first]).await;
        let (member, intact) = (&mut cluster.members[0], cluster.directory.join("intact"));
        damage::copy(&member.data, &intact);
        member.flags(&[second]);
        let mut log = String::new();
        for (harm, keys) in [(delete_both_logs as fn(&Member), 0), (cut_both_logs, 15)] {
            damage::copy(&intact, &member.data);
            harm(member);
            member.start();
            assert_eq!(count_keys(member).await, keys);
            log = member.terminate().await.log;
        }
        assert_eq!(records(&log, LOST).len(), 2);
        expect_salvage_to_report_a_loss(&cluster);
    }
}

#[tokio::test]
async fn a_salvage_reports_a_cut_between_two_frames_after_a_start() {
    let mut cluster = killed("tail-salvage", &[]).await;
    let member = &mut cluster.members[0];
    // An older build has written no record.
    std::fs::remove_file(member.data.join("member/progress")).unwrap();
    cut_both_logs(member);
    let file = damage::segments(&member.data, Log::WriteAhead).pop().expect("a segment");
    let bytes = std::fs::read(&file).unwrap();
    damage::cut(&file, frame_ends(&bytes).last().expect("a header") as u64);
    member.start();
    assert_eq!(count_keys(member).await, 15);
    assert!(!mark(member).await.contains("the end of the write-ahead log was torn"));
    member.crash();
    expect_salvage_to_report_a_loss(&cluster);
}
