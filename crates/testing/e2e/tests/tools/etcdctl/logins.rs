//! Commands against a member that requires authentication.

use testkit::poll;

use crate::support::{Etcd, Outcome, Running, ours, run_with, succeed, theirs};

const ROOT: &str = "--user=root:secret";
const ALICE: &str = "--user=alice:wonder";
const WRONG: &str = "--user=alice:wrong";
const FORGED: &str = "--auth-jwt-token=forged";
const ANONYMOUS: &str = "--user=";

/// A member at which alice may read and write the keys that begin with `a`.
fn secured() -> Etcd {
    let member = Etcd::single();
    for line in [
        "user add root:secret",
        "user add alice:wonder",
        "role add r",
        "role grant-permission r readwrite a --prefix",
        "user grant-role alice r",
        "auth enable",
    ] {
        as_root(&member, line);
    }
    member
}

fn as_root(member: &Etcd, line: &str) -> String {
    succeed(&member.endpoint, &format!("{line} {ROOT}"))
}

/// Runs both etcdctls, and compares their errors and exit codes. Standard output has durations and sizes, so only the
/// number of its lines is compared.
fn same(member: &Etcd, line: &str, variables: &[(&str, &str)]) -> Outcome {
    let words: Vec<&str> = line.split(' ').collect();
    let [ours, theirs] = [ours(), theirs()].map(|binary| run_with(&binary, &member.endpoint, &words, "", variables));
    let summary = |outcome: &Outcome| {
        let without_durations = outcome.stderr.split(". ").filter(|part| !part.starts_with("took "));
        (outcome.exit, outcome.text().lines().count(), without_durations.collect::<String>())
    };
    assert_eq!(summary(&ours), summary(&theirs), "{line}");
    ours
}

#[test]
fn short_commands_for_each_identity() {
    let mut member = secured();
    // `snapshot save` prints one more line once the storage version is set.
    member.wait_for_versions();
    let granted = as_root(&member, "lease grant 3600");
    let lease = granted.split(' ').nth(1).expect("an id");
    as_root(&member, &format!("put b 1 --lease {lease}"));
    for line in [
        "put a 1",
        "get b --stream",
        "auth status",
        "member list",
        "endpoint health",
        "endpoint health --cluster",
        "endpoint status",
        "endpoint status --cluster",
        "endpoint hashkv",
        "defrag --cluster",
        "lock a true",
        &format!("lease keep-alive --once {lease}"),
        &format!("snapshot save {}", member.path("backup")),
    ] {
        assert_eq!(same(&member, &format!("{ROOT} {line}"), &[]).exit, Some(0), "{line}");
        for identity in [ALICE, WRONG, FORGED, ANONYMOUS] {
            same(&member, &format!("{identity} {line}"), &[]);
        }
    }
}

#[test]
fn refused_commands_exit() {
    let member = secured();
    as_root(&member, "put b 1");
    let mirror = format!("make-mirror {} --prefix b", member.endpoint);
    for line in
        ["watch b", "lock b", "elect b x", "elect -l b", "check perf", "check datascale", "auth disable", &mirror]
    {
        for identity in [ALICE, WRONG, ANONYMOUS] {
            assert_ne!(same(&member, &format!("{identity} {line}"), &[]).exit, Some(0), "{line}");
        }
    }
    assert_eq!(same(&member, &format!("{ROOT} {mirror} --dest-user alice:wrong"), &[]).exit, Some(2));
    assert_eq!(same(&member, &format!("{ROOT} {mirror} --dest-user alice:wonder"), &[]).exit, Some(1));
}

#[test]
fn credentials_from_the_environment() {
    let member = secured();
    let login = member.post("auth/authenticate", r#"{"name":"alice","password":"wonder"}"#);
    let token = login["token"].as_str().expect("a login");
    for variables in [
        &[("ETCDCTL_USER", "alice:wonder")][..],
        &[("ETCDCTL_USER", "alice"), ("ETCDCTL_PASSWORD", "wonder")],
        &[("ETCDCTL_USER", "ignored"), ("ETCDCTL_AUTH_JWT_TOKEN", token)],
    ] {
        assert_eq!(same(&member, "put a 1", variables).text(), "OK\n");
        // etcd's etcdctl prints the secrets.
        let debug = run_with(&ours(), &member.endpoint, &["get", "a", "--debug"], "", variables).stderr;
        assert!(debug.contains("***") && !debug.contains("wonder") && !debug.contains(token), "{debug}");
    }
}

#[test]
fn a_mirror_logs_in_again() {
    let member = secured();
    let destination = format!("{} --dest-prefix a --dest-user alice --dest-password wonder", member.endpoint);
    let line = format!("{ROOT} make-mirror --prefix b {destination}");
    let _mirror = Running::start(&ours(), &member.endpoint, &line);
    let is_copied = |value: &str| {
        as_root(&member, &format!("put b {value}"));
        poll(|| as_root(&member, "get a --print-value-only"), |copy| copy.trim() == value);
    };
    is_copied("1");
    // The second value arrives through the watch, so the watch is established.
    is_copied("2");
    // This revokes all tokens.
    assert_eq!(as_root(&member, "auth disable"), "Authentication Disabled\n");
    as_root(&member, "auth enable");
    is_copied("3");
}
