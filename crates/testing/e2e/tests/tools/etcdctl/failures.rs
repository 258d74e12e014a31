//! Endpoints that do not answer, and alarms.

use super::pair::MemberPair;
use crate::support::{Etcd, Outcome, closed, log_of, ours, output, run, theirs};

/// One endpoint accepts connections but never responds.
#[test]
fn one_of_two_endpoints_is_silent() {
    let pair = MemberPair::new();
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let silent_at = silent.local_addr().expect("a local address").to_string();
    let both = |line: &str| {
        for reversed in [false, true] {
            let [ours, theirs] = pair.sides().map(|(binary, endpoint)| {
                let endpoints = if reversed { [endpoint, &silent_at] } else { [&silent_at, endpoint] };
                run(&binary, &endpoints.join(","), line)
            });
            assert_eq!(ours, theirs, "{line}, reversed: {reversed}");
            assert_eq!(ours.exit, Some(0), "{line}, reversed: {reversed}");
        }
    };
    for line in
        ["put a b", "get a", "member list", "lock l true", "lock l --dial-timeout 1h true", "get a --user root:x"]
    {
        both(line);
    }
}

#[test]
fn alarms_are_listed_and_disarmed() {
    let pair = MemberPair::new();
    for format in ["simple", "json", "fields", "protobuf"] {
        for member in [&pair.for_ours, &pair.for_real] {
            raise_no_space(member);
        }
        // Go separates message fields by one or two spaces, depending on the build.
        let same = |line: &str| {
            let [ours, theirs] = pair.both(line);
            let trimmed = |text: String| text.replace("  alarm", " alarm");
            assert_eq!(ours.clone().map(trimmed), theirs.map(trimmed), "{line}");
            ours.text()
        };
        assert!(same("alarm list").ends_with(" alarm:NOSPACE\n"));
        assert_eq!(pair.same("put a 1").stderr, "Error: etcdserver: mvcc: database space exceeded");
        same(&format!("alarm list -w {format}"));
        same(&format!("alarm disarm -w {format}"));
        assert_eq!(same("alarm list"), "", "the alarm is cleared");
        pair.same("put a 1");
        // Nothing to disarm.
        pair.same(&format!("alarm disarm -w {format}"));
    }
}

/// Raises a NOSPACE alarm.
fn raise_no_space(member: &Etcd) {
    let id = &member.post("maintenance/status", "{}")["header"]["member_id"];
    let raised =
        member.post("maintenance/alarm", &format!(r#"{{"action":"ACTIVATE","memberID":{id},"alarm":"NOSPACE"}}"#));
    assert_eq!(raised["alarms"].as_array().map(Vec::len), Some(1), "{raised}");
}

/// After a stall, an endpoint is logged although it is open, or for another reason, or twice.
mod timed {
    use super::*;

    /// Errors and exit codes match, and both log the endpoint (`target`) and the reason (`error`).
    #[test]
    fn a_closed_endpoint() {
        let endpoint = closed();
        for line in [
            "get a",
            "put a b",
            "member list",
            "lease grant 10",
            "alarm list",
            "compaction 12",
            "endpoint health",
            "endpoint status",
            "endpoint hashkv",
            "endpoint status --cluster",
            "--dial-timeout 1s --user root:x get a",
        ] {
            let line = format!("--command-timeout 1s {line}");
            let [ours, theirs] = [ours(), theirs()].map(|binary| {
                let output = output(&binary, &endpoint, &line);
                let log = log_of(&output);
                let [record] = log.as_slice() else { panic!("{binary:?} {line}: not one line: {log:?}") };
                let text = |name: &str| record[name].as_str().unwrap_or_default().to_lowercase();
                assert!(text("target").ends_with(&endpoint), "{binary:?} {line}: {record}");
                assert!(text("error").contains("connection refused"), "{binary:?} {line}: {record}");
                Outcome::from(output)
            });
            assert_eq!(ours, theirs, "{line}");
        }
    }

    /// One of two endpoints is enough, and the other is not logged.
    #[test]
    fn one_of_two_endpoints_is_closed() {
        let member = Etcd::single();
        let endpoints = format!("{},{}", closed(), member.endpoint);
        // The program runs longer than the interval at which failing endpoints are logged.
        let line = "--command-timeout 100ms lock l sleep 3";
        for binary in [ours(), theirs()] {
            let output = output(&binary, &endpoints, line);
            assert!(output.status.success() && log_of(&output).is_empty(), "{binary:?}: {output:?}");
        }
    }
}
