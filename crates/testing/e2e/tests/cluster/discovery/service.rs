//! The discovery service.

use super::{assert_formed, assert_refused, plan};
use rustix::process::Signal;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use testkit::certificates::{authority, flags, sign};
use testkit::{Cluster, command, our_program, ours, put};

const SIZE: &str = "/_etcd/registry/token/_config/size";
const WAITING: &str = "waiting for peers from discovery service";

fn members_of(service: &Cluster, programs: Vec<PathBuf>) -> Cluster {
    let endpoint = service.members[0].endpoint();
    plan("discovered", programs, &["--discovery-token", "token", "--discovery-endpoints", &endpoint])
}

#[tokio::test]
async fn the_wait_outlasts_restarts_and_members_with_data_need_no_service() {
    let mut service = Cluster::start("service", 1, &[]).await;
    put(&service.members[0].client(), SIZE, "3").await;
    let mut cluster = members_of(&service, vec![our_program(); 3]);
    for member in &mut cluster.members[..2] {
        member.start();
        member.logged(WAITING).await;
    }
    cluster.members[0].signal(Signal::TERM);
    assert_eq!(cluster.members[0].ended().await.status.signal(), Some(Signal::TERM.as_raw()));
    assert!(!cluster.members[0].data.exists());

    service.crash_all();
    cluster.members[2].flags(&["--discovery-request-timeout", "1s"]);
    cluster.start_all();
    cluster.members[2].logged("retry connecting to discovery service").await;
    service.start_all();
    assert_formed(&cluster).await;

    service.crash_all();
    cluster.members[0].signal(Signal::TERM);
    cluster.members[0].ended().await;
    cluster.start_all();
    assert_formed(&cluster).await;
    cluster.members[0].logged("discovery token is ignored since cluster already initialized").await;
}

#[tokio::test]
async fn a_wiped_member_rejoins() {
    let service = Cluster::start("service", 1, &[]).await;
    put(&service.members[0].client(), SIZE, "3").await;
    super::assert_rejoins(members_of(&service, vec![our_program(); 3])).await;
}

#[tokio::test]
async fn errors_name_their_cause() {
    let service = Cluster::start("service", 1, &[]).await;
    let mut cluster = members_of(&service, vec![our_program(); 3]);
    let [first, second, third] = &mut cluster.members[..] else { unreachable!() };
    assert_refused(first, &["--auto-tls", "--peer-auto-tls"], "discovery: size key not found").await;
    for size in ["0", "-1", "three"] {
        put(&service.members[0].client(), SIZE, size).await;
        assert_refused(first, &[], &format!("discovery: size key is bad: {size:?}")).await;
    }
    put(&service.members[0].client(), SIZE, "2").await;
    assert_refused(first, &["--initial-cluster", &third.pair()], "multiple discovery or bootstrap flags").await;
    assert_refused(first, &["--initial-cluster-state=existing"], "should not be set when joining").await;
    assert_refused(first, &["--discovery-cacert=/none"], "check --discovery-cacert").await;
    // If this member registered, the next two would not both fit.
    assert_refused(third, &["--listen-peer-urls", &service.members[0].peer_url()], "--listen-peer-urls").await;
    first.start();
    first.logged(WAITING).await;
    assert_refused(second, &["--name", "m1"], "has the same name or URL").await;
    second.start();
    cluster.leader().await;
    cluster.wait_for_membership().await;

    assert_refused(&mut cluster.members[2], &[], "cluster is full: --discovery-token was already used").await;
    cluster.members[1].crash();
    std::fs::remove_dir_all(&cluster.members[1].data).unwrap();
    assert_refused(
        &mut cluster.members[1],
        &["--auto-tls", "--listen-client-urls=https://127.0.0.1:0"],
        "has already been bootstrapped",
    )
    .await;
}

#[tokio::test]
async fn the_service_may_need_tls_and_a_user() {
    forms_with_tls_and_a_user(our_program(), vec![our_program()]).await;
}

/// The first member must be Quorate.
pub async fn forms_with_tls_and_a_user(service: PathBuf, members: Vec<PathBuf>) {
    let mut service = Cluster::plan_of("service", vec![service], &["--bcrypt-cost=4"]);
    let authority = authority(&service.directory);
    let (server, pair) = (sign(&authority, "server", &["127.0.0.1"]), sign(&authority, "nobody", &[]));
    let [ca, certificate, key] =
        [authority.certificate(), pair.certificate, pair.key].map(|path| path.display().to_string());
    let url = format!("https://{}", service.members[0].endpoint());
    service.members[0].arguments.extend(flags("", &server));
    service.members[0].flags(&[
        "--listen-client-urls",
        &url,
        "--advertise-client-urls",
        &url,
        "--trusted-ca-file",
        &ca,
    ]);
    service.start_all();
    for line in [
        &format!("put {SIZE} {}", members.len()),
        "user add root:root",
        "user add joiner:hunter2",
        "role add joiner",
        "role grant-permission joiner readwrite /_etcd/registry/token/ --prefix",
        "user grant-role joiner joiner",
        "auth enable",
    ] {
        let mut etcdctl = command::new(ours("etcdctl"));
        etcdctl.args(["--endpoints", &url, "--cacert", &ca, "--cert", &certificate, "--key", &key]);
        command::succeed(etcdctl.arg("--command-timeout=50s").args(line.split(' ')), b"");
    }
    let mut cluster = members_of(&service, members);
    for member in &mut cluster.members {
        member.flags(&["--discovery-cacert", &ca, "--discovery-cert", &certificate, "--discovery-key", &key]);
        member.flags(&["--discovery-dial-timeout=30s", "--log-level=debug"]);
    }
    assert_refused(&mut cluster.members[0], &[], "user name is empty; --discovery-user").await;
    assert_refused(&mut cluster.members[0], &["--discovery-user=joiner:hunter2x"], "authentication failed").await;
    for member in &mut cluster.members {
        member.flags(&["--discovery-user=joiner", "--discovery-password=hunter2"]);
    }
    cluster.start_all();
    assert_formed(&cluster).await;
    assert!(!cluster.members[0].terminate().await.log.contains("hunter2"));
}
