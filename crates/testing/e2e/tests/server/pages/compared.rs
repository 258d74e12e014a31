//! Requests every path of every listener with several methods. `pages.txt` holds the responses of etcd 3.7.
//!
//! With `PAGES_UPDATE=1`, the test `etcd_responds_as_recorded` regenerates that file.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::PathBuf;
use testkit::Cluster;
use testkit::http1::{Answer, request, try_ask, try_get};

const RECORDED: &str = include_str!("pages.txt");

/// Paths of the client listeners and of `--listen-metrics-urls`.
const CLIENT_PATHS: [&str; 21] = [
    "/",
    "/unknown",
    "/version",
    "/version/",
    "/health",
    "/health?serializable=true",
    "/health?exclude=NOSPACE&exclude=",
    "/health/",
    "/livez",
    "/livez?verbose",
    "/livez?exclude=serializable_read&exclude=other",
    "/livez/serializable_read?verbose",
    "/livez/linearizable_read",
    "/readyz",
    "/readyz/linearizable_read",
    "/readyz/non_learner?verbose=",
    "/readyz/unknown",
    "/metrics",
    "/metrics/",
    "/debug/requests",
    "/debug/pprof/",
];
/// Paths of the peer listener.
const PEER_PATHS: [&str; 15] = [
    "/",
    "/unknown",
    "/version",
    "/members",
    "/members/",
    "/members/promote/",
    "/members/promote/x",
    "/members/promote/1",
    "/members/hashkv",
    "/leases",
    "/leases/internal",
    "/downgrade/enabled",
    "/health",
    "/raft",
    "/raft/probing",
];
const METHODS: [&str; 5] = ["GET", "HEAD", "POST", "DELETE", "OPTIONS"];

/// Headers that are not compared.
const IGNORED_HEADERS: [&str; 3] = ["date", "content-length", "transfer-encoding"];

/// Parts of responses that may differ, because no client depends on them.
const MAY_DIFFER: [&str; 5] = [
    " allow=\"POST\"",
    " vary=\"Accept-Encoding\"",
    " x-content-type-options=\"nosniff\"",
    " x-etcd-cluster-id=\"ID\"",
    "; escaping=underscores",
];
/// Requests that no client sends and that Quorate refuses differently: a wrong method on an unknown path or where etcd
/// accepts any method, and a lease request without a body, on which etcd's handler panics.
const REFUSED_DIFFERENTLY: [&str; 4] =
    ["/livez/linearizable_read", "/readyz/unknown", "/raft/probing", "POST /leases/internal"];

/// Formats a page as one line: status, headers, body. Member-specific values are masked.
fn shown(page: &Answer, path: &str) -> String {
    let mut line = page.status.as_u16().to_string();
    let headers: BTreeMap<&str, &str> =
        page.headers.keys().map(|name| (name.as_str(), page.header(name.as_str()))).collect();
    // Quorate's peers learn each other's history from this header of the member list. etcd ignores it.
    let ignored = |name: &str| IGNORED_HEADERS.contains(&name) || (path, name) == ("/members", "x-quorate-history");
    for (name, value) in headers.into_iter().filter(|(name, _)| !ignored(name)) {
        let value = if name.starts_with("x-etcd-cluster") { "ID" } else { value };
        let _ = write!(line, " {name}={value:?}");
    }
    let body = match path {
        "/metrics" if page.status.is_success() => "…".to_owned(),
        "/members" if page.status.is_success() => "[…]\n".to_owned(),
        "/raft/probing" if page.status.is_success() => "{…}\n".to_owned(),
        "/version" => match page.text().split_once(',') {
            Some((_, rest)) => format!("{{\"etcdserver\":\"…\",{rest}"),
            None => page.text(),
        },
        _ => page.text(),
    };
    let _ = write!(line, " {body:?}");
    line
}

/// Starts a member and collects its responses to all requests.
async fn answers(program: PathBuf) -> BTreeMap<String, String> {
    let mut cluster = Cluster::plan_of("pages", vec![program], &[]);
    let metrics_port = cluster.ports.port(2);
    cluster.members[0].flags(&["--listen-metrics-urls", &format!("http://127.0.0.1:{metrics_port}")]);
    cluster.start_all();
    cluster.leader().await;
    let member = &cluster.members[0];
    // etcd raises its storage version some time after the cluster version.
    testkit::until("the storage version is set", async || {
        let page = try_get(member.client_port, "/version").await.ok()?;
        page.text().contains("\"storage\":\"3.7.0\"").then_some(())
    })
    .await;
    let listeners = [
        ("client", member.client_port, &CLIENT_PATHS[..]),
        ("metrics", metrics_port, &CLIENT_PATHS[..]),
        ("peer", member.peer_port, &PEER_PATHS[..]),
    ];
    let mut answers = BTreeMap::new();
    for (listener, port, paths) in listeners {
        for path in paths {
            for method in METHODS {
                let page = try_ask(port, request(method, path, &[], "")).await;
                let answer = page.map_or_else(|_| "no answer".to_owned(), |page| shown(&page, path));
                answers.insert(format!("{listener} {method} {path}"), answer);
            }
        }
    }
    answers
}

fn normalize(answer: &str) -> String {
    MAY_DIFFER.iter().fold(answer.to_owned(), |answer, part| answer.replace(part, ""))
}

/// The recorded responses.
fn recorded() -> BTreeMap<String, String> {
    let line = |line: &'static str| {
        let (request, answer) = line.split_once(" -> ").expect("a request and its answer");
        (request.to_owned(), answer.to_owned())
    };
    RECORDED.lines().map(line).collect()
}

/// Describes each response that differs.
fn differences(found: &BTreeMap<String, String>, wanted: &BTreeMap<String, String>) -> String {
    assert_eq!(found.len(), wanted.len(), "the record has the same requests");
    let mut differences = String::new();
    for (request, answer) in found {
        let wanted = wanted.get(request).map_or("nothing", String::as_str);
        let may_differ = !request.contains(" GET ") && REFUSED_DIFFERENTLY.iter().any(|path| request.ends_with(path));
        if !may_differ && normalize(answer) != normalize(wanted) {
            let _ = write!(differences, "{request}\n  etcd: {wanted}\n  here: {answer}\n");
        }
    }
    differences
}

#[tokio::test]
async fn pages_match_etcd() {
    let differences = differences(&answers(testkit::our_program()).await, &recorded());
    assert!(differences.is_empty(), "{differences}");
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn etcd_responds_as_recorded() {
        let found = answers(testkit::etcd_3_7("etcd")).await;
        if std::env::var_os("PAGES_UPDATE").is_some() {
            let file: String = found.iter().map(|(request, answer)| format!("{request} -> {answer}\n")).collect();
            let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/server/pages/pages.txt");
            return std::fs::write(path, file).expect("the record can be written");
        }
        let differences = differences(&found, &recorded());
        assert!(differences.is_empty(), "{differences}");
    }
}
