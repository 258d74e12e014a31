//! Each case gives the records of m1, m2 and m3. m1 has led term 2 from the time 0 on.

use proto::quoratepb::recorded_event::Kind;
use proto::quoratepb::{Counters, Event, MemberSurvey, Observation, Record, RecordedEvent};

use super::events;

const MISSING: &str = "missing";
const M2_WINS: &str = "12 LEADER_KNOWN 3 2";

/// Commas separate the events. Each has its time, kind and term, and then may have peers, seconds and a detail.
fn member(id: u64, text: &str) -> MemberSurvey {
    let event = |text: &str| {
        let words: Vec<&str> = text.split_whitespace().chain([""; 3]).collect();
        RecordedEvent {
            time: words[0].parse().unwrap(),
            kind: Kind::from_str_name(words[1]).unwrap().into(),
            member: id,
            term: words[2].parse().unwrap(),
            peers: words[3].chars().filter_map(|digit| digit.to_digit(10)).map(u64::from).collect(),
            seconds: words[4].parse().unwrap_or(0.0),
            detail: words[5].to_owned(),
        }
    };
    let observation = (text != MISSING).then(|| {
        let texts = ["0 LEADER_KNOWN 2 1"].into_iter().chain(text.split_terminator(','));
        let record = Record { events: texts.map(event).collect(), election_timeout: 1.0, ..Record::default() };
        let counters = Some(Counters { time: 100.0, ..Counters::default() });
        Observation { id, has_leader: true, record: Some(record), counters, ..Observation::default() }
    });
    MemberSurvey { id, name: format!("m{id}"), observation, ..MemberSurvey::default() }
}

fn survey(records: [&str; 3]) -> Vec<MemberSurvey> {
    (1..).zip(records).map(|(id, text)| member(id, text)).collect()
}

/// The change to m2, which records its election after these events.
fn change([m1, m2, m3]: [&str; 3]) -> Event {
    let m2 = [m2, M2_WINS].join(",");
    let listed = events(&survey([m1, m2.trim_start_matches(','), m3]), 1000).events;
    listed.into_iter().find(|event| event.kind == "leader-changed").expect("a change")
}

#[test]
fn each_cause_needs_its_evidence() {
    let down = "10 LEADER_DOWN 2 1";
    let silent = "11 LEADER_SILENT 2 1";
    let outvoted = "12 LEADER_SUPERSEDED 2 1";
    let paused = "30 PAUSED 2 - 20, 31.5 LEADER_SILENT 2 1";
    let cut_off = "11 QUORUM_LOST 2 23";
    for (cause, records) in [
        ("down", [MISSING, down, down]),
        ("down", [MISSING, down, MISSING]),
        ("down", ["20 STARTED 2", down, down]),
        ("crash", ["20 STARTED_AFTER_CRASH 2", down, down]),
        ("crash", ["11 STARTED_AFTER_CRASH 2", "11 STARTED_AFTER_CRASH 2", MISSING]),
        ("fault", ["10 HALTED 2, 20 STARTED 2", down, down]),
        ("shutdown", ["10 STOPPED 2, 20 STARTED 2", down, down]),
        ("removed", [MISSING, "9 MEMBER_REMOVED 2 1, 10 LEADER_DOWN 2 1", down]),
        ("pause", ["20 DEPOSED 2, 20.1 PAUSED 3 - 10", silent, outvoted]),
        ("pause", ["20 PAUSED 2 - 10, 20 STOPPED 2", silent, outvoted]),
        ("shutdown", ["10 PAUSED 2 - 3, 10.5 STOPPED 2", down, down]),
        ("unknown", ["7 PAUSED 2 - 0.9, 11 QUORUM_LOST 2 23", silent, silent]),
        ("unknown", ["9 PAUSED 2 - 0.9, 12 DEPOSED 2 23", silent, silent]),
        ("no-quorum", ["9 PAUSED 2 - 0.9, 11 QUORUM_LOST 2 23", "11 STARTED_AFTER_CRASH 2", "10 STOPPED 2"]),
        ("followers-stopped", [cut_off, "9 STOPPED 2, 11 STARTED 2", "10 STOPPED 2"]),
        ("no-quorum", [cut_off, "3 STOPPED 2, 4 STARTED 2, 4 LEADER_KNOWN 2 1", "10 STOPPED 2"]),
        ("partition", [cut_off, silent, outvoted]),
        ("partition", [cut_off, down, down]),
        ("partition", ["", down, down]),
        ("partition", ["10.2 DEPOSED 2", down, down]),
        ("partition", ["12 DEPOSED 2 23", silent, silent]),
        ("partition", ["3 PAUSED 2 - 1, 11 QUORUM_LOST 2 23", silent, silent]),
        ("partition", ["11 QUORUM_LOST 2 23, 20 STARTED_AFTER_CRASH 2", silent, silent]),
        ("no-quorum", [cut_off, paused, paused]),
        ("no-quorum", [cut_off, "11 STARTED_AFTER_CRASH 2", "1 LEADER_SILENT 2 1"]),
        ("requested", [MISSING, "12 HANDOVER_RECEIVED 2 1 0 requested", outvoted]),
        ("handover", [MISSING, "12 HANDOVER_RECEIVED 2 1", outvoted]),
        ("unknown", [MISSING, silent, outvoted]),
        ("unknown", [MISSING, "1 LEADER_DOWN 2 1", silent]),
        ("unknown", [MISSING, "1 LEADER_DOWN 2 1, 2 LEADER_KNOWN 2 1", MISSING]),
        ("unknown", ["", silent, silent]),
        ("unknown", ["20 STARTED_AFTER_CRASH 2", silent, outvoted]),
        ("unknown", ["11.9 PAUSED 2 - 0.5, 12 DEPOSED 2 23", silent, silent]),
        ("unknown", ["11 HANDOVER_BEGUN 2 2 0 requested, 12 DEPOSED 2", silent, outvoted]),
    ] {
        let event = change(records);
        assert_eq!(event.cause, cause, "{records:?}: {event:?}");
        assert!(!event.evidence.is_empty(), "{records:?}");
    }
}

#[test]
fn a_hand_over_is_known_from_either_side() {
    let summary = "m1 handed over to m2: its disk was slow or full, and its syncs took 2.4 s or more";
    assert_eq!(change([MISSING, "12 HANDOVER_RECEIVED 2 1 2.4 slow-log", ""]).summary, summary);

    let leader = "11 HANDOVER_BEGUN 2 2 2.4 slow-log, 12 DEPOSED 2, 12 LEADER_KNOWN 3 2";
    let listed = events(&survey([leader, MISSING, MISSING]), 95);
    assert_eq!(listed.events.iter().map(|it| &it.summary).collect::<Vec<_>>(), [summary]);
    assert_eq!(listed.missing, ["m2", "m3"]);
}

#[test]
fn what_several_members_have_seen_is_one_event() {
    let seen = "10 PEER_LOST 2 1, 20 ALARM_RAISED 2 3 0 NOSPACE, 30 ALARM_CLEARED 2 3 0 NOSPACE, 40 PEER_BACK 2 1";
    let listed = events(&survey([MISSING, seen, seen]), 95).events;
    let expected = [
        "m2 and m3 lost contact with m1",
        "the alarm NOSPACE was raised for m3",
        "the alarm NOSPACE was cleared for m3",
        "m2 and m3 reached m1 again",
    ];
    assert_eq!(listed.iter().map(|it| &it.summary).collect::<Vec<_>>(), expected);
}

#[test]
fn a_member_that_is_cut_off_claims_no_outage() {
    let mut members = survey([MISSING, "10 LEADER_DOWN 2 1", MISSING]);
    members[1].observation.as_mut().unwrap().has_leader = false;
    let [loss] = &events(&members, 95).events[..] else { panic!("one event") };
    assert_eq!([&loss.kind, &loss.cause], ["leader-lost", "unknown"]);
    assert!(loss.summary.starts_with("contact with the leader m1 is lost, and too few members answer"));
}

#[test]
fn an_outage_begins_when_no_majority_has_the_leader() {
    let outages = |[m1, m2, m3]: [&str; 3]| -> Vec<String> {
        let listed = events(&survey([m1, &format!("{m2}, {M2_WINS}"), m3]), 1000).events;
        listed.into_iter().filter(|event| event.kind == "outage").map(|event| event.summary).collect()
    };
    let four_seconds = ["the cluster lost its leader m1, and had none for 4.0 s"];
    assert_eq!(outages(["8 QUORUM_LOST 2 23", "7 STOPPED 2, 11 STARTED 2", "1 LEADER_SILENT 2 1"]), four_seconds);
    assert_eq!(outages([MISSING, "8 LEADER_DOWN 2 1", "11 STARTED_AFTER_CRASH 2"]), four_seconds);
    assert_eq!(outages([MISSING, "8 LEADER_DOWN 2 1", ""]), [""; 0]);
}

#[test]
fn an_outage_is_found_although_no_member_has_missed_the_leader() {
    let crash = "30 STARTED_AFTER_CRASH 2 - 10";
    let pause = "40 PAUSED 2 - 19";
    for (records, expected) in [
        ([crash, crash, crash], "10 s: m1, m2 and m3 were down"),
        ([pause, pause, ""], "19 s: m1 and m2 were paused"),
        ([pause, crash, MISSING], "9.0 s: m2 was down, m1 was paused"),
        (["10 STOPPED 2, 50 STARTED 2", crash, ""], "10 s: m2 was down, m1 was stopped"),
        (
            [crash, "18 LEADER_DOWN 2 1, 30 STARTED_AFTER_CRASH 2 - 10, 35 LEADER_KNOWN 3 2", "18 LEADER_DOWN 2 1"],
            "17 s: m1 and m2 were down",
        ),
        ([crash, "", ""], ""),
        ([crash, "19 PAUSED 2 - 10", "45 PAUSED 2 - 10"], ""),
        (["10 STOPPED 2, 50 STARTED 3", crash, ""], ""),
        ([crash, crash, "60 MEMBER_REMOVED 2 4 0 m4, 70 MEMBER_REMOVED 2 5 0 m5"], ""),
    ] {
        let listed = events(&survey(records), 1000).events.into_iter().filter(|event| event.kind == "outage");
        let found: String = listed.map(|event| event.summary.replace("the cluster was unavailable for ", "")).collect();
        assert_eq!(found, expected, "{records:?}");
    }
}

#[test]
fn a_term_that_a_member_has_led_with_another_program_is_not_judged_by_its_record() {
    let follower = "5 LEADER_KNOWN 4 1, 10 LEADER_SILENT 4 1, 12 LEADER_KNOWN 5 2";
    let listed = events(&survey(["20 STARTED_AFTER_CRASH 4", follower, MISSING]), 99).events;
    assert!(listed[0].evidence.ends_with("the records may lack leaders between the terms 2 and 4"));
    assert!(listed[1].evidence.contains("the record of m1 is not available"));
}

#[test]
fn a_wrong_clock_is_corrected() {
    let mut members = survey(["10 STOPPED 2", "3605 STOPPED 2", MISSING]);
    members[1].observation.as_mut().unwrap().clock_offset = 3600.0;
    let listed = events(&members, 99).events;
    assert_eq!(listed.iter().map(|it| (it.time, it.member.as_str())).collect::<Vec<_>>(), [(5.0, "m2"), (10.0, "m1")]);
}
