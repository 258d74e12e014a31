//! Quorate and etcd members in one cluster, with peer TLS.

use std::path::PathBuf;
use testkit::certificates::Certificates;
use testkit::{Cluster, Scratch, appears, etcd_3_5, etcd_3_7, our_program, put_request};

/// On a busy machine, the TLS handshakes of etcd 3.5.1 exceed the dial timeout, and each new attempt adds to its load.
/// Rare heartbeats cause fewer attempts.
const TIMING: [&str; 4] = ["--heartbeat-interval", "1000", "--election-timeout", "5000"];

/// Turns all peer URLs into `https`.
fn secure(cluster: &mut Cluster, flags: &[&str]) {
    let ports: Vec<u16> = cluster.members.iter().map(|member| member.peer_port).collect();
    for member in &mut cluster.members {
        for argument in &mut member.arguments {
            for port in &ports {
                *argument = argument.replace(&format!("http://127.0.0.1:{port}"), &format!("https://127.0.0.1:{port}"));
            }
        }
        member.flags(flags);
    }
}

/// A put through any member reaches all members, even after a leader change, and they end up with the same data.
async fn works(mut cluster: Cluster) {
    cluster.start_all();
    cluster.leader().await;
    for round in 0..2 {
        if round == 1 {
            let leader = cluster.leader().await;
            cluster.members[leader].crash();
            cluster.leader().await;
            cluster.members[leader].start();
            cluster.leader().await;
        }
        for number in 0..cluster.members.len() {
            let key = format!("round {round} through {number}");
            let put = put_request(&key, vec![7; 100_000]);
            cluster.members[number].client().put(put).await.expect("a put");
            for member in &cluster.members {
                appears(&member.client(), &key).await;
            }
        }
    }
    cluster.wait_until_consistent().await;
}

async fn with(title: &str, theirs: PathBuf) {
    let directory = Scratch::new(title);
    let certificates = Certificates::make(&directory);
    let file = |path: &PathBuf| path.display().to_string();
    let (certificate, key) = (file(&certificates.member.certificate), file(&certificates.member.key));
    let authority = file(&certificates.authority);
    let given = [
        "--peer-cert-file",
        &certificate,
        "--peer-key-file",
        &key,
        "--peer-trusted-ca-file",
        &authority,
        "--peer-client-cert-auth",
        "--peer-cert-allowed-cn",
        "friend",
    ];
    for (name, flags) in [("given", &given[..]), ("generated", &["--peer-auto-tls"])] {
        let mut cluster =
            Cluster::plan_of(&format!("{title}-{name}"), vec![our_program(), theirs.clone(), our_program()], &TIMING);
        secure(&mut cluster, flags);
        works(cluster).await;
    }
}

#[tokio::test]
async fn members_of_etcd_3_5_take_part() {
    with("secured-mixed-3-5", etcd_3_5("etcd")).await;
}

#[tokio::test]
async fn members_of_etcd_3_7_take_part() {
    with("secured-mixed-3-7", etcd_3_7("etcd")).await;
}
