//! The checks that a member makes before it joins a cluster, tested against a mock member.

use bytes::Bytes;
use http::Response;
use http_body_util::Full;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use testkit::Cluster;
use tokio::net::TcpListener;

/// Answers every request with this list of members.
async fn serve_members(listener: TcpListener, members: String) {
    let members = Bytes::from(members);
    while let Ok((stream, _)) = listener.accept().await {
        let members = members.clone();
        let respond = service_fn(move |_| {
            std::future::ready(Response::builder().header("x-etcd-cluster-id", "c1").body(Full::new(members.clone())))
        });
        tokio::spawn(Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), respond));
    }
}

/// Answers `/version` with this page and all else with an empty list, and sends the path of each request.
async fn serve_version(listener: TcpListener, page: String, paths: std::sync::mpsc::Sender<String>) {
    while let Ok((stream, _)) = listener.accept().await {
        let (page, paths) = (page.clone(), paths.clone());
        let respond = service_fn(move |request: http::Request<_>| {
            let path = request.uri().path();
            paths.send(path.to_owned()).expect("the test is running");
            let body = Bytes::from(if path == "/version" { page.clone() } else { "[]".to_owned() });
            std::future::ready(Response::builder().header("x-etcd-cluster-id", "c1").body(Full::new(body)))
        });
        tokio::spawn(Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), respond));
    }
}

#[tokio::test]
async fn a_cluster_of_etcd_3_4_is_not_joined() {
    for (state, server, version, reason) in [
        ("existing", "3.4.23", "3.4.0", "runs etcd 3.4.23"),
        ("existing", "3.5.33", "3.4.0", "has the cluster version 3.4.0"),
        ("new", "3.4.23", "not_decided", "runs etcd 3.4.23"),
    ] {
        let mut cluster = Cluster::plan("etcd-3.4", 2, &["--initial-cluster-state", state]);
        let listener =
            TcpListener::bind(("127.0.0.1", cluster.members[0].peer_port)).await.expect("the reserved port is free");
        let page = format!(r#"{{"etcdserver":"{server}","etcdcluster":"{version}"}}"#);
        let (sender, paths) = std::sync::mpsc::channel();
        let mock = tokio::spawn(serve_version(listener, page, sender));

        let member = &mut cluster.members[1];
        member.start();
        let stopped = member.ended().await;
        assert_eq!(stopped.status.code(), Some(1));
        let last = stopped.tail(1);
        assert!(last.contains(reason) && last.contains("upgrade all members to etcd 3.5 first"), "{last}");
        assert!(!member.data.exists(), "something was written");
        assert!(paths.try_iter().all(|path| path == "/version" || path == "/members"));
        mock.abort();
    }
}

/// With a different limit, the member would refuse changes that the others apply, and compute different quorums.
#[tokio::test]
async fn a_cluster_with_more_learners_than_the_limit_is_not_joined() {
    let mut cluster = Cluster::plan("too-many-learners", 3, &["--initial-cluster-state", "existing"]);
    let members: Vec<String> = (cluster.members.iter().enumerate())
        .map(|(at, member)| {
            format!(r#"{{"id":{},"peerURLs":["{}"],"isLearner":{}}}"#, at + 1, member.peer_url(), at > 0)
        })
        .collect();
    let listener =
        TcpListener::bind(("127.0.0.1", cluster.members[0].peer_port)).await.expect("the reserved port is free");
    let mock = tokio::spawn(serve_members(listener, format!("[{}]", members.join(","))));

    let member = &mut cluster.members[1];
    member.start();
    let stopped = member.ended().await;
    assert_eq!(stopped.status.code(), Some(1));
    let output = stopped.log;
    let last = output.lines().next_back().expect("a reason");
    for fragment in ["membership: too many learner members in cluster", "it has 2", "--max-learners is 1"] {
        assert!(last.contains(fragment), "{fragment:?} is not in {last}");
    }
    assert!(!member.data.exists(), "something was written");
    member.flags(&["--max-learners", "2"]);
    member.start();
    member.logged("starting an etcd server").await;
    mock.abort();
}

#[tokio::test]
async fn a_peer_with_an_outdated_member_list_does_not_prevent_joining() {
    let mut cluster = Cluster::plan("outdated-list", 3, &["--initial-cluster-state", "existing"]);
    let members: Vec<String> = (cluster.members.iter().enumerate())
        .map(|(at, member)| format!(r#"{{"id":{},"peerURLs":["{}"]}}"#, at + 1, member.peer_url()))
        .collect();
    // Only the second peer has applied the addition of the third member.
    let mut mocks = tokio::task::JoinSet::new();
    for (peer, known) in cluster.members.iter().zip([2, 3]) {
        let listener = TcpListener::bind(("127.0.0.1", peer.peer_port)).await.expect("the reserved port is free");
        mocks.spawn(serve_members(listener, format!("[{}]", members[..known].join(","))));
    }

    let member = &mut cluster.members[2];
    member.start();
    member.logged(r#""local-member-id":"3""#).await;
}

#[tokio::test]
async fn a_peer_that_still_lists_the_replaced_member_does_not_prevent_joining() {
    let mut cluster = Cluster::plan("replaced-in-list", 3, &["--initial-cluster-state", "existing"]);
    let entry = |at: usize, fields: &str| format!(r#"{{{fields},"peerURLs":["{}"]}}"#, cluster.members[at].peer_url());
    let others = [entry(0, r#""id":1"#), entry(1, r#""id":2"#)].join(",");
    let replaced = entry(2, &format!(r#""id":3,"name":"m3","clientURLs":["{}"]"#, cluster.members[2].client_url()));
    // Only the second peer has applied the replacement.
    let mut mocks = tokio::task::JoinSet::new();
    for (peer, third) in cluster.members.iter().zip([replaced, entry(2, r#""id":4"#)]) {
        let listener = TcpListener::bind(("127.0.0.1", peer.peer_port)).await.expect("the reserved port is free");
        mocks.spawn(serve_members(listener, format!("[{others},{third}]")));
    }

    let member = &mut cluster.members[2];
    member.start();
    member.logged(r#""local-member-id":"4""#).await;
}
