//! `copy-v2` between clusters of Quorate.

use std::sync::atomic::{AtomicU32, Ordering};

use testkit::{Scratch, certificates, our_program, poll};

use super::shell::{Shell, get, quorate, serving, url};
use crate::support::{Etcd, block_on};

/// Writes keys and directories of every kind.
pub fn fill(source: &Shell) {
    for line in [
        "set /app/plain <é>",
        "set /app/lease x --ttl 1000",
        "mkdir /app/empty",
        "mkdir /timed --ttl 2000",
        "set /timed/_locks/one x",
        "set /_unnamed x",
        "mk --in-order /queue first",
        "mk --in-order /queue second",
    ] {
        source.ok(line);
    }
}

/// Asserts that the destination has what [`fill`] wrote, apart from `/_unnamed`. `source` reads the original.
pub fn assert_copied(source: impl Fn(&str) -> serde_json::Value, destination: &Etcd) {
    for key in KEYS {
        let (original, copy) = (source(key), get(destination, key));
        for field in ["key", "dir", "value", "expiration"] {
            assert_eq!(copy["node"][field], original["node"][field], "{key}: {copy}");
        }
        assert_eq!(copy["node"]["key"], key);
    }
    let shell = Shell::v2(destination);
    shell.ok("mk --in-order /queue third");
    let values: String = shell.ok("ls --sort /queue").lines().map(|key| shell.ok(&format!("get {key}"))).collect();
    assert_eq!(values, "first\nsecond\nthird\n");
}

/// The keys that [`assert_copied`] reads.
pub const KEYS: [&str; 5] = ["/app/plain", "/app/lease", "/app/empty", "/timed", "/timed/_locks/one"];

#[test]
fn every_kind_of_node_is_copied() {
    let (source, destination) = (quorate(), quorate());
    // The names of the source's in-order keys exceed every revision of the destination.
    Shell::v2(&source).ok("put /quorate/v2/offset 1000");
    fill(&Shell::v2(&source));
    let copy = format!("copy-v2 --skip-hidden --from {} / /timed/_locks", url(&source));
    let ran = Shell::at(&destination.endpoint).run(&copy);
    assert!(ran.stdout.starts_with("Copied 5 keys and 5 directories, 2 of them with a TTL"), "{ran:?}");
    assert!(ran.exit == 0 && ran.stderr.is_empty(), "{ran:?}");
    Shell::v2(&destination).says("get /_unnamed", 4, "Key not found");
    assert_copied(|key| get(&source, key), &destination);
}

#[test]
fn a_subtree_is_replaced_only_on_request() {
    let (source, destination) = (quorate(), quorate());
    let (from, to) = (Shell::v2(&source), Shell::v2(&destination));
    fill(&from);
    let copy = format!("copy-v2 --skip-hidden --from {}", url(&source));
    to.ok("put /quorate/v2/offset 5000");
    to.ok(&format!("{copy} /timed/_locks"));
    assert_eq!(get(&destination, "/timed")["node"]["expiration"], get(&source, "/timed")["node"]["expiration"]);
    assert_eq!(to.ok("ls") + &to.ok("ls /timed/_locks"), "/timed\n/timed/_locks/one\n");

    to.ok("set /app/stale x");
    to.says(&format!("{copy} /queue /app"), 1, "add --overwrite. Nothing was changed");
    to.says("ls /queue", 4, "Key not found");
    assert!(to.ok(&format!("{copy} /app --overwrite")).starts_with("Deleted 2 v2 nodes"));
    assert_eq!(to.ok("ls -r --sort"), "/app\n/app/empty\n/app/lease\n/app/plain\n/timed\n");
    assert_eq!(to.says("get /quorate/v2/offset --print-value-only", 0, "version 3"), "5000\n");
}

#[test]
fn a_refused_copy_changes_nothing() {
    let (source, small) = (quorate(), serving(our_program(), 1, &["--max-request-bytes=10000"]));
    let without_v2 = Etcd::plan(our_program(), 1, &[]).start();
    let (from, to) = (Shell::v2(&source), Shell::v2(&small));
    from.ok("set /d/a x");
    from.ok(&format!("set /large {}", "x".repeat(20_000)));
    to.ok("set /d file");
    let revision = |shell: &Shell| shell.run("get none -w json").stdout;
    let before = [revision(&from), revision(&to)];
    let copy = format!("copy-v2 --skip-hidden --overwrite --from {}", url(&source));
    to.says(&copy, 1, "refuses /large, whose value has 20000 bytes");
    to.says(&format!("{copy} /d/a"), 1, "/d is a directory at the source, but not at the destination");
    to.says(&format!("{copy} /none"), 1, "cannot read /none from the source: 100: Key not found");
    to.says(&format!("copy-v2 --skip-hidden --overwrite --from {}", url(&without_v2)), 1, "--enable-v2");
    let without_choice = format!("copy-v2 --overwrite --from {}", url(&source));
    to.says(&without_choice, 128, "names begin with _, so they would be lost");
    to.says(&format!("{without_choice} --from-data-dir {}", source.data().display()), 1, "has no log of etcd");
    to.says("copy-v2", 128, "needs --from");
    to.says(&format!("{copy} "), 128, "a path is empty");
    from.says(&copy, 1, "member of the destination cluster");
    assert_eq!([revision(&from), revision(&to)], before);
}

#[test]
fn bytes_that_are_not_text_are_reported() {
    let (source, destination) = (quorate(), quorate());
    let (to, copy) = (Shell::v2(&destination), format!("copy-v2 --skip-hidden --overwrite --from {}", url(&source)));
    let put = |line| block_on(testkit::v2::succeed(source.cluster.members[0].client_port, line));
    put("PUT /a%FF");
    to.says(&copy, 1, "may differ from the originals: /a\u{fffd}.");
    put("PUT /a%FE");
    to.says(&copy, 1, "rename them. Nothing was changed");
}

#[test]
fn a_writer_at_the_source_fails_the_copy() {
    let (source, destination) = (quorate(), quorate());
    let (from, to) = (Shell::v2(&source), Shell::v2(&destination));
    from.ok("set a 0");
    let writes = AtomicU32::new(1);
    let copy_while_writing = || {
        std::thread::scope(|scope| {
            let copy = scope.spawn(|| to.run(&format!("copy-v2 --skip-hidden --overwrite --from {}", url(&source))));
            poll(|| from.ok(&format!("set a {}", writes.fetch_add(1, Ordering::Relaxed))), |_| copy.is_finished());
            copy.join().unwrap()
        })
    };
    let ran = poll(copy_while_writing, |ran| ran.stderr.contains("the source changed during the copy"));
    assert_eq!(ran.exit, 1);
}

#[test]
fn the_source_has_its_own_certificates_and_user() {
    let directory = Scratch::new("v2-copy");
    let pair = certificates::sign(&certificates::authority(&directory), "nobody", &["127.0.0.1"]);
    let [cert, key, authority] =
        [pair.certificate, pair.key, directory.join("ca.pem")].map(|path| path.display().to_string());
    let mut source =
        Etcd::plan(our_program(), 1, &["--enable-v2", "--client-cert-auth", "--trusted-ca-file", &authority]);
    let secure = format!("https://127.0.0.1:{}", source.cluster.ports.port(2));
    let listened = format!("{},{secure}", url(&source));
    source.member().flags(&["--listen-client-urls", &listened, "--cert-file", &cert, "--key-file", &key]);
    let (source, destination) = (source.start(), quorate());
    let protect = |etcd: &Etcd| {
        for line in ["user add root:secret", "user grant-role root root", "auth enable"] {
            assert_eq!(Shell::v2(etcd).run(line).exit, 0, "{line}");
        }
    };
    Shell::v2(&source).ok("set a b");
    protect(&source);
    let to = Shell::v2(&destination);
    let copy =
        format!("copy-v2 --skip-hidden --from {secure} --from-cacert {authority} --from-cert {cert} --from-key {key}");
    to.says(&copy, 1, "cannot read / from the source: 110: ");
    to.says(&format!("{copy} --from-user root:secret"), 1, "the destination has no authentication");
    to.says("get a", 4, "Key not found");

    protect(&destination);
    to.ok(&format!("{copy} --from-user root:secret --user root:secret"));
    assert_eq!(to.with("USERNAME", "root:secret").ok("get a"), "b\n");
}
