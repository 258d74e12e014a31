//! Plans for situations that begin as a healthy cluster which matches its folders. m1 leads.

mod replicas;
mod switch;

use std::collections::BTreeMap;

use proto::quoratepb::{MemberSurvey, Observation};
use provision::{FormerHost, Recovery, Replaced};
use tls::{Holder, HolderKind};

use super::guards::undoes_rotation;
use super::{Change, Plan};
use crate::files::{Files, SETTINGS};
use crate::health::Health;
use crate::situation::{Found, Host, Role, Situation, Unlinked, Wanted};
use crate::wire::{Data, Facts, Installed, Offer, Program, Record, Unfinished, UnitState, UnitStatus};

/// A change, and a text that the plan then has.
type Case<T> = (fn(&mut T), &'static str);

const TOKEN: &str = "ours";

fn holder(number: u64) -> Holder {
    Holder::new(HolderKind::Host, &format!("m{number}"), 1).unwrap()
}

fn peer_url(number: u64) -> String {
    format!("https://10.0.0.{number}:2380")
}

fn program(digest: &str) -> Program {
    Program { digest: digest.to_owned(), version: Some("0.1.0".to_owned()), commit: digest.to_owned() }
}

fn host(number: u64) -> Host {
    let files = Files::from([(SETTINGS.to_owned(), format!("name: m{number}\ninitial-cluster-token: {TOKEN}\n"))]);
    let installed = Installed {
        token: Some(TOKEN.to_owned()),
        holder: Some(holder(number).to_string()),
        files: files.clone(),
        data: Data::Used,
        ..Installed::default()
    };
    let record =
        Record { token: TOKEN.to_owned(), files: files.clone(), programs: vec!["a".to_owned()], ..Record::default() };
    let facts = Facts {
        unit_status: UnitStatus { state: UnitState::Ready, ..UnitStatus::default() },
        is_enabled: true,
        program: Some(program("a")),
        running: Some("a".to_owned()),
        member: Some(installed),
        record,
        ..Facts::default()
    };
    let wanted = Wanted {
        holder: Some(holder(number)),
        peer_url: peer_url(number),
        saved: files.clone(),
        files,
        ..Wanted::default()
    };

    let offer = Some(Offer { program: program("a"), is_package: false, knows_replicas: true });
    let found = Ok(Found { facts, offer, ..Found::default() });
    Host { name: format!("m{number}"), address: format!("10.0.0.{number}"), role: Role::Member(wanted), found }
}

/// A survey of `size` members, of which only those in `up` answer.
fn health(size: u64, up: &[u64]) -> Option<Health> {
    let member = |id: u64| MemberSurvey {
        id,
        name: format!("m{id}"),
        peer_urls: vec![peer_url(id)],
        observation: up.contains(&id).then(|| Observation {
            id,
            leader: 1,
            has_leader: true,
            is_leader: id == 1,
            links: (1..=size).map(|other| (other, up.contains(&other))).collect(),
            ..Observation::default()
        }),
        ..MemberSurvey::default()
    };
    Some(Health::new((1..=size).map(member).collect(), &Default::default()))
}

fn cluster(size: u64) -> Situation {
    let health = health(size, &Vec::from_iter(1..=size));
    Situation { hosts: (1..=size).map(host).collect(), token: TOKEN.to_owned(), health, ..Situation::default() }
}

/// Folders from `init`, and empty hosts.
fn before_first_start() -> Situation {
    let mut situation = Situation { health: None, ..cluster(3) };
    for number in 1..=3 {
        situation.found(number).facts = Facts::default();
        situation.wanted(number).is_new = true;
    }
    situation
}

/// Restored folders for the hosts of an old cluster, of which those in `up` run.
fn restored(up: &[u64]) -> Situation {
    let former = |number| FormerHost { name: format!("m{number}"), address: format!("10.0.0.{number}") };
    let replaced =
        Replaced { token: Some(TOKEN.to_owned()), hosts: (1..=3).map(former).collect(), ..Replaced::default() };
    let mut situation =
        Situation { token: "restored".to_owned(), health: None, replaced: Some(replaced), ..cluster(3) };
    for number in 1..=3 {
        situation.found(number).foreign = health(3, up);
        situation.wanted(number).data_bytes = Some(1);
    }
    situation
}

impl Situation {
    fn found(&mut self, number: usize) -> &mut Found {
        self.hosts[number - 1].found.as_mut().unwrap()
    }

    fn installed(&mut self, number: usize) -> &mut Installed {
        self.found(number).facts.member.as_mut().unwrap()
    }

    fn wanted(&mut self, number: usize) -> &mut Wanted {
        let Role::Member(wanted) = &mut self.hosts[number - 1].role else { panic!("no member") };
        wanted
    }

    fn switch_off(&mut self, number: usize) {
        self.hosts[number - 1].found = Err(Unlinked::Unreachable("no route".to_owned()));
    }

    /// Adds a line to the settings of all folders.
    fn with(mut self, line: &str) -> Situation {
        (1..=self.hosts.len()).for_each(|number| append(&mut self.wanted(number).files, line));
        self
    }

    /// The plan, which must have no obstacle.
    #[track_caller]
    fn plan(&self) -> Plan {
        let plan = Plan::new(self);
        assert_eq!(plan.obstacles, [""; 0]);
        plan
    }

    #[track_caller]
    fn assert_refused(&self, text: &str) {
        let obstacles = Plan::new(self).obstacles;
        assert!(obstacles.iter().any(|obstacle| obstacle.contains(text)), "{obstacles:?}");
    }
}

fn append(files: &mut Files, line: &str) {
    *files.get_mut(SETTINGS).unwrap() += &format!("{line}\n");
}

fn numbers(changes: &[Change]) -> Vec<usize> {
    changes.iter().map(|change| change.host + 1).collect()
}

#[test]
fn hosts_that_match_their_folders_need_nothing() {
    let plan = cluster(3).plan();
    assert_eq!([plan.steps, plan.gaps, plan.notes], [[""; 0]; 3]);
}

#[test]
fn a_setting_restarts_one_member_at_a_time_and_the_leader_last() {
    let plan = cluster(3).with("max-txn-ops: 200\ndiscovery-password: hidden").plan();

    assert_eq!(numbers(&plan.in_turn), [2, 3, 1]);
    assert_eq!(plan.steps[0], "m2 at 10.0.0.2: change discovery-password, set max-txn-ops to 200 and restart");
    assert!(!plan.has_outage);
}

#[test]
fn member_lists_comments_and_revocations_need_no_restart() {
    let mut situation = cluster(3).with("initial-cluster: x # Why.");
    situation.ledger.revoke(holder(9));
    let plan = situation.plan();

    assert_eq!(numbers(&plan.updates), [1, 2, 3]);
    assert_eq!(plan.in_turn, []);
}

#[test]
fn no_restart_costs_the_quorum() {
    let without_third = |size| {
        let up: Vec<u64> = (1..=size).filter(|id| *id != 3).collect();
        let mut situation = Situation { health: health(size, &up), ..cluster(size).with("a: 1") };
        situation.switch_off(3);
        situation.plan()
    };

    let plan = without_third(3);
    assert_eq!([numbers(&plan.in_turn), numbers(&plan.deferred)], [vec![], vec![2, 1]]);
    assert!(plan.gaps[1].contains("would cost the quorum, because the cluster lacks m3"), "{:?}", plan.gaps);
    assert_eq!(numbers(&without_third(5).in_turn), [2, 4, 5, 1]);
}

#[test]
fn a_member_that_is_slow_keeps_the_quorum_but_is_no_spare() {
    let slow: [fn(&mut MemberSurvey); 3] = [
        |member| member.lag = 100_000,
        |member| member.observation.as_mut().unwrap().is_disk_full = true,
        |member| member.observation.as_mut().unwrap().stall = "log".to_owned(),
    ];
    for slow_down in slow {
        let mut situation = cluster(3);
        append(&mut situation.wanted(1).files, "a: 1");
        situation.health.as_mut().unwrap().members[1..].iter_mut().for_each(slow_down);

        let plan = situation.plan();
        assert_eq!(
            [numbers(&plan.together), numbers(&plan.in_turn), numbers(&plan.deferred)],
            [vec![], vec![], vec![1]]
        );
    }
}

#[test]
fn a_stopped_member_starts_before_the_others_restart() {
    let mut situation = Situation { health: health(3, &[1, 2]), ..cluster(3).with("a: 1") };
    situation.found(3).facts.unit_status.state = UnitState::Stopped;
    assert_eq!(numbers(&situation.plan().in_turn), [3, 2, 1]);
}

#[test]
fn one_or_two_members_restart_with_an_outage() {
    for size in [1, 2] {
        let plan = cluster(size).with("a: 1").plan();
        assert!(plan.has_outage);
        assert_eq!(plan.in_turn.len() as u64, size);
    }
}

#[test]
fn two_members_restart_without_an_outage_after_a_third_has_got_its_vote() {
    for (promotes, has_outage) in [(true, false), (false, true)] {
        let settings = format!("auto-promote-learners: {promotes}");
        let mut situation = Situation { health: health(3, &[1, 2]), ..cluster(3).with(&settings) };
        situation.health.as_mut().unwrap().members[2].is_learner = true;
        situation.found(3).facts = Facts::default();

        let plan = situation.plan();
        assert_eq!(numbers(&plan.in_turn), [3, 2, 1]);
        assert_eq!(plan.has_outage, has_outage);
    }
}

#[test]
fn members_that_run_and_cannot_be_asked_are_not_restarted() {
    Situation { health: None, ..cluster(3).with("a: 1") }.assert_refused("a restart may cost a quorum");
}

#[test]
fn a_first_start_needs_all_hosts_and_what_they_check() {
    assert_eq!(numbers(&before_first_start().plan().together), [1, 2, 3]);

    let spoilers: [Case<Situation>; 7] = [
        (|it| it.switch_off(2), "begins only with all its members"),
        (|it| it.found(2).clock_offset = -600.0, "its clock differs"),
        (|it| it.found(2).checked.space_error = Some("full".to_owned()), "full"),
        (|it| it.found(2).checked.archive_error = Some("no mount".to_owned()), "no mount"),
        (|it| it.found(2).unreached = vec!["10.0.0.1:2380".to_owned()], "Open that port"),
        (|it| it.found(2).facts.unit_status.state = UnitState::Ready, "not from such a folder"),
        (|it| it.found(2).facts.program = Some(Program::default()), "that is not Quorate"),
    ];
    for (spoil, text) in spoilers {
        let mut situation = before_first_start();
        spoil(&mut situation);
        situation.assert_refused(text);
    }
}

#[test]
fn a_local_archive_is_refused_only_where_it_is_chosen() {
    let with = |mut situation: Situation, ids: [u64; 3], is_mounted| {
        for (number, id) in (1..).zip(ids).filter(|(_, id)| *id != 0) {
            let local = crate::wire::LocalArchive { id, is_mounted, ..Default::default() };
            situation.found(number).checked.local_archive = Some(local);
        }
        situation
    };

    for (ids, is_mounted) in [([1, 2, 3], false), ([1, 2, 3], true), ([1, 0, 0], true), ([1, 1, 1], false)] {
        with(before_first_start(), ids, is_mounted).assert_refused("own disk");
        with(cluster(3).with("archive-location: /b"), ids, is_mounted).assert_refused("own disk");
        for situation in [cluster(3).with("a: 1"), restored(&[])] {
            assert!(with(situation, ids, is_mounted).plan().notes.iter().any(|note| note.contains("own disk")));
        }
    }
    assert_eq!(with(before_first_start(), [1, 1, 1], true).plan().notes, [""; 0]);
}

#[test]
fn the_released_program_is_understood_and_moves_no_archive() {
    let released = |mut situation: Situation| {
        let answer = r#"{"errors":[],"warnings":[],"archive_error":null,"space_error":null}"#;
        situation.found(1).checked = serde_json::from_str(answer).unwrap();
        situation
    };
    released(cluster(3).with("archive-location: /b")).assert_refused("without --program");
    assert_eq!(released(cluster(3).with("a: 1")).plan().in_turn.len(), 3);
}

#[test]
fn a_new_archive_needs_a_decision_about_its_encryption() {
    let plain = |mut situation: Situation| {
        situation.found(1).checked.lacks_recipient = Some(true);
        situation
    };
    plain(cluster(3).with("archive-location: /b")).assert_refused("archive-recipient");
    assert_eq!(plain(cluster(3).with("a: 1")).plan().in_turn.len(), 3);
}

#[test]
fn a_cluster_that_has_served_never_begins_again() {
    // An early copy of the folders has the state new, and only a record is left.
    let mut situation = before_first_start();
    situation.found(1).facts.record = host(1).facts().unwrap().record.clone();
    situation.assert_refused("its data is found on no host");

    situation.found(1).facts.member = host(1).installed().cloned();
    situation.assert_refused("its data is found on only m1");
}

#[test]
fn only_a_change_that_no_run_has_made_needs_a_decision() {
    let mut edited = cluster(3);
    append(&mut edited.installed(2).files, "a: 1");
    let mut from_copy = edited.clone();
    from_copy.found(2).facts.record.files = edited.installed(2).files.clone();
    assert_eq!(from_copy.plan().steps, ["m2 at 10.0.0.2: remove a and restart"]);

    let mut released = edited.clone();
    released.found(2).facts.record = Record::default();

    for mut situation in [edited, released] {
        situation.assert_refused("m2 at 10.0.0.2 has a change in etcd.yaml (a)");
        situation.decisions.discard.push("m2".to_owned());
        assert_eq!(numbers(&situation.plan().in_turn), [2]);
    }
}

#[test]
fn files_of_an_interrupted_run_are_no_change_by_hand_and_may_not_be_in_effect() {
    let mut situation = cluster(3);
    append(&mut situation.wanted(2).files, "a: 1");
    let written = situation.wanted(2).files.clone();
    let previous = std::mem::replace(&mut situation.installed(2).files, written.clone());
    situation.found(2).facts.record.unfinished =
        Some(Unfinished { previous, written: vec![written], previous_program: None });
    assert_eq!(numbers(&situation.plan().in_turn), [2]);

    // The operator has taken the edit back meanwhile.
    situation.wanted(2).files = situation.wanted(2).saved.clone();
    assert_eq!(numbers(&situation.plan().in_turn), [2]);
}

#[test]
fn settings_that_would_split_the_cluster_or_lose_the_data_are_refused() {
    cluster(3).with("force-new-cluster: true").assert_refused("would begin a cluster of its own");
    for name in ["data-dir", "wal-dir", "name", "initial-advertise-peer-urls"] {
        cluster(3).with(&format!("{name}: other")).assert_refused("would lose its data or its place");
    }
}

#[test]
fn a_program_is_replaced_only_on_request_and_not_by_an_earlier_one() {
    let offering = |change: fn(&mut Facts)| {
        let mut situation = cluster(3);
        situation.found(2).offer = Some(Offer { program: program("b"), is_package: false, knows_replicas: true });
        situation.decisions.upgrades = true;
        change(&mut situation.found(2).facts);
        situation
    };
    assert_eq!(numbers(&offering(|_| {}).plan().in_turn), [2]);

    let mut unasked = offering(|_| {});
    unasked.decisions.upgrades = false;
    assert!(unasked.plan().steps.is_empty() && unasked.plan().notes[0].contains("--upgrade"));

    let keepers: [Case<Facts>; 4] = [
        (|facts| facts.record.programs.insert(0, "b".to_owned()), "an earlier build"),
        (|facts| facts.program.as_mut().unwrap().version = Some("0.2.0".to_owned()), "an earlier build"),
        (|facts| facts.record.programs = vec!["c".to_owned()], "by hand"),
        (|facts| facts.is_packaged = true, "the Debian package"),
    ];
    for (change, reason) in keepers {
        let plan = offering(change).plan();
        assert!(plan.steps.is_empty() && plan.notes[0].contains(reason), "{plan:?}");
    }
}

#[test]
fn no_folder_undoes_a_rotation_or_a_removal() {
    let ids = |letters: &str| letters.chars().map(String::from).collect::<Vec<_>>();
    for (host, folder, replaced) in
        [("a", "a", ""), ("a", "ab", "a"), ("ab", "b", "a"), ("a", "b", "a"), ("b", "bc", "")]
    {
        assert!(!undoes_rotation(&ids(host), &ids(folder), &ids(replaced)), "{host} {folder}");
    }
    for (host, folder, replaced) in [("ab", "a", ""), ("b", "a", ""), ("b", "ab", "a"), ("ab", "ac", "a")] {
        assert!(undoes_rotation(&ids(host), &ids(folder), &ids(replaced)), "{host} {folder}");
    }

    let mut situation = cluster(3);
    situation.installed(1).ledger = format!("revoked/{}", holder(3));
    situation.decisions.discard.push("m3".to_owned());
    situation.assert_refused("m3 at 10.0.0.3 was removed since");
}

#[test]
fn a_removed_host_is_stopped_unless_it_is_still_a_member() {
    let mut situation = cluster(4);
    situation.ledger.revoke(holder(4));
    situation.hosts[3].role = Role::Removed(peer_url(4));
    assert_eq!(situation.plan().stops, [0; 0]);

    situation.health = health(3, &[1, 2, 3]);
    assert_eq!(situation.plan().stops, [3]);
}

#[test]
fn a_restore_replaces_a_quorum_only_with_its_flag() {
    let plan = restored(&[1]).plan();
    assert_eq!(plan.stops, [0, 1, 2]);
    assert!(plan.together.iter().all(|change| change.has_data) && !plan.has_outage);

    // These hosts have an earlier restore of the same cluster.
    let mut situation = restored(&[]);
    situation.replaced.as_mut().unwrap().token = Some("original".to_owned());
    situation.assert_refused("--replace-cluster");

    let mut situation = restored(&[1, 2]);
    situation.assert_refused("--replace-cluster");
    situation.decisions.replaces_cluster = true;
    assert!(situation.plan().has_outage);

    situation.replaced.as_mut().unwrap().is_rehearsal = true;
    situation.assert_refused("which a rehearsal leaves alone");
}

#[test]
fn an_old_host_that_does_not_answer_must_be_named_and_silent() {
    let with_former = |up| {
        let mut situation = restored(up);
        situation.hosts[2].role = Role::Former;
        situation.switch_off(3);
        situation
    };

    let mut situation = with_former(&[1]);
    situation.assert_refused("--lost 10.0.0.3");
    situation.decisions.lost.push("m3".to_owned());
    assert_eq!(situation.plan().stops, [0, 1]);

    Situation { decisions: situation.decisions, ..with_former(&[3]) }.assert_refused("the old member m3 still answers");
}

#[test]
fn a_recovery_replaces_neither_a_quorum_nor_data_that_it_has_not_seen() {
    let recovered = |up, examined: u64| {
        let survivors = BTreeMap::from_iter((1..=examined).map(|number| (format!("10.0.0.{number}"), None)));
        let mut situation = restored(up);
        situation.replaced.as_mut().unwrap().recovery = Some(Recovery { survivors, ..Recovery::default() });
        situation.decisions.replaces_cluster = true;
        situation
    };

    assert_eq!(recovered(&[1], 3).plan().stops, [0, 1, 2]);
    recovered(&[1, 2], 3).assert_refused("has a quorum again");
    recovered(&[1], 2).assert_refused("m3 at 10.0.0.3 has data that the recovery has not examined");
}

#[test]
fn restored_data_never_reaches_a_cluster_that_has_begun() {
    let mut situation = Situation { health: health(3, &[1, 2]), ..cluster(3) };
    (1..=3).for_each(|number| situation.wanted(number).data_bytes = Some(1));
    situation.found(3).facts = Facts::default();

    let plan = situation.plan();
    assert_eq!(numbers(&plan.in_turn), [3]);
    assert!(!plan.in_turn[0].has_data);
}

#[test]
fn other_folders_take_no_host_from_a_cluster() {
    let mut situation = Situation { token: "older".to_owned(), health: None, ..cluster(3) };
    situation.decisions.replaces_cluster = true;
    situation.assert_refused("These folders may be outdated");

    (1..=3).for_each(|number| situation.wanted(number).is_new = true);
    situation.found(1).facts.record.retired.insert("older".to_owned());
    situation.assert_refused("was taken over by a restored cluster");
}

#[test]
fn a_restart_is_one_decision_and_a_change_can_be_tried_on_one_member() {
    let mut restarted = cluster(3);
    restarted.decisions.restarts = true;
    assert_eq!(numbers(&restarted.plan().in_turn), [2, 3, 1]);

    let mut tried = cluster(3).with("a: 1");
    tried.decisions.only.push("m2".to_owned());
    assert_eq!(tried.plan().steps, ["m2 at 10.0.0.2: set a to 1 and restart"]);

    tried.health = health(3, &[]);
    tried.assert_refused("--only needs a cluster that has a quorum");
}

#[test]
fn a_new_quota_must_leave_space_for_writes() {
    let with = |line: &str, quota_bytes: u64| {
        let mut situation = cluster(3).with(line);
        situation.found(2).checked.quota_bytes = Some(quota_bytes);
        situation.health.as_mut().unwrap().members[0].observation.as_mut().unwrap().size_bytes = 5 << 20;
        situation
    };
    with("quota-backend-bytes: 1", 5 << 20).assert_refused("at least 6291456");
    assert_eq!(with("quota-backend-bytes: 1", 6 << 20).plan().in_turn.len(), 3);
    assert_eq!(with("a: 1", 5 << 20).plan().in_turn.len(), 3);
}
