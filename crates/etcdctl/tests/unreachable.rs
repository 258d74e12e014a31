//! Unreachable endpoints are logged with a reason. The last line and the exit code, which scripts use, match etcd's
//! etcdctl.

use std::io::{BufRead, BufReader, Read};
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use serde_json::Value;

/// How long a line of output may take.
const LINE_TIMEOUT: Duration = Duration::from_secs(20);

/// A command's standard error, split into log lines and other lines, and its exit code.
struct Outcome {
    log: Vec<Value>,
    rest: Vec<String>,
    exit: Option<i32>,
}

impl Outcome {
    /// The logged endpoints, each with its reason.
    fn troubles(&self) -> Vec<(&str, &str)> {
        let text = |value: &'_ Value| value.as_str().is_some();
        assert!(self.log.iter().all(|line| text(&line["target"]) && text(&line["error"])), "{:?}", self.log);
        self.log.iter().map(|line| (line["target"].as_str().unwrap(), line["error"].as_str().unwrap())).collect()
    }
}

fn run(endpoints: &str, line: &str) -> Outcome {
    let arguments = line.split(' ').chain(["--command-timeout=1s", "--dial-timeout=1s"]);
    let output = Command::new(env!("CARGO_BIN_EXE_etcdctl"))
        .args(arguments)
        .env("ETCDCTL_ENDPOINTS", endpoints)
        .stdin(Stdio::null())
        .output()
        .expect("etcdctl runs");
    let text = String::from_utf8(output.stderr).expect("valid UTF-8");
    let (log, rest): (Vec<&str>, Vec<&str>) = text.lines().partition(|line| line.starts_with('{'));
    Outcome {
        log: log.into_iter().map(|line| serde_json::from_str(line).expect("a line of JSON")).collect(),
        rest: rest.into_iter().map(str::to_owned).collect(),
        exit: output.status.code(),
    }
}

/// A closed port, at a separate address so that no other test reuses it.
fn closed() -> String {
    let listener = TcpListener::bind("127.0.0.2:0").expect("a free port");
    listener.local_addr().expect("a local address").to_string()
}

#[test]
fn each_command_names_a_closed_endpoint() {
    let deadline = "context deadline exceeded";
    let closed = closed();
    for (line, exit, last) in [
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
    ] {
        let outcome = run(&closed, line);
        assert_eq!(outcome.troubles(), [(&*closed, "Connection refused (os error 111)")], "{line}");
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
    for line in ["get a", "get a --stream", "get a --user root:x"] {
        let outcome = run(&silent_at, line);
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
    for line in ["get a", "put a b"] {
        let outcome = run(&endpoint, line);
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
    let mut child = Command::new(env!("CARGO_BIN_EXE_etcdctl"))
        .args(["watch", "a", "--command-timeout=100ms", "--endpoints", &closed])
        .stdin(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("etcdctl starts");
    let mut stderr = BufReader::new(child.stderr.take().expect("a pipe"));
    let (sender, receiver) = mpsc::channel();
    // The thread exits with the child.
    std::thread::spawn(move || {
        let mut line = String::new();
        sender.send(stderr.read_line(&mut line).map(|_| line))
    });
    let line = receiver.recv_timeout(LINE_TIMEOUT);
    drop(child.kill());
    drop(child.wait());
    let line = line.expect("a line arrives in time").expect("the line is readable");
    let line: Value = serde_json::from_str(&line).expect("a line of JSON");
    assert_eq!(line["target"].as_str(), Some(&*closed));
}
