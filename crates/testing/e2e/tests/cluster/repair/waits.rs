//! A member in doubt waits for the voters that it needs, until a person decides otherwise.

use super::support::{WAITING, expect_values, fill, tear_unacknowledged_write};
use crate::SHORT;
use std::process::{Command, Output};
use testkit::{Cluster, Member, command, damage, http1, ours, put_eventually, until};

const REPORT: &str = "acknowledged writes may be lost";

async fn waiting(title: &str, flags: &[&str]) -> (Cluster, String) {
    let mut cluster = Cluster::start(title, 3, &[&SHORT[..], flags].concat()).await;
    fill(&cluster).await;
    cluster.kill_all_when_durable().await;
    restart_two(cluster).await
}

/// After a crash of all, member 1 has a torn log. It waits for member 2, which is down.
async fn restart_two(mut cluster: Cluster) -> (Cluster, String) {
    let member = &mut cluster.members[1];
    let moved = member.data.with_file_name("it's $HOME");
    std::fs::rename(&member.data, &moved).unwrap();
    member.flags(&["--data-dir", moved.to_str().unwrap()]);
    member.data = moved;
    tear_unacknowledged_write(member);

    (0..2).for_each(|number| cluster.members[number].start());
    let line = cluster.members[1].logged("\"awaited\":\"m3\"").await;
    let record: serde_json::Value = serde_json::from_str(&line).expect("a line of JSON");
    assert_eq!(record["msg"], WAITING);
    let reason = record["reason"].as_str().expect("a reason").to_owned();
    (cluster, reason)
}

fn run_in_shell(line: &str) -> Output {
    let programs = ours("etcdutl").parent().expect("a directory").to_owned();
    command::run(Command::new("/bin/sh").args(["-c", line]).env("PATH", programs), b"")
}

fn etcdctl(member: &Member, arguments: &[&str]) -> Output {
    let mut etcdctl = command::new(ours("etcdctl"));
    command::run(etcdctl.args(["--endpoints", &member.client_url(), "--command-timeout=40s"]).args(arguments), b"")
}

fn expect_advice(member: &Member, accept: &str) {
    let report = String::from_utf8(etcdctl(member, &["doctor"]).stdout).unwrap();
    assert!(report.contains("does not vote until it hears from m3"), "{report}");
    assert!(report.lines().any(|line| line.trim_end().ends_with(accept)), "{report}");
}

async fn probe(member: &Member, path: &str) -> (u16, String) {
    let response = until("the port opens", async || http1::try_get(member.client_port, path).await.ok()).await;
    (response.status.as_u16(), response.text().to_owned())
}

#[tokio::test]
async fn the_wait_names_the_voter_and_a_command_that_ends_it_once() {
    let (mut cluster, reason) = waiting("wait-accepted", &[]).await;
    let accept = reason.split('`').nth(1).expect("a command");
    assert!(reason.starts_with("start m3 ") && !reason.contains("continues without"), "{reason}");

    let member = &mut cluster.members[1];
    let (status, text) = probe(member, "/readyz").await;
    assert!(status == 503 && text.contains(&reason), "{text}");
    assert_eq!(probe(member, "/livez").await.0, 200);
    expect_advice(member, accept);

    assert!(run_in_shell(accept).status.success());
    put_eventually(&member.client(), "later", "").await;
    expect_values(member).await;
    member.logged(REPORT).await;
    until("the decision is used", async || (!member.data.join("member/loss-accepted").exists()).then_some(())).await;

    for (line, cause) in [(accept, "does not wait"), ("etcdutl accept-loss --data-dir /", "is not a data directory")] {
        let output = run_in_shell(line);
        assert!(!output.status.success() && String::from_utf8_lossy(&output.stderr).contains(cause), "{output:?}");
    }
}

#[tokio::test]
async fn doctor_names_the_wait_without_a_login() {
    let mut cluster = Cluster::start("wait-auth", 3, &SHORT).await;
    for arguments in [&["user", "add", "root:secret"][..], &["auth", "enable"]] {
        assert!(etcdctl(&cluster.members[0], arguments).status.success());
    }
    for member in &cluster.members {
        assert!(etcdctl(member, &["--user=root:secret", "get", "any"]).status.success());
    }
    cluster.crash_all();

    let (cluster, reason) = restart_two(cluster).await;
    assert!(!etcdctl(&cluster.members[1], &["get", "any", "--consistency=s"]).status.success());
    expect_advice(&cluster.members[1], reason.split('`').nth(1).expect("a command"));
}

#[tokio::test]
async fn a_loss_can_be_accepted_while_the_member_is_stopped() {
    let (mut cluster, reason) = waiting("wait-stopped", &[]).await;
    let member = &mut cluster.members[1];
    member.terminate().await;

    assert!(run_in_shell(reason.split('`').nth(1).expect("a command")).status.success());
    member.start();
    put_eventually(&member.client(), "later", "").await;
    member.logged(REPORT).await;
}

#[tokio::test]
async fn nobody_waits_for_a_voter_that_returns_without_data() {
    let (mut cluster, _) = waiting("wait-wiped", &["--auto-rejoin"]).await;
    damage::wipe(&cluster.members[2].data);
    cluster.members[2].start();

    put_eventually(&cluster.members[2].client(), "later", "").await;
    expect_values(&mut cluster.members[2]).await;
    cluster.members[1].logged("no longer waiting for a voter that has lost its data").await;
    cluster.members[1].logged(REPORT).await;
}

#[tokio::test]
async fn a_voter_with_damaged_files_is_awaited_although_it_asks_for_a_new_id() {
    let (mut cluster, reason) = waiting("wait-damaged", &["--auto-rejoin"]).await;
    std::fs::remove_dir_all(cluster.members[2].data.join("member/log")).unwrap();
    cluster.members[2].start();

    // All peers have answered its request by then.
    cluster.members[2].logged("waiting to rejoin the cluster").await;
    let (status, text) = probe(&cluster.members[1], "/readyz").await;
    assert!(status == 503 && text.contains(&reason), "{text}");

    assert!(run_in_shell(reason.split('`').nth(1).expect("a command")).status.success());
    put_eventually(&cluster.members[2].client(), "later", "").await;
    expect_values(&mut cluster.members[2]).await;
}

#[tokio::test]
async fn a_crashed_member_is_restored_and_exported_unless_its_log_is_cut_or_torn() {
    let mut cluster = Cluster::start("wait-export", 3, &SHORT).await;
    fill(&cluster).await;
    cluster.kill_all_when_durable().await;

    let file = damage::segments(&cluster.members[1].data, damage::Log::WriteAhead).pop().expect("a segment");
    let end = damage::frame_ends(&std::fs::read(&file).unwrap()).last().expect("a frame");
    damage::cut(&file, end as u64);
    tear_unacknowledged_write(&cluster.members[2]);

    let etcdutl = |arguments: &[&str]| {
        command::run(command::new(ours("etcdutl")).args(arguments).current_dir(&*cluster.directory), b"")
    };
    let restore = |source| etcdutl(&["snapshot", "restore", source, "--data-dir=restored"]);
    let export = |source| etcdutl(&["export", "--data-dir", source]);
    let [whole, cut, torn] = [0, 1, 2].map(|number| cluster.members[number].data.to_str().unwrap());

    for source in [cut, torn] {
        for (refused, remedy) in [(restore(source), "etcdutl salvage"), (export(source), "etcdutl accept-loss")] {
            assert!(!refused.status.success(), "{refused:?}");
            assert!(String::from_utf8_lossy(&refused.stderr).contains(remedy), "{refused:?}");
        }
    }

    assert!(etcdutl(&["salvage", cut, "--output=accepted.db", "--allow-loss"]).status.success());
    assert!(restore(whole).status.success());
    assert!(export(whole).status.success());
}
