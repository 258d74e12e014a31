//! A single member, and the reports of a repair.

use super::support::{doctor, expect_refusal, expect_values, fill, flip, rebuilds, repairs};
use testkit::damage::{self, Log};
use testkit::{Cluster, Member, command, http1, ours};
use tokio::net::UnixDatagram;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Harm {
    Zeroed,
    Cut,
    Empty,
}

fn harm(member: &Member, log: Log, harm: Harm) {
    println!("{log:?} is {harm:?}");
    let file = damage::segments(&member.data, log).pop().expect("a segment");
    match harm {
        Harm::Zeroed => damage::zero(&file, 8192, 4096),
        Harm::Cut => damage::cut(&file, damage::used_bytes(&file) / 2),
        Harm::Empty => damage::cut(&file, 0),
    }
}

async fn six_cases(title: &str, is_killed: bool) {
    let mut cluster = Cluster::start(title, 1, &[]).await;
    fill(&cluster).await;
    let (id, intact) = (cluster.id(0).await, cluster.directory.join("intact"));
    let member = &mut cluster.members[0];
    if is_killed {
        member.kill_when_durable().await;
    } else {
        member.terminate().await;
    }
    damage::copy(&member.data, &intact);
    for log in [Log::Revisions, Log::WriteAhead] {
        for kind in [Harm::Zeroed, Harm::Cut, Harm::Empty] {
            damage::copy(&intact, &member.data);
            harm(member, log, kind);
            member.clear_log();
            // After a kill, only `member/progress` shows that the store has nearly all that the end of the log had.
            let lacks_end = is_killed && matches!(log, Log::WriteAhead) && kind != Harm::Zeroed;
            if lacks_end && kind == Harm::Empty {
                std::fs::remove_file(member.data.join("member/progress")).unwrap();
                expect_refusal(member, &["start it once with --force-new-cluster", "are lost"]).await;
                member.flags(&["--force-new-cluster"]);
            }
            // After a kill, a store that is cut looks like one that was not synced.
            let is_torn = is_killed && log == Log::Revisions && kind != Harm::Empty;
            // The second start opens what the first has written.
            for _ in 0..2 {
                member.start();
                expect_values(member).await;
                assert_eq!(member.status().await.unwrap().header.unwrap().member_id, id);
                if is_torn {
                    member.logged("the end of the revision log was torn").await;
                }
                member.crash();
                member.flags(&["--force-new-cluster=false"]);
            }
            let record = std::fs::read_to_string(member.data.join("member/repairs")).unwrap_or_default();
            assert_eq!(record.lines().count(), usize::from(!is_torn), "{record}");
            assert_eq!(record.contains("possible-loss"), lacks_end && kind == Harm::Cut, "{record}");
        }
    }
}

#[tokio::test]
async fn either_log_is_zeroed_cut_or_empty_after_an_orderly_stop() {
    six_cases("repair-stopped", false).await;
}

#[tokio::test]
async fn either_log_is_zeroed_cut_or_empty_after_a_kill() {
    six_cases("repair-killed", true).await;
}

#[tokio::test]
async fn a_value_that_is_damaged_in_both_logs_is_left_to_salvage() {
    let mut cluster = Cluster::start("repair-both", 1, &["--auto-rejoin"]).await;
    fill(&cluster).await;
    let member = &mut cluster.members[0];
    member.terminate().await;
    flip(member, Log::WriteAhead, 10);
    flip(member, Log::Revisions, 10);
    let command = format!("`etcdutl salvage {} --output FILE`", member.data.display());
    expect_refusal(member, &[&command, "do not delete this data"]).await;
}

#[tokio::test]
async fn tools_refuse_a_store_that_is_known_to_be_incomplete() {
    let mut cluster = Cluster::start("repair-tools", 1, &[]).await;
    fill(&cluster).await;
    let member = &mut cluster.members[0];
    member.terminate().await;
    harm(member, Log::Revisions, Harm::Cut);
    let expect_refusals = |reason: &str| {
        for line in ["hashkv", "snapshot status", "du", "defrag --data-dir"] {
            let output = command::run(command::new(ours("etcdutl")).args(line.split(' ')).arg(&member.data), b"");
            let error = String::from_utf8_lossy(&output.stderr);
            assert!(!output.status.success() && error.contains(reason), "{line}: {error}");
        }
    };
    expect_refusals("but member/stopped records index");
    std::fs::write(member.data.join("member/repairing"), "StoreFromLog a cause\n").unwrap();
    expect_refusals("a repair was interrupted");
    member.start();
    expect_values(member).await;
}

#[tokio::test]
async fn both_logs_are_repaired_with_a_wal_dir() {
    let mut cluster = Cluster::plan("repair-wal-dir", 1, &[]);
    let wal = cluster.directory.join("wal");
    cluster.members[0].flags(&["--wal-dir", wal.to_str().unwrap()]);
    cluster.start_all();
    fill(&cluster).await;
    let member = &mut cluster.members[0];
    member.terminate().await;
    std::fs::remove_dir_all(member.data.join("member/store")).unwrap();
    member.start();
    expect_values(member).await;
    member.terminate().await;
    flip(member, Log::WriteAhead, 10);
    member.start();
    expect_values(member).await;
    assert_eq!(rebuilds(member, 1).await, ["store-from-log"]);
    assert_eq!(repairs(member, 1).await, ["wal"]);
    assert!(disk::is_same_directory(&member.data.join("member/log"), &wal.join("log")));
}

#[tokio::test]
async fn a_repair_is_reported_for_a_day_across_restarts() {
    let mut cluster = Cluster::start("repair-reports", 1, &["--enable-console"]).await;
    fill(&cluster).await;
    let member = &mut cluster.members[0];
    member.terminate().await;
    let record = member.data.join("member/repairs");
    std::fs::write(&record, "1000\twal\t\tlong ago\nnot a repair\n".repeat(100)).unwrap();
    flip(member, Log::Revisions, 10);
    let sockets = tempfile::tempdir().unwrap();
    let socket = sockets.path().join("socket");
    let systemd = UnixDatagram::bind(&socket).unwrap();
    member.environment.push(("NOTIFY_SOCKET".to_owned(), socket.display().to_string()));
    member.start();
    let mut received = [0; 20];
    testkit::in_time("a notification", systemd.recv(&mut received)).await.unwrap();
    assert_eq!(&received, b"EXTEND_TIMEOUT_USEC=");
    expect_values(member).await;
    member.crash();
    member.start();
    expect_values(member).await;

    let text = std::fs::read_to_string(record).unwrap();
    let [time, _, files, cause] = text.lines().last().unwrap().split('\t').collect::<Vec<_>>()[..] else {
        panic!("{text}")
    };
    assert!(cause.contains(".rev") && std::fs::read_dir(files).unwrap().count() > 0, "{text}");
    let metrics = http1::get(member.client_port, "/metrics").await.text();
    let repairs = samples(&metrics, "quorate_recorded_repairs");
    assert_eq!(repairs, [0.0, 0.0, 1.0, 0.0, 99.0]);
    assert_eq!(samples(&metrics, "quorate_last_repair").iter().sum::<f64>(), time.parse::<f64>().unwrap() + 1000.0);
    let survey = http1::request("POST", "/console/api/v3/inspect/survey", &[("x-quorate-console", "1")], "{}");
    let surveyed = http1::ask(member.client_port, survey).await.text();
    assert!(surveyed.contains(r#""repaired""#), "{surveyed}");
    for report in [doctor(member), surveyed] {
        let report = report.split_whitespace().collect::<Vec<_>>().join(" ");
        for text in ["m1 has repaired its data; its disk may be failing", files, "ends 24 hours after the last repair"]
        {
            assert!(report.contains(text), "{text} is not in {report}");
        }
        assert!(!report.contains("rewrote its write-ahead log"), "{report}");
    }
}

/// The values of the metrics with this prefix.
fn samples(metrics: &str, prefix: &str) -> Vec<f64> {
    let lines = metrics.lines().filter(|line| line.starts_with(prefix));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse().unwrap()).collect()
}
