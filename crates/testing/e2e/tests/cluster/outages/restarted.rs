//! A member restarts and finds no quorum.

use super::{Etcdctl, Health, ROOT, enable_auth, expect_failover, expect_not_ready, refusals, use_jwt};
use crate::{SHORT, SHORT_ELECTION};
use http_body_util::{BodyExt, Full};
use proto::etcdserverpb::{PutResponse, RangeRequest, RangeResponse};
use proto::health::health_check_response::ServingStatus;
use proto::methods::path;
use proto::status::STARTING;
use std::path::Path;
use testkit::{Cluster, TIMEOUT, grpc, http1, in_time, ours, put_request, until};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixDatagram};

const SERVE_ALL: &str = "--serve-grpc-without-quorum";

/// Two stopped members with the key `k`. Unless `tokens` is empty, authentication is enabled.
async fn stopped_cluster(tokens: &str) -> Cluster {
    let mut cluster = Cluster::plan("restarted", 2, &["--bcrypt-cost=4", "--enable-console"]);
    if tokens == "jwt" {
        use_jwt(&mut cluster);
    }
    cluster.start_all();
    cluster.leader().await;
    cluster.client().put(put_request("k", "value")).await.unwrap();
    if !tokens.is_empty() {
        enable_auth(&cluster.members);
    }
    // The entry of this write makes the commit index of the earlier ones durable.
    Etcdctl::new(&ours("etcdctl"), &cluster.members).succeed(&format!("{ROOT} put last write"));
    // SIGKILL loses the lines that are still queued.
    cluster.members[0].logged("ready to serve client requests").await;
    cluster.crash_all();
    cluster.members.iter_mut().for_each(|member| member.flags(&SHORT));
    cluster
}

async fn restart_first(cluster: &mut Cluster) {
    cluster.members[0].start();
    until("its port opens", async || http1::try_get(cluster.members[0].client_port, "/livez").await.ok()).await;
}

async fn without_a_quorum(program: &Path, tokens: &str) {
    let mut cluster = stopped_cluster(tokens).await;
    cluster.members[0].flags(&[SERVE_ALL]);
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("socket");
    let systemd = UnixDatagram::bind(&socket).unwrap();
    cluster.members[0].environment.push(("NOTIFY_SOCKET".to_owned(), socket.display().to_string()));
    restart_first(&mut cluster).await;
    let (member, etcdctl) = (&cluster.members[0], Etcdctl::new(program, &cluster.members[..1]));

    etcdctl.expect(&format!("{ROOT} endpoint status"), STARTING);
    assert_eq!(etcdctl.succeed(&format!("{ROOT} get k --consistency=s")), "k\nvalue\n");
    let save = format!("snapshot save {}", directory.path().join("backup").display());
    let allow_stale = if program == ours("etcdctl") { " --allow-stale" } else { "" };
    etcdctl.succeed(&format!("{ROOT} {save}{allow_stale}"));
    etcdctl.expect(&format!("--user=guest:g {save}"), "permission denied");
    etcdctl.expect("get k --consistency=s", "user name is empty");
    etcdctl.expect("--user=root:wrong get k --consistency=s", "authentication failed");
    Etcdctl::new(&ours("etcdctl"), &cluster.members[..1]).expect(&format!("{ROOT} doctor"), "m2 is unreachable");
    let console = async |call: &str, token: &str, body: &str| {
        let headers = [("x-quorate-console", "1"), ("authorization", token)];
        let request = http1::request("POST", &format!("/console/api/v3/{call}"), &headers, body);
        http1::ask(member.client_port, request).await.json()
    };
    let login = console("auth/authenticate", "", r#"{"name":"root","password":"r"}"#).await;
    let token = login["token"].as_str().expect("a token");
    assert_eq!(console("kv/range", token, r#"{"key":"aw==","serializable":true}"#).await["count"], "1");
    assert_eq!(console("kv/range", token, r#"{"key":"aw=="}"#).await["message"], STARTING);

    let headers = [("x-quorate-console", "1"), ("authorization", token)];
    let watch = http1::request("POST", "/console/api/v3/watch", &headers, r#"{"create_request":{"key":"aw=="}}"#);
    let connection = http1::connect(member.client_port).await.unwrap();
    let mut watch = http1::begin(connection, watch.map(Full::new)).await.unwrap().into_body();

    expect_not_ready(member, STARTING).await;
    let log = crate::records::mark(member).await;
    assert_eq!(log.matches("ready to serve client requests").count(), 1, "only at the first start");
    assert!(systemd.try_recv(&mut [0; 16]).is_err(), "systemd is not notified");

    let mut health = Health::watch(member).await;
    health.until(ServingStatus::NotServing).await;
    let write = etcdctl.spawn(&format!("{ROOT} put early write"));
    until("the write is repeated", async || (refusals(member, "Put").await > 1).then_some(())).await;
    cluster.members[1].start();
    write.await_line("OK");
    health.until(ServingStatus::Serving).await;
    testkit::in_time("systemd is notified", systemd.recv(&mut [0; 16])).await.unwrap();
    etcdctl.expect(&format!("{ROOT} get early -w json"), r#""version":1,"#);

    // The watch outlasts its local token, because the password was right.
    etcdctl.succeed(&format!("{ROOT} role add unrelated"));
    etcdctl.succeed(&format!("{ROOT} put k later"));
    let has_event = |frame: bytes::Bytes| String::from_utf8_lossy(&frame).contains("events");
    while !has_event(in_time("the event", watch.frame()).await.unwrap().unwrap().into_data().unwrap()) {}
}

/// The second member stands for the majority: it continues alone, at another peer port.
async fn cut_off(program: &Path, tokens: &str, flags: &[&str]) {
    let mut cluster = stopped_cluster(tokens).await;
    let elsewhere = format!("http://127.0.0.1:{}", cluster.ports.port(6));
    cluster.members[1].flags(&["--force-new-cluster", "--listen-peer-urls", &elsewhere]);
    cluster.members[1].start();
    until("it serves", async || http1::try_get(cluster.members[1].client_port, "/livez").await.ok()).await;
    cluster.members[0].flags(flags);
    restart_first(&mut cluster).await;
    let user = if tokens.is_empty() { "" } else { ROOT };
    expect_failover(&Etcdctl::new(program, &cluster.members), &cluster.members[0], user).await;

    // A client that is connected to both gets no old data.
    if tokens.is_empty() {
        let client = cluster.client();
        let read = RangeRequest { key: "moved".into(), serializable: true, ..RangeRequest::default() };
        client.put(put_request("connected", "value")).await.unwrap();
        let before = refusals(&cluster.members[0], "Range").await;
        until("a read reaches the first member", async || {
            assert_eq!(client.range(read.clone()).await.unwrap().count, 1);
            (refusals(&cluster.members[0], "Range").await > before).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn it_serves_its_own_data_to_permitted_users_and_is_not_ready() {
    without_a_quorum(&ours("etcdctl"), "simple").await;
}

#[tokio::test]
async fn clients_use_their_other_endpoints_if_it_is_cut_off() {
    cut_off(&ours("etcdctl"), "jwt", &[]).await;
    cut_off(&ours("etcdctl"), "", &[]).await;
}

#[tokio::test]
async fn grpc_libraries_wait_for_the_quorum_while_our_tools_get_answers() {
    let mut cluster = stopped_cluster("").await;
    let (port, old) = (cluster.ports.port(6), cluster.members[0].client_url());
    let urls = format!("--listen-client-urls={old},https://127.0.0.1:{port}");
    cluster.members[0].flags(&["--auto-tls", &urls]);
    restart_first(&mut cluster).await;
    let member = &cluster.members[0];

    let (channel, other) = (grpc::channel(member), grpc::channel(member));
    let read = RangeRequest { key: "k".into(), serializable: true, ..RangeRequest::default() };
    let read = tokio::spawn(async move { grpc::unary::<_, RangeResponse>(&channel, path::RANGE, read).await });
    let write =
        tokio::spawn(
            async move { grpc::unary::<_, PutResponse>(&other, path::PUT, put_request("early", "value")).await },
        );
    let shake_hands = |alpn_protocols| async move {
        let client = tls::Client::new(tls::ClientSettings { alpn_protocols, ..Default::default() }).unwrap();
        let socket = socket::Socket::Tcp(TcpStream::connect(("127.0.0.1", port)).await.unwrap());
        client.connect(socket, "127.0.0.1", TIMEOUT).await.unwrap();
    };
    let handshake = tokio::spawn(shake_hands(vec!["h2"]));

    shake_hands(vec!["h2", "http/1.1"]).await;
    let secure = Etcdctl { program: ours("etcdctl"), endpoints: format!("https://127.0.0.1:{port}") };
    secure.expect("--insecure-skip-tls-verify endpoint status", STARTING);
    let etcdctl = Etcdctl::new(&ours("etcdctl"), &cluster.members[..1]);
    assert_eq!(etcdctl.succeed("get k --consistency=s"), "k\nvalue\n");
    let json = http1::post(member.client_port, "/v3/kv/range", r#"{"key":"aw==","serializable":true}"#).await;
    assert_eq!(json.json()["count"], "1");
    assert!(!read.is_finished() && !write.is_finished() && !handshake.is_finished());

    cluster.members[1].start();
    assert_eq!(read.await.unwrap().unwrap().count, 1);
    write.await.unwrap().unwrap();
    in_time("the handshake", handshake).await.unwrap();
}

#[tokio::test]
async fn a_plain_json_renewal_waits_for_the_port_and_then_for_the_quorum() {
    let mut cluster = stopped_cluster("").await;
    let port = cluster.members[0].client_port;
    cluster.members[0].start();
    let connection = until("its port is bound", async || http1::connect(port).await.ok()).await;
    let renewal = http1::request("POST", "/v3/lease/keepalive", &[], r#"{"ID":"1"}"#).map(Full::new);
    let renewed = tokio::spawn(async { http1::begin(connection, renewal).await.unwrap().collect().await.unwrap() });
    http1::get(port, "/livez").await;
    // Over TLS, the renewal would be refused while this write waits.
    cluster.members[0]
        .client()
        .with_timeout(Some(2 * SHORT_ELECTION))
        .put(put_request("k", "value"))
        .await
        .unwrap_err();
    cluster.members[1].start();
    let renewed = renewed.await.unwrap().to_bytes();
    assert!(renewed.starts_with(br#"{"result""#), "{renewed:?}");
}

#[tokio::test]
async fn a_renewal_over_https_does_not_wait_twice_however_slowly_it_arrives() {
    let mut cluster = stopped_cluster("").await;
    let (port, member) = (cluster.ports.port(6), &mut cluster.members[0]);
    member.flags(&["--auto-tls", &format!("--listen-client-urls={},https://127.0.0.1:{port}", member.client_url())]);
    member.start();
    let connection = until("its port is bound", async || http1::connect(port).await.ok()).await;
    until("its plain port is bound", async || http1::connect(member.client_port).await.ok()).await;
    http1::get(member.client_port, "/livez").await;
    // This renewal is held for the whole request timeout, so one that begins later can end first only if it is not.
    let plain = tokio::spawn(http1::post(member.client_port, "/v3/lease/keepalive", r#"{"ID":"1"}"#));
    member.client().with_timeout(Some(2 * SHORT_ELECTION)).put(put_request("k", "value")).await.unwrap_err();

    let client = tls::Client::new(tls::ClientSettings { alpn_protocols: vec!["http/1.1"], ..Default::default() });
    let mut stream = client.unwrap().connect(socket::Socket::Tcp(connection), "127.0.0.1", TIMEOUT).await.unwrap();
    stream.write_all(b"POST /v3/lease/keepalive HTTP/1.0\r\nHost: 127.0.0.1\r\nContent-Length: 10\r\n").await.unwrap();
    member.client().with_timeout(Some(SHORT_ELECTION)).put(put_request("k", "value")).await.unwrap_err();
    stream.write_all(b"\r\n{\"ID\":\"1\"}").await.unwrap();
    let mut refusal = String::new();
    let read = in_time("the response", stream.read_to_string(&mut refusal)).await;
    assert!(refusal.contains(STARTING), "{read:?}: {refusal}");
    assert!(!plain.is_finished());
}

#[tokio::test]
async fn a_member_that_has_never_served_keeps_its_port_closed() {
    let mut cluster = Cluster::plan("never-served", 3, &SHORT);
    let member = &mut cluster.members[0];
    member.start();
    member.logged("too few members").await;
    let status = member.client().with_timeout(Some(SHORT_ELECTION)).status().await;
    assert!(matches!(status, Err(quorate_client::Error::Deadline { .. })), "{status:?}");
}

/// The commit index of the last entry reaches the disk only after its response.
#[tokio::test]
async fn a_crash_does_not_disable_authentication() {
    let mut cluster = Cluster::start("restarted-auth", 2, &["--bcrypt-cost=4"]).await;
    enable_auth(&cluster.members[..1]);
    cluster.crash_all();
    let member = &mut cluster.members[0];
    member.flags(&SHORT);
    member.start();
    member.logged("too few members").await;
    let read = RangeRequest { key: "k".into(), serializable: true, ..RangeRequest::default() };
    member.client().with_timeout(Some(SHORT_ELECTION)).range(read).await.expect_err("it needs a user");
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;
    use testkit::{etcd_3_5, etcd_3_7};

    #[tokio::test]
    async fn etcdctl_reads_from_it_and_waits_to_write() {
        without_a_quorum(&etcd_3_5("etcdctl"), "simple").await;
        without_a_quorum(&etcd_3_7("etcdctl"), "jwt").await;
    }

    #[tokio::test]
    async fn etcdctl_uses_its_other_endpoints() {
        for tokens in ["", "simple"] {
            cut_off(&etcd_3_5("etcdctl"), tokens, &[SERVE_ALL]).await;
            cut_off(&etcd_3_7("etcdctl"), tokens, &[SERVE_ALL]).await;
        }
    }
}
