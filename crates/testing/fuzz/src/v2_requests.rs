//! Requests for the keys of API version 2, against a running member. Every response is JSON, a refused request changes
//! nothing, and no key is written outside the prefix.

use crate::services::member::{Directory, start};
use etcd::embed::Embedded;
use serde_json::Value;
use std::io::{Read, Write};
use std::net::TcpStream;
use syntax::go::query::escape_path;

const METHODS: [&str; 4] = ["GET", "PUT", "POST", "DELETE"];
/// The ranges of all keys before and after `/quorate/v2/`, for the gateway.
const OUTSIDE: [&str; 2] =
    [r#"{"key":"AA==","range_end":"L3F1b3JhdGUvdjIv"}"#, r#"{"key":"L3F1b3JhdGUvdjIw","range_end":"AA=="}"#];

thread_local! {
    /// The member stops before its directory is removed. It has no background tasks, so no key expires.
    static MEMBER: (Embedded, Directory) = {
        let directory = Directory::new();
        (start(&directory), directory)
    };
}

/// Each line is a request: a byte that selects the method, a path, and after `?` a form.
pub fn run(bytes: &[u8]) {
    let index = || send("GET", "/v2/keys/_", b"").1.get("index").cloned();
    for line in bytes.split(|byte| *byte == b'\n') {
        let [method, rest @ ..] = line else { continue };
        let method = METHODS[usize::from(*method) % METHODS.len()];
        let mut parts = rest.splitn(2, |byte| *byte == b'?');
        let (path, form) = (escape_path(parts.next().unwrap_or_default()), parts.next().unwrap_or_default());
        // A wait would not end. Its fields are parsed for the other methods too.
        let query = match method {
            "GET" => "recursive=true".to_owned(),
            "DELETE" => escape_path(form),
            _ => String::new(),
        };
        let before = index();
        let (status, _) = send(method, &format!("/v2/keys/{path}?{query}"), form);
        assert!(status < 500, "{status}");
        assert!(status < 300 || index() == before, "a refused request changes nothing");
    }
    for range in OUTSIDE {
        let (status, found) = send("POST", "/v3/kv/range", range.as_bytes());
        assert_eq!((status, found.get("kvs")), (200, None));
    }
    assert_eq!(MEMBER.with(|(member, _)| member.failure().map(|failure| failure.to_string())), None);
}

/// Returns the status and the JSON. With HTTP/1.0, the body is not chunked.
fn send(method: &str, target: &str, body: &[u8]) -> (u16, Value) {
    let mut stream = MEMBER.with(|(member, _)| TcpStream::connect(member.address())).expect("the member listens");
    let kind = "content-type: application/x-www-form-urlencoded";
    let head = format!("{method} {target} HTTP/1.0\r\n{kind}\r\ncontent-length: {}\r\n\r\n", body.len());
    stream.write_all(&[head.as_bytes(), body].concat()).expect("the member reads the request");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("the response is text");
    let (head, body) = response.split_once("\r\n\r\n").expect("the response has a head");
    let status = head["HTTP/1.0 ".len()..][..3].parse().expect("a status");
    match serde_json::from_str(body) {
        Ok(json) => (status, json),
        Err(error) => {
            assert!(status == 301 || error.to_string().starts_with("recursion limit"), "{error}: {response}");
            (status, Value::Null)
        }
    }
}

/// Each kind of write, and paths that must be cleaned.
pub fn seeds() -> Vec<Vec<u8>> {
    let seeds = [
        "1a/b?value=%ff&ttl=5\n1a/b?prevValue=%ff&prevIndex=0&value=2\n0a\n3a?recursive=true",
        "2q?dir=true&noValueOnSuccess=1\n1q?prevExist=true&refresh=true&ttl=1\n3q?dir=true&wait=false&waitIndex=1",
        "1../removal?value=1\n1a//./_b?prevExist=false",
    ];
    seeds.map(Vec::from).to_vec()
}
