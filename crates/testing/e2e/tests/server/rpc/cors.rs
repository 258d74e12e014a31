//! OPTIONS and cross-origin requests on the client port.

use std::path::PathBuf;

use crate::single::Single;
use testkit::http1;

const ALLOWED: &str = "http://a.example:80,https://b.example:8080";

/// Returns the status and the `Access-Control-*` headers.
async fn cors_headers(member: &Single, method: &str, path: &str, origin: Option<&str>) -> (u16, Vec<String>) {
    let origin = origin.map(|origin| ("origin", origin));
    let answer = http1::ask(member.client_port, http1::request(method, path, origin.as_slice(), "")).await;
    let lines = answer.headers.iter().map(|(name, value)| format!("{name}: {}", value.to_str().expect("ASCII")));
    let mut about: Vec<String> = lines.filter(|line| line.starts_with("access-control-")).collect();
    about.sort();
    (answer.status.as_u16(), about)
}

fn allowed(origin: &str) -> Vec<String> {
    vec![
        "access-control-allow-headers: accept, content-type, authorization".to_owned(),
        "access-control-allow-methods: POST, GET, OPTIONS, PUT, DELETE".to_owned(),
        format!("access-control-allow-origin: {origin}"),
    ]
}

async fn check_cors(program: PathBuf) {
    let open = Single::start_as(program.clone(), &[]).await;
    for path in ["/", "/health", "/version", "/metrics", "/nothing"] {
        for origin in [None, Some("http://c.example:80")] {
            assert_eq!(cors_headers(&open, "OPTIONS", path, origin).await, (200, allowed("*")), "{path}");
        }
    }
    for (method, path, status) in [("GET", "/health", 200), ("GET", "/nothing", 404), ("POST", "/health", 405)] {
        assert_eq!(cors_headers(&open, method, path, None).await, (status, allowed("*")), "{method} {path}");
    }
    // Header names are capitalized as in Go. An HTTP library would hide that.
    let request = "DELETE /health HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    let raw = http1::exchange(open.connect().await, request).await;
    let cors = ["Access-Control-Allow-Headers", "Access-Control-Allow-Methods", "Access-Control-Allow-Origin"];
    for name in cors.into_iter().chain(["Allow", "Content-Type"]) {
        assert!(raw.contains(&format!("\r\n{name}: ")), "{name} is missing: {raw}");
    }
    drop(open);
    let restricted = Single::start_as(program, &["--cors", ALLOWED]).await;
    for (origin, expected) in [
        (None, Vec::new()),
        (Some("http://a.example:80"), allowed("http://a.example:80")),
        (Some("https://b.example:8080"), allowed("https://b.example:8080")),
        (Some("http://a.example"), Vec::new()),
        (Some("http://c.example:80"), Vec::new()),
    ] {
        for method in ["OPTIONS", "GET"] {
            let answer = cors_headers(&restricted, method, "/health", origin).await;
            assert_eq!(answer, (200, expected.clone()), "{method} {origin:?}");
        }
    }
}

/// HAProxy's `option httpchk` sends OPTIONS by default.
#[tokio::test]
async fn options_requests_succeed_and_cors_headers_are_set() {
    check_cors(testkit::our_program()).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn etcd_sets_the_same_cors_headers() {
        check_cors(testkit::etcd_3_5("etcd")).await;
    }
}
