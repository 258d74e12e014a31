//! Peer connections over TLS and unix sockets.

use crate::caller::{get, handshake, socket_directory, tcp};
use testkit::certificates::{authority, flags, sign};
use testkit::{Cluster, Member, put_request};

/// Sets the peer URLs of all members.
fn set_peer_urls(cluster: &mut Cluster, url: impl Fn(&Member) -> String) {
    let urls: Vec<String> = cluster.members.iter().map(url).collect();
    let pairs = cluster.members.iter().zip(&urls).map(|(member, url)| format!("{}={url}", member.name));
    let pairs = pairs.collect::<Vec<_>>().join(",");
    for (member, url) in cluster.members.iter_mut().zip(&urls) {
        member.flags(&["--initial-cluster", &pairs, "--listen-peer-urls", url, "--initial-advertise-peer-urls", url]);
    }
}

#[tokio::test]
async fn three_members_form_a_cluster_over_tls() {
    let mut cluster = Cluster::plan("secure-peers", 3, &[]);
    let authority = authority(&cluster.directory);
    let pair = sign(&authority, "member", &["localhost", "127.0.0.1"]);
    let trusted = format!("--peer-trusted-ca-file={}", authority.certificate().display());
    for member in &mut cluster.members {
        member.arguments.extend(flags("peer-", &pair));
        member.flags(&["--peer-client-cert-auth", &trusted]);
    }
    set_peer_urls(&mut cluster, |member| format!("https://127.0.0.1:{}", member.peer_port));
    cluster.start_all();
    cluster.leader().await;
    let put = put_request("key", "");
    cluster.client().put(put).await.expect("a majority has the write");
    cluster.wait_until_consistent().await;
    let port = cluster.members[0].peer_port;
    let asked = handshake(tcp(port).await, &["h2", "http/1.1"], Some(&pair)).await.expect("a handshake");
    assert!(get(asked, "/version").await.contains("etcdcluster"));
}

#[tokio::test]
async fn members_form_a_cluster_over_unix_sockets() {
    for scheme in ["unix", "unixs"] {
        let mut cluster = Cluster::plan("peer-sockets", 3, &["--peer-auto-tls"]);
        let sockets = socket_directory();
        let directory = sockets.path().display();
        set_peer_urls(&mut cluster, |member| format!("{scheme}://{directory}/{}.sock", member.name));
        cluster.start_all();
        cluster.leader().await;
        let put = put_request("key", "");
        cluster.client().put(put).await.expect("a majority has the write");
        cluster.wait_until_consistent().await;
    }
}

#[tokio::test]
async fn a_refused_peer_is_logged_in_etcds_words_on_both_sides() {
    let mut cluster = Cluster::plan("refused-peer", 2, &["--peer-cert-allowed-cn=m1"]);
    let authority = authority(&cluster.directory);
    for member in &mut cluster.members {
        member.arguments.extend(flags("peer-", &sign(&authority, &member.name, &["127.0.0.1"])));
        member.flags(&[&format!("--peer-trusted-ca-file={}", authority.certificate().display())]);
    }
    set_peer_urls(&mut cluster, |member| format!("https://127.0.0.1:{}", member.peer_port));
    cluster.start_all();
    let words = ["client certificate authentication failed", "remote error: tls: bad certificate"];
    for (member, words) in cluster.members.iter().zip(words) {
        let has_words = |line: &str| {
            let record = serde_json::from_str::<serde_json::Value>(line).unwrap_or_default();
            record["error"].as_str().is_some_and(|error| error.contains(words))
        };
        member.log.line_where(words, has_words).await;
    }
}
