//! A cluster with mutual TLS loses its leader, catches members up, and is restored. It serves both API versions.

use quorate_client::Config;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use testkit::certificates::{Certificates, client_tls};
use testkit::load::{self, Acknowledged, Load};
use testkit::{Cluster, Member, Ports, command};
use tokio::sync::Mutex;

const PREFIX: &str = "load";

/// One cluster runs at a time. On a busy machine, the TLS handshakes of 15 unoptimised members take seconds each.
static TURN: Mutex<()> = Mutex::const_new(());

#[tokio::test]
async fn three_members_keep_every_write() {
    keep_every_write(3).await;
}

#[tokio::test]
async fn five_members_keep_every_write() {
    keep_every_write(5).await;
}

#[tokio::test]
async fn seven_members_keep_every_write() {
    keep_every_write(7).await;
}

async fn keep_every_write(size: usize) {
    let _turn = TURN.lock().await;

    let mut cluster = plan(size);
    cluster.start_all();
    let leader = cluster.leader().await;
    let load = start_load(&cluster);
    load.wait_for_writes(20).await;

    // The cluster loses as many members as it can, beginning with its leader.
    for offset in 0..size / 2 {
        cluster.members[(leader + offset) % size].crash();
    }
    load.wait_for_writes(50).await;
    let acknowledged = load.stop().await;

    let survivor = &cluster.members[cluster.leader().await];
    assert_eq!(etcdctl(survivor, &["put", "name", "joe"]), "OK\n");
    assert_eq!(etcdctl_v2(survivor, &["set", "/name", "ann"]), "ann\n");

    cluster.start_all();
    expect_on_every_member(&cluster, &acknowledged).await;

    // The snapshot comes from a member that had to catch up.
    let snapshot = cluster.directory.join("backup.db");
    etcdctl(&cluster.members[leader], &["snapshot", "save", &snapshot.to_string_lossy()]);
    etcdctl(&cluster.members[leader], &["put", "name", "after the snapshot"]);
    cluster.crash_all();

    let mut restored = plan(size);
    restore(&restored, &snapshot);
    restored.start_all();
    expect_on_every_member(&restored, &acknowledged).await;
}

fn plan(size: usize) -> Cluster {
    let directory = testkit::new_directory("lifecycle");
    let ports = Ports::reserve();
    let files = Certificates::make(&directory);
    let tls = client_tls(&files.authority, &files.good);

    let mut members = Member::initial_members(vec![testkit::our_program(); size], &directory, &ports, Some(&tls));
    for member in &mut members {
        member.disable_syncs();
        member.add_mutual_tls_flags(&files.authority, &files.member);
        member.flags(&testkit::STABLE);
        member.flags(&[testkit::v2::ENABLE]);
    }
    Cluster { directory, members, ports }
}

fn start_load(cluster: &Cluster) -> Load {
    let mut config = Config::to(cluster.members.iter().map(Member::endpoint));
    config.tls = cluster.members[0].tls.clone();
    Load::paced(config, PREFIX, 2, Duration::from_millis(5))
}

fn restore(cluster: &Cluster, snapshot: &Path) {
    let pairs: Vec<String> = cluster.members.iter().map(Member::pair).collect();
    for member in &cluster.members {
        let mut etcdutl = command::new(testkit::ours("etcdutl"));
        etcdutl.args(["snapshot", "restore"]).arg(snapshot).arg("--data-dir").arg(&member.data);
        etcdutl.args(["--name", &member.name, "--initial-cluster", &pairs.join(",")]);
        etcdutl.args(["--initial-advertise-peer-urls", &member.peer_url()]);
        command::succeed(&mut etcdutl, b"");
    }
}

async fn expect_on_every_member(cluster: &Cluster, acknowledged: &Acknowledged) {
    cluster.leader().await;
    cluster.wait_until_consistent().await;

    for member in &cluster.members {
        load::expect_all(&member.client(), PREFIX, acknowledged).await;
        assert_eq!(etcdctl(member, &["get", "name"]), "name\njoe\n");
        assert_eq!(etcdctl_v2(member, &["get", "/name"]), "ann\n");
    }
}

fn etcdctl(member: &Member, arguments: &[&str]) -> String {
    let mut etcdctl = etcdctl_for(member, ["--cacert", "--cert", "--key"]);
    etcdctl.args(["--dial-timeout=30s", "--command-timeout=30s"]);
    command::succeed(etcdctl.args(arguments), b"")
}

fn etcdctl_v2(member: &Member, arguments: &[&str]) -> String {
    let mut etcdctl = etcdctl_for(member, ["--ca-file", "--cert-file", "--key-file"]);
    etcdctl.env("ETCDCTL_API", "2").args(["--no-sync", "--timeout=30s", "--total-timeout=30s"]);
    command::succeed(etcdctl.args(arguments), b"")
}

/// `etcdctl` for one member. Each API version has its own flags for the TLS files.
fn etcdctl_for(member: &Member, [authority, certificate, key]: [&str; 3]) -> Command {
    let tls = member.tls.as_ref().expect("the member uses TLS");
    let pair = tls.pair.as_ref().expect("a client certificate");

    let mut etcdctl = command::new(testkit::ours("etcdctl"));
    etcdctl.args(["--endpoints", &member.client_url()]);
    etcdctl.arg(authority).arg(tls.authorities.as_ref().expect("an authority"));
    etcdctl.arg(certificate).arg(&pair.certificate).arg(key).arg(&pair.key);
    etcdctl
}
