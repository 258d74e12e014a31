//! Scripts for version 3 that set `ETCDCTL_API`, and commands of version 2 that cannot run.

use testkit::{Scratch, certificates, our_program};

use super::shell::{Shell, quorate, url};
use crate::support::{Etcd, closed};

const NOTICE: &str = "Warning: using API version 3 despite ETCDCTL_API=2: ";

/// Asserts that the line runs as it does without `ETCDCTL_API=2`, apart from one notice.
#[track_caller]
fn falls_back(shell: &Shell, line: &str) -> String {
    let (before, mut after) = (shell.with("API", "3").run(line), shell.with("API", "2").run(line));
    let (notice, rest) = after.stderr.split_once('\n').unwrap_or_default();
    assert!(notice.starts_with(NOTICE), "{line}: {after:?}");
    after.stderr = rest.to_owned();
    assert_eq!(after, before, "{line}");
    after.stdout
}

#[test]
fn a_server_without_v2_runs_version_3() {
    let mut etcd = Etcd::plan(our_program(), 1, &[]).start();
    let plain = Shell::at(&etcd.endpoint);
    let shell = plain.with("API", "2").with("CA_FILE", "/none").with("USERNAME", "nobody");
    assert_eq!(shell.says("put a 1", 0, "ETCDCTL_CA_FILE"), "OK\n");
    assert!(plain.with("API", "2").ok("-w json put b 2").starts_with("{\"header\""));
    assert_eq!(falls_back(&plain, "get a"), "a\n1\n");
    for line in ["get a c", "get a --prefix", "-w json get a", "get", "member list", "member remove 1"] {
        falls_back(&plain, line);
    }
    assert_eq!(shell.says("get a", 0, "--enable-v2"), "a\n1\n");
    let mut watch = shell.start("watch a");
    etcd.wait_for_watcher();
    plain.ok("put a 3");
    assert_eq!(watch.line(), "PUT");

    for (line, exit) in
        [("ls", 4), ("set a b", 4), ("get -q a", 4), ("cluster-health", 4), ("--no-sync member list", 1)]
    {
        plain.with("API", "2").says(line, exit, "Start the members with --enable-v2");
    }
}

#[test]
fn a_watch_waits_for_one_of_its_servers() {
    let etcd = Etcd::plan(our_program(), 1, &[]);
    let plain = Shell::at(&format!("{},{}", closed(), url(&etcd)));
    // The other commands would give up before the member has started.
    let mut watch = plain.with("API", "2").with("COMMAND_TIMEOUT", "1ms").start("watch a");
    let mut etcd = etcd.start();
    etcd.wait_for_watcher();
    plain.ok("put a 1");
    assert_eq!(watch.line(), "PUT");
}

#[test]
fn a_server_with_v2_runs_only_the_lines_of_version_3_as_version_3() {
    let etcd = quorate();
    let (plain, shell) = (Shell::at(&url(&etcd)), Shell::v2(&etcd));
    assert_eq!(shell.ok("put a three") + &shell.ok("set a two"), "OK\ntwo\n");
    assert_eq!(shell.ok("get a"), "two\n");
    assert_eq!(falls_back(&plain, "get a --print-value-only"), "three\n");

    assert_eq!(plain.with("API", "3").ok("get a"), "a\nthree\n");
    assert_eq!(plain.with("API", "4").says("get a", 0, "unrecognized environment variable"), "a\nthree\n");
    for line in ["ls", "set a b", "--no-sync cluster-health"] {
        plain.says(line, 1, "Set ETCDCTL_API=2");
    }
}

#[test]
fn the_environment_of_version_3_reaches_both_kinds_of_server() {
    let directory = Scratch::new("v2-tls");
    let pair = certificates::sign(&certificates::authority(&directory), "both", &["127.0.0.1", "localhost"]);
    let [cert, key] = [&pair.certificate, &pair.key].map(|path| path.display().to_string());
    let authority = directory.join("ca.pem").display().to_string();
    for has_v2 in [false, true] {
        let mut etcd = Etcd::plan(our_program(), 1, &[&format!("--enable-v2={has_v2}"), "--client-cert-auth"]);
        let (secure, socket) = (format!("127.0.0.1:{}", etcd.cluster.ports.port(2)), etcd.path("socket"));
        let listened = format!("{},https://{secure},unix://{socket}", url(&etcd));
        etcd.member().flags(&[
            "--listen-client-urls",
            &listened,
            "--advertise-client-urls",
            &format!("https://{secure}"),
        ]);
        etcd.member().flags(&["--cert-file", &cert, "--key-file", &key, "--trusted-ca-file", &authority]);
        let _etcd = etcd.start();
        let identified = Shell::at(&secure).with("CERT", &cert).with("KEY", &key);
        for shell in [
            identified.with("CACERT", &authority),
            identified.with("INSECURE_SKIP_TLS_VERIFY", "true"),
            Shell::at(&format!("unix://{socket}")),
        ] {
            let v2 = shell.with("API", "2");
            v2.ok("put a three");
            match has_v2 {
                true => assert_eq!(v2.ok("set a two") + &v2.ok("get a"), "two\ntwo\n"),
                false => assert_eq!(falls_back(&shell, "get a"), "a\nthree\n"),
            }
        }
        let files = format!("--ca-file {authority} --cert-file {cert} --key-file {key} ls");
        assert_eq!(
            Shell::at(&format!("https://{secure}")).with("API", "2").run(&files).exit,
            if has_v2 { 0 } else { 4 }
        );
    }
}

#[test]
fn a_listener_for_grpc_alone_runs_version_3() {
    let mut etcd = Etcd::plan(our_program(), 1, &[]);
    let (grpc, http) = (format!("http://127.0.0.1:{}", etcd.cluster.ports.port(2)), url(&etcd));
    etcd.member().flags(&["--listen-client-urls", &grpc, "--listen-client-http-urls", &http]);
    let _etcd = etcd.start();
    let shell = Shell::at(&grpc);
    shell.ok("put a 1");
    assert_eq!(falls_back(&shell, "get a"), "a\n1\n");
}
