//! Locks and elections.

use super::pair::MemberPair;
use crate::support::{Etcd, Running, ours, run, theirs, until_keys};

/// Replaces server-assigned lease ids with `LEASE`.
fn without_leases(text: &str) -> String {
    let is_hex = |character: char| character.is_ascii_hexdigit();
    let line = |line: &str| match line.split_once('/') {
        Some((name, rest)) if rest.starts_with(is_hex) => {
            format!("{name}/LEASE{}", rest.trim_start_matches(is_hex))
        }
        _ => line.to_owned(),
    };
    text.lines().map(|text| line(text) + "\n").collect()
}

#[test]
fn locks_around_programs() {
    let pair = MemberPair::new();
    let same = |arguments: &[&str]| {
        let [ours, theirs] = pair.both_with(arguments, "").map(|outcome| outcome.map(|text| without_leases(&text)));
        assert_eq!(ours.text(), theirs.text(), "{arguments:?}");
        assert_eq!(ours, theirs, "{arguments:?}");
        ours
    };
    let shown = same(&["lock", "a", "--", "sh", "-c", "echo $ETCD_LOCK_KEY $ETCD_LOCK_REV"]);
    assert_eq!(shown.text(), "a/LEASE 2\n");
    // No key remains.
    assert_eq!(same(&["get", "", "--prefix"]).text(), "");
    assert_eq!(same(&["lock", "a", "--", "sh", "-c", "exit 7"]).exit, Some(7));
    same(&["lock", "a", "true"]);
    same(&["lock", "a", "--ttl", "-5", "true"]);
    for program in ["no-such-program", "/no/such/program", "/etc"] {
        same(&["lock", "a", "--", program]);
    }
    for signal in ["KILL", "TERM", "35"] {
        same(&["lock", "a", "--", "sh", "-c", &format!("kill -{signal} $$")]);
    }
    same(&["lock", "a", "--", "sh", "-c", "cat; echo done"]);
    // A signal to the lock holder does not affect the program, and the lock is released.
    same(&["lock", "a", "--", "sh", "-c", "kill -TERM $PPID; echo done"]);
    assert_eq!(same(&["get", "", "--prefix"]).text(), "");
    for line in ["lock", "elect", "elect a", "elect a b c", "elect -l a b"] {
        pair.same(line);
    }
}

#[test]
fn locks_and_elections_until_interrupted() {
    let pair = MemberPair::new();
    let [ours, theirs] = [(ours(), pair.for_ours), (theirs(), pair.for_real)].map(|(binary, mut member)| {
        let endpoint = member.endpoint.clone();
        let start = |line: &str| Running::start(&binary, &endpoint, line);
        let keys = |prefix: &str, count: usize| until_keys(&endpoint, prefix, count);
        let only = |prefix: &str| keys(prefix, 1).remove(0);
        let revoke = |key: &str| {
            let lease = key.rsplit('/').next().expect("a lease");
            assert_eq!(run(&binary, &endpoint, &format!("lease revoke {lease}")).exit, Some(0));
        };
        let mut outcomes = Vec::new();
        let mut holder = start("lock s --ttl 600");
        holder.line();
        let cancelled = start("lock s --ttl 600");
        keys("s/", 2);
        // A signal that arrives before the response to its write would leave its key until the lease expires.
        // Only our holder watches its own key.
        member.wait_for_watchers(1 + usize::from(binary == ours()));
        outcomes.push(cancelled.stop());
        keys("s/", 1);
        // etcd's notices the revocation at its next renewal, within a third of the TTL.
        let mut next = start("lock s --ttl 15");
        keys("s/", 2);
        outcomes.push(holder.stop());
        next.line();
        revoke(&only("s/"));
        outcomes.push(next.end());

        let mut observer = start("elect -l e");
        let mut leader = start("elect e one");
        for line in [leader.line(), observer.line()] {
            assert!(line.starts_with("e/"), "{line}");
        }
        assert_eq!([leader.line(), observer.line()], ["one", "one"]);
        let key = &only("e/");
        let mut second = start("elect e two");
        keys("e/", 2);
        assert_eq!(run(&binary, &endpoint, &format!("put {key} again")).exit, Some(0));
        assert_eq!([observer.line(), observer.line()], [key, "again"]);
        outcomes.push(leader.stop());
        assert_eq!([second.line(), second.line()], [&only("e/"), "two"]);
        assert_eq!([observer.line(), observer.line()], [&only("e/"), "two"]);
        outcomes.push(second.stop());
        outcomes.push(observer.stop());
        outcomes.into_iter().map(|outcome| outcome.map(|text| without_leases(&text))).collect::<Vec<_>>()
    });
    assert_eq!(ours, theirs);
}

/// A lock is not held longer than its lease, even if the cluster is down.
#[test]
fn locks_expire_when_the_member_is_down() {
    let start = |line: &str| {
        let member = Etcd::single();
        let mut running = Running::start(&ours(), &member.endpoint, line);
        running.line();
        (member, running)
    };
    let (member, holder) = start("lock s --ttl 10");
    drop(member);
    let outcome = holder.end();
    assert_eq!((outcome.exit, outcome.stderr.as_str()), (Some(1), "Error: session expired"));

    let (mut member, first) = start("lock s --ttl 600");
    let mut leader = Running::start(&ours(), &member.endpoint, "elect e one");
    leader.line();
    let second = Running::start(&ours(), &member.endpoint, "lock s --ttl 10");
    // Its key exists before it has the response to that write. Its watch starts afterwards. Each holder has one too.
    member.wait_for_watchers(3);
    drop(member);
    let outcome = second.end();
    assert_eq!((outcome.exit, outcome.stderr.as_str()), (Some(1), "Error: mutex: session is expired"));

    // After a signal, the attempt to release the lock times out. Both have had seconds to notice the closed connection.
    leader.interrupt();
    for outcome in [first.stop(), leader.end()] {
        assert_eq!((outcome.exit, outcome.stderr.as_str()), (Some(1), "Error: context deadline exceeded"));
    }
}
