//! Each case of the table, beside the nearest situations to which it does not apply.

use super::cases::decide;
use super::decision::{Action, Decision};
use super::local::{Files, Logs, Stored, Unreadable};
use super::questions::questions;
use super::survey::Claim;
use super::*;
use crate::boot::repair::Peers;
use crate::boot::{Rosters, Start};
use crate::first_start::OTHER_TOKEN;
use crate::history::{HistorySummary, Lineage};
use crate::ids::{Index, MemberId, Term};
use crate::log::Identity;
use crate::rejoin::Data;
use disk::{SimDisk, SimFaults};
use store::roster::{Member, Roster};
use syntax::Version;

/// What the start of `m1` sees.
struct Seen {
    flags: Flags,
    local: LocalState,
    survey: Survey,
}

type Change = fn(&mut Seen);

fn url(name: &str) -> String {
    format!("http://{name}:2380")
}

fn initial(size: usize, token: &str) -> InitialCluster {
    let listed = (1..=size).map(|number| format!("m{number}")).map(|name| (name.clone(), vec![url(&name)]));
    InitialCluster::derive(listed, "m1", token).unwrap()
}

/// The members of `cluster`, of which those with these names have run.
fn members(cluster: &InitialCluster, ran: &[&str]) -> Vec<Member> {
    let mut members = cluster.members.clone();
    for member in members.iter_mut().filter(|member| ran.contains(&member.name.as_str())) {
        member.client_urls = vec!["http://client".to_owned()];
    }
    members
}

fn roster(members: Vec<Member>) -> Roster {
    Roster::restore(members, [], None, None, Default::default())
}

const ALL: [&str; 3] = ["m1", "m2", "m3"];

impl Seen {
    /// An empty member of three, which no peer has answered.
    fn new() -> Seen {
        let flags = Flags {
            name: "m1".to_owned(),
            advertised_urls: vec![url("m1")],
            has_advertised_urls: true,
            initial: Some(initial(3, "t")),
            token: "t".to_owned(),
            auto_repair: true,
            learners_max: 2,
            ..Flags::default()
        };
        Seen { flags, local: LocalState::default(), survey: Survey::default() }
    }

    fn identity(&self) -> Identity {
        initial(3, &self.flags.token).identity()
    }

    /// Adds an answer from `cluster`, which has a summary with this revision at the end of its first term.
    fn answer(&mut self, cluster: &InitialCluster, ran: &[&str], revision: Option<i64>) -> &mut Peer {
        let members = members(cluster, ran);
        let lineage = revision.map(|revision| Lineage::unmarked(Index(3), Term(1), revision));
        let summary = lineage.map(|lineage| HistorySummary::new(MemberId(2), lineage, &roster(members.clone())));
        self.survey.peers.push(Peer { url: url("m2"), cluster_id: cluster.id, members, removed: None, summary });
        self.survey.peers.last_mut().unwrap()
    }

    fn own_answer(&mut self, ran: &[&str]) -> &mut Peer {
        self.answer(&initial(3, "t"), ran, None)
    }

    fn store(&mut self) -> &mut Stored {
        if self.local.stored().is_none() {
            let identity = self.identity();
            self.local.files =
                Files::Stored(Stored { identity, is_first_start: false, is_restored: false, was_forced: false });
        }
        let Files::Stored(stored) = &mut self.local.files else { unreachable!("it was just stored") };
        stored
    }

    fn read_logs(&mut self, members: Vec<Member>) {
        let rosters = Ok(Rosters { committed: roster(members.clone()), newest: roster(members) });
        self.local.logs = Some(Logs { rosters, contents: None, is_bootstrap: true });
    }

    fn damage(&mut self, has_log: bool, stage: Stage) {
        self.local = LocalState::damaged(&SimDisk::new(1, SimFaults::default()), has_log).unwrap();
        self.local.logs = Some(Logs { rosters: Err(Unreadable::Damage), contents: None, is_bootstrap: false });
        self.local.damage_mut().identity = Some(self.identity());
        self.local.damage_mut().stage = stage;
    }

    /// The decision, without most of its details.
    fn decision(&self) -> String {
        let name = |text: String| text.split([' ', '(']).next().unwrap().to_owned();
        match decide(None, &self.flags, &self.local, &self.survey) {
            Decision::Act(Action::AskLeader(call)) => format!("ask, empty: {}", call.is_empty),
            Decision::Act(action) => name(format!("{action:?}")),
            Decision::End(Outcome::Wait(Wait::Rejoin { obstacle, .. })) => {
                format!("wait {}", name(format!("{obstacle:?}")))
            }
            Decision::End(Outcome::Wait(wait)) => format!("wait {}", name(format!("{wait:?}"))),
            Decision::End(Outcome::Refuse(Refusal::Join(why))) => format!("refuse {}", name(format!("{why:?}"))),
            Decision::End(Outcome::Refuse(refusal)) => format!("refuse {}", name(format!("{refusal:?}"))),
            Decision::End(Outcome::Open(plan)) => match *plan {
                Plan { replacement: Some(_), .. } => "replace".to_owned(),
                Plan { start: Start::ForceNewCluster, .. } => "force".to_owned(),
                Plan { is_initialized: true, begins_at: Some(revision), .. } => format!("restart at {revision}"),
                Plan { is_initialized: true, has_other_list: true, .. } => "restart with the old list".to_owned(),
                Plan { is_initialized: true, .. } => "restart".to_owned(),
                Plan { start: Start::Join, .. } => "join".to_owned(),
                Plan { begins_at: Some(_), .. } => "found".to_owned(),
                Plan { .. } => "enter".to_owned(),
            },
        }
    }
}

/// Makes each change on its own, after `base`.
#[track_caller]
fn expect(base: Change, rows: &[(&str, Change)]) {
    for (row, (expected, change)) in rows.iter().enumerate() {
        let mut seen = Seen::new();
        base(&mut seen);
        change(&mut seen);
        assert_eq!(seen.decision(), *expected, "row {row}");
    }
}

fn versions(seen: &mut Seen, server: &str, cluster: &str) {
    let versions = Versions { server: Version::parse(server).unwrap(), cluster: Version::parse(cluster) };
    seen.survey.versions.push((url("m2"), versions));
}

#[test]
fn an_empty_member_founds_its_cluster_unless_a_peer_objects() {
    expect(
        |_| {},
        &[
            ("found", |_| {}),
            ("enter", |it| _ = it.own_answer(&["m2"])),
            ("RecordRun", |it| _ = it.own_answer(&ALL)),
            ("refuse OldEtcd", |it| versions(it, "3.4.9", "")),
            ("refuse OldEtcd", |it| versions(it, "3.5.0", "3.4.0")),
            ("found", |it| versions(it, "3.5.0", "3.5.0")),
            ("found", |it| versions(it, "3.5.0", "3.0.0")),
            ("RecordRun", |it| _ = it.answer(&initial(2, "t"), &["m2"], None)),
            ("found", |it| _ = it.answer(&initial(2, "t"), &[], None)),
        ],
    );
}

#[test]
fn a_peer_with_another_token_holds_back_a_member_whose_data_it_has() {
    expect(
        |it| it.local.has_run = Some(OTHER_TOKEN),
        &[
            ("wait OtherCluster", |it| _ = it.answer(&initial(3, "other"), &ALL, None)),
            ("wait OtherCluster", |it| _ = it.answer(&initial(3, "other"), &[], Some(9))),
            ("found", |it| _ = it.answer(&initial(3, "other"), &["m2"], Some(1))),
            ("found", |it| _ = it.answer(&initial(2, "t"), &ALL, None)),
        ],
    );
    expect(
        |it| _ = it.answer(&initial(3, "other"), &ALL, None),
        &[
            ("RecordRun", |_| {}),
            ("found", |it| it.flags.begins_anew = true),
            ("found", |it| it.flags.initial_restore = Some(InitialRestore::ByFirstMember)),
        ],
    );
}

#[test]
fn a_backup_is_restored_only_when_all_peers_are_known_to_be_empty() {
    expect(
        |it| it.flags.initial_restore = Some(InitialRestore::ByThisMember),
        &[
            ("Restore", |it| _ = it.answer(&initial(3, "t"), &[], Some(1))),
            ("wait Restore", |it| it.answer(&initial(3, "t"), &[], Some(1)).members.clear()),
            ("wait Restore", |it| _ = it.own_answer(&[])),
            ("wait Restore", |it| it.survey.failures.push("down".to_owned())),
            ("wait Restore", |it| _ = it.answer(&initial(5, "t"), &[], None)),
            ("refuse LongerList", |it| _ = it.answer(&initial(4, "t"), &[], Some(1))),
            ("refuse TooFewLearners", |it| it.flags.learners_max = 1),
            ("enter", |it| _ = it.own_answer(&["m2"])),
            ("refuse BegunWithoutRestore", |it| {
                it.store().is_first_start = true;
                it.read_logs(initial(3, "t").members);
            }),
        ],
    );
}

#[test]
fn a_member_joins_with_any_list_that_fits_its_flags() {
    expect(
        |it| it.flags.joins = true,
        &[
            ("join", |it| _ = it.own_answer(&["m2"])),
            ("refuse NoPeer", |_| {}),
            ("refuse Count", |it| _ = it.answer(&initial(4, "t"), &["m2"], None)),
            ("refuse Unlisted", |it| it.own_answer(&["m2"]).members.iter_mut().for_each(|it| it.peer_urls.clear())),
            ("refuse Learners", |it| it.own_answer(&["m2"]).members.iter_mut().for_each(|it| it.is_learner = true)),
            ("join", |it| it.own_answer(&["m2"]).members[1..].iter_mut().for_each(|it| it.is_learner = true)),
            ("join", |it| {
                it.answer(&initial(2, "t"), &["m2"], None);
                it.own_answer(&["m2"]);
            }),
            ("RecordRun", |it| {
                it.own_answer(&["m2"]);
                it.own_answer(&ALL);
            }),
            ("wait NoPeer", |it| it.flags.auto_rejoin = true),
        ],
    );
}

#[test]
fn a_member_that_has_lost_its_data_needs_a_new_id() {
    fn lost(seen: &mut Seen) {
        seen.own_answer(&ALL);
        seen.local.has_run = Some(seen.identity().member_id);
        seen.flags.auto_rejoin = true;
    }
    fn refuse(seen: &mut Seen, is_final: bool, is_past_grace: bool) {
        seen.survey.reply = Some(Reply::Refused { reason: String::new(), is_final });
        seen.survey.is_past_grace = is_past_grace;
    }

    expect(
        lost,
        &[
            ("ask, empty: true", |_| {}),
            ("ask, empty: false", |it| it.damage(true, Stage::BeyondRepair { can_force: true })),
            ("refuse DataLost", |it| it.flags.auto_rejoin = false),
            ("replace", |it| it.survey.reply = Some(Reply::Granted(MemberId(9)))),
            ("wait Leader", |it| refuse(it, false, true)),
            ("wait Leader", |it| refuse(it, true, false)),
            ("refuse NoNewId", |it| refuse(it, true, true)),
            ("refuse Removed", |it| {
                refuse(it, true, true);
                it.survey.peers[0].members.retain(|member| member.name != "m1");
                it.survey.peers[0].removed = Some(vec![it.identity().member_id]);
            }),
        ],
    );
}

#[test]
fn an_interrupted_rejoin_never_begins_a_cluster_of_one() {
    expect(
        |it| it.local.files = Files::SetAside("member/damaged".to_owned()),
        &[
            ("found", |_| {}),
            ("refuse InterruptedRejoin", |it| it.flags.initial = Some(initial(1, "t"))),
            ("wait NotAdded", |it| it.local.files = Files::Rejoining(Peers { cluster_id: 1, urls: vec![url("m2")] })),
        ],
    );
}

#[test]
fn damage_gets_the_cheapest_remedy_that_the_flags_allow() {
    const BEYOND: Stage = Stage::BeyondRepair { can_force: true };
    fn no_image(is_removed: bool) -> Stage {
        Stage::NoImage { reasons: Vec::new(), is_removed }
    }

    expect(
        |_| {},
        &[
            ("Repair", |it| it.damage(true, Stage::Found)),
            ("refuse Unrepaired", |it| it.damage(false, Stage::Found)),
            ("refuse Unrepaired", |it| it.damage(true, Stage::NotDamage)),
            ("FetchImage", |it| it.damage(true, Stage::NeedsImage(Index(5)))),
            ("refuse NoImage", |it| it.damage(true, no_image(true))),
            ("refuse BeyondRepair", |it| it.damage(true, BEYOND)),
            ("refuse Unrepaired", |it| it.damage(false, BEYOND)),
        ],
    );
    expect(
        |it| it.flags.auto_rejoin = true,
        &[
            ("Repair", |it| it.damage(false, Stage::Found)),
            ("refuse NoImage", |it| it.damage(true, no_image(false))),
            ("wait NoPeer", |it| it.damage(true, no_image(true))),
        ],
    );
    expect(
        |it| it.damage(true, BEYOND),
        &[
            ("wait NoPeer", |it| it.flags.auto_rejoin = true),
            ("refuse BeyondRepair", |it| it.flags = Flags { auto_rejoin: true, is_forced: true, ..it.flags.clone() }),
            ("refuse BeyondRepair", |it| it.flags = Flags { auto_rejoin: true, initial: None, ..it.flags.clone() }),
        ],
    );
    expect(|it| it.damage(true, Stage::Found), &[("refuse Unrepaired", |it| it.flags.auto_repair = false)]);
}

#[test]
fn a_second_forced_start_is_refused_unless_the_member_is_alone() {
    fn forced_again(seen: &mut Seen) {
        seen.store().was_forced = true;
        seen.flags.is_forced = true;
    }

    expect(
        forced_again,
        &[
            ("ReadLogs", |_| {}),
            ("force", |it| it.store().was_forced = false),
            ("restart", |it| it.flags.is_forced = false),
            ("force", |it| it.read_logs(initial(1, "t").members)),
            ("refuse LeftoverForce", |it| it.read_logs(initial(3, "t").members)),
            ("refuse LeftoverForce", |it| {
                it.read_logs(initial(1, "t").members);
                it.local.logs.as_mut().unwrap().rosters.as_mut().ok().unwrap().newest = roster(initial(2, "t").members);
            }),
        ],
    );
}

#[test]
fn the_data_of_another_member_is_refused_if_the_files_and_a_peer_agree() {
    fn at_other_url(seen: &mut Seen) {
        seen.store();
        seen.own_answer(&ALL);
        seen.flags.advertised_urls = vec![url("m3")];
        seen.read_logs(initial(3, "t").members);
    }

    expect(
        at_other_url,
        &[
            ("refuse Exchanged", |_| {}),
            ("refuse Exchanged", |it| it.flags.auto_rejoin = true),
            ("ReadLogs", |it| it.local.logs = None),
            ("restart", |it| it.read_logs(initial(2, "t").members)),
            ("restart", |it| it.survey.peers.clear()),
            ("restart", |it| it.flags.has_advertised_urls = false),
            ("restart", |it| it.flags.advertised_urls = vec![url("m1")]),
            ("force", |it| it.flags.is_forced = true),
        ],
    );
}

#[test]
fn restored_data_starts_only_while_the_peers_await_it() {
    fn restored(seen: &mut Seen) {
        seen.store().is_restored = true;
        seen.read_logs(initial(3, "t").members);
    }

    expect(
        restored,
        &[
            ("restart at 1", |_| {}),
            ("ReadLogs", |it| it.local.logs = None),
            ("restart at 9", |it| _ = it.answer(&initial(3, "t"), &["m2"], Some(9))),
            ("restart", |it| _ = it.own_answer(&["m2"])),
            ("refuse UsedRestore", |it| _ = it.own_answer(&ALL)),
            ("refuse UsedRestore", |it| {
                it.own_answer(&["m2"]);
                it.flags.is_forced = true;
            }),
            ("restart", |it| {
                it.own_answer(&ALL);
                it.read_logs(members(&initial(3, "t"), &["m1"]));
            }),
        ],
    );
}

#[test]
fn a_first_start_is_repeated_with_a_longer_list_only_if_it_is_strict_and_may_rejoin() {
    fn outgrown(seen: &mut Seen) {
        seen.store().is_first_start = true;
        seen.read_logs(initial(3, "t").members);
        seen.flags = Flags { initial: Some(initial(5, "t")), auto_rejoin: true, is_strict: true, ..seen.flags.clone() };
    }

    expect(
        outgrown,
        &[
            ("AbandonBootstrap", |_| {}),
            ("restart with the old list", |it| it.flags.is_strict = false),
            ("restart with the old list", |it| it.flags.auto_rejoin = false),
            ("restart with the old list", |it| it.flags.initial = Some(initial(2, "t"))),
            ("restart with the old list", |it| it.local.logs.as_mut().unwrap().is_bootstrap = false),
            ("restart", |it| it.flags.initial = Some(initial(3, "t"))),
            ("restart", |it| it.flags.joins = true),
            ("restart", |it| it.flags.uses_discovery = true),
            ("restart", |it| _ = it.own_answer(&["m2"])),
            ("restart", |it| it.read_logs(members(&initial(3, "t"), &["m2"]))),
            ("restart", |it| it.read_logs(Vec::new())),
        ],
    );
}

#[test]
fn an_ordinary_restart_waits_for_no_peer_that_is_down() {
    let rows: [(usize, bool, bool, Change); 8] = [
        (2, false, true, |_| {}),
        (2, false, true, |it| it.survey.earlier = Some(Claim::new(Data::Empty, None, &[]))),
        (2, true, false, |it| _ = it.store()),
        (0, false, false, |it| it.store().is_first_start = true),
        (0, false, false, |it| it.damage(true, Stage::Found)),
        (3, false, false, |it| it.local.files = Files::Rejoining(Peers { cluster_id: 1, urls: vec![url("m9")] })),
        (3, false, false, |it| {
            it.store().is_first_start = true;
            it.read_logs(initial(4, "t").members);
        }),
        (0, false, false, |it| {
            it.store();
            it.flags.has_advertised_urls = false;
        }),
    ];

    for (row, (count, is_one_enough, needs_versions, change)) in rows.into_iter().enumerate() {
        let mut seen = Seen::new();
        change(&mut seen);
        let asked = questions(&seen.flags, &seen.local, &seen.survey);
        let found = (asked.urls.len(), asked.one_of_cluster.is_some(), asked.needs_versions);
        assert_eq!(found, (count, is_one_enough, needs_versions), "row {row}");
    }
}

#[test]
fn a_running_member_learns_whether_its_next_start_would_differ() {
    let mut seen = Seen::new();
    let own = seen.identity();
    let three = roster(initial(3, "t").members);
    let elsewhere = |seen: &Seen| listed_elsewhere(&seen.flags, own, &three, &seen.survey);

    seen.answer(&initial(5, "t"), &[], Some(1));
    assert_eq!(elsewhere(&seen), None);
    seen.flags.is_strict = true;
    assert_eq!(elsewhere(&seen), Some(Elsewhere::LongerList(url("m2"))));
    seen.answer(&initial(2, "t"), &["m2"], None);
    assert_eq!(elsewhere(&seen), Some(Elsewhere::Listed(initial(2, "t").id)));

    seen.survey.peers.clear();
    seen.own_answer(&["m2"]);
    assert_eq!(may_return(&seen.flags, own, &seen.survey), Return::Unconfirmed);
    let listed = seen.survey.peers[0].members.iter_mut().find(|member| member.name == "m1").unwrap();
    listed.id = MemberId(9);
    seen.survey.peers[0].removed = Some(vec![own.member_id]);
    assert_eq!(may_return(&seen.flags, own, &seen.survey), Return::Possible);
    assert_eq!(elsewhere(&seen), None);
    let unlisted = listed_elsewhere(&seen.flags, own, &roster(Vec::new()), &seen.survey);
    assert_eq!(unlisted, Some(Elsewhere::Listed(own.cluster_id)));

    seen.survey.peers[0].members.retain(|member| member.name != "m1");
    assert_eq!(may_return(&seen.flags, own, &seen.survey), Return::Impossible);
}

#[test]
fn a_wait_names_its_remedy() {
    let voters =
        |seconds_left| Wait::Voters { names: vec!["m2".to_owned()], data_dir: "/a b".to_owned(), seconds_left };
    let rejoin = |obstacle| Wait::Rejoin { cause: String::new(), obstacle };

    for (wait, text, is_final) in [
        (voters(None), "lost its end: start m2 with the existing data", false),
        (voters(None), "`etcdutl accept-loss --data-dir '/a b'`", false),
        (voters(Some(7)), "without them in 7 s", false),
        (Wait::Answers(vec!["m2".to_owned(), "m3".to_owned()]), "never run: start m2, m3 with", false),
        (
            rejoin(Obstacle::NoPeer(vec!["down".to_owned()])),
            "rejoin the cluster: no other member responds (down)",
            false,
        ),
        (rejoin(Obstacle::Leader { reason: "no".to_owned(), is_final: true }), "cluster: no", true),
    ] {
        assert!(wait.to_string().contains(text), "{wait}");
        assert_eq!(wait.is_final(), is_final, "{wait}");
    }
}
