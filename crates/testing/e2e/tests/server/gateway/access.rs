//! Access to the gateway: allowed hosts and origins, protocols, and size limits.

use crate::caller::{handshake, tcp};
use crate::single::Single;
use bytes::Bytes;
use hyper::Request;
use serde_json::Value;
use std::path::PathBuf;
use testkit::Cluster;
use testkit::http1::{ask, request};
use testkit::http2::{Client, data};

/// etcd's `--max-request-bytes` plus the allowance for gRPC overhead.
const MESSAGE_BYTES_MAX: usize = 2 << 20;

async fn only_listed_hosts_are_answered(program: PathBuf) {
    let member = Single::start_as(program, &["--host-whitelist", "a.example,localhost"]).await;
    for (host, status) in [
        ("localhost", 200),
        ("localhost:2379", 200),
        ("a.example", 200),
        ("b.example", 421),
        ("b.example:80", 421),
        ("127.0.0.1", 421),
    ] {
        for (method, path) in [("GET", "/version"), ("POST", "/v3/maintenance/status"), ("OPTIONS", "/")] {
            let mut request = request(method, path, &[], "");
            request.headers_mut().insert("host", host.parse().unwrap());
            let answer = ask(member.client_port, request).await;
            assert_eq!(answer.status, status, "{host} {method} {path}");
            if status == 421 {
                let text = answer.text();
                let name = host.split(':').next().unwrap();
                assert!(text.contains(&format!("  - e.g. etcd --host-whitelist \"{name}\"\n")), "{text}");
                assert!(text.ends_with("(CVE-2018-5702).\n\n"), "{text:?}");
                assert!(!answer.headers.contains_key("access-control-allow-origin"));
            }
        }
    }
}

#[tokio::test]
async fn hosts_that_are_not_listed_are_refused() {
    only_listed_hosts_are_answered(testkit::our_program()).await;
}

async fn answers_name_the_origin(program: PathBuf) {
    let member = Single::start_as(program, &["--cors", "http://a.example:80"]).await;
    for (origin, allowed) in [("http://a.example:80", true), ("http://b.example:80", false)] {
        for path in ["/v3/maintenance/status", "/v3/nothing"] {
            let answer = ask(member.client_port, request("POST", path, &[("origin", origin)], "")).await;
            let expected = if allowed { origin } else { "" };
            assert_eq!(answer.header("access-control-allow-origin"), expected, "{origin} {path}");
        }
    }
}

#[tokio::test]
async fn another_site_uses_the_api_only_if_that_is_allowed() {
    for (cors, status) in [("--enable-v2", 403), ("--cors=", 403), ("--cors=http://b:80", 403), ("--cors=*", 200)] {
        let member = Single::start_as(testkit::our_program(), &[cors, "--enable-v2"]).await;
        for (method, path) in [
            ("POST", "/v3/kv/put"),
            ("POST", "/v3beta/kv/put"),
            ("GET", "/v2/keys/"),
            ("OPTIONS", "/etcdserverpb.KV/Put"),
            ("OPTIONS", "/quoratepb.Inspect/Usage"),
        ] {
            let foreign = request(method, path, &[("origin", "http://a")], r#"{"key":"YQ=="}"#);
            assert_eq!(ask(member.client_port, foreign).await.status, status, "{cors} {path}");
        }
        assert_eq!(ask(member.client_port, request("GET", "/health", &[("origin", "http://a")], "")).await.status, 200);
    }
}

#[tokio::test]
async fn allowed_origins_are_returned() {
    answers_name_the_origin(testkit::our_program()).await;
}

async fn the_gateway_can_be_turned_off(program: PathBuf) {
    let member = Single::start_as(program, &["--enable-grpc-gateway=false"]).await;
    let answer = member.post("/v3/kv/range", r#"{"key":"YQ=="}"#).await;
    assert_eq!((answer.status.as_u16(), &answer.body[..]), (404, &b"404 page not found\n"[..]));
    assert_eq!(member.get("/openapi.json").await.status, 404);
    assert_eq!(member.get("/version").await.status, 200);
}

#[tokio::test]
async fn there_is_no_gateway_without_its_flag() {
    the_gateway_can_be_turned_off(testkit::our_program()).await;
}

#[tokio::test]
async fn the_gateway_describes_itself() {
    let member = Single::start().await;
    let answer = member.get("/openapi.json").await;
    assert_eq!(answer.headers["content-type"], "application/json");
    assert!(answer.json()["paths"]["/v3/kv/put"]["post"].is_object());
    assert_eq!(ask(member.client_port, request("HEAD", "/openapi.json", &[], "")).await.status, 200);
}

#[tokio::test]
async fn long_requests_are_bounded_as_in_grpc() {
    let member = Single::start().await;
    let key = |length: usize| format!(r#"{{"key":"{}"}}"#, "a".repeat(length / 3 * 4));
    let long = member.post("/v3/kv/put", &key(1 << 20)).await;
    assert_eq!(long.status, 200, "{:?}", long.body);
    let refused = member.post("/v3/kv/put", &key(MESSAGE_BYTES_MAX - 100)).await;
    assert_eq!(refused.json()["message"], "etcdserver: request is too large");
    let refused = member.post("/v3/kv/put", &key(MESSAGE_BYTES_MAX + 100)).await;
    assert_eq!((refused.status.as_u16(), refused.json()["code"].clone()), (429, Value::from(8)));
    // This exceeds the JSON size of any acceptable message, so it is not read completely.
    let refused = member.post("/v3/kv/put", &key(4 * MESSAGE_BYTES_MAX)).await;
    assert_eq!((refused.status.as_u16(), refused.json()["code"].clone()), (429, Value::from(8)));
}

/// curl uses HTTP/2 for `https` URLs.
#[tokio::test]
async fn the_gateway_is_served_over_http2_with_tls() {
    let mut cluster = Cluster::plan("gateway-tls", 1, &["--auto-tls"]);
    let member = &mut cluster.members[0];
    let port = member.client_port;
    member.flags(&["--listen-client-urls", &format!("http://127.0.0.1:{port},https://127.0.0.1:{port}")]);
    cluster.start_all();
    cluster.leader().await;
    let secure = handshake(tcp(port).await, &["h2", "http/1.1"], None).await.expect("a handshake");
    assert_eq!(secure.protocol(), Some(&b"h2"[..]));
    let mut client = Client::new(secure).await;
    let mut ask = |path: &str, body: &'static str| {
        let request = Request::post(format!("https://localhost{path}")).header("content-type", "application/json");
        let mut call = client.send(request.body(()).unwrap(), false);
        call.send.send_data(Bytes::from_static(body.as_bytes()), true).unwrap();
        call
    };
    let mut watch = ask("/v3/watch", r#"{"create_request":{"key":"YQ=="}}"#);
    let mut events = watch.body().await;
    assert!(data(&mut events).await.expect("a line").ends_with(b"\"created\":true}}\n"));
    let put = ask("/v3/kv/put", r#"{"key":"YQ==","value":"MQ=="}"#).answer().await;
    assert_eq!((put.status.as_u16(), &put.head["content-type"]), (200, &"application/json".parse().unwrap()));
    assert!(String::from_utf8_lossy(&data(&mut events).await.expect("a line")).contains(r#""value":"MQ==""#));
    let refused = ask("/v3/kv/put", "{").answer().await;
    assert_eq!(refused.status, 400);
}

mod idle {
    use super::*;
    use http_body_util::{BodyExt, Full};
    use hyper::client::conn::http1;
    use hyper_util::rt::TokioIo;
    use std::time::Duration;
    use testkit::in_time;

    /// HTTP libraries reuse connections, and do not retry a POST on one that was closing.
    #[tokio::test]
    async fn idle_connections_stay_open() {
        /// Longer than the default idle timeouts of server libraries.
        const IDLE: Duration = Duration::from_secs(35);
        let member = Single::start().await;
        let stream = member.connect().await;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.expect("HTTP/1 needs no handshake");
        let mut connection = tokio::spawn(connection);
        for idle in [IDLE, Duration::ZERO] {
            let request = request("POST", "/v3/maintenance/status", &[], "{}").map(Full::new);
            let answer = in_time("a response", sender.send_request(request)).await.expect("a response");
            assert_eq!(answer.status(), 200);
            answer.into_body().collect().await.expect("a complete response");
            let closed = tokio::time::timeout(idle, &mut connection).await;
            assert!(closed.is_err(), "the member has closed the connection: {closed:?}");
        }
    }
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn etcd_refuses_the_same_hosts() {
        only_listed_hosts_are_answered(testkit::etcd_3_7("etcd")).await;
    }

    #[tokio::test]
    async fn etcd_returns_the_same_origins() {
        answers_name_the_origin(testkit::etcd_3_7("etcd")).await;
    }

    #[tokio::test]
    async fn etcd_has_no_gateway_without_its_flag() {
        the_gateway_can_be_turned_off(testkit::etcd_3_7("etcd")).await;
    }
}

#[tokio::test]
async fn ignored_parts_of_a_request_are_reported() {
    let member = Single::start().await;
    for _ in 0..2 {
        let answer = member.post("/v3/kv/range", "\u{feff}{\"key\":\"YQ==\",\"Limit\":1}").await;
        let expected = "299 - \"a field is ignored: RangeRequest has no field Limit; write limit\"";
        assert_eq!(answer.header("warning"), expected);
    }
    for (path, body, expected) in [
        ("/v3/kv/range?limit=1", r#"{"key":"YQ=="}"#, "the query of the URL is ignored"),
        ("/v3/kv/put", r#"{"key":"YQ=="} {"key":"Yg=="}"#, "ignored after its first JSON object"),
    ] {
        assert!(member.post(path, body).await.header("warning").contains(expected), "{path}");
    }
    assert_eq!(member.post("/v3/kv/put", "{\"key\":\"YQ==\"}\n").await.header("warning"), "");
    let log = member.log.through("the last warning", |line| line.contains("first JSON object")).await;
    assert_eq!(log.matches("write limit").count(), 1);
}
