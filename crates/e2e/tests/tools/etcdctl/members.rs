//! Members, endpoints, alarms, users, and the leader.

use crate::support::{Member, free_ports, on_same_state, ours, real, run};

#[test]
fn members_endpoints_and_alarms() {
    let [client, peer] = free_ports();
    let member = Member::single((client, peer));
    let ours_of = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        run(&ours(), &member.endpoint, &words, "")
    };
    let theirs_of = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        run(&real("etcdctl"), &member.endpoint, &words, "")
    };
    let verbs = [
        "member list",
        "mem l",
        "alarm list",
        "endpoint status",
        "endpoint --cluster=false hashkv",
        "--rev=1 endpoint hashkv",
        "endpoint hashkv --rev 99999",
    ];
    for verb in verbs {
        for format in ["simple", "json", "fields", "protobuf", "table", "json --hex", "fields --hex"] {
            let line = format!("{verb} -w {format}");
            let words: Vec<&str> = line.split(' ').collect();
            let [ours, theirs] = on_same_state(|binary| run(&binary, &member.endpoint, &words, ""));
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
        let [ours, theirs] = [ours_of(&line), theirs_of(&line)].map(|outcome| outcome.map(untimed));
        assert!(ours.text().contains("TIME"), "{ours:?}");
        assert_eq!(ours, theirs, "{line}");
    }
}

#[test]
fn endpoints_that_do_not_answer() {
    let [client, peer, dead] = free_ports();
    let member = Member::single((client, peer));
    let dead = format!("127.0.0.1:{dead}");
    let with_dead = format!("{dead},{}", member.endpoint);
    // A write is applied exactly once, in either order of the endpoints.
    for endpoints in [&with_dead, &format!("http://{},{dead}", member.endpoint)] {
        for _ in 0..2 {
            let put = run(&ours(), endpoints, &["put", "a", "1"], "");
            assert_eq!((put.text().as_str(), put.exit), ("OK\n", Some(0)));
        }
    }
    let got = run(&ours(), &with_dead, &["get", "a", "-w", "fields"], "");
    assert!(got.text().contains("\"Version\" : 4\n"), "{got:?}");

    let line = "endpoint health --command-timeout 3s";
    let words: Vec<&str> = line.split(' ').collect();
    let our_outcome = run(&ours(), &with_dead, &words, "");
    let their_outcome = run(&real("etcdctl"), &with_dead, &words, "");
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
        let words: Vec<&str> = line.split(' ').collect();
        if line.starts_with("move-leader") {
            // etcdctl 3.5 reports a spurious conflict with its environment here.
            let outcome = run(&ours(), &dead, &words, "");
            assert_eq!(outcome.stderr, "Error: context deadline exceeded");
            continue;
        }
        let our_outcome = run(&ours(), &dead, &words, "");
        let their_outcome = run(&real("etcdctl"), &dead, &words, "");
        assert_eq!(our_outcome, their_outcome, "{line}");
        assert_eq!(our_outcome.exit, Some(1), "{line}");
    }
}

#[test]
fn authentication() {
    let [client, peer] = free_ports();
    let member = Member::single((client, peer));
    let set_up = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        let outcome = run(&real("etcdctl"), &member.endpoint, &words, "");
        assert_eq!(outcome.exit, Some(0), "{line}: {outcome:?}");
    };
    set_up("user add root:secret");
    set_up("user add alice:wonder");
    set_up("auth enable");
    for line in [
        "put a 1",
        "put a 1 --user root:secret",
        "put a 1 --user root:wrong",
        "put a 1 --user alice:wonder",
        "put a 1 --user root --password secret",
        "watch a",
        "watch a -w json --user alice:wonder",
        "get a --user root:secret -w json",
        "endpoint hashkv -w json --user root:secret",
    ] {
        // The dial timeout also limits the login, and bcrypt is slow on a busy machine.
        let words: Vec<&str> = line.split(' ').chain(["--dial-timeout=30s"]).collect();
        let our_outcome = run(&ours(), &member.endpoint, &words, "");
        let their_outcome = run(&real("etcdctl"), &member.endpoint, &words, "");
        // The second put differs only in its revision, which is not printed.
        assert_eq!(our_outcome, their_outcome, "{line}");
    }
}

#[test]
fn moving_the_leader() {
    let ports: [u16; 6] = free_ports();
    let name = |at: usize| format!("m{at}");
    let urls: Vec<String> = (0..3).map(|at| format!("{}=http://127.0.0.1:{}", name(at), ports[at * 2 + 1])).collect();
    let start = |at: usize| {
        let (client, peer) = (ports[at * 2], ports[at * 2 + 1]);
        Member::start(&name(at), client, peer, (client, peer), &urls.join(","))
    };
    let mut members: Vec<Member> = (0..3).map(start).collect();
    for member in &mut members {
        member.wait();
    }
    let endpoints: Vec<&str> = members.iter().map(|member| &*member.endpoint).collect();
    let endpoints = endpoints.join(",");
    let ours_of = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        run(&ours(), &endpoints, &words, "")
    };
    let status = ours_of("endpoint status").text();
    let rows: Vec<Vec<&str>> = status.lines().map(|row| row.split(", ").collect()).collect();
    assert_eq!(rows.len(), 3, "{status}");
    let leader = rows.iter().find(|row| row[8] == "true").expect("a leader");
    let follower = rows.iter().find(|row| row[8] == "false").expect("a follower");
    let moved = ours_of(&format!("move-leader {}", follower[1]));
    assert_eq!(moved.text(), format!("Leadership transferred from {} to {}\n", leader[1], follower[1]));
    // The command fails if its only endpoint is the former leader.
    let words = ["move-leader", follower[1]];
    let refused = run(&ours(), leader[0], &words, "");
    assert_eq!(refused.exit, Some(128));
    assert_eq!(refused.stderr, format!("Error: no leader endpoint given at [{}]", leader[0]));
    let healthy = run(&ours(), leader[0], &["endpoint", "health", "--cluster"], "");
    assert_eq!(healthy.text().lines().count(), 3, "{healthy:?}");
    assert_eq!(healthy.exit, Some(0));
    let json = ours_of("endpoint hashkv -w json");
    assert_eq!(json.text().matches("\"hash\":").count(), 3, "{json:?}");
}
