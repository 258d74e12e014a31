//! Both proxies find their endpoints in SRV records, served by dnsmasq in a network namespace.

use super::{launch, put};
use testkit::dns::{DOMAIN, Dns, host, service};
use testkit::{Cluster, Member, our_program};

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
            assert!(!proxy.ended().await.success() && proxy.output().contains(cause), "{}", proxy.output());
        }
        let proxy = launch(plan(), &["--insecure-discovery"]).await;
        assert!(put(&proxy.client(), "key", command).await > 1);
    }
}
