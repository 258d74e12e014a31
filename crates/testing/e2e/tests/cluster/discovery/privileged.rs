//! SRV records, served by dnsmasq in a network namespace.

use super::{assert_formed, assert_refused, plan};
use std::path::{Path, PathBuf};
use testkit::certificates::{authority, flags, sign};
use testkit::dns::{DOMAIN, Dns, host, service};
use testkit::{Cluster, Member, command, etcd_3_7, our_program, ours, until};

fn members(programs: Vec<PathBuf>) -> (Cluster, Dns) {
    let mut cluster = plan("srv", programs, &["--discovery-srv", DOMAIN]);
    let dns = Dns::enter(&cluster.directory);
    cluster.members.iter_mut().for_each(|member| dns.attach_to(member));
    (cluster, dns)
}

fn records(name: &str, members: &[Member]) -> Vec<String> {
    members.iter().flat_map(|member| [host(&member.name), service(name, &member.name, member.peer_port)]).collect()
}

#[tokio::test]
async fn a_mixed_cluster_forms_and_restarts_without_srv_records() {
    let (mut cluster, mut dns) = members(vec![our_program(), etcd_3_7("etcd"), our_program()]);
    let stale = [service("etcd-server-blue", "gone", 1), service("etcd-server", "m1", 1)];
    dns.serve(&[&records("etcd-server-blue", &cluster.members)[..], &stale].concat());
    cluster.members.iter_mut().for_each(|member| member.flags(&["--discovery-srv-name", "blue"]));
    cluster.start_all();
    assert_formed(&cluster).await;

    cluster.kill_all_when_durable().await;
    dns.serve(&["m1", "m2", "m3"].map(host));
    cluster.start_all();
    assert_formed(&cluster).await;
}

#[tokio::test]
async fn a_wiped_member_rejoins() {
    let (cluster, mut dns) = members(vec![our_program(); 3]);
    dns.serve(&records("etcd-server", &cluster.members));
    super::assert_rejoins(cluster).await;
}

/// Each member gives the absent one another name, which the hash chains cover.
#[tokio::test]
async fn members_agree_on_one_that_has_not_started() {
    let (mut cluster, mut dns) = members(vec![our_program(); 3]);
    dns.serve(&records("etcd-server", &cluster.members));
    cluster.members[0].start();
    cluster.members[2].start();
    cluster.leader().await;
    // Chains are compared twice a second, and only a mismatch leaves a trace.
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    cluster.start_all();
    assert_formed(&cluster).await;
    assert!(cluster.terminate_all().await.iter().all(|member| !member.log.contains("hash chains differ")));
}

#[tokio::test]
async fn search_domains_do_not_apply_to_targets() {
    let (mut cluster, mut dns) = members(vec![our_program()]);
    let stale = [service("etcd-server", "gone", 1), host(&format!("gone.{DOMAIN}"))];
    dns.serve(&[&records("etcd-server", &cluster.members)[..], &stale].concat());
    dns.configure_resolver(&format!("nameserver 127.0.0.1\nsearch {DOMAIN}\n"));
    cluster.start_all();
    assert_formed(&cluster).await;
}

#[tokio::test]
async fn the_hosts_file_resolves_names_with_a_final_dot_and_a_timeout_of_zero_is_raised() {
    let (mut cluster, mut dns) = members(vec![our_program(), etcd_3_7("etcd")]);
    let services = cluster.members.iter().map(|member| service("etcd-server", &member.name, member.peer_port));
    dns.serve(&services.collect::<Vec<_>>());
    dns.configure_hosts(&format!("127.0.0.1 m1.{DOMAIN} m2.{DOMAIN}.\n"));
    dns.configure_resolver("nameserver 127.0.0.1\noptions timeout:0\n");
    cluster.start_all();
    assert_formed(&cluster).await;
    let endpoint = format!("--endpoints=m1.{DOMAIN}.:{}", cluster.members[0].client_port);
    assert_eq!(command::succeed(dns.command(ours("etcdctl")).args([&endpoint, "put", "a", "b"]), b""), "OK\n");
}

#[tokio::test]
async fn a_member_joins_by_its_record() {
    let (mut cluster, mut dns) = members(vec![our_program(); 2]);
    dns.serve(&records("etcd-server", &cluster.members[..1]));
    cluster.members[0].start();
    cluster.leader().await;
    dns.stop();
    cluster.kill_all_when_durable().await;
    cluster.members[0].start();
    cluster.leader().await;

    dns.serve(&records("etcd-server", &cluster.members));
    cluster.members[1].flags(&["--initial-cluster-state=existing"]);
    assert_refused(&mut cluster.members[1], &[], "--discovery-srv names 2, the cluster has 1").await;
    let urls = vec![cluster.members[1].peer_url()];
    until("the member is added", async || cluster.members[0].client().member_add(urls.clone()).await.ok()).await;
    cluster.start_all();
    assert_formed(&cluster).await;
}

#[tokio::test]
async fn members_start_and_join_at_the_second_address_of_their_targets() {
    let (mut cluster, mut dns) = members(vec![our_program(); 3]);
    for member in &mut cluster.members {
        let url = format!("http://127.0.0.2:{}", member.peer_port);
        member.flags(&["--listen-peer-urls", &url, "--initial-advertise-peer-urls", &url]);
    }
    let second = ["m1", "m2", "m3"].map(|name| host(name).replace("127.0.0.1", "127.0.0.2"));
    dns.serve(&[&records("etcd-server", &cluster.members[..2])[..], &second].concat());
    cluster.members[..2].iter_mut().for_each(Member::start);
    cluster.leader().await;

    dns.serve(&[&records("etcd-server", &cluster.members)[..], &second].concat());
    let urls = vec![format!("http://127.0.0.2:{}", cluster.members[2].peer_port)];
    until("the member is added", async || cluster.members[0].client().member_add(urls.clone()).await.ok()).await;
    cluster.wait_for_membership().await;
    cluster.members[2].flags(&["--initial-cluster-state=existing"]);
    cluster.start_all();
    assert_formed(&cluster).await;
}

#[tokio::test]
async fn errors_name_their_cause() {
    let (mut cluster, mut dns) = members(vec![our_program(); 2]);
    let (all, secure) = (records("etcd-server", &cluster.members), records("etcd-server-ssl", &cluster.members));
    let member = &mut cluster.members[0];
    member.flags(&["--peer-auto-tls"]);
    dns.configure_resolver("nameserver 127.0.0.1\noptions timeout:1 attempts:1\n");
    assert_refused(member, &[], "on 127.0.0.1:53: no response").await;
    dns.configure_resolver("nameserver 127.0.0.1\n");
    dns.serve(&[]);
    assert_refused(member, &[], "lookup _etcd-server._tcp.example.test on 127.0.0.1:53: no such host").await;
    dns.serve(&all[2..]);
    assert_refused(member, &[], "cannot find local etcd member \"m1\" in SRV records").await;
    dns.serve(&[&all[..3], &[service("etcd-server", "silent", 1), format!("--server=/silent.{DOMAIN}/#")]].concat());
    assert_refused(member, &[], "start this member again when DNS answers").await;
    dns.serve(&secure);
    assert_refused(member, &[], "has scheme mismatch with expected peer").await;
    dns.serve(&[all, secure].concat());
    assert_refused(member, &[], "several SRV records point to").await;
    assert_refused(member, &["--discovery-srv=a..b"], "invalid domain name").await;
    assert_refused(member, &["--discovery-srv=", "--discovery-srv-name=x"], "without --discovery-srv").await;
    assert_refused(member, &["--initial-cluster=m1=http://m1:1"], "multiple discovery or bootstrap flags").await;
}

/// A mixed cluster with TLS between its members. `SSL_CERT_FILE` stands in for the system's roots.
fn start_with_peer_tls(names: &[&str], has_ca_file: bool) -> (Cluster, Dns) {
    let (mut cluster, mut dns) = members(vec![our_program(), etcd_3_7("etcd")]);
    dns.serve(&records("etcd-server-ssl", &cluster.members));
    let authority = authority(&cluster.directory);
    let (pair, ca) = (sign(&authority, "peer", names), authority.certificate().display().to_string());
    for member in &mut cluster.members {
        let url = format!("https://127.0.0.1:{}", member.peer_port);
        member.flags(&["--listen-peer-urls", &url, "--initial-advertise-peer-urls", &url]);
        member.arguments.extend(flags("peer-", &pair));
        match has_ca_file {
            true => member.flags(&["--peer-trusted-ca-file", &ca]),
            false => member.environment.push(("SSL_CERT_FILE".to_owned(), ca.clone())),
        }
    }
    cluster.start_all();
    (cluster, dns)
}

#[tokio::test]
async fn peer_certificates_name_the_domain_unless_there_is_a_ca_file() {
    let hosts = ["m1.example.test", "m2.example.test"];
    assert_formed(&start_with_peer_tls(&hosts, true).0).await;
    assert_formed(&start_with_peer_tls(&[DOMAIN], false).0).await;
    let (cluster, _dns) = start_with_peer_tls(&hosts, false);
    cluster.members[0].logged("not for example.test").await;
    cluster.members[1].logged("not example.test").await;
}

/// The exit code, stdout and stderr.
fn etcdctl(dns: &Dns, program: &Path, api: &str, line: &str) -> (Option<i32>, String, String) {
    let output = command::run(dns.command(program).env("ETCDCTL_API", api).args(line.split(' ')), b"");
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code(), text(output.stdout), text(output.stderr))
}

#[tokio::test]
async fn etcdctl_finds_endpoints() {
    let mut cluster = Cluster::plan("srv-etcdctl", 1, &["--enable-v2"]);
    let mut dns = Dns::enter(&cluster.directory);
    let authority = authority(&cluster.directory);
    let (member, ca) = (&mut cluster.members[0], authority.certificate().display().to_string());
    let port = member.client_port;
    member.arguments.extend(flags("", &sign(&authority, "server", &["m1.example.test", DOMAIN])));
    member.flags(&["--listen-client-urls", &format!("http://127.0.0.1:{port},https://127.0.0.1:{port}")]);
    cluster.start_all();
    cluster.leader().await;
    // The response for `many` is too long for UDP.
    let mut records: Vec<String> = (1..=60).map(|port| service("etcd-client-many", "m1", port)).collect();
    records.extend([host("m1"), service("etcd-client", "m1", port), service("etcd-client-ssl-tls", "m1", port)]);
    dns.serve(&records);
    dns.configure_resolver("nameserver 127.0.0.1\nsearch test\n");

    let (ours, theirs) = (ours("etcdctl"), etcd_3_7("etcdctl"));
    let tls = format!("-d example.test --discovery-srv-name=tls --cacert={ca}");
    for (flags, code) in [
        ("-d example.test".to_owned(), 0),
        ("-d example".to_owned(), 0),
        ("-d example.test. --discovery-srv-name=none".to_owned(), 1),
        (tls.clone(), 0),
        (format!("{tls} --insecure-discovery=false"), 0),
        (format!("-d example.test --insecure-discovery=false --endpoints=http://127.0.0.1:{port}"), 0),
    ] {
        let line = format!("{flags} --command-timeout=30s put key value");
        let [ours, mut theirs] = [&ours, &theirs].map(|program| etcdctl(&dns, program, "3", &line));
        theirs.2 =
            theirs.2.lines().filter(|line| !line.contains("ETCDCTL_API")).map(|line| format!("{line}\n")).collect();
        assert_eq!(ours.0, Some(code), "{line}: {ours:?}");
        assert_eq!(ours, theirs, "{line}");
    }
    let many =
        etcdctl(&dns, &ours, "3", "-d example.test --discovery-srv-name=many --command-timeout=1s endpoint health");
    assert!((1..=60).all(|port| many.2.contains(&format!("http://m1.example.test.:{port} is unhealthy"))), "{many:?}");
    // The search domain completes the name in DNS, but the certificate does not have the short name.
    let short = etcdctl(&dns, &ours, "3", &format!("{tls} -d example --insecure-discovery=false get key"));
    assert!(short.0 == Some(1) && short.2.contains("not for example"), "{short:?}");

    let set = etcdctl(&dns, &ours, "2", "-D example.test --insecure-discovery --no-sync set /key value");
    assert_eq!(set, (Some(0), "value\n".to_owned(), String::new()));
    let plain = etcdctl(&dns, &ours, "2", "-D example.test ls");
    assert!(plain.0 == Some(2) && plain.2.starts_with("ignoring discovered insecure endpoint"), "{plain:?}");
}
