//! Wildcard addresses and the two address families, in a network namespace that has only loopback.

use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use testkit::certificates::{authority, flags, sign};
use testkit::dns::Dns;
use testkit::{Cluster, Member, command, etcd_3_7, http1, our_program, until, without_ipv6};

/// The namespace has no other listeners.
const METRICS_PORT: u16 = 2381;
const PROXY_PORT: u16 = 2382;

/// A member that listens on `host`. `setting` is set to 1, below `net.ipv6` of the namespace.
fn plan(program: PathBuf, host: &str, setting: Option<&str>) -> (Cluster, Dns) {
    let mut cluster = Cluster::plan("wildcard", 1, &[]);
    let namespace = Dns::enter(&cluster.directory);
    if let Some(setting) = setting {
        command::succeed(namespace.command("tee").arg(format!("/proc/sys/net/ipv6/{setting}")), b"1");
    }
    let member = &mut cluster.members[0];
    member.program = program;
    for (kind, port) in ["client", "peer", "metrics"].into_iter().zip(ports(member)) {
        member.flags(&[&format!("--listen-{kind}-urls=http://{host}:{port}")]);
    }
    (cluster, namespace)
}

fn ports(member: &Member) -> [u16; 3] {
    [member.client_port, member.peer_port, METRICS_PORT]
}

/// Waits until the port accepts IPv4, and returns whether it accepts IPv6.
async fn is_dual_stack(port: u16) -> bool {
    until("the port is open", async || TcpStream::connect(("127.0.0.1", port)).ok()).await;
    TcpStream::connect(("::1", port)).is_ok()
}

#[tokio::test]
async fn a_wildcard_accepts_both_families_on_every_port_as_in_etcd() {
    for program in [our_program(), etcd_3_7("etcd")] {
        for (host, setting) in [("0.0.0.0", None), ("0.0.0.0", Some("bindv6only")), ("[::]", Some("bindv6only"))] {
            let (mut cluster, _namespace) = plan(program.clone(), host, setting);
            cluster.start_all();
            for port in ports(&cluster.members[0]) {
                assert!(is_dual_stack(port).await, "{program:?} {host}:{port} {setting:?}");
            }
            for kind in ["gateway", "grpc-proxy"] {
                let endpoints = [cluster.members[0].endpoint()];
                let mut proxy = Member::proxy(kind, program.clone(), &cluster.directory, PROXY_PORT, &endpoints);
                proxy.flags(&[&format!("--listen-addr={host}:{PROXY_PORT}")]);
                proxy.start();
                assert!(is_dual_stack(PROXY_PORT).await, "{program:?} {kind} {host} {setting:?}");
            }
        }
    }
}

#[tokio::test]
async fn a_host_without_ipv6_is_served_over_ipv4() {
    for setting in [Some("conf/all/disable_ipv6"), None] {
        let (mut cluster, _namespace) = plan(our_program(), "0.0.0.0", setting);
        let member = &mut cluster.members[0];
        match setting {
            Some(_) => member.start(),
            None => without_ipv6(|| member.start()),
        }
        cluster.leader().await;
        for port in ports(&cluster.members[0]) {
            assert!(!is_dual_stack(port).await, "{port} {setting:?}");
        }
    }
}

#[tokio::test]
async fn another_url_or_program_may_have_the_port_in_ipv6() {
    let (mut cluster, _namespace) = plan(our_program(), "0.0.0.0", None);
    let port = cluster.members[0].client_port;
    cluster.members[0].flags(&[&format!("--listen-client-urls=http://0.0.0.0:{port},http://[::1]:{port}")]);
    let _other = TcpListener::bind(("::1", METRICS_PORT)).unwrap();
    cluster.start_all();
    cluster.leader().await;
    assert!(is_dual_stack(port).await);
    assert_eq!(http1::get(METRICS_PORT, "/metrics").await.status, 200);
    assert_eq!(cluster.members[0].terminate().await.log.matches("cannot listen on both IPv4 and IPv6").count(), 1);
}

#[tokio::test]
async fn the_log_names_an_ipv4_client_by_its_ipv4_address() {
    let (mut cluster, _namespace) = plan(our_program(), "0.0.0.0", None);
    let pair = sign(&authority(&cluster.directory), "member", &["localhost"]);
    cluster.members[0].arguments.extend(flags("", &pair));
    cluster.members[0].flags(&[&format!("--listen-metrics-urls=https://0.0.0.0:{METRICS_PORT}")]);
    cluster.start_all();
    cluster.leader().await;
    let _rejected = http1::try_get(METRICS_PORT, "/metrics").await;
    cluster.members[0].logged("\"remote-addr\":\"127.0.0.1:").await;
}
