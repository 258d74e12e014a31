//! The commands of API version 2, against scripted responses that a healthy member does not give.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};

use testkit::command;

use crate::{closed, etcdctl};

const NODE: &str = r#"{"action":"set","node":{"key":"/a","value":"b","modifiedIndex":7}}"#;

/// Answers one request with each status and body. Headers may follow the status. Returns the URL and the requests.
fn scripted(responses: &[(&str, &str)]) -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let text = |(head, body): &(&str, &str)| format!("HTTP/1.1 {head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    let responses: Vec<String> = responses.iter().map(text).collect();
    let (sender, requests) = channel();
    std::thread::spawn(move || {
        for (response, stream) in responses.into_iter().zip(listener.incoming()) {
            let mut stream = BufReader::new(stream.unwrap());
            let head: Vec<String> =
                (&mut stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
            let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            let mut request = head.join("\n") + "\n\n";
            (&mut stream).take(length.unwrap_or(0)).read_to_string(&mut request).unwrap();
            let _ = sender.send(request);
            stream.get_mut().write_all(response.as_bytes()).unwrap();
        }
    });
    (url, requests)
}

/// The exit code, standard output and standard error.
fn run(endpoints: &str, line: &str) -> (i32, String, String) {
    let line = format!("--timeout 60s --total-timeout 60s {line}");
    let output = command::run(etcdctl(endpoints, &line).env("ETCDCTL_API", "2"), b"");
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    (output.status.code().unwrap(), stdout, stderr)
}

#[test]
fn a_wait_survives_an_empty_response() {
    let (url, requests) = scripted(&[("200 OK", ""), ("200 OK", NODE)]);
    assert_eq!(run(&url, "--no-sync watch a --after-index 4"), (0, "b\n".into(), String::new()));
    assert_eq!(requests.try_iter().filter(|request| request.contains("&waitIndex=5 ")).count(), 2);
}

#[test]
fn a_redirect_keeps_the_body_and_withholds_the_password_from_strangers() {
    let (other, at_other) = scripted(&[("200 OK", NODE)]);
    let away = format!("307 Moved\r\nLocation: {other}/v2/keys/c");
    let (url, at_first) = scripted(&[("307 Moved\r\nLocation: /v2/keys/b", ""), (&away, "")]);
    assert_eq!(run(&url, "--no-sync -u root:secret set a b").1, "b\n");
    assert_eq!(at_first.try_iter().filter(|request| request.contains("Basic cm9vdDpzZWNyZXQ=")).count(), 2);
    let last = at_other.try_recv().unwrap();
    assert!(last.starts_with("PUT /v2/keys/c ") && last.ends_with("\nvalue=b") && !last.contains("Basic"), "{last}");

    let (url, _) = scripted(&[("307 Moved\r\nLocation: /", ""); 11]);
    assert!(run(&url, "--no-sync ls").2.contains("client: too many redirects"));
}

#[test]
fn a_server_error_names_its_cause_unless_that_is_the_leader() {
    for (cause, text) in
        [("database space exceeded", "database space exceeded"), ("request timed out", "has no leader")]
    {
        let body = format!(r#"{{"errorCode":300,"message":"Raft Internal Error","cause":"{cause}"}}"#);
        let (url, _) = scripted(&[("500 Failed", &body)]);
        assert!(run(&url, "--no-sync set a b").2.contains(text), "{cause}");
    }
}

#[test]
fn only_repeatable_requests_fail_over_after_they_were_sent() {
    for (line, exit) in [("set a b", 0), ("mk a b", 4), ("rm a", 4)] {
        let ((failing, _), (healthy, requests)) = (scripted(&[("503 Down", "")]), scripted(&[("200 OK", NODE)]));
        let outcome = run(&format!("http://{},{failing},{healthy}", closed()), &format!("--no-sync {line}"));
        assert_eq!((outcome.0, requests.try_iter().count()), (exit, usize::from(exit == 0)), "{line}: {outcome:?}");
    }
}

#[test]
fn the_given_endpoint_serves_if_the_advertised_one_is_unreachable() {
    let members = format!(r#"{{"members":[{{"clientURLs":["http://{}"]}}]}}"#, closed());
    let (url, _) = scripted(&[("200 OK", &members), ("200 OK", NODE)]);
    let (exit, _, stderr) = run(&url, "--debug mk a b");
    assert!(exit == 0 && stderr.contains(&format!("curl -X PUT http://{}/v2/keys/a", closed())), "{stderr}");
}

#[test]
fn an_unreachable_cluster_has_the_exit_codes_of_etcdctl() {
    let refused = format!("error #0: dial tcp {}: connect: connection refused\n", closed());
    let stderr = format!("Error:  client: etcd cluster is unavailable or misconfigured; {refused}\n{refused}\n");
    assert_eq!(run(&closed(), "ls"), (2, String::new(), stderr.clone()));
    assert_eq!(run(&closed(), "--no-sync ls"), (4, String::new(), stderr));
}

#[test]
fn what_is_not_kept_says_what_to_use() {
    let outcome = run(&closed(), "backup --data-dir d");
    assert!(outcome.0 == 1 && outcome.2.contains("snapshot save"), "{outcome:?}");
}
