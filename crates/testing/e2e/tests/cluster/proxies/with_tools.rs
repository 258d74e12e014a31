//! HAProxy in its HTTP/2 mode: in front of a member, and on both sides of the gRPC proxy.

use super::*;
use proto::etcdserverpb::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use testkit::certificates::unverified_tls;
use testkit::{certificates, command, manual, put};

/// Starts HAProxy in place of a member. It ends a stream that is `idle` for this time, and logs its path.
async fn haproxy(cluster: &Cluster, to: &Member, options: &str, idle: &str) -> Member {
    manual::require("haproxy", "haproxy");
    let mut balancer = Member::new("haproxy", "haproxy".into(), &cluster.directory, cluster.ports.port(8), 0);
    let (file, from, to) = (cluster.directory.join("haproxy.cfg"), balancer.endpoint(), to.endpoint());
    let text = format!(
        "global
            maxconn 400
        listen etcd
            mode http
            log stdout format raw daemon
            option httplog
            timeout connect 60s
            timeout client {idle}
            timeout server {idle}
            bind {from} proto h2
            server only {to} {options}\n"
    );
    std::fs::write(&file, text).expect("the directory can be written");
    balancer.flags(&["-db", "-f", &file.to_string_lossy()]);
    balancer.start();
    until("HAProxy listens", async || {
        assert_eq!(balancer.describe_exit(), None);
        http1::connect(balancer.client_port).await.ok()
    })
    .await;
    balancer
}

/// Waits until a running program has printed a text this many times.
async fn prints(program: &mut Member, text: &str, count: usize) {
    program.log.lines(text, count).await;
    assert_eq!(program.describe_exit(), None);
}

#[tokio::test]
async fn commands_resume_their_idle_streams() {
    let cluster = Cluster::start("haproxy-idle", 1, &[]).await;
    let (member, direct) = (&cluster.members[0], cluster.client());
    let mut balancer = haproxy(&cluster, member, "proto h2", "2s").await;
    let id = direct.lease_grant(LeaseGrantRequest { ttl: 15, id: 0 }).await.expect("a lease").id;
    put(&direct, "l/holder", "").await;
    let etcdctl = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        let mut program = Member::new(words[0], testkit::ours("etcdctl"), &cluster.directory, 0, 0);
        program.flags(&[&["--endpoints", &balancer.endpoint()], &words[..]].concat());
        program.start();
        program
    };
    let mut renewals = etcdctl(&format!("lease keep-alive {id:x}"));
    let _mirror = etcdctl(&format!("make-mirror --prefix e/ --dest-prefix copy/ {}", member.endpoint()));
    let [mut watch, mut elect, mut lock] = ["watch e/k --rev 1", "elect -l e", "lock l --ttl 15"].map(etcdctl);
    put(&direct, "e/k", "early").await;
    prints(&mut watch, "early", 1).await;
    prints(&mut elect, "early", 1).await;
    prints(&mut renewals, "keepalived", 2).await;
    prints(&mut balancer, path::WATCH, 8).await;

    put(&direct, "e/k", "value").await;
    let holder = proto::etcdserverpb::DeleteRangeRequest { key: "l/holder".into(), ..Default::default() };
    direct.delete(holder).await.expect("a deletion");
    prints(&mut watch, "value", 1).await;
    prints(&mut elect, "value", 1).await;
    assert_eq!(watch.terminate().await.log, "PUT\ne/k\nearly\nPUT\ne/k\nvalue\n");
    assert_eq!(elect.terminate().await.log, "e/k\nearly\ne/k\nvalue\n");
    prints(&mut lock, "l/", 1).await;
    until("the value is mirrored", async || (value(&direct, "copy/k").await == "value").then_some(())).await;
}

#[tokio::test]
async fn the_filler_frames_of_a_slow_download_are_accepted() {
    let cluster = Cluster::start("haproxy-download", 1, &[]).await;
    timed::download_slowly(&haproxy(&cluster, &cluster.members[0], "proto h2", "60s").await).await;
}

/// HAProxy allows 100 streams on a connection.
#[tokio::test]
async fn many_streams_of_the_proxy_outlast_idle_timeouts_and_a_restart() {
    const STREAMS: usize = 130;
    let mut cluster = Cluster::start("haproxy-streams", 1, &[]).await;
    let mut balancer = haproxy(&cluster, &cluster.members[0], "proto h2 check inter 100ms", "2s").await;
    let proxy = proxy_for(&cluster, balancer.endpoint()).await;
    let renewal = LeaseKeepAliveRequest { id: lease(&cluster.client()).await };
    let (mut events, _) = watch(&proxy, &[], create("k")).await;
    let open = |_| Stream::<_, LeaseKeepAliveResponse>::open(&proxy, path::LEASE_KEEP_ALIVE, &[], renewal);
    let mut streams = futures_util::future::join_all((0..STREAMS).map(open)).await;
    for stream in &mut streams {
        assert_eq!(stream.next().await.ttl, 600);
    }
    prints(&mut balancer, path::LEASE_KEEP_ALIVE, STREAMS).await;

    cluster.crash_all();
    streams.iter().for_each(|stream| stream.send(renewal));
    prints(&mut balancer, " 503 ", STREAMS).await;
    cluster.start_all();
    for stream in &mut streams {
        assert_eq!(stream.next().await.ttl, 600);
    }
    let revision = put(&cluster.client(), "k", "").await;
    assert_eq!(revisions_until(&mut events, revision).await, [revision]);
}

#[tokio::test]
async fn a_client_that_offers_both_protocols_gets_grpc_and_pages() {
    manual::require("curl", "curl");
    let mut cluster = Cluster::plan("haproxy-alpn", 1, &[]);
    let pair = certificates::sign(&certificates::authority(&cluster.directory), "server", &["127.0.0.1"]);
    let [certificate, key] = certificates::flags("", &pair);
    let urls = [0, 2, 6, 7].map(|number| format!("https://127.0.0.1:{}", cluster.ports.port(number)));
    let member = &mut cluster.members[0];
    member.flags(&[&certificate, &key, "--listen-client-urls", &urls[0], "--listen-metrics-urls", &urls[1]]);
    member.tls = Some(unverified_tls());
    member.start();
    cluster.leader().await;
    let proxy =
        grpc_proxy(&cluster, &[&certificate, &key, "--insecure-skip-tls-verify", "--metrics-addr", &urls[3]]).await;

    for server in [&cluster.members[0], &proxy] {
        let balancer = haproxy(&cluster, server, "ssl verify none alpn h2,http/1.1", "60s").await;
        let (mut stream, _) = watch(&balancer, &[], create("k")).await;
        let revision = put(&balancer.client(), "k", "").await;
        assert_eq!(revisions_until(&mut stream, revision).await, [revision]);
    }
    for url in urls {
        for (flag, expected) in [("--http2", "has_leader 1"), ("--http1.1", "has_leader 1"), ("--head", " 200")] {
            let arguments = ["-sSk", "--noproxy", "*", flag, &format!("{url}/metrics")];
            assert!(command::succeed(command::new("curl").args(arguments), b"").contains(expected), "{arguments:?}");
        }
    }
}
