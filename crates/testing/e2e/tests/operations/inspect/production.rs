//! The findings of `doctor --production`, their remedies, and its exit code.

use super::operator::{Operator, Style, add_users, plan};
use super::support::{PATIENT, etcdctl};
use crate::archive::support::Archive;
use serde_json::Value;
use std::path::PathBuf;
use testkit::certificates::{self, Certificates, authority, client_tls, sign};
use testkit::manual::{Page, advised};
use testkit::{Cluster, Member, Ports, Process, new_directory, our_program, put, until};
use tls::Pair;

/// The findings of a single secured member.
const FEW: &str = "few-members warning";
const NO_BACKUP: &str = "no-backup warning";

/// A cluster with users, syncs, compaction, and separate authorities for clients and peers.
async fn start(title: &str, programs: Vec<PathBuf>) -> (Cluster, Certificates) {
    let (mut cluster, files) = plan(title, programs, &["--auto-compaction-retention=1h"]);
    let directory = cluster.directory.join("peers");
    std::fs::create_dir(&directory).expect("a directory");
    let peers = authority(&directory);
    let pair = sign(&peers, "member", &["127.0.0.1"]);
    for member in &mut cluster.members {
        member.arguments.retain(|flag| flag != "--unsafe-no-fsync");
        member.arguments.extend(certificates::flags("peer-", &pair));
        member.environment.push(("ETCD_STRICT_FIRST_START".into(), "true".into()));
        member.flags(&[&format!("--peer-trusted-ca-file={}", peers.certificate().display())]);
    }
    cluster.start_all();
    add_users(&cluster).await;
    (cluster, files)
}

/// Starts a member again with further flags, which last until it stops.
async fn restart(cluster: &mut Cluster, number: usize, flags: &[&str]) {
    let member = &mut cluster.members[number];
    let usual = member.arguments.len();
    member.terminate().await;
    member.flags(flags);
    member.start();
    member.arguments.truncate(usual);
    cluster.leader().await;
}

/// Repeats the command until it has exactly these findings, each as `code severity`, apart from those that a busy
/// machine causes. Checks their form and the exit code, and returns them as text with the commands between backticks.
async fn found(member: &Member, expected: &[&str]) -> String {
    let mut expected = expected.to_vec();
    expected.sort_unstable();
    until(&format!("doctor finds {expected:?}"), async || {
        let ran = etcdctl(member, &format!("doctor --production -w json {PATIENT}")).await;
        print!("{}", ran.stderr);
        let report: Value = serde_json::from_str(&ran.stdout).ok()?;
        let (mut found, mut text) = (Vec::new(), String::new());
        for finding in report["findings"].as_array().expect("a list") {
            let field = |name| finding[name].as_str().filter(|it| !it.is_empty()).expect(name);
            let [code, severity, summary, evidence, advice, command] =
                ["code", "severity", "summary", "evidence", "advice", "command"].map(field);
            found.push(format!("{code} {severity}"));
            text += &format!("{severity}: {summary}. {evidence}. {advice}: `{command}`\n");
        }
        assert_eq!(ran.code, i32::from(found.iter().any(|it| !it.ends_with(" note"))), "{ran:?}");
        found.retain(|it| !it.starts_with("slow-"));
        found.sort_unstable();
        found.dedup();
        println!("{found:?}");
        (found == expected).then_some(text)
    })
    .await
}

#[track_caller]
fn assert_mentions(findings: &str, texts: &[&str]) {
    assert!(texts.iter().all(|text| findings.contains(text)), "expected {texts:?}: {findings}");
}

#[tokio::test]
async fn a_member_with_default_flags_fails_only_with_the_flag() {
    let cluster = Cluster::start("production-defaults", 1, &[]).await;
    let member = &cluster.members[0];
    let mut expected = vec![
        FEW,
        "no-authentication critical",
        "plain-port critical",
        "unauthenticated-port critical",
        "unsafe-flag critical",
        NO_BACKUP,
        "no-compaction warning",
    ];
    let doctor = async |flag| etcdctl(member, &format!("doctor {flag}{PATIENT}")).await;
    let (plain, text, findings) = tokio::join!(doctor(""), doctor("--production "), found(member, &expected));
    plain.expect(0, &["No findings."]);
    text.expect(1, &["CRITICAL: ", "WARNING: "]);
    assert_mentions(&findings, &[&member.client_url(), &member.peer_url(), "--unsafe-no-fsync"]);

    // Kubernetes compacts in this way.
    let revision = put(&member.client(), "key", "").await;
    etcdctl(member, &format!("compaction {revision} {PATIENT}")).await.expect(0, &[]);
    expected.pop();
    found(member, &expected).await;
}

#[tokio::test]
async fn three_secured_members_have_no_finding_unless_their_settings_differ() {
    let (mut cluster, files) = start("production-three", vec![our_program(); 3]).await;
    let leader = cluster.leader().await;
    let [asked, changed] = cluster.others(leader)[..] else { unreachable!() };
    let save = format!("snapshot save {} {PATIENT}", cluster.directory.join("backup.db").display());
    etcdctl(&cluster.members[leader], &save).await.expect(0, &[]);

    let metrics = format!("--listen-metrics-urls=http://127.0.0.1:{}", cluster.ports.port(6));
    restart(&mut cluster, changed, &["--max-txn-ops=77", "--quota-backend-bytes=1000000000", &metrics]).await;
    let findings = found(&cluster.members[asked], &["different-settings warning"]).await;
    assert_mentions(&findings, &["max-txn-ops", "77", "quota-backend-bytes", &cluster.members[changed].name]);
    restart(&mut cluster, changed, &[]).await;
    let operator = Operator::at(&cluster.members[asked], &files, Style::Certificate);
    let line = advised(&findings, "doctor --production");
    let (again, _) = tokio::join!(operator.paste(line), found(&cluster.members[asked], &[]));
    assert!(again.stdout.contains("is the leader") && !again.stdout.contains("differs"), "{again:?}");
}

#[tokio::test]
async fn unsafe_flags_are_named() {
    let (mut cluster, _) = start("production-flags", vec![our_program()]).await;
    let risky = [
        "--strict-reconfig-check=false",
        "--pre-vote=false",
        "--enable-pprof",
        "--socket-reuse-port",
        "--discard-v2-keys",
    ];
    restart(&mut cluster, 0, &[&risky[..], &["--force-new-cluster"]].concat()).await;
    let findings = found(&cluster.members[0], &[FEW, NO_BACKUP, "unsafe-flag critical", "unsafe-flag warning"]).await;
    assert_mentions(&findings, &["critical: --force-new-cluster"]);
    for flag in risky {
        assert_mentions(&findings, &[&format!("warning: {flag}")]);
    }
    restart(&mut cluster, 0, &[]).await;
    found(&cluster.members[0], &[FEW, NO_BACKUP]).await;
}

#[tokio::test]
async fn a_strict_first_start_is_asked_of_members_that_could_begin_a_cluster() {
    let mut cluster = Cluster::plan("production-strict", 3, &[]);
    cluster.members[0].flags(&["--strict-first-start"]);
    cluster.start_all();
    let leader = cluster.leader().await;
    let doctor = format!("doctor --production {PATIENT}");
    etcdctl(&cluster.members[0], &doctor)
        .await
        .expect(1, &["--strict-first-start=false is set\n  Evidence: on m2 and m3;"]);

    let changed = if leader == 1 { 2 } else { 1 };
    restart(&mut cluster, changed, &["--initial-cluster-state=existing"]).await;
    let remaining = format!("--strict-first-start=false is set\n  Evidence: on m{};", 4 - changed);
    etcdctl(&cluster.members[0], &doctor).await.expect(1, &[&remaining]);
}

#[tokio::test]
async fn ports_that_anyone_can_use_are_found() {
    let (mut cluster, files) = start("production-ports", vec![our_program()]).await;
    // The path of a socket has at most 107 bytes, which the target directory can exceed.
    let sockets = tempfile::tempdir().expect("a temporary directory");
    let listen = |url: String| format!("--listen-client-urls={},{url}", cluster.members[0].client_url());
    let plain = listen(format!("http://127.0.0.1:{}", cluster.ports.port(6)));
    let unix = listen(format!("unix://{}/socket", sockets.path().display()));
    let shared = format!("--peer-trusted-ca-file={}", cluster.directory.join("copy.pem").display());
    std::fs::copy(&files.authority, cluster.directory.join("copy.pem")).expect("a copy");
    for (flags, expected) in [
        (&[&*plain, &shared][..], &["plain-port critical", "unauthenticated-port critical"][..]),
        (&["--peer-client-cert-auth=false", "--peer-trusted-ca-file="], &["unauthenticated-port critical"]),
        (&[&shared, "--peer-cert-allowed-cn=member", &unix], &[]),
    ] {
        restart(&mut cluster, 0, flags).await;
        found(&cluster.members[0], &[&[FEW, NO_BACKUP], expected].concat()).await;
    }
}

#[tokio::test]
async fn disabled_authentication_is_critical_without_client_certificates() {
    let (mut cluster, files) = start("production-users", vec![our_program()]).await;
    let operator = Operator::at(&cluster.members[0], &files, Style::Certificate);
    operator.etcdctl("auth disable").await.expect(0, &[]);
    found(&cluster.members[0], &[FEW, NO_BACKUP, "no-authentication warning"]).await;
    restart(&mut cluster, 0, &["--client-cert-auth=false", "--trusted-ca-file="]).await;
    let findings = found(&cluster.members[0], &[FEW, NO_BACKUP, "no-authentication critical"]).await;
    restart(&mut cluster, 0, &[]).await;
    operator.follow(&findings, "auth enable").await;
    found(&cluster.members[0], &[FEW, NO_BACKUP]).await;
}

#[tokio::test]
async fn an_archiver_counts_as_a_backup_and_a_learner_not_as_a_voter() {
    let ((cluster, files), archive) = (start("production-archive", vec![our_program()]).await, Archive::new());
    let member = &cluster.members[0];
    let findings = found(member, &[FEW, NO_BACKUP]).await;
    let mut command = archive.command(&advised(&findings, "archive run").replace("LOCATION", "$ARCHIVE"));
    // The advised command has this setting as a flag.
    command.env_remove("ETCDCTL_COMMAND_TIMEOUT");
    let _archiver = Process::spawn_logged(&mut command, &archive.directory.join("log")).expect("a shell");
    found(member, &[FEW]).await;

    let operator = Operator::at(member, &files, Style::Certificate);
    let url = format!("https://127.0.0.1:{}", cluster.ports.port(3));
    operator.follow(&findings.replace(" NAME ", " m2 ").replace(" URL", &format!(" {url}")), "member add").await;
    assert_mentions(&found(member, &[FEW, "not-started warning"]).await, &["it has 1 voter"]);
}

#[tokio::test]
async fn an_unfinished_rotation_is_found() {
    let (directory, ports) = (new_directory("production-rotation"), Ports::reserve());
    let (mut member, admin) =
        (Member::new("m1", our_program(), &directory, ports.port(0), 0), directory.join("c/admin"));
    let pair = Pair { certificate: admin.join("cert.pem"), key: admin.join("key.pem") };
    member.tls = Some(client_tls(admin.join("ca.pem"), &pair));
    member.flags(&[&format!("--config-file={}", directory.join("c/m1/etcd.yaml").display())]);
    let mut cluster = Cluster { directory, members: vec![member], ports };
    let page = Page::read(&cluster);
    let init = format!("etcdutl cluster init --output c m1={}", cluster.members[0].endpoint());
    page.run(&format!("{init}; . c/admin/env; etcdutl cluster rotate")).await;
    cluster.start_all();
    let findings = found(&cluster.members[0], &[FEW, NO_BACKUP, "rotation warning"]).await;
    page.run(&format!(". c/admin/env; {}", advised(&findings, "rotate --finish"))).await;
    found(&cluster.members[0], &[FEW, NO_BACKUP]).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn of_etcd_only_urls_authentication_and_quota_are_examined() {
        let etcd = testkit::etcd_3_7("etcd");
        let mut cluster = Cluster::plan_of("production-etcd", vec![etcd.clone(); 3], &[]);
        cluster.members[2].flags(&["--quota-backend-bytes=1000000000"]);
        cluster.start_all();
        cluster.leader().await;
        let expected = [
            "no-authentication critical",
            "plain-port critical",
            "unauthenticated-port critical",
            "different-settings warning",
            "not-examined note",
        ];
        found(&cluster.members[0], &expected).await;

        let (cluster, _) = start("production-etcd-secured", vec![etcd; 3]).await;
        assert_mentions(&found(&cluster.members[0], &["not-examined note"]).await, &["m1", "m2", "m3"]);
    }
}
