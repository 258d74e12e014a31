//! Tests changes of the size as the Helm chart makes them. Each run ends with a cluster that matches its list.

use sim::failure::catch;
use sim::histories::Event::{Rejoin, Start, Stop, Strict, Wipe};
use sim::histories::sizes::Step::{self, Early, Event, Interrupt, Recover, Run, Scale, Upgrade};
use sim::histories::sizes::{run, run_pending, run_steps};
use sim::histories::{Counts, Options, Rule};

const SEEDS: u64 = 40;
/// In these, a joining member is removed and added again before it has received an entry.
const RARE_SEEDS: [u64; 2] = [932, 1858];
/// In these, no volume has data, and some hold a first start with a shorter list.
const OUTGROWN_SEEDS: [u64; 2] = [1953, 2157];

#[track_caller]
fn assert_breaks(rule: Rule, size: usize, steps: &[Step]) {
    let failure = catch(|| run_steps(0, size, steps)).expect_err("the steps break a rule");
    assert!(failure.message.starts_with(&format!("{rule:?}")), "{failure}");
}

#[test]
fn random_changes_under_faults_keep_the_rules() {
    let mut counts = Counts::default();
    for seed in (0..SEEDS).chain(RARE_SEEDS).chain(OUTGROWN_SEEDS) {
        let result = catch(|| run(seed, Options::default()));
        counts.add(result.unwrap_or_else(|failure| panic!("`sim histories replay sizes {seed}` fails: {failure}")));
    }
    assert!([counts.removals, counts.snapshots, counts.repairs, counts.rejoins].iter().all(|it| *it > 0), "{counts:?}");
}

#[test]
fn a_cluster_shrinks_and_grows_again_over_kept_volumes() {
    for (seed, first) in [(0, 1), (2, 3)] {
        let steps = [3, 7, 5, 1, 5].map(|size| [Upgrade(size), Recover]).concat();
        assert_eq!(run_steps(seed, first, &steps).removals, 6);
    }
}

#[test]
fn an_interrupted_resize_is_completed_or_taken_back() {
    for (size, removals) in [(1, 4), (5, 3)] {
        assert_eq!(run_steps(0, 5, &[Interrupt(1, 3), Run, Upgrade(size)]).removals, removals);
    }
}

#[test]
fn scaling_back_recovers_without_a_change_of_the_members() {
    for pods in [0, 1, 7] {
        let counts = run_steps(0, 3, &[Scale(pods), Run]);
        assert_eq!((counts.removals, counts.rejoins), (0, 0));
    }
}

#[test]
fn a_lost_volume_is_replaced_although_the_list_derives_another_cluster() {
    let steps = [Upgrade(3), Run, Event(Wipe(0))];
    assert_eq!(run_steps(0, 1, &steps).rejoins, 1);
    assert_breaks(Rule::NoOutage, 1, &[&steps[..], &[Event(Rejoin(Some(0)))]].concat());
}

#[test]
fn new_members_that_cannot_reach_the_cluster_need_a_strict_start() {
    run_steps(0, 1, &[Early(3), Event(Stop(0)), Run]);
    assert_breaks(Rule::NoSecondCluster, 1, &[Event(Strict(None)), Early(3), Event(Stop(0)), Run]);
}

#[test]
fn new_members_that_have_seen_the_cluster_wait_without_a_strict_start() {
    run_steps(0, 1, &[Event(Strict(None)), Run, Early(3), Run, Event(Stop(0)), Event(Start(1)), Event(Start(2)), Run]);
}

#[test]
fn a_release_that_has_not_begun_survives_a_change_of_the_size() {
    for (seed, pods) in [(0, 1), (1, 2), (2, 1), (3, 2)] {
        run_pending(seed, 3, pods, &[Upgrade(5)]);
        run_pending(seed, 3, pods, &[Scale(0), Upgrade(5), Scale(4), Run, Upgrade(7)]);
        // The hook refuses this, so the cluster begins with three members.
        assert_eq!(run_pending(seed, 3, pods, &[Upgrade(1), Run]).removals, 0);
    }
}

#[test]
fn a_pod_that_waits_to_rejoin_begins_no_cluster_while_the_last_volume_with_data_is_down() {
    // Without the flag, only the record of its run keeps the pod from voting for the other empty one.
    let waiting = [Event(Strict(None)), Event(Stop(2)), Event(Wipe(1)), Run];
    let counts = run_steps(0, 3, &[&waiting[..], &[Event(Stop(0)), Event(Wipe(2)), Event(Start(2)), Run]].concat());
    assert_eq!((counts.completed_waits, counts.stops), (1, 0));
}

#[test]
fn a_longer_list_begins_no_cluster_while_the_last_volume_with_data_is_down() {
    let lost = [Scale(0), Event(Wipe(0)), Event(Wipe(1)), Scale(2), Run];
    run_steps(0, 3, &[&lost[..], &[Upgrade(5), Event(Stop(2)), Run]].concat());
}
