//! Plans for a cluster whose members m4 to m6 are replicas.

use member::ids::MemberId;
use provision::MemberRole;

use super::{cluster, health, numbers, restored};
use crate::health::Health;
use crate::plan::{Plan, RoleChange};
use crate::situation::{Situation, Unlinked};
use crate::wire::{Facts, UnitState};

/// The replica mark is in the id, so the survey gets other ids than the numbers.
fn survey(replicas: &[u64], up: &[u64]) -> Option<Health> {
    let id =
        |number: u64| if replicas.contains(&number) { MemberId(number << 32).with_replica_mark().0 } else { number };
    let mut members = health(6, up)?.members;

    for member in &mut members {
        member.is_learner = replicas.contains(&member.id);
        member.id = id(member.id);
        if let Some(observation) = &mut member.observation {
            observation.id = member.id;
            observation.knows_replicas = true;
            observation.links = observation.links.iter().map(|(other, is_up)| (id(*other), *is_up)).collect();
        }
    }
    Some(Health::new(members, &Default::default()))
}

fn choosing(mut situation: Situation, voters: &[u64]) -> Situation {
    let role = |number| if voters.contains(&number) { MemberRole::Voter } else { MemberRole::Replica };
    situation.roles = (1..=situation.hosts.len() as u64).map(|number| (format!("m{number}"), role(number))).collect();
    situation
}

/// All hosts have `auto-rejoin` already.
fn sites(voters: &[u64]) -> Situation {
    let mut situation =
        Situation { health: survey(&[4, 5, 6], &[1, 2, 3, 4, 5, 6]), ..cluster(6) }.with("auto-rejoin: true");
    for number in 1..=6 {
        let files = situation.wanted(number).files.clone();
        situation.installed(number).files = files.clone();
        situation.found(number).facts.record.files = files;
    }
    choosing(situation, voters)
}

/// Such as `+4 -2`.
fn roles(plan: &Plan) -> String {
    let sign = |step: &RoleChange| match step {
        RoleChange::Add(_) => "new ",
        RoleChange::Promote(_) => "+",
        RoleChange::Demote(_) => "-",
    };
    Vec::from_iter(plan.roles.iter().map(|step| format!("{}{}", sign(step), step.host() + 1))).join(" ")
}

#[test]
fn replicas_restart_last_and_hold_no_voter_up() {
    assert_eq!(numbers(&sites(&[1, 2, 3]).with("a: 1").plan().in_turn), [2, 3, 1, 4, 5, 6]);

    let mut situation = Situation { health: survey(&[4, 5, 6], &[1, 2, 3]), ..sites(&[1, 2, 3]).with("a: 1") };
    situation.switch_off(4);
    situation.hosts[4].found = Err(Unlinked::Unusable("no login".to_owned()));
    situation.found(6).facts.unit_status.state = UnitState::Stopped;
    assert_eq!(numbers(&situation.plan().in_turn), [2, 3, 1, 6]);
}

#[test]
fn replicas_are_no_spare_voters() {
    let mut situation = Situation { health: survey(&[4, 5, 6], &[1, 2, 4, 5]), ..sites(&[1, 2, 3]).with("a: 1") };
    situation.switch_off(3);
    situation.found(6).facts = Facts::default();
    assert_eq!(numbers(&situation.plan().deferred), [2, 1]);

    let mut situation = Situation { health: survey(&[4, 5, 6], &[4, 5, 6]), ..sites(&[1, 2, 3]) };
    (1..=3).for_each(|number| situation.switch_off(number));
    situation.assert_refused("its data is found on no host, apart from replicas");
    assert!(!situation.health.unwrap().is_electing());
}

#[test]
fn a_move_alternates_its_steps_from_any_point_and_takes_the_leader_last() {
    assert_eq!(roles(&sites(&[1, 2, 3]).plan()), "");
    assert_eq!(roles(&sites(&[4, 5, 6]).plan()), "+4 -2 +5 -3 +6 -1");
    assert_eq!(roles(&sites(&[1, 2, 3, 4, 5]).plan()), "+4 +5");
    assert_eq!(roles(&sites(&[2, 3, 4]).plan()), "+4 -1");

    let mut situation = Situation { health: survey(&[5, 6], &[1, 2, 3, 4, 5, 6]), ..sites(&[4, 5, 6]) };
    assert_eq!(roles(&situation.plan()), "-2 +5 -3 +6 -1");
    situation.health.as_mut().unwrap().members.remove(1);
    assert_eq!(roles(&situation.plan()), "new 2 +5 -3 +6 -1");

    situation.roles.clear();
    assert_eq!(roles(&situation.plan()), "");
}

#[test]
fn roles_change_completely_or_not_at_all() {
    let spoilers: [super::Case<Situation>; 9] = [
        (|it| it.health.as_mut().unwrap().members[0].observation.as_mut().unwrap().knows_replicas = false, "--upgrade"),
        (|it| it.switch_off(6), "lacks m6"),
        (|it| it.health = survey(&[4, 5, 6], &[1, 2, 4, 5, 6]), "lacks m3"),
        (|it| it.health = survey(&[4, 5, 6], &[1, 2, 3, 5, 6]), "lacks m4"),
        (|it| *it = choosing(it.clone(), &[]), "voters would be 0"),
        (|it| *it = choosing(it.clone(), &[4]), "voters would be 1"),
        (|it| it.roles.retain(|_, role| *role == MemberRole::Voter), "voters would be 6"),
        (|it| _ = it.roles.insert("m7".to_owned(), MemberRole::Voter), "\"m7\", which is no host"),
        (|it| *it = it.clone().with("auto-rejoin: false"), "auto-rejoin: true"),
    ];
    for (spoil, text) in spoilers {
        let mut situation = sites(&[4, 5, 6]);
        spoil(&mut situation);

        let plan = situation.plan();
        assert!(plan.roles.is_empty() && plan.gaps.iter().any(|gap| gap.contains(text)), "{plan:?}");
    }
}

#[test]
fn no_program_that_would_promote_replicas_is_installed() {
    let mut situation = sites(&[1, 2, 3]);
    situation.roles.clear();
    situation.found(2).offer.as_mut().unwrap().knows_replicas = false;
    situation.assert_refused("a build without replicas");

    situation.decisions.returns = true;
    situation.assert_refused("etcd knows no replicas");
}

#[test]
fn all_members_of_a_stopped_cluster_start_together_whatever_roles_are_chosen() {
    let mut situation = Situation { health: None, ..sites(&[4, 5, 6]) };
    (1..=6).for_each(|number| situation.found(number).facts.unit_status.state = UnitState::Stopped);
    assert_eq!(numbers(&situation.plan().together), [1, 2, 3, 4, 5, 6]);

    (1..=3).for_each(|number| situation.switch_off(number));
    assert_eq!(numbers(&situation.plan().together), [4, 5, 6]);
}

#[test]
fn a_restored_cluster_begins_without_a_replica_only_if_its_old_member_is_off() {
    let mut situation = choosing(restored(&[]), &[1]);
    [2, 3].into_iter().for_each(|number| situation.wanted(number).data_bytes = None);
    situation.switch_off(3);
    situation.assert_refused("--lost 10.0.0.3");

    situation.decisions.lost.push("m3".to_owned());
    let plan = situation.plan();
    assert_eq!((numbers(&plan.together), roles(&plan)), (vec![1], "new 2".to_owned()));
}

#[test]
fn a_returning_host_of_the_replaced_cluster_is_taken_unless_that_has_a_quorum() {
    let returning = |up| {
        let mut situation = restored(up);
        situation.health = health(3, &[1, 2]);
        for number in 1..=2 {
            situation.installed(number).token = Some("restored".to_owned());
        }
        (1..=3).for_each(|number| situation.wanted(number).data_bytes = None);
        (1..=3).for_each(|number| situation.wanted(number).files = situation.installed(number).files.clone());
        situation
    };

    assert_eq!(returning(&[3]).plan().stops, [2]);
    returning(&[1, 2, 3]).assert_refused("whose cluster has a quorum");
}
