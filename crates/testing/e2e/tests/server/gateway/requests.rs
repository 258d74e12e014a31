//! Requests and etcd's responses, from a file.
//!
//! A request is a line `METHOD PATH BODY`, preceded by `NAME: VALUE` lines for its headers. The indented lines after it
//! are the response. `{member}` stands for the member's id, `{unused}` for a URL at which nothing listens, and `*` for
//! values that differ between runs.

use crate::single::Single;
use hyper::header::{HeaderName, HeaderValue};
use serde_json::{Map, Value};
use std::path::PathBuf;
use testkit::http1::{Answer, ask, request};

const RECORDED: &str = include_str!("requests.txt");

/// Fields that vary between members or over time.
const VARIABLE: [&str; 13] = [
    "cluster_id",
    "member_id",
    "raft_term",
    "memberID",
    "dbSize",
    "dbSizeInUse",
    "dbSizeQuota",
    "raftIndex",
    "raftTerm",
    "raftAppliedIndex",
    "storageVersion",
    "clientURLs",
    "downgradeInfo",
];

/// Other fields are variable in some responses.
fn is_variable(path: &str, name: &str, value: &Value) -> bool {
    match name {
        "version" | "leader" => path == "/v3/maintenance/status",
        "hash" => path == "/v3/maintenance/hash",
        "ID" => path.starts_with("/v3/cluster/"),
        "peerURLs" => !value.to_string().contains("{unused}"),
        name => VARIABLE.contains(&name),
    }
}

fn without_variables(path: &str, value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields = fields.into_iter().map(|(name, value)| match is_variable(path, &name, &value) {
                true => (name, Value::from("*")),
                false => (name, without_variables(path, value)),
            });
            Value::Object(fields.collect::<Map<_, _>>())
        }
        Value::Array(values) => {
            let mut values: Vec<Value> = values.into_iter().map(|value| without_variables(path, value)).collect();
            if path.starts_with("/v3/cluster/") {
                // Members are in the order of their ids.
                values.sort_by_key(Value::to_string);
            }
            Value::Array(values)
        }
        value => value,
    }
}

/// Formats a response as in the file: status, content type, and the lines of the body.
fn format_response(path: &str, answer: &Answer, unused: &str) -> String {
    let kind = answer.header("content-type");
    let mut formatted = format!("  {} {kind}\n", answer.status.as_u16());
    for line in answer.text().replace(unused, "{unused}").lines() {
        let line = match serde_json::from_str(line) {
            Ok(value) => without_json_errors(without_variables(path, value)).to_string(),
            Err(_) => line.to_owned(),
        };
        formatted += &format!("  {line}\n");
    }
    formatted
}

/// Masks errors about malformed JSON. Their text differs from etcd's, and the crate `gateway` tests it.
fn without_json_errors(mut value: Value) -> Value {
    let is_about_json = value["code"] == 3 && !value["message"].as_str().unwrap_or_default().starts_with("etcdserver");
    if is_about_json && value["message"].as_str().is_some_and(|text| !text.starts_with("invalid grpc-timeout")) {
        value["message"] = Value::from("*");
    }
    value
}

async fn expect_recorded_responses(program: PathBuf) {
    let member = Single::start_as(program, &[]).await;
    // Until then, the status has no storage version.
    member.wait_for_cluster_version().await;
    let status = member.post("/v3/maintenance/status", "{}").await.json();
    let id = status["header"]["member_id"].as_str().expect("the member has an id").to_owned();
    let unused = format!("http://127.0.0.1:{}", member.cluster.ports.port(2));
    let mut transcript = String::new();
    let mut headers: Vec<(HeaderName, HeaderValue)> = Vec::new();
    for line in RECORDED.lines().filter(|line| !line.starts_with("  ")) {
        transcript += &format!("{line}\n");
        if let Some((name, value)) = line.split_once(": ").filter(|(name, _)| !name.contains([' ', '#'])) {
            headers.push((name.parse().expect("a header"), value.parse().expect("a value")));
        } else if !line.is_empty() && !line.starts_with('#') {
            let mut parts = line.splitn(3, ' ');
            let (method, path) = (parts.next().expect("a method"), parts.next().expect("a path"));
            let body = parts.next().unwrap_or_default().replace("{member}", &id).replace("{unused}", &unused);
            let mut request = request(method, path, &[], body);
            request.headers_mut().extend(headers.drain(..));
            transcript += &format_response(path, &ask(member.client_port, request).await, &unused);
        }
    }
    if transcript != RECORDED {
        let found = testkit::new_directory("gateway").join("requests.txt");
        std::fs::write(&found, &transcript).expect("the target directory can be written");
        let differ = RECORDED.lines().zip(transcript.lines()).find(|(recorded, found)| recorded != found);
        panic!("the answers differ from requests.txt, first here: {differ:#?}\nall are in {}", found.display());
    }
}

#[tokio::test]
async fn responses_match_etcd() {
    expect_recorded_responses(testkit::our_program()).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn etcd_answers_as_recorded() {
        expect_recorded_responses(testkit::etcd_3_7("etcd")).await;
    }
}
