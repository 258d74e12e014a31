//! Tests an operator's mistakes: their short orders, some seeds, and the mutants that test the checkers.

use member::start::Guard;
use sim::failure::{Cause, catch};
use sim::histories::explore::{Case, Setting, explore};
use sim::histories::{Counts, Event, Mutant, Options, Rule, random};

const SEEDS: u64 = 300;
/// Seeds with rare cases: two backups with one revision, a backup with only an alarm, a leader that has not published, a
/// second leader with the same id, a second forced start, a member that joins an unconfirmed history, and three damaged
/// stores that are ahead of their peers.
const RARE_SEEDS: [u64; 9] = [2379, 11429, 5869, 8892, 8405, 4528, 1452, 5294, 12090];

/// Each mutant, the rule that it breaks, and a case that shows it.
const MUTANTS: [(Mutant, Rule, &str); 25] = [
    (Mutant::IgnoresSummaries, Rule::NoExchange, "grown-rolling twin0"),
    (Mutant::IgnoresSummaryOfSnapshot, Rule::NoExchange, "outage rollback0"),
    (Mutant::IgnoresStrictStart, Rule::NoSecondCluster, "outage strict wipe0 wipe1"),
    (Mutant::ForgetsRun, Rule::NoSecondCluster, "absent wipe0 wipe1"),
    (Mutant::NeverStops, Rule::NoSecondCluster, "grown-rolling wipe0"),
    (Mutant::AppliesOwnLimits, Rule::OneResult, "grown-rolling limits damage0"),
    (Mutant::StopsForAnyStranger, Rule::NoOutage, "rolling twin0"),
    (Mutant::ComparesPositions, Rule::NoOutage, "absent strict"),
    (Mutant::NeverBeginsAnew, Rule::NoOutage, "rolling wipe0 wipe1 wipe2"),
    (Mutant::DeletesOldFiles, Rule::Kept, "rolling rejoin force0 damage0"),
    (Mutant::ForgetsRestore, Rule::NoExchange, "rolling restore0 restore1 restore2 restore0"),
    (Mutant::NeverNative, Rule::NoExchange, "imported-absent twin0"),
    (Mutant::Omits(Guard::LeftoverForce), Rule::NoSecondCluster, "flags-rolling regrow"),
    (Mutant::Omits(Guard::InterruptedRejoin), Rule::Reported, "flags-grown-rolling abort"),
    (Mutant::Omits(Guard::OldEtcd), Rule::NoExchange, "flags-outage wipe0 oldetcd1 rejoin"),
    (Mutant::Omits(Guard::EarlierRun), Rule::NoSecondCluster, "flags-absent wipe1 wipe0"),
    (Mutant::Omits(Guard::UndoneRestore), Rule::Kept, "rolling rejoin wipe0 restore0 damage0"),
    (Mutant::Omits(Guard::OtherHistory), Rule::Reported, "rolling rejoin force0 damage0"),
    (Mutant::Omits(Guard::Ahead), Rule::Kept, "absent rejoin force0 damage0"),
    (Mutant::Omits(Guard::DataLost), Rule::NoSecondCluster, "flags-grown-rolling wipe2"),
    (Mutant::Omits(Guard::UnheardPeer), Rule::NoSecondCluster, "flags-outage initialrestore wipe0"),
    (Mutant::Omits(Guard::EarlierSize), Rule::NoSecondCluster, "flags-grown-rolling relist wipe1 wipe0"),
    (Mutant::Omits(Guard::OtherToken), Rule::NoSecondCluster, "flags-outage wipe0 wipe1 token"),
    (Mutant::Omits(Guard::Exchanged), Rule::NoOutage, "rolling copy01"),
    (Mutant::Omits(Guard::UsedRestore), Rule::NoSecondCluster, "flags-rolling folder0"),
];

#[track_caller]
fn run(text: &str, mutant: Option<Mutant>) -> Counts {
    Case::parse(text).expect("the case is valid").run(Options { mutant, verbose: false })
}

fn assert_covers_everything(counts: Counts) {
    let Counts {
        cases, writes, snapshots, repairs, rejoins, refusals, stops, completed_waits, abandoned_waits, ..
    } = counts;
    let covered = [cases, writes, snapshots, repairs, rejoins, refusals, stops, completed_waits, abandoned_waits];
    assert!(covered.iter().all(|count| *count > 0), "{counts:?}");
}

#[test]
fn every_order_of_two_mistakes_keeps_the_rules() {
    let mut counts = Counts::default();
    for setting in Setting::all() {
        let explored = explore(setting, 2, 1, Options::default());
        if let Some((case, failure)) = explored.failures.first() {
            panic!("`sim histories replay {case}` fails: {failure}");
        }
        counts.add(explored.counts);
    }
    println!("{counts:?}");
    assert_covers_everything(counts);
}

#[test]
fn random_mistakes_under_partitions_keep_the_rules() {
    let mut counts = Counts::default();
    for seed in (0..SEEDS).chain(RARE_SEEDS) {
        let result = catch(|| random::run(seed, Options::default()));
        counts.add(result.unwrap_or_else(|failure| panic!("`sim histories replay {seed}` fails: {failure}")));
    }
    assert_covers_everything(counts);
}

#[test]
fn a_seed_determines_its_run() {
    for seed in 0..4 {
        assert_eq!(random::run(seed, Options::default()), random::run(seed, Options::default()));
    }
}

#[test]
fn every_mutant_breaks_its_rule() {
    assert!(Mutant::all().eq(MUTANTS.map(|(mutant, ..)| mutant)));
    for (mutant, rule, case) in MUTANTS {
        run(case, None);
        let Err(failure) = catch(|| run(case, Some(mutant))) else { panic!("{mutant:?} passes {case}") };
        assert_eq!(failure.cause, Cause::Checker, "{mutant:?}: {failure}");
        assert!(failure.message.starts_with(&format!("{rule:?}")), "{mutant:?}: {failure}");
    }
}

#[test]
fn a_second_leader_of_a_term_appends_nothing_to_a_survivor() {
    let restores = |machines: &[usize]| machines.iter().map(|&at| Event::Restore(at)).collect::<Vec<_>>();
    let phases = [restores(&[0, 1, 2]), [restores(&[0, 1]), vec![Event::Start(2)]].concat()];
    // The seed decides who starts first. If the survivor does, the others learn its term in time.
    let refusals: u64 = (0..12).map(|seed| random::run_phases(seed, &phases).refusals).sum();
    assert!(refusals > 0, "the histories are never told apart");
}

#[test]
fn an_empty_member_does_not_follow_a_restored_cluster_without_the_backup() {
    assert!(run("outage wipe0 restore1 restore2", None).writes > 0, "the restored members serve");
}

#[test]
fn a_restored_member_is_not_repaired_from_an_empty_peer() {
    assert_eq!(run("absent restore0 wipe1 damage0", None).repairs, 0);
}

#[test]
fn a_member_that_is_ahead_of_its_peers_does_not_rejoin() {
    assert_eq!(run("absent rejoin force0 damage0", None).rejoins, 0);
}

#[test]
fn members_that_are_restored_again_stay_apart_during_their_first_election() {
    let restores = |machines: &[usize]| machines.iter().map(|&at| Event::Restore(at)).collect::<Vec<_>>();
    for seed in 0..12 {
        assert!(random::run_phases(seed, &[restores(&[0, 1, 2]), restores(&[1]), restores(&[2])]).refusals > 0);
    }
}

#[test]
fn members_that_wait_to_rejoin_begin_anew_when_the_last_data_is_wiped() {
    let phases = [vec![Event::Rejoin(None), Event::Wipe(1), Event::Wipe(2)], vec![Event::Wipe(0)]];
    let counts = random::run_phases(0, &phases);
    assert_eq!((counts.completed_waits, counts.rejoins), (2, 0));
}

#[test]
fn a_member_waits_for_a_quorum_and_then_rejoins() {
    let counts = run("outage rejoin wipe0", None);
    assert!(counts.completed_waits > 0, "{counts:?}");
    assert_eq!(counts.abandoned_waits, 0);
}

#[test]
fn a_copied_record_of_a_run_prevents_a_second_bootstrap() {
    assert_eq!(run("absent twin0 wipe1 copy01 wipe1", None).stops, 0);
}
