//! TLS: runs both etcdctls against the same member.

use std::fs;
use std::path::{Path, PathBuf};

use testkit::{Scratch, etcd_3_7};

use crate::support::{Etcd, Outcome, closed, on_same_state, ours, run_with, theirs};

/// A directory with a CA, certificates signed by it, and invalid files.
fn files() -> Scratch {
    let directory = Scratch::new("secure");
    let authority = tls::Authority::new(&directory, "an authority").expect("an authority");
    for (name, hosts) in
        [("server", ["127.0.0.1", "localhost"]), ("client", ["client", "c"]), ("other", ["other", "o"])]
    {
        authority.sign(name, &hosts.map(str::to_owned)).expect("a certificate");
    }
    let below = directory.join("untrusted");
    fs::create_dir(&below).expect("a directory");
    tls::Authority::new(&below, "an untrusted CA").expect("an authority").sign("client", &[]).expect("a certificate");
    fs::write(directory.join("garbage"), "garbage").expect("a file");
    directory
}

/// Starts a member that also serves TLS, on the returned port and on the socket `localhost:1` in `directory`. File
/// names in `flags` are relative to `directory`.
fn secure(directory: &Path, flags: &[&str]) -> (Etcd, u16) {
    let mut etcd = Etcd::plan(etcd_3_7("etcd"), 1, flags);
    let port = etcd.cluster.ports.port(2);
    let member = etcd.member();
    let url = format!("https://127.0.0.1:{port}");
    let listened = format!("{},{url},unixs://localhost:1", member.client_url());
    member.flags(&["--listen-client-urls", &listened, "--advertise-client-urls", &url]);
    member.flags(&["--cert-file", "server.pem", "--key-file", "server-key.pem"]);
    member.working_directory = Some(directory.to_owned());
    (etcd.start(), port)
}

/// Runs both etcdctls against this endpoint. `@name` expands to a file in `directory`.
fn both(directory: &Path, endpoint: &str, line: &str, environment: &[(&str, &str)]) -> [Outcome; 2] {
    let file = |word: &str| match word.strip_prefix('@') {
        Some(name) => directory.join(name).display().to_string(),
        None => word.to_owned(),
    };
    let words: Vec<String> = line.split(' ').map(file).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let environment: Vec<(&str, String)> = environment.iter().map(|(name, value)| (*name, file(value))).collect();
    let environment: Vec<(&str, &str)> = environment.iter().map(|(name, value)| (*name, value.as_str())).collect();
    let run = |binary: PathBuf| run_with(&binary, endpoint, &words, "", &environment);
    if line.contains("status --cluster") { on_same_state(run) } else { [ours(), theirs()].map(run) }
}

/// Shortens the timeout of a command that is expected to fail.
fn with_timeout(line: &str, exit: i32) -> String {
    if exit == 0 { line.to_owned() } else { format!("--command-timeout=2s {line}") }
}

#[test]
fn each_form_of_endpoint() {
    let files = files();
    let directory = &*files;
    let (member, port) = secure(directory, &[]);
    let (plain, at) = (&member.endpoint, directory.display());
    let (trusting, unverified) = ("--cacert @ca.pem get a", "--insecure-skip-tls-verify get a");
    for (endpoint, line, exit) in [
        (format!("https://127.0.0.1:{port}"), trusting, 0),
        (format!("HTTPS://localhost:{port}/path?a=b"), trusting, 0),
        (format!("localhost:{port}"), trusting, 0),
        (format!("localhost:{port}"), unverified, 0),
        (format!("localhost:{port}"), "get a", 1),
        (format!("https://localhost:{port}"), "get a", 1),
        (format!("localhost:{port}"), "--insecure-transport=false get a", 1),
        (format!("http://localhost:{port}"), trusting, 1),
        (format!("http://{plain}"), trusting, 0),
        (format!("https://{plain}"), trusting, 1),
        (plain.clone(), trusting, 1),
        (format!("https://localhost:{port},127.0.0.1:{port}"), trusting, 0),
        (format!("http://{plain},{plain}"), trusting, 0),
        (format!("unixs:{at}/localhost:1"), trusting, 0),
        (format!("unixs://{at}/localhost:1"), trusting, 0),
        (format!("unix:{at}/localhost:1"), trusting, 0),
        (format!("unix://{at}/localhost:1"), unverified, 0),
        (format!("unix://{at}/localhost:1"), "get a", 1),
        (format!("https://localhost:{port}"), "--cacert @ca.pem endpoint status --cluster", 0),
        (format!("https://localhost:{port}"), "--cacert @untrusted/ca.pem endpoint status", 1),
        (format!("https://localhost:{port}"), "--cacert @untrusted/ca.pem endpoint health", 1),
    ] {
        let [ours, theirs] = both(directory, &endpoint, &with_timeout(line, exit), &[]);
        assert_eq!((ours.exit, &ours), (Some(exit), &theirs), "{endpoint} {line}");
    }
}

#[test]
fn metrics_are_read_over_tls() {
    let files = files();
    let (_member, port) = secure(&files, &[]);
    let check = |endpoint: &str, line: &str| both(&files, endpoint, line, &[]);
    let [ours, theirs] = check(&format!("https://127.0.0.1:{port}"), "--cacert @ca.pem check datascale");
    // The real etcdctl requires a client certificate here.
    assert_eq!((ours.exit, theirs.exit), (Some(0), Some(1)), "{ours:?}");
    assert!(ours.text().contains("\nPASS: Approximate system memory used : "), "{ours:?}");
}

#[test]
fn client_certificates() {
    let files = files();
    let more = ["--client-cert-auth", "--trusted-ca-file", "ca.pem"];
    let (_member, port) = secure(&files, &more);
    let endpoint = format!("https://127.0.0.1:{port}");
    let [cert, key] = [("ETCDCTL_CERT", "@client.pem"), ("ETCDCTL_KEY", "@client-key.pem")];
    for (line, environment, exit) in [
        ("--cacert @ca.pem --cert @client.pem --key @client-key.pem put a 1", &[][..], 0),
        ("--cacert @ca.pem get a", &[cert, key], 0),
        ("get a", &[cert, key, ("ETCDCTL_CACERT", "@ca.pem")], 0),
        ("get a", &[cert, key, ("ETCDCTL_INSECURE_SKIP_TLS_VERIFY", "true")], 0),
        ("get a", &[cert, key, ("ETCDCTL_CACERT", "")], 1),
        ("--cacert @ca.pem get a", &[], 1),
        ("--cacert @ca.pem --cert @untrusted/client.pem --key @untrusted/client-key.pem get a", &[], 1),
        ("--cacert @ca.pem get a", &[cert], 128),
        ("--cacert @ca.pem get a", &[key], 128),
        ("--cacert @ca.pem get a", &[("ETCDCTL_CACERT", "@ca.pem")], 1),
    ] {
        let [ours, theirs] = both(&files, &endpoint, &with_timeout(line, exit), environment);
        assert_eq!((ours.exit, &ours), (Some(exit), &theirs), "{line} {environment:?}");
    }
}

#[test]
fn files_that_cannot_be_used() {
    let files = files();
    let refused = |line: &str| both(&files, &format!("http://{}", closed()), line, &[]);
    for line in [
        "--cacert= get a",
        "--cert= get a",
        "--key= get a",
        "--cert @client.pem get a",
        "--key @client-key.pem get a",
        "--cacert @missing get a",
        "--cacert @untrusted get a",
        "--cert @client.pem --key @missing get a",
        "--cert @missing --key @missing2 --cacert @missing3 endpoint health",
    ] {
        let [ours, theirs] = refused(line);
        assert_eq!((ours.exit, &ours), (Some(128), &theirs), "{line}");
    }
    // Our error message includes the file name.
    for (line, file) in [
        ("--cert @garbage --key @client-key.pem get a", "garbage"),
        ("--cert @client.pem --key @garbage get a", "garbage"),
        ("--cert @client.pem --key @other-key.pem get a", "other-key.pem"),
        ("--cert @client-key.pem --key @client.pem get a", "client-key.pem"),
    ] {
        let [ours, theirs] = refused(line);
        assert_eq!((ours.exit, theirs.exit), (Some(128), Some(128)), "{line}");
        assert!(ours.stderr.contains(file), "{line}: {}", ours.stderr);
    }
}
