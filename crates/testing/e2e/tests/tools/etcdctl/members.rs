//! Members, endpoints, alarms, users, and the leader.

use crate::support::{Etcd, both, closed, on_same_state, ours, run, succeed};

#[test]
fn members_endpoints_and_alarms() {
    let member = Etcd::single();
    let commands = [
        "member list",
        "mem l",
        "alarm list",
        "endpoint status",
        "endpoint --cluster=false hashkv",
        "--rev=1 endpoint hashkv",
        "endpoint hashkv --rev 99999",
    ];
    for command in commands {
        for format in ["simple", "json", "fields", "protobuf", "table", "json --hex", "fields --hex"] {
            let line = format!("{command} -w {format}");
            let [ours, theirs] = on_same_state(|binary| run(&binary, &member.endpoint, &line));
            assert_eq!(ours, theirs, "{line}");
        }
    }
    // Mask the duration.
    let untimed = |text: String| {
        let digit = |letter: char| letter.is_ascii_digit() || letter == '.';
        let words = text.split_inclusive([' ', '"']).map(|word| match word.trim_start_matches(digit) {
            unit if unit.len() < word.len() && unit.trim_end_matches(['"', '\n']).ends_with('s') => "TIME",
            _ => word,
        });
        words.collect::<String>()
    };
    for format in ["simple", "json", "fields"] {
        let line = format!("endpoint health -w {format}");
        let [ours, theirs] = both(&member.endpoint, &line).map(|outcome| outcome.map(untimed));
        assert!(ours.text().contains("TIME"), "{ours:?}");
        assert_eq!(ours, theirs, "{line}");
    }
}

#[test]
fn endpoints_that_do_not_answer() {
    let (member, dead) = (Etcd::single(), closed());
    let with_dead = format!("{dead},{}", member.endpoint);
    // A write is applied exactly once, in either order of the endpoints.
    for endpoints in [&with_dead, &format!("http://{},{dead}", member.endpoint)] {
        for _ in 0..2 {
            assert_eq!(succeed(endpoints, "put a 1"), "OK\n");
        }
    }
    let got = succeed(&with_dead, "get a -w fields");
    assert!(got.contains("\"Version\" : 4\n"), "{got:?}");

    let [our_outcome, their_outcome] = both(&with_dead, "endpoint health --command-timeout 5s");
    assert_eq!(our_outcome.stderr, their_outcome.stderr);
    assert_eq!(
        our_outcome.stderr,
        format!(
            "{dead} is unhealthy: failed to commit proposal: context deadline exceeded\n\
             Error: unhealthy cluster"
        )
    );
    for line in [
        "get a --command-timeout 200ms",
        "put a 1 --command-timeout 200ms",
        "endpoint status --command-timeout 200ms",
        "endpoint hashkv --command-timeout 200ms",
        "member list --command-timeout 200ms",
        "move-leader 1 --command-timeout 200ms",
        "lease grant 5 --command-timeout 200ms",
    ] {
        let [our_outcome, their_outcome] = both(&dead, line);
        assert_eq!(our_outcome, their_outcome, "{line}");
        assert_eq!(our_outcome.exit, Some(1), "{line}");
        assert!(
            !line.starts_with("move-leader") || our_outcome.stderr == "Error: context deadline exceeded",
            "{our_outcome:?}"
        );
    }
}

#[test]
fn authentication() {
    let member = Etcd::single();
    member.ctl(&["user", "add", "root:secret"]);
    member.ctl(&["user", "add", "alice:wonder"]);
    member.ctl(&["auth", "enable"]);
    for (line, is_allowed) in [
        ("put a 1", false),
        ("put a 1 --user root:secret", true),
        ("put a 1 --user root:wrong", false),
        ("put a 1 --user alice:wonder", false),
        ("put a 1 --user root --password secret", true),
        ("watch a", false),
        ("watch a -w json --user alice:wonder", false),
        ("get a --user root:secret -w json", true),
        ("endpoint hashkv -w json --user root:secret", true),
    ] {
        let [our_outcome, their_outcome] = both(&member.endpoint, line);
        // The second put differs only in its revision, which is not printed.
        assert_eq!(our_outcome, their_outcome, "{line}");
        assert_eq!(our_outcome.exit == Some(0), is_allowed, "{line}: {our_outcome:?}");
    }
}

#[test]
fn moving_the_leader() {
    let etcd = Etcd::several(3, &[]);
    let endpoints = etcd.cluster.members.iter().map(testkit::Member::endpoint).collect::<Vec<_>>().join(",");
    let status = succeed(&endpoints, "endpoint status");
    let rows: Vec<Vec<&str>> = status.lines().map(|row| row.split(", ").collect()).collect();
    assert_eq!(rows.len(), 3, "{status}");
    let leader = rows.iter().find(|row| row[8] == "true").expect("a leader");
    let follower = rows.iter().find(|row| row[8] == "false").expect("a follower");
    let line = format!("move-leader {}", follower[1]);
    assert_eq!(succeed(&endpoints, &line), format!("Leadership transferred from {} to {}\n", leader[1], follower[1]));
    // The command fails if its only endpoint is the former leader.
    let refused = run(&ours(), leader[0], &line);
    assert_eq!(refused.exit, Some(128));
    assert_eq!(refused.stderr, format!("Error: no leader endpoint given at [{}]", leader[0]));
    let healthy = succeed(leader[0], "endpoint health --cluster");
    assert_eq!(healthy.lines().count(), 3, "{healthy}");
    let json = succeed(&endpoints, "endpoint hashkv -w json");
    assert_eq!(json.matches("\"hash\":").count(), 3, "{json}");
}
