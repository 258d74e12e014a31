//! Tests against a mock DNS server on loopback.

use super::*;
use domain::base::iana::{Rcode, Rtype};
use domain::base::{Message, MessageBuilder};
use domain::rdata::{A, Aaaa, Ptr};
use domain::resolv::stub::conf::{ServerConf, Transport};
use tokio::net::UdpSocket;

/// Starts a DNS server with these records, each a name and its data.
async fn serve(records: &'static [(&'static str, &'static str)]) -> ResolvConf {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut bytes = [0; 1500];
        loop {
            let (length, client) = socket.recv_from(&mut bytes).await.unwrap();
            let answer = answer(&Message::from_octets(&bytes[..length]).unwrap(), records);
            socket.send_to(&answer, client).await.unwrap();
        }
    });
    let mut servers = ResolvConf::new();
    servers.servers.push(ServerConf::new(address, Transport::UdpTcp));
    servers.options.timeout = testkit::TIMEOUT;
    servers.options.search = "test".parse::<Name<_>>().unwrap().into();
    servers
}

fn answer(query: &Message<&[u8]>, records: &[(&str, &str)]) -> Vec<u8> {
    let question = query.sole_question().unwrap();
    let name = question.qname().to_string();
    let found: Vec<&str> = records.iter().filter(|(known, _)| *known == name).map(|(_, data)| *data).collect();
    let code = if found.is_empty() { Rcode::NXDOMAIN } else { Rcode::NOERROR };
    let mut answer = MessageBuilder::new_vec().start_answer(query, code).unwrap();
    for data in found {
        match (question.qtype(), data.parse::<IpAddr>()) {
            (Rtype::PTR, Err(_)) => {
                answer.push((question.qname(), 60, Ptr::new(data.parse::<Name<Vec<u8>>>().unwrap()))).unwrap();
            }
            (Rtype::A, Ok(IpAddr::V4(address))) => answer.push((question.qname(), 60, A::new(address))).unwrap(),
            (Rtype::AAAA, Ok(IpAddr::V6(address))) => answer.push((question.qname(), 60, Aaaa::new(address))).unwrap(),
            _ => {}
        }
    }
    answer.finish()
}

async fn check_address(names: &Names, address: &str, allowed: &[&str]) -> Result<(), String> {
    let allowed: Vec<String> = allowed.iter().map(|name| (*name).to_owned()).collect();
    names.check_address(address.parse().unwrap(), &allowed).await
}

/// As with the certificates of Bitnami's chart, where the service gives each pod several names.
#[tokio::test]
async fn any_name_of_an_address_may_match_including_wildcards() {
    let records = &[
        ("7.0.0.10.in-addr.arpa", "10-0-0-7.etcd.ns.svc.cluster.local"),
        ("7.0.0.10.in-addr.arpa", "etcd-0.etcd-headless.ns.svc.cluster.local"),
        ("8.0.0.10.in-addr.arpa", "web-0.web.ns.svc.cluster.local"),
        ("anything.etcd-headless.ns.svc.cluster.local", "10.0.0.8"),
    ];
    let names = Names { hosts: Vec::new(), servers: serve(records).await };
    let wildcard = "*.etcd-headless.ns.svc.cluster.local";
    assert_eq!(check_address(&names, "10.0.0.7", &["localhost", wildcard]).await, Ok(()));
    assert_eq!(check_address(&names, "10.0.0.7", &["ETCD-0.etcd-headless.ns.svc.cluster.local"]).await, Ok(()));
    let reason = check_address(&names, "10.0.0.8", &[wildcard]).await.unwrap_err();
    assert_eq!(
        reason,
        "tls: \"10.0.0.8\" does not match any of DNSNames [\"*.etcd-headless.ns.svc.cluster.local\"]; its names are \
         [\"web-0.web.ns.svc.cluster.local\"]"
    );
}

#[tokio::test]
async fn an_address_without_a_ptr_record_matches_by_forward_lookup() {
    let records = &[("node1.example", "10.0.0.6"), ("node1.example", "10.0.0.7"), ("node2.test", "fd00::2")];
    let names = Names { hosts: Vec::new(), servers: serve(records).await };
    assert_eq!(check_address(&names, "10.0.0.7", &["node1.example"]).await, Ok(()));
    // `node2` resolves through the search domain.
    assert_eq!(check_address(&names, "fd00::2", &["none.example", "node2"]).await, Ok(()));
    let reason = check_address(&names, "10.0.0.8", &["node1.example", "node2"]).await.unwrap_err();
    assert!(reason.ends_with("its names are []"), "{reason}");
}

#[tokio::test]
async fn the_hosts_file_takes_precedence_over_dns() {
    let hosts = [("10.0.0.7", "node1.here"), ("10.0.0.7", "node1"), ("10.0.0.8", "node2")];
    let hosts = hosts.map(|(address, name)| (address.parse().unwrap(), name.to_owned())).to_vec();
    let records = &[("7.0.0.10.in-addr.arpa", "other.example"), ("node2", "10.0.0.9"), ("node3", "10.0.0.9")];
    let names = Names { hosts, servers: serve(records).await };
    for (address, name, expected) in [
        ("10.0.0.7", "node1", true),
        ("10.0.0.7", "*.here", true),
        ("10.0.0.7", "other.example", false),
        ("10.0.0.9", "node2", false),
        ("10.0.0.9", "node3", true),
    ] {
        assert_eq!(check_address(&names, address, &[name]).await.is_ok(), expected, "{address} {name}");
    }
}

#[tokio::test]
async fn the_next_server_is_asked_if_one_is_silent_or_sends_an_empty_referral() {
    let silent = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    // This server has the name, but no address. Its responses claim neither authority nor recursion.
    let mut servers = serve(&[("node1.example", "other")]).await;
    // The silent server takes this whole time.
    servers.options.timeout = std::time::Duration::from_secs(3);
    servers.servers.push(ServerConf::new(silent.local_addr().unwrap(), Transport::UdpTcp));
    servers.servers.extend(serve(&[("node1.example", "10.0.0.7")]).await.servers);
    assert_eq!(check_address(&Names { hosts: Vec::new(), servers }, "10.0.0.7", &["node1.example"]).await, Ok(()));
}
