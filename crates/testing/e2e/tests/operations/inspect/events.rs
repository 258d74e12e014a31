//! `etcdctl events`: the members' records, and the causes of changes of leader.

use super::operator::{Operator, Style, secured};
use super::support::{PATIENT, ROOT, enable_auth, etcdctl};
use proto::etcdserverpb::{AlarmRequest, AlarmType, alarm_request::AlarmAction};
use proto::quoratepb::ReportBackupRequest;
use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::time::Duration;
use testkit::{Cluster, Member, our_program, put, until};

const RECORD: &str = "member/events";

fn record(member: &Member) -> String {
    fs::read_to_string(member.data.join(RECORD)).expect("a record")
}

async fn events(member: &Member, flags: &str) -> Vec<Value> {
    let ran = etcdctl(member, format!("events -w json {PATIENT} {flags}").trim()).await;
    ran.json()["events"].as_array().expect("a list").clone()
}

/// Waits for an event whose summary begins with this text.
async fn listed(member: &Member, flags: &str, summary: &str) -> Value {
    until(&format!("the events have {summary:?}"), async || {
        let is_it = |event: &Value| event["summary"].as_str().is_some_and(|it| it.starts_with(summary));
        events(member, flags).await.into_iter().find(is_it)
    })
    .await
}

async fn term(member: &Member) -> u64 {
    until("the member answers", async || member.status().await).await.raft_term
}

/// The change that has ended `term`.
async fn change_after(member: &Member, term: u64) -> Value {
    let is_next = |event: &Value| event["kind"] == "leader-changed" && event["term"].as_u64() > Some(term);
    until("a change is listed", async || events(member, "").await.into_iter().find(is_next)).await
}

#[tokio::test]
async fn the_cause_of_a_change_is_known_while_the_old_leader_is_gone_and_after_restarts() {
    let mut cluster = Cluster::start("events-causes", 3, &[]).await;
    cluster.make_leader(0).await;
    let moved = term(&cluster.members[0]).await;
    cluster.make_leader(1).await;
    let change = change_after(&cluster.members[2], moved).await;
    assert_eq!(change["summary"], "m1 handed over to m2: a client called move-leader");

    let stopped = term(&cluster.members[1]).await;
    cluster.members[1].terminate().await;
    assert_eq!(change_after(&cluster.members[2], stopped).await["cause"], "shutdown");
    cluster.members[1].start();
    cluster.make_leader(0).await;

    let killed = term(&cluster.members[0]).await;
    listed(&cluster.members[0], "", "m2 began an orderly stop").await;
    cluster.members[0].crash();
    let change = change_after(&cluster.members[2], killed).await;
    assert_eq!([&change["cause"], &change["member"]], ["down", "m1"], "{change}");
    let ran = etcdctl(&cluster.members[2], &format!("events --since 12h {PATIENT}")).await;
    ran.expect(0, &["m1 went down", "Evidence: m2 and m3 saw m1 close its connections", "no record from m1"]);

    cluster.members[0].start();
    cluster.leader().await;
    cluster.terminate_all().await;
    cluster.start_all();
    cluster.leader().await;
    for (term, cause) in [(moved, "requested"), (stopped, "shutdown"), (killed, "crash")] {
        assert_eq!(change_after(&cluster.members[1], term).await["cause"], cause);
    }
}

#[tokio::test]
async fn doctor_reports_a_cause_that_repeats() {
    let (mut cluster, files) = secured("events-repeats", vec![our_program(); 3], &[]).await;
    for _ in 0..3 {
        let leader = cluster.leader().await;
        cluster.members[leader].crash();
        cluster.leader().await;
        cluster.members[leader].start();
    }
    cluster.leader().await;

    let operator = Operator::at(&cluster.members[0], &files, Style::Password);
    let finding = operator.finding("repeated-cause", "3 times in a day because of a crash").await;
    operator.follow(&finding, "events").await.expect(0, &["was killed or crashed"]);
}

#[tokio::test]
async fn a_loss_of_all_members_is_an_outage_and_a_changed_setting_is_listed() {
    let (mut cluster, files) = secured("events-outage", vec![our_program(); 3], &[]).await;
    for member in &cluster.members {
        until("the settings are recorded", async || record(member).contains("\tbuild=").then_some(())).await;
    }

    cluster.crash_all();
    // The length of the outage is the input.
    tokio::time::sleep(Duration::from_secs(5)).await;
    cluster.members[0].arguments.extend(["--max-txn-ops=200", "--host-whitelist=secret,127.0.0.1"].map(str::to_owned));
    cluster.start_all();
    cluster.leader().await;

    let operator = Operator::at(&cluster.members[0], &files, Style::Password);
    let finding = operator.finding("outage", "m1, m2 and m3 were down").await;
    let changes = ["m1 runs with max-txn-ops set to 200", "m1 runs with another host-whitelist"];
    operator.follow(&finding, "events").await.expect(0, &["the cluster was unavailable for"]).expect(0, &changes);
    assert!(!record(&cluster.members[0]).contains("secret"));
}

#[tokio::test]
async fn any_user_gets_the_events_without_a_quorum_and_they_have_no_secret() {
    let mut cluster = Cluster::start("events-users", 3, &["--bcrypt-cost=4"]).await;
    cluster.make_leader(0).await;
    put(&cluster.client(), "secret-key", "secret-value").await;
    enable_auth(&cluster.members[1]).await;
    cluster.members[2].crash();
    cluster.members[0].crash();

    let survivor = &cluster.members[1];
    let lost = listed(survivor, "--user=friend:f --command-timeout=10s", "contact with the leader m1 is lost").await;
    assert_eq!(lost["evidence"], "m2 saw m1 close its connections and refuse new ones");
    etcdctl(survivor, &format!("events {PATIENT}")).await.expect(1, &["no member has given its record", "--user"]);
    etcdctl(survivor, &format!("events {PATIENT} --user=friend:wrong")).await.expect(2, &["authentication failed"]);
    assert!(!record(survivor).contains("secret"));
}

#[tokio::test]
async fn members_alarms_backups_and_pauses_are_recorded() {
    let cluster = Cluster::start("events-kinds", 1, &["--bcrypt-cost=4"]).await;
    let member = &cluster.members[0];
    let client = member.client();
    put(&client, "key", "value").await;

    let added = etcdctl(member, "member add m2 --learner --peer-urls=http://127.0.0.1:1 -w json").await.json();
    let id = format!("{:x}", added["member"]["ID"].as_u64().expect("an id"));
    listed(member, "", &format!("{id} was added at http://127.0.0.1:1")).await;
    etcdctl(member, &format!("member remove {id}")).await.expect(0, &[]);
    listed(member, "", &format!("{id} was removed")).await;

    let member_id = cluster.id(0).await;
    let alarm = AlarmRequest { action: AlarmAction::Activate.into(), member_id, alarm: AlarmType::Corrupt.into() };
    client.alarm(alarm).await.expect("an alarm");
    listed(member, "", "the alarm CORRUPT was raised for m1").await;
    etcdctl(member, "alarm disarm").await.expect(0, &[]);
    listed(member, "", "the alarm CORRUPT was cleared for m1").await;

    for failure in ["the key secret is wrong", "the key secret is still wrong"] {
        let report = ReportBackupRequest { failure: failure.to_owned(), ..ReportBackupRequest::default() };
        client.report_backup(report).await.expect("a report");
    }
    assert_eq!(events(member, "").await.iter().filter(|event| event["kind"] == "backup-failed").count(), 1);
    until("the failure is saved", async || record(member).contains("BACKUP_FAILED").then_some(())).await;
    assert!(!record(member).contains("secret"));

    member.pause();
    // The length of the pause is the input.
    tokio::time::sleep(Duration::from_secs(1)).await;
    member.signal(Signal::CONT);
    enable_auth(member).await;
    listed(member, ROOT, "the process of m1 resumed after a pause").await;
}

#[tokio::test]
async fn a_damaged_or_hung_record_stops_nothing() {
    let mut cluster = Cluster::start("events-damage", 1, &[]).await;
    let member = &mut cluster.members[0];
    let path = member.data.join(RECORD);
    member.terminate().await;

    // Without its last line, the record must not claim a crash.
    let text = fs::read(&path).unwrap();
    fs::write(&path, [&text[..text.len() - 5], &[0xff; 100_000]].concat()).unwrap();
    member.start();
    member.logged("member/events is damaged").await;
    cluster.leader().await;
    let member = &mut cluster.members[0];
    let starts = until("both starts are listed", async || {
        let mut starts = events(member, "").await;
        starts.retain(|event| event["kind"] == "started");
        (starts.len() == 2).then_some(starts)
    })
    .await;
    assert_eq!(starts[1]["severity"], "note");
    member.terminate().await;

    // Opening a pipe without a writer blocks forever.
    fs::remove_file(&path).unwrap();
    rustix::fs::mkfifoat(rustix::fs::CWD, &path, rustix::fs::Mode::RWXU).unwrap();
    member.start();
    cluster.leader().await;
    let member = &mut cluster.members[0];
    put(&member.client(), "key", "value").await;
    listed(member, "", "m1 is the leader").await;
    member.terminate().await;
}

#[tokio::test]
async fn a_bad_period_is_refused() {
    let cluster = Cluster::plan("events-period", 1, &[]);
    for (since, error) in [("12", "is not a period"), ("1M", "is ambiguous"), ("2999-01-01", "in the future")] {
        etcdctl(&cluster.members[0], &format!("events --since {since}")).await.expect(128, &[error]);
    }
}

/// These wait for election timeouts, which a busy machine can exceed by itself.
#[cfg(feature = "all")]
mod timed {
    use super::super::relays::{Fault, behind_relays, sender};
    use super::*;
    use proto::quoratepb::SurveyRequest;
    use testkit::ELECTIONS;

    const ROUNDS: usize = 10;
    const RIGHT_MIN: usize = 57;
    const CAUSES: [&str; 6] = ["crash", "shutdown", "pause", "slow-log", "partition", "requested"];

    /// Writes through the other members until they have a leader in a later term.
    async fn await_successor(cluster: &Cluster, leader: usize, old_term: u64) {
        let other = &cluster.members[(leader + 1) % 3];
        let hasty = other.client().with_timeout(Some(Duration::from_millis(300)));
        until("another member leads", async || {
            let is_written = hasty.kv().put("key", "value").await.is_ok();
            (is_written && term(other).await > old_term).then_some(())
        })
        .await;
    }

    /// Injects the fault that `cause` names into a new cluster, and returns the cause that is reported afterwards.
    async fn inject(cause: &str, round: usize) -> Value {
        let mut cluster = Cluster::plan("events-proof", 3, &[&ELECTIONS[..], &["--unsafe-no-fsync=false"]].concat());
        let disks: Vec<_> = cluster.members.iter_mut().map(Member::slow_disk).collect();
        let (mut cluster, rule) = behind_relays(cluster).await;
        let leader = round % 3;
        cluster.make_leader(leader).await;
        put(&cluster.client(), "key", "value").await;
        let old_term = term(&cluster.members[leader]).await;

        let from = sender(&cluster, leader).await;
        let fault = if round.is_multiple_of(2) { Fault::Stall } else { Fault::Reset };
        let partition = move |to, head: &str| if to == leader || head.contains(&from) { fault } else { Fault::None };
        match cause {
            "crash" => cluster.members[leader].crash(),
            "shutdown" => drop(cluster.members[leader].terminate().await),
            "pause" => cluster.members[leader].pause(),
            "slow-log" => disks[leader].delay_syncs(&cluster.members[leader].data, Duration::from_millis(2400)),
            "partition" => drop(rule.send_replace(Box::new(partition))),
            _ => cluster.make_leader((leader + 1) % 3).await,
        }
        await_successor(&cluster, leader, old_term).await;

        disks[leader].release();
        drop(rule.send_replace(Box::new(|_, _| Fault::None)));
        match cluster.members[leader].is_running() {
            true => cluster.members[leader].signal(Signal::CONT),
            false => cluster.members[leader].start(),
        }
        cluster.leader().await;
        change_after(&cluster.members[0], old_term).await
    }

    #[tokio::test]
    async fn the_cause_is_nearly_always_named_and_never_wrong() {
        let mut right = 0;
        for cause in CAUSES {
            for round in 0..ROUNDS {
                let change = inject(cause, round).await;
                println!("{cause}: {}. {}", change["summary"], change["evidence"]);
                assert!(change["cause"] == cause || change["cause"] == "unknown", "after {cause}: {change}");
                right += usize::from(change["cause"] == cause);
            }
        }

        println!("{right} of {} causes were named", ROUNDS * CAUSES.len());
        assert!(right >= RIGHT_MIN);
    }

    #[tokio::test]
    async fn an_idle_member_takes_samples_and_records_nothing() {
        let cluster = Cluster::start("events-idle", 3, &[]).await;
        let member = &cluster.members[0];
        let samples = async |count| {
            let request = SurveyRequest { sample_seconds: 3600, ..SurveyRequest::default() };
            let samples = member.client().survey(request).await.expect("a survey").samples;
            (samples.len() >= count).then_some(samples)
        };
        until("a sample", async || samples(1).await).await;

        let before = record(member);
        let taken = until("two more samples", async || samples(3).await).await;
        assert_eq!(taken[2].time - taken[1].time, 15.0);
        assert!(taken[2].size_bytes > 0);
        assert_eq!(record(member), before);
    }
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn hand_overs_to_and_from_etcd_are_listed() {
        let programs = vec![testkit::our_program(), testkit::etcd_3_7("etcd"), testkit::etcd_3_7("etcd")];
        let cluster = super::super::support::start("events-mixed", programs, &[]).await;
        let ours = &cluster.members[0];
        cluster.make_leader(0).await;
        let first = term(ours).await;
        cluster.make_leader(1).await;
        let second = term(ours).await;
        cluster.make_leader(0).await;

        assert_eq!(change_after(ours, first).await["summary"], "m1 handed over to m2: a client called move-leader");
        assert_eq!(change_after(ours, second).await["summary"], "m2 handed over to m1: the reason is unknown");
        etcdctl(ours, &format!("events {PATIENT}")).await.expect(0, &["no record from m2 and m3"]);
    }
}
