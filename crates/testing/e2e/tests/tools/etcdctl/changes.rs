//! Membership changes, defragmentation and downgrades.

use prost::Message;
use proto::etcdserverpb::{Member, MemberAddResponse, MemberListResponse};
use testkit::poll;

use super::pair::MemberPair;
use crate::support::{Outcome, closed, closed_port, run, theirs};

const FORMATS: [&str; 6] = ["simple", "json", "fields", "protobuf", "table", "json --hex"];

/// Masks the id of the added member, which depends on the time, and sorts the members, whose order depends on the id.
fn without_id(outcome: Outcome, id: u64) -> Outcome {
    let forms = [format!("{id:16x}"), format!("{id:x}"), id.to_string()];
    outcome.map(|text| sort_members(forms.iter().fold(text, |text, form| text.replace(form, "ID"))))
}

/// Sorts the member list in simple or JSON output. All other bytes are kept.
fn sort_members(text: String) -> String {
    for (open, separator, close) in [("ETCD_INITIAL_CLUSTER=\"", ",", "\""), ("\"members\":[{", "},{", "}]")] {
        let Some((before, rest)) = text.split_once(open) else { continue };
        let (list, after) = rest.split_once(close).expect("the list is closed");
        let mut members: Vec<&str> = list.split(separator).collect();
        members.sort_unstable();
        return [before, open, &members.join(separator), close, after].concat();
    }
    text
}

/// Like [`without_id`], for protobuf output.
fn protobuf_without_id(outcome: Outcome, id: u64, is_add: bool) -> Outcome {
    let mut response = if is_add {
        MemberAddResponse::decode(&*outcome.stdout).expect("a valid response")
    } else {
        // The responses to remove, update and promote have the same fields as this one.
        let MemberListResponse { header, members } = Message::decode(&*outcome.stdout).expect("a valid response");
        MemberAddResponse { header, member: None, members }
    };
    let is_added = |member: &&mut Member| member.id == id;
    response.members.iter_mut().chain(&mut response.member).filter(is_added).for_each(|member| member.id = 0);
    response.members.sort_by_key(|member| member.id);
    Outcome { stdout: response.encode_to_vec(), ..outcome }
}

/// The id of the member that has not started.
fn added(endpoint: &str) -> u64 {
    let list = run(&theirs(), endpoint, "member list").text();
    let row = list.lines().find(|row| row.contains(", unstarted, ")).expect("a member was added");
    u64::from_str_radix(row.split(", ").next().expect("an id"), 16).expect("an id")
}

#[test]
fn learners_are_added_updated_and_removed() {
    let pair = MemberPair::new();
    let ports = [3, 4].map(closed_port);
    for (number, format) in (1..).zip(FORMATS) {
        // A member that is re-added at the same URL within a second gets the id of the removed member.
        let [first, second] = ports.map(|port| format!("http://127.0.0.{number}:{port}"));
        let same = |line: &str| {
            let [ours, theirs] = pair.sides().map(|(binary, endpoint)| {
                let before = if line.contains(" ID") { Some(added(endpoint)) } else { None };
                let line = line.replace(" ID", &format!(" {:x}", before.unwrap_or_default()));
                let outcome = run(&binary, endpoint, &format!("{line} -w {format}"));
                let id = before.unwrap_or_else(|| added(endpoint));
                if format == "protobuf" {
                    protobuf_without_id(outcome, id, before.is_none())
                } else {
                    without_id(outcome, id)
                }
            });

            assert_eq!(ours, theirs, "{line} -w {format}");
            ours
        };
        let new = same(&format!("member add new --learner --peer-urls={first}"));
        assert_eq!(new.exit, Some(if ["fields", "table"].contains(&format) { 4 } else { 0 }), "{new:?}");
        let early = same("member promote ID");
        assert_eq!(early.stderr, "Error: etcdserver: can only promote a learner member which is in sync with leader");
        same(&format!("member update ID --peer-urls={second}"));
        same("member remove ID");
    }
}

#[test]
fn a_voter_is_added() {
    let pair = MemberPair::new();
    let [one, two] = [3, 4].map(|number| format!("http://127.0.0.1:{}", closed_port(number)));
    let outcomes = pair.both(&format!("member add new --peer-urls={one},{two}"));
    // The first line names the new member, whose id depends on the time. From here on the cluster has no majority.
    let without_new = |text: String| {
        let (first, rest) = text.split_once('\n').expect("a line");
        let words: Vec<&str> = first.split_whitespace().collect();
        format!("{} {}\n{rest}", words[0], words[2..].join(" "))
    };
    let [ours, theirs] = outcomes.map(|outcome| outcome.map(without_new).map(sort_members));
    assert_eq!(ours, theirs);
    assert!(ours.text().contains(&format!("\nETCD_INITIAL_ADVERTISE_PEER_URLS=\"{one},{two}\"\n")), "{ours:?}");
}

#[test]
fn refused_changes() {
    let pair = MemberPair::with_versions();
    for line in [
        "member add",
        "member add new",
        "member add new http://127.0.0.1:1",
        "member add new other --peer-urls=http://127.0.0.1:1",
        "member add new --peer-urls=127.0.0.1:1",
        "member add new --peer-urls=localhost:1",
        "member add new --peer-urls=http://127.0.0.1",
        "member add new --peer-urls=http://127.0.0.1:1/path",
        "member add new --peer-urls=http://127.0.0.1:x",
        "member add new --peer-urls=http://[::1",
        "member add new --peer-urls=:1",
        "member add new --peer-urls=ftp://127.0.0.1:1",
        "member add new --peer-urls=http://127.0.0.1:1,",
        "member remove",
        "member remove zz",
        "member remove 12",
        "member remove 12 13",
        "member update",
        "member update 12",
        "member update zz --peer-urls=http://127.0.0.1:1",
        "member update 12 --peer-urls=http://127.0.0.1:1",
        "member update 12 --peer-urls=nonsense",
        "member promote",
        "member promote zz",
        "member promote 12",
        "downgrade validate",
        "downgrade validate 3.6 3.5",
        "downgrade validate nonsense",
        "downgrade validate 3.5",
        "downgrade validate 3.8",
        "downgrade enable",
        "downgrade enable 3.6 3.5",
        "downgrade enable 3.5",
    ] {
        let outcome = pair.same(line);
        assert_ne!(outcome.exit, Some(0), "{line}");
        assert!(outcome.stderr.starts_with("Error: "), "{line}: {outcome:?}");
    }
    let empty = pair.same_with(&["downgrade", "validate", ""], "");
    assert_eq!(empty.stderr, "Error: target version not provided");
}

#[test]
fn downgrades() {
    for format in FORMATS {
        let attempt = || {
            let pair = MemberPair::with_versions();
            let commands = ["validate 3.6", "enable 3.6", "cancel"];
            let outcomes = commands.map(|command| pair.both(&format!("downgrade {command} -w {format}")));
            let can_downgrade = |(_, endpoint)| run(&theirs(), endpoint, "downgrade validate 3.6").exit == Some(0);
            (outcomes, pair.sides().into_iter().all(can_downgrade))
        };
        // A timer in etcd may lower the cluster version between `enable` and `cancel`. The members then differ.
        let (outcomes, _) = poll(attempt, |(_, is_version_unchanged)| *is_version_unchanged);
        for [ours, theirs] in outcomes {
            assert_eq!(ours, theirs, "{format}");
            assert!(format != "simple" || ours.exit == Some(0), "{ours:?}");
        }
    }
}

#[test]
fn defragmentation() {
    let pair = MemberPair::new();
    let closed = closed();
    // Mask the duration.
    let untimed = |text: &str| {
        let lines = text.lines().map(|line| match line.split_once(". took ") {
            Some((before, after)) => {
                let rest = after.split_once(' ').map_or("", |(_, rest)| rest);
                format!("{before} {rest}\n")
            }
            None => format!("{line}\n"),
        });
        lines.collect::<String>()
    };
    let of = |line: &str, more: &str| {
        pair.sides().map(|(binary, endpoint)| {
            let outcome = run(&binary, &format!("{endpoint}{more}"), line);
            let at = |text: &str| untimed(text).replace(endpoint, "MEMBER");
            (at(&outcome.text()), at(&outcome.stderr), outcome.exit)
        })
    };
    for line in ["defrag", "defrag -w json"] {
        let [ours, theirs] = of(line, "");
        assert_eq!(ours, theirs, "{line}");
        assert_eq!(ours.0, "Finished defragmenting etcd member[MEMBER] \n", "{line}");
    }
    // Nothing listens at the advertised client URLs.
    let [ours, theirs] = of("defrag --cluster --command-timeout 4s", "");
    assert_eq!(ours, theirs);
    assert_eq!(ours.2, Some(1));
    let [ours, theirs] = of("defrag --command-timeout 5s", &format!(",{closed}"));
    assert_eq!(ours, theirs);
    assert_eq!(ours.2, Some(1));
    assert!(ours.1.starts_with(&format!("Failed to defragment etcd member[{closed}]")), "{ours:?}");
}
