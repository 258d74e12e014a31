//! Calls that arrive in other ways than as plain gRPC over TCP.

use super::fixture::{Audited, DENIED, only};
use super::log::Log;
use crate::permissions::requests::PASSWORD;
use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_client::internal::Connector;
use quorate_client::{Client, Config, Tls};
use serde_json::json;
use std::process::Command;
use testkit::certificates::{Certificates, client_tls};
use testkit::http1::{self, request};
use testkit::{Cluster, Member, Ports, TIMEOUT, command, new_directory, our_program, v2};

const CONSOLE: (&str, &str) = ("x-quorate-console", "1");

fn put_body(key: &str) -> String {
    json!({"key": BASE64_STANDARD.encode(key), "value": BASE64_STANDARD.encode("value")}).to_string()
}

#[tokio::test]
async fn the_gateway_and_the_console_record_logins_changes_and_refusals() {
    let mut audited = Audited::with_users(&["--enable-console"]).await;
    let (port, log) = (audited.member().client_port, &mut audited.log);
    for (via, prefix, revision) in [("gateway", "/v3", 2), ("console", "/console/api/v3", 3)] {
        let login = json!({"name": "alice", "password": PASSWORD}).to_string();
        let answer = http1::ask(port, request("POST", &format!("{prefix}/auth/authenticate"), &[CONSOLE], login)).await;
        let token = answer.json()["token"].as_str().expect("a token").to_owned();
        log.secrets.add_token(&token);
        log.expect(json!({"via": via, "call": "Auth.Authenticate", "user": "alice", "result": "ok"})).await;

        // A client must not be able to choose its recorded address.
        let headers = [CONSOLE, ("authorization", &token), ("x-forwarded-for", "127.0.0.9")];
        let watch = json!({"create_request": {"key": BASE64_STANDARD.encode("x")}}).to_string();
        for (path, body, mut fields) in [
            ("kv/put", put_body("a"), json!({"call": "KV.Put", "keys": only("put", "a"), "revision": revision})),
            ("kv/put", put_body("x"), json!({"call": "KV.Put", "keys": only("put", "x"), "error": DENIED})),
            ("watch", watch, json!({"call": "Watch.Watch", "keys": only("read", "x"), "result": "refused"})),
        ] {
            let request = request("POST", &format!("{prefix}/{path}"), &headers, body).map(http_body_util::Full::new);
            let stream = http1::connect(port).await.expect("the member listens");
            let _response = http1::begin(stream, request).await.expect("a response");
            (fields["via"], fields["user"], fields["address"]) = (via.into(), "alice".into(), "127.0.0.1".into());
            log.expect(fields).await;
        }
    }
    audited.finish().await;
}

#[tokio::test]
async fn version_2_records_methods_and_the_paths_of_nodes() {
    let mut audited = Audited::with_users(&[v2::ENABLE]).await;
    let (port, log) = (audited.member().client_port, &mut audited.log);
    let basic = |user: &str, password: &str| BASE64_STANDARD.encode(format!("{user}:{password}"));
    let (root, alice) = (basic("root", PASSWORD), basic("alice", PASSWORD));
    let (wrong, swapped) = (basic("root", "mistyped"), basic(PASSWORD, "root"));
    log.secrets.add_secret("mistyped");
    let key = |op| only(op, "/d/k");
    for (login, line, status, mut fields) in [
        (&root, "GET /", 200, json!({"user": "root", "action": "login"})),
        (&root, "PUT /d/k value=value", 201, json!({"user": "root", "keys": key("put"), "revision": 2})),
        (&root, "PUT /d/k?prevValue=value&value=value", 200, json!({"keys": key("put"), "revision": 3})),
        (&root, "PUT /d/k?prevValue=secret value=value", 412, json!({"keys": key("put"), "revision": null})),
        (&alice, "PUT /d/k value=value", 401, json!({"user": "alice", "keys": key("put")})),
        (&alice, "GET /d/k", 401, json!({"user": "alice", "keys": key("read")})),
        (&wrong, "DELETE /d/k", 401, json!({})),
        (&swapped, "GET /d/k", 401, json!({"user": ""})),
        (&root, "DELETE /d/k", 200, json!({"user": "root", "keys": key("delete"), "revision": 4})),
        (&root, "POST /d value=value", 201, json!({"keys": only("put", "/d/00000000000000000005"), "revision": 5})),
        (&root, "DELETE /d?recursive=true", 200, json!({"keys": only("delete", "/d"), "recursive": true})),
    ] {
        log.secrets.add_secret(login);
        let answer = http1::ask(port, v2::request(line, &[("authorization", &format!("Basic {login}"))])).await;
        assert_eq!(answer.status, status, "{line}");
        fields["call"] = format!("{} /v2/keys", line.split(' ').next().expect("a method")).into();
        (fields["via"], fields["result"]) = ("v2".into(), if status < 300 { "ok" } else { "refused" }.into());
        log.expect(fields).await;
    }
    let read = v2::request("GET /", &[("authorization", &format!("Basic {root}"))]);
    assert_eq!(http1::ask(port, read).await.status, 200);
    let removal = request("DELETE", "/v2/members/12", &[("authorization", &format!("Basic {alice}"))], "");
    assert_eq!(http1::ask(port, removal).await.status, 401);
    log.expect(json!({"via": "v2", "call": "DELETE /v2/members", "user": "alice", "result": "refused"})).await;
    audited.finish().await;
}

#[tokio::test]
async fn an_unlisted_host_and_another_site_are_refusals() {
    let mut audited = Audited::start(&["--enable-console", "--host-whitelist=localhost"]).await;
    let mut unlisted = request("POST", "/v3/kv/put?password=secret", &[], put_body("a"));
    unlisted.headers_mut().insert("host", "other.example".parse().expect("ASCII"));
    let foreign = request("POST", "/console/api/v3/kv/put", &[CONSOLE, ("origin", "null")], put_body("a"));
    for (request, status) in [(unlisted, 421), (foreign, 403)] {
        assert_eq!(http1::ask(audited.member().client_port, request).await.status, status);
        audited.log.expect(json!({"via": "http", "address": "127.0.0.1", "result": "refused"})).await;
    }
    audited.finish().await;
}

#[tokio::test]
async fn a_unix_socket_has_no_address() {
    // The path of a socket has at most 107 bytes, which the target directory can exceed.
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (mut log, url) = (Log::new(), format!("unix://{}/socket", directory.path().display()));
    let mut cluster = Cluster::plan("audit-unix", 1, &[&log.flag()]);
    let urls = format!("--listen-client-urls={url},{}", cluster.members[0].client_url());
    cluster.members[0].flags(&[&urls]);
    cluster.start_all();
    cluster.leader().await;
    Client::new(Config::to([url])).expect("a URL").kv().put("a", "").await.expect("a put");
    log.expect(json!({"call": "KV.Put", "address": "unix"})).await;
    log.finish(&mut cluster.members[0]).await;
}

#[tokio::test]
async fn a_certificate_names_the_user_and_refused_handshakes_are_recorded() {
    let (directory, ports, mut log) = (new_directory("audit-tls"), Ports::reserve(), Log::new());
    let files = Certificates::make(&directory);
    let tls = |pair: Option<&tls::Pair>| match pair {
        Some(pair) => client_tls(&files.authority, pair),
        None => Tls::default().with_authorities(&files.authority),
    };
    let members = Member::initial_members(vec![our_program()], &directory, &ports, Some(&tls(Some(&files.good))));
    let mut cluster = Cluster { directory, members, ports };
    cluster.members[0].disable_syncs();
    cluster.members[0].add_mutual_tls_flags(&files.authority, &files.member);
    cluster.members[0].flags(&[&log.flag(), "--bcrypt-cost=4", "--enable-console", v2::ENABLE]);
    cluster.start_all();
    cluster.leader().await;
    let (member, client) = (&cluster.members[0], cluster.client());
    let post = async |url: String, pair| {
        let stream = Connector::new(&url, Some(&tls(pair)), TIMEOUT).expect("valid files").connect().await.ok()?;
        Some(http1::send(stream, request("POST", "/v3/kv/put", &[], put_body("a"))).await.ok()?.status.as_u16())
    };

    let printed = command::succeed(
        Command::new("openssl").args(["x509", "-noout", "-serial", "-in"]).arg(&files.good.certificate),
        b"",
    );
    let serial = printed.trim().trim_start_matches("serial=").to_lowercase();
    client.kv().put("a", "").await.expect("a put");
    log.expect(json!({"via": "grpc", "user": "friend", "revision": 2, "certificate_serial": serial})).await;
    assert_eq!(post(member.client_url(), Some(&files.good)).await, Some(200));
    log.expect(json!({"via": "gateway", "certificate": "friend", "revision": 3, "certificate_serial": serial})).await;
    for (via, request) in [
        ("console", request("POST", "/console/api/v3/kv/put", &[CONSOLE], put_body("a"))),
        ("v2", v2::request("PUT /k value=value", &[])),
    ] {
        let connector =
            Connector::new(&member.client_url(), Some(&tls(Some(&files.good))), TIMEOUT).expect("valid files");
        http1::send(connector.connect().await.expect("a connection"), request).await.expect("a response");
        log.expect(json!({"via": via, "user": "friend", "certificate_serial": serial})).await;
    }
    for pair in [None, Some(&files.expired), Some(&files.foreign)] {
        assert_eq!(post(member.peer_url(), pair).await, None, "the peer port records nothing");
        assert_eq!(post(member.client_url(), pair).await, None);
        let fields =
            json!({"via": "tls", "call": "Handshake", "user": "", "address": "127.0.0.1", "result": "refused"});
        log.expect(fields).await;
    }

    client.user_add("root", PASSWORD).await.expect("a user");
    client.user_grant_role("root", "root").await.expect("a role");
    client.auth_enable().await.expect("root exists");
    log.skip_to("Auth.AuthEnable").await;
    client.kv().put("a", "").await.expect_err("the user does not exist");
    log.expect(json!({"via": "grpc", "user": "friend", "error": DENIED})).await;
    client.kv().get("a").await.expect_err("the user does not exist");
    log.expect(json!({"call": "KV.Range", "user": "friend", "error": DENIED, "certificate_serial": serial})).await;
    assert_eq!(post(member.client_url(), Some(&files.good)).await, Some(400), "the gateway refuses a common name");
    log.expect(json!({"via": "http", "call": "Request", "result": "refused", "certificate_serial": serial})).await;
    let mut config =
        Config::to([member.client_url()]).with_credentials(quorate_client::Credentials::user("root", PASSWORD));
    config.tls = member.tls.clone();
    Client::new(config).expect("valid files").log_in().await.expect("the password is right");
    log.expect(json!({"call": "Auth.Authenticate", "user": "root", "certificate": "friend"})).await;
    log.finish(&mut cluster.members[0]).await;
}
