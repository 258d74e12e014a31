//! Unreachable endpoints are logged with a reason. The last line and the exit code, which scripts use, match etcd's
//! etcdctl.

use crate::{closed, etcdctl};
use serde_json::Value;
use std::io::Read;
use std::net::TcpListener;
use std::process::Stdio;
use testkit::{Process, TIMEOUT, command};

/// A command's standard error, split into log lines and other lines, and its exit code.
struct Outcome {
    log: Vec<Value>,
    rest: Vec<String>,
    exit: Option<i32>,
}

impl Outcome {
    /// The logged endpoints, each with its reason.
    fn troubles(&self) -> Vec<(&str, &str)> {
        let fields = self.log.iter().map(|line| line["target"].as_str().zip(line["error"].as_str()));
        fields.collect::<Option<_>>().unwrap_or_else(|| panic!("a line lacks a field: {:?}", self.log))
    }
}

/// Runs a command until its timeout. That is long enough for an attempt to connect, also on a busy machine.
fn run(endpoints: &str, line: &str) -> Outcome {
    let output = command::run(etcdctl(endpoints, line).args(["--command-timeout=3s", "--dial-timeout=3s"]), b"");
    let text = String::from_utf8(output.stderr).expect("valid UTF-8");
    let (log, rest): (Vec<&str>, Vec<&str>) = text.lines().partition(|line| line.starts_with('{'));
    Outcome {
        log: log.into_iter().map(|line| serde_json::from_str(line).expect("a line of JSON")).collect(),
        rest: rest.into_iter().map(str::to_owned).collect(),
        exit: output.status.code(),
    }
}

/// Runs the commands concurrently, because each only waits.
fn run_all<const N: usize>(endpoints: &str, lines: [&str; N]) -> [Outcome; N] {
    std::thread::scope(|scope| {
        let threads = lines.map(|line| scope.spawn(move || run(endpoints, line)));
        threads.map(|thread| thread.join().expect("the command exits"))
    })
}

#[test]
fn each_command_names_a_closed_endpoint() {
    let deadline = "context deadline exceeded";
    let closed = closed();
    let cases = [
        ("get a", 1, format!("Error: {deadline}")),
        ("get a --stream", 1, format!("Error: {deadline}")),
        ("put a b", 1, format!("Error: {deadline}")),
        ("member list", 1, format!("Error: {deadline}")),
        ("lease grant 10", 1, format!("Error: failed to grant lease ({deadline})")),
        ("get a --user root:x", 2, format!("Error: {deadline}")),
        ("endpoint health", 1, "Error: unhealthy cluster".to_owned()),
        ("endpoint status", 1, format!("Failed to get the status of endpoint {closed} ({deadline})")),
        ("endpoint hashkv", 1, format!("Error: {deadline}")),
        (
            "endpoint health --cluster",
            1,
            format!("Error: failed to fetch endpoints from etcd cluster member list: {deadline}"),
        ),
    ];
    let outcomes = run_all(&closed, cases.each_ref().map(|(line, ..)| *line));
    for ((line, exit, last), outcome) in cases.into_iter().zip(outcomes) {
        let mut troubles = outcome.troubles();
        if line == "endpoint health" {
            // After a stall, the periodic report can repeat the line. A timed test in `tools` counts the lines.
            troubles.dedup();
        }
        assert_eq!(troubles, [(&*closed, "Connection refused (os error 111)")], "{line}");
        assert_eq!((outcome.rest.last(), outcome.exit), (Some(&last), Some(exit)), "{line}: {:?}", outcome.rest);
    }
}

#[test]
fn every_endpoint_is_named_with_its_own_reason() {
    let (closed, silent) = (closed(), TcpListener::bind("127.0.0.1:0").expect("a free port"));
    let silent_at = silent.local_addr().expect("a local address").to_string();
    let outcome = run(&format!("{closed},{silent_at}"), "get a");
    assert_eq!(
        outcome.troubles(),
        [(&*closed, "Connection refused (os error 111)"), (&*silent_at, "no answer in time")]
    );
}

#[test]
fn each_command_names_a_silent_endpoint() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let silent_at = silent.local_addr().expect("a local address").to_string();
    let lines = ["get a", "get a --stream", "get a --user root:x"];
    for (line, outcome) in lines.into_iter().zip(run_all(&silent_at, lines)) {
        assert_eq!(outcome.troubles(), [(&*silent_at, "no answer in time")], "{line}");
    }
}

#[test]
fn a_failed_handshake_suggests_tls() {
    // Close the connection after the first bytes, like a TLS server.
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let endpoint = listener.local_addr().expect("a local address").to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            drop(stream.read(&mut [0; 16]));
        }
    });
    let lines = ["get a", "put a b"];
    for (line, outcome) in lines.into_iter().zip(run_all(&endpoint, lines)) {
        let [(target, reason)] = outcome.troubles()[..] else { panic!("not one endpoint: {:?}", outcome.log) };
        assert_eq!(target, endpoint, "{line}");
        assert!(reason.ends_with("; is it etcd, or does it expect TLS (https://)?"), "{line}: {reason}");
        let last = outcome.rest.last().map(String::as_str);
        assert_eq!((last, outcome.exit), (Some("Error: context deadline exceeded"), Some(1)), "{line}");
    }
}

/// A command without a timeout logs its unreachable endpoints while it waits.
#[test]
fn a_watch_logs_unreachable_endpoints() {
    let closed = closed();
    let mut watch = etcdctl(&closed, "watch a --command-timeout=100ms");
    let mut watch = Process::spawn(watch.stdin(Stdio::null()).stderr(Stdio::piped())).expect("etcdctl starts");
    let line = command::read_lines(watch.child.stderr.take()).recv_timeout(TIMEOUT).expect("a line arrives");
    let line: Value = serde_json::from_str(&line).expect("a line of JSON");
    assert_eq!(line["target"].as_str(), Some(&*closed));
}
