//! OPTIONS and cross-origin requests on the client port. With the feature `real-etcd`, etcd is tested too.

use std::path::PathBuf;

use super::member::Member;

const ALLOWED: &str = "http://a.example:80,https://b.example:8080";

/// Returns the status and the `Access-Control-*` headers.
async fn cors_headers(member: &Member, method: &str, path: &str, origin: Option<&str>) -> (String, Vec<String>) {
    let origin = origin.map(|origin| format!("\r\nOrigin: {origin}")).unwrap_or_default();
    let answer = member.http(&format!("{method} {path} HTTP/1.1{origin}")).await;
    let (head, _) = answer.split_once("\r\n\r\n").expect("response headers");
    let mut lines = head.lines().map(str::to_owned);
    let status = lines.next().expect("a status").split(' ').nth(1).expect("a number").to_owned();
    let mut about: Vec<String> = lines.filter(|line| line.starts_with("Access-Control-")).collect();
    about.sort();
    (status, about)
}

fn allowed(origin: &str) -> Vec<String> {
    vec![
        "Access-Control-Allow-Headers: accept, content-type, authorization".to_owned(),
        "Access-Control-Allow-Methods: POST, GET, OPTIONS, PUT, DELETE".to_owned(),
        format!("Access-Control-Allow-Origin: {origin}"),
    ]
}

async fn check_cors(program: PathBuf) {
    let open = Member::start_as(program.clone(), &[]).await;
    for path in ["/", "/health", "/version", "/metrics", "/nothing"] {
        for origin in [None, Some("http://c.example:80")] {
            assert_eq!(cors_headers(&open, "OPTIONS", path, origin).await, ("200".to_owned(), allowed("*")), "{path}");
        }
    }
    for (method, path, status) in [("GET", "/health", "200"), ("GET", "/nothing", "404"), ("POST", "/health", "405")] {
        assert_eq!(cors_headers(&open, method, path, None).await, (status.to_owned(), allowed("*")), "{method} {path}");
    }
    drop(open);
    let restricted = Member::start_as(program, &["--cors", ALLOWED]).await;
    for (origin, expected) in [
        (None, Vec::new()),
        (Some("http://a.example:80"), allowed("http://a.example:80")),
        (Some("https://b.example:8080"), allowed("https://b.example:8080")),
        (Some("http://a.example"), Vec::new()),
        (Some("http://c.example:80"), Vec::new()),
    ] {
        for method in ["OPTIONS", "GET"] {
            let answer = cors_headers(&restricted, method, "/health", origin).await;
            assert_eq!(answer, ("200".to_owned(), expected.clone()), "{method} {origin:?}");
        }
    }
}

/// HAProxy's `option httpchk` sends OPTIONS by default.
#[tokio::test]
async fn options_requests_succeed_and_cors_headers_are_set() {
    check_cors(testkit::our_program()).await;
}

#[cfg(feature = "real-etcd")]
#[tokio::test]
async fn etcd_sets_the_same_cors_headers() {
    check_cors(testkit::etcd_3_5("etcd")).await;
}
