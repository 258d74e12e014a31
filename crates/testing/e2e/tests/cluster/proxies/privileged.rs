//! Proxies and clients find their endpoints, with dnsmasq in a network namespace.

use super::launch;
use testkit::dns::{DOMAIN, Dns, host, service};
use testkit::{Cluster, Member, command, our_program, put};

#[tokio::test]
async fn proxies_find_endpoints_in_srv_records() {
    let mut cluster = Cluster::plan("srv-proxies", 1, &[]);
    let mut dns = Dns::enter(&cluster.directory);
    cluster.start_all();
    cluster.leader().await;
    // The first record names a member that is down.
    let records = [1, cluster.members[0].client_port].map(|port| service("etcd-client", "m1", port));
    dns.serve(&[&records[..], &[host("m1")]].concat());
    for (command, number) in [("gateway", 6), ("grpc-proxy", 7)] {
        let plan = || {
            let mut proxy = Member::proxy(command, our_program(), &cluster.directory, cluster.ports.port(number), &[]);
            proxy.flags(&["--discovery-srv", DOMAIN]);
            dns.attach_to(&mut proxy);
            proxy
        };
        for (flag, cause) in [
            ("--discovery-srv-name=none", "lookup _etcd-client-none._tcp.example.test on 127.0.0.1:53: no such host"),
            ("--insecure-discovery=false", "have none with TLS; add --insecure-discovery"),
        ] {
            let mut proxy = plan();
            proxy.flags(&[flag]);
            proxy.start();
            let stopped = proxy.ended().await;
            assert!(!stopped.status.success() && stopped.log.contains(cause), "{}", stopped.log);
        }
        let proxy = launch(plan(), &["--insecure-discovery"]).await;
        assert!(put(&proxy.client(), "key", command).await > 1);
    }
}

#[tokio::test]
async fn etcdctl_reaches_the_same_endpoints_as_that_of_etcd() {
    let mut cluster = Cluster::plan("dial", 1, &[]);
    let mut dns = Dns::enter(&cluster.directory);
    command::succeed(dns.command("ip").args(["address", "add", "fe80::1/64", "dev", "lo", "nodad"]), b"");
    let (port, port6) = (cluster.ports.port(0), cluster.ports.port(2));
    let urls = format!("http://127.0.0.1:{port},http://127.0.0.200:{port},http://[::]:{port6}");
    cluster.members[0].flags(&["--listen-client-urls", &urls]);
    cluster.start_all();
    cluster.leader().await;
    // A listener with a full backlog drops further connection requests.
    let (full, address) = (tokio::net::TcpSocket::new_v4().expect("a socket"), ([127, 0, 0, 3], port).into());
    full.bind(address).expect("a free address");
    let _full = (full.listen(0).expect("a listener"), std::net::TcpStream::connect(address).expect("a connection"));
    let records = [("refusing", 2), ("refusing", 200), ("silent", 3), ("silent", 200)];
    dns.serve(&records.map(|(name, last)| format!("--host-record={name}.{DOMAIN},127.0.0.{last}")));

    let hosts =
        ["refusing.example.test", "silent.example.test", "0.0.0.0", "", "http://", "[::]", "[::ffff:127.0.0.1]"];
    let hosts6 = ["[::1]", "http://[::1]", "[::]", "http://[fe80::1%25lo]"];
    let endpoints = hosts.map(|host| (host, port)).into_iter().chain(hosts6.map(|host| (host, port6)));
    for (host, port) in endpoints {
        let arguments = ["--endpoints", &format!("{host}:{port}"), "--command-timeout=30s", "get", "k"];
        command::succeed(dns.command(testkit::ours("etcdctl")).args(arguments), b"");
        // Go waits 10 seconds for the first address.
        if !host.starts_with("silent") {
            command::succeed(dns.command(testkit::etcd_3_7("etcdctl")).args(arguments), b"");
        }
    }
}
