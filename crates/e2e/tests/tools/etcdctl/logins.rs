//! Commands against a member that requires authentication.

use client::{Client, Config};

use crate::support::{Member, Outcome, Running, free_ports, ours, poll, real, run_with};

const ROOT: &str = "--user=root:secret";
const ALICE: &str = "--user=alice:wonder";
const WRONG: &str = "--user=alice:wrong";
const FORGED: &str = "--auth-jwt-token=forged";
const NOBODY: &str = "--user=";

/// Logins and commands must not time out on a busy machine.
const TIMEOUTS: [(&str, &str); 2] = [("ETCDCTL_DIAL_TIMEOUT", "60s"), ("ETCDCTL_COMMAND_TIMEOUT", "60s")];

/// A member at which alice may read and write the keys that begin with `a`.
fn secured() -> Member {
    let [client, peer] = free_ports();
    let mut member = Member::start("m1", client, peer, (client, peer), &format!("m1=http://127.0.0.1:{peer}"));
    member.wait();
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

fn as_root(member: &Member, line: &str) -> String {
    let words: Vec<&str> = line.split(' ').chain([ROOT]).collect();
    let outcome = run_with(&ours(), &member.endpoint, &words, "", &TIMEOUTS);
    assert_eq!(outcome.exit, Some(0), "{line}: {}", outcome.stderr);
    outcome.text()
}

/// Runs both etcdctls, and compares their errors and exit codes. Standard output has durations and sizes, so only the
/// number of its lines is compared.
fn same(member: &Member, line: &str, variables: &[(&str, &str)]) -> Outcome {
    let words: Vec<&str> = line.split(' ').collect();
    let variables = [variables, &TIMEOUTS].concat();
    let [ours, theirs] =
        [ours(), real("etcdctl")].map(|binary| run_with(&binary, &member.endpoint, &words, "", &variables));
    let summary = |outcome: &Outcome| {
        let without_durations = outcome.stderr.split(". ").filter(|part| !part.starts_with("took "));
        (outcome.exit, outcome.text().lines().count(), without_durations.collect::<String>())
    };
    assert_eq!(summary(&ours), summary(&theirs), "{line}");
    ours
}

#[test]
fn short_commands_for_each_identity() {
    let member = secured();
    // `snapshot save` prints one more line once etcd has set this in the background.
    member.wait_for_page("/version", r#""storage":"3.7.0""#);
    let directory = tempfile::tempdir().expect("a directory");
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
        &format!("snapshot save {}/backup", directory.path().display()),
    ] {
        assert_eq!(same(&member, &format!("{ROOT} {line}"), &[]).exit, Some(0), "{line}");
        for identity in [ALICE, WRONG, FORGED, NOBODY] {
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
        for identity in [ALICE, WRONG, NOBODY] {
            assert_ne!(same(&member, &format!("{identity} {line}"), &[]).exit, Some(0), "{line}");
        }
    }
    assert_eq!(same(&member, &format!("{ROOT} {mirror} --dest-user alice:wrong"), &[]).exit, Some(2));
    assert_eq!(same(&member, &format!("{ROOT} {mirror} --dest-user alice:wonder"), &[]).exit, Some(1));
}

#[tokio::test]
async fn credentials_from_the_environment() {
    let member = secured();
    let client = Client::new(Config::to([&member.endpoint])).expect("a client");
    let token = client.authenticate("alice", "wonder").await.expect("a login").token;
    for variables in [
        &[("ETCDCTL_USER", "alice:wonder")][..],
        &[("ETCDCTL_USER", "alice"), ("ETCDCTL_PASSWORD", "wonder")],
        &[("ETCDCTL_USER", "ignored"), ("ETCDCTL_AUTH_JWT_TOKEN", &token)],
    ] {
        assert_eq!(same(&member, "put a 1", variables).text(), "OK\n");
        // etcd's etcdctl prints the secrets.
        let debug = run_with(&ours(), &member.endpoint, &["get", "a", "--debug"], "", variables).stderr;
        assert!(debug.contains("***") && !debug.contains("wonder") && !debug.contains(&token), "{debug}");
    }
}

#[test]
fn a_mirror_logs_in_again() {
    let member = secured();
    let destination = format!("{} --dest-prefix a --dest-user alice --dest-password wonder", member.endpoint);
    let line = format!("{ROOT} --dial-timeout=60s make-mirror --prefix b {destination}");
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
