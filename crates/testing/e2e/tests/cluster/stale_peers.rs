//! A member with data trusts its data: a peer that has left the cluster or is out of date does not stop it.

use crate::records::first_records;
use testkit::{Cluster, ELECTIONS, Member, http1, put_eventually, put_request};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[tokio::test]
async fn members_restart_while_a_peer_runs_as_another_cluster() {
    const MISMATCH: &str = "request sent was ignored by remote peer due to cluster ID mismatch";
    let mut cluster = Cluster::start("confused-wiped", 3, &ELECTIONS).await;
    cluster.kill_all_when_durable().await;
    let alone = &mut cluster.members[2];
    std::fs::remove_dir_all(&alone.data).unwrap();
    alone.flags(&["--initial-cluster", &alone.pair()]);
    alone.start();
    put_eventually(&cluster.client_of(&[2]), "k", "v").await;

    for number in [0, 1] {
        cluster.members[number].start();
        cluster.members[number].logged(MISMATCH).await;
    }
    for number in [0, 1] {
        put_eventually(&cluster.client_of(&[number]), "k", "v").await;
        let line = &first_records(&cluster.members[number], MISMATCH, 1).await[0];
        assert!(line["remote-peer-cluster-id"].is_string(), "{line}");
        assert_ne!(line["remote-peer-cluster-id"], line["local-member-cluster-id"]);
    }
}

/// kubeadm grows a cluster from one member. With its unchanged flags, that member derives its old ids again.
#[tokio::test]
async fn members_restart_while_the_wiped_first_member_runs_alone() {
    let mut cluster = Cluster::plan("confused-first", 3, &ELECTIONS);
    cluster.start_first(1).await;
    let client = cluster.members[0].client();
    for number in [1, 2] {
        let url = cluster.members[number].peer_url();
        let add = async || client.member_add_as_learner(vec![url.clone()]).await.ok()?.member;
        let id = testkit::until("a learner is added", add).await.id;
        let pairs: Vec<String> = cluster.members[..=number].iter().map(Member::pair).collect();
        cluster.members[number].flags(&["--initial-cluster", &pairs.join(",")]);
        cluster.members[number].start();
        testkit::until("it is promoted", async || client.member_promote(id).await.ok()).await;
    }
    put_eventually(&cluster.client_of(&[1]), "k", "v").await;
    cluster.wait_until_consistent().await;
    cluster.kill_all_when_durable().await;
    std::fs::remove_dir_all(&cluster.members[0].data).unwrap();
    cluster.members[0].start();
    put_eventually(&cluster.client_of(&[0]), "k", "v").await;
    let alone = cluster.members[0].status().await.expect("it is running");

    [1, 2].into_iter().for_each(|number| cluster.members[number].start());
    cluster.members[0].logged("they serve separate data").await;
    for number in [1, 2] {
        put_eventually(&cluster.client_of(&[number]), "k", "v").await;
    }
    let (from, cluster_id) = (cluster.id(1).await, alone.header.expect("a header").cluster_id);
    assert_eq!(chain_status(&cluster.members[0], from, cluster_id).await, 404);
    let after = cluster.members[0].status().await.expect("it is running");
    assert_eq!((after.leader, after.raft_term), (alone.leader, alone.raft_term));
    // Its history is unconfirmed, and the others prove an older one.
    let put = put_request("k", "");
    let refusal = async || cluster.members[0].client().put(put.clone()).await.err();
    assert!(testkit::until("it stops serving", refusal).await.has_message("etcdserver: corrupt cluster"));
}

/// Asks for the hash chain of a member. One that differs would raise an alarm that stops all writes.
async fn chain_status(member: &Member, from: u64, cluster_id: u64) -> u16 {
    let (from, cluster_id) = (format!("{from:x}"), format!("{cluster_id:x}"));
    let headers = [("x-server-from", &*from), ("x-etcd-cluster-id", &cluster_id), ("x-server-version", "3.7.0")];
    http1::ask(member.peer_port, http1::request("GET", "/quorate/chain", &headers, "")).await.status.into()
}

/// The peer has the same cluster id, and reports the others as removed.
#[tokio::test]
async fn a_running_quorum_outlasts_a_peer_that_forces_a_new_cluster() {
    let mut cluster = Cluster::start("confused-forced", 3, &[]).await;
    cluster.make_leader(0).await;
    cluster.wait_for_membership().await;
    let header = cluster.members[0].status().await.and_then(|status| status.header).expect("it is running");
    cluster.members[2].kill_when_durable().await;
    cluster.members[2].flags(&["--force-new-cluster"]);
    cluster.members[2].start();
    for number in [0, 1] {
        cluster.members[number].logged("but a quorum confirms that it was not").await;
        put_eventually(&cluster.client_of(&[number]), "k", "v").await;
    }
    assert_eq!(chain_status(&cluster.members[2], header.member_id, header.cluster_id).await, 410);

    // Members that return after the cluster was continued without them do not form a second one.
    cluster.members[0].crash();
    cluster.members[1].crash();
    cluster.members[0].start();
    assert!(cluster.members[0].ended().await.log.contains("--force-new-cluster by mistake"));
}

/// Responds to every request at `port` with this status, these header lines and this body.
async fn respond(port: u16, status_and_headers: &str, body: &str) -> tokio::task::JoinHandle<()> {
    let listener = tokio::net::TcpListener::bind(("127.0.0.1", port)).await.expect("the reserved port is free");
    let response =
        format!("HTTP/1.1 {status_and_headers}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            // The member may close the connection at any time.
            let _ = stream.read(&mut [0; 4096]).await;
            let _ = stream.write_all(response.as_bytes()).await;
        }
    })
}

#[tokio::test]
async fn a_member_starts_despite_an_outdated_member_list_or_another_server() {
    let mut cluster = Cluster::start("confused-outdated", 3, &[]).await;
    let header = cluster.members[0].status().await.and_then(|status| status.header).expect("it is running");
    cluster.kill_all_when_durable().await;
    // One peer still lists a predecessor at this member's URL. At the URL of the other is a server that is no member.
    let list = format!(r#"[{{"id":5,"peerURLs":["{}"],"name":"old"}}]"#, cluster.members[0].peer_url());
    let status = format!("200 OK\r\nx-etcd-cluster-id: {:x}", header.cluster_id);
    let _outdated = respond(cluster.members[1].peer_port, &status, &list).await;
    let _other = respond(cluster.members[2].peer_port, "410 Gone", "").await;
    cluster.members[0].flags(&crate::SHORT);
    cluster.members[0].start();
    cluster.members[0].logged("http status 410").await;
    assert!(!cluster.members[0].terminate().await.log.contains("permanently removed"));
}
