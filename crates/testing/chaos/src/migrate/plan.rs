//! The settings and steps of a run, derived from its seed.

use fastrand::Rng;
use testkit::Release;

/// The number of voters between steps.
pub const VOTERS: usize = 3;

/// What is the same for all members of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    pub release: Release,
    /// `--snapshot-count` is small.
    pub has_snapshots: bool,
    /// Members run with `--wal-dir`.
    pub has_wal_dir: bool,
}

/// One step. The cluster is checked after each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Starts a cluster of one or three members, and grows it to three.
    Bootstrap,
    /// Writes some megabytes, so that imports and exports last long enough to be interrupted.
    Fill,
    Compact,
    Lease,
    User,
    EnableAuth,
    Restart,
    UpdatePeerUrl,
    Replace,
    Restore,
    ForceNewCluster,
    /// Runs `etcdctl migration status` before the first member is moved.
    Status,
    /// Starts Quorate on the directory of an etcd member.
    Import,
    /// Stops all members of etcd, and starts Quorate on their directories.
    ImportAll,
    /// Replaces an etcd member by a new Quorate member.
    Join,
    /// Changes the leader, and gives the new one time to raise the cluster version.
    ChangeLeader,
    /// Lowers the cluster version from 3.7 to 3.6. etcd 3.6 then takes the place of 3.7.
    Downgrade,
    /// Exports the directory of a Quorate member, and starts etcd on it.
    Export,
}

/// The steps of a history on etcd. Repetitions are weights.
const HISTORY: [Step; 10] = [
    Step::Compact,
    Step::Lease,
    Step::User,
    Step::Restart,
    Step::Restart,
    Step::UpdatePeerUrl,
    Step::UpdatePeerUrl,
    Step::Replace,
    Step::Restore,
    Step::ForceNewCluster,
];

/// A whole run.
#[derive(Debug, PartialEq, Eq)]
pub struct Plan {
    pub settings: Settings,
    /// Each step has a seed for its own choices. How many it makes may depend on timing, and affects no other step.
    pub steps: Vec<(Step, u64)>,
}

impl Plan {
    /// `attempt` counts from 0, and selects another plan after etcd has failed by itself.
    pub fn new(seed: u64, attempt: u64, release: Release) -> Plan {
        let mut rng = Rng::with_seed(seed ^ attempt.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let settings = Settings { release, has_snapshots: rng.bool(), has_wal_dir: rng.u8(..3) == 0 };

        let mut steps = vec![Step::Fill, Step::Lease, Step::User];
        steps.extend((0..rng.u8(2..=6)).map(|_| HISTORY[rng.usize(..HISTORY.len())]));
        rng.shuffle(&mut steps);
        if rng.u8(..3) == 0 {
            // A member of 3.5.1 that learns of authentication from a snapshot accepts no token until it restarts.
            let first = if release == Release::V3_5_1 { steps.len() } else { 0 };
            steps.insert(rng.usize(first..=steps.len()), Step::EnableAuth);
        }
        steps.insert(0, Step::Bootstrap);

        steps.push(Step::Status);
        if release == Release::V3_5_1 && steps.contains(&Step::EnableAuth) {
            steps.push(Step::ImportAll);
        } else {
            steps.extend((0..VOTERS).map(|_| if rng.u8(..5) == 0 { Step::Join } else { Step::Import }));
        }
        steps.push(Step::ChangeLeader);
        let membership = if rng.bool() { Step::Replace } else { Step::UpdatePeerUrl };
        let mut on_quorate = [membership, Step::Compact, Step::Lease, Step::User];
        rng.shuffle(&mut on_quorate);
        steps.extend(on_quorate);

        if release == Release::V3_7 && rng.bool() {
            steps.push(Step::Downgrade);
        }
        steps.extend([Step::Export; VOTERS]);
        // etcd must also be able to restart on, and to change, what was exported.
        steps.extend([Step::Compact, Step::Restart]);
        Plan { settings, steps: steps.into_iter().map(|step| (step, rng.u64(..))).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_and_attempt_determine_the_plan() {
        let plan = |seed, attempt| Plan::new(seed, attempt, Release::V3_6);
        assert_eq!(plan(7, 0), plan(7, 0));
        assert_ne!(plan(7, 0), plan(8, 0));
        assert_ne!(plan(7, 0), plan(7, 1));
    }

    #[test]
    fn a_hundred_seeds_give_each_release_every_step() {
        for first in 0..4 {
            let plans = (first..100).step_by(4).map(|seed| Plan::new(seed, 0, Release::of_seed(seed)));
            let steps: Vec<Step> = plans.flat_map(|plan| plan.steps).map(|(step, _)| step).collect();
            for step in HISTORY.into_iter().chain([Step::EnableAuth, Step::Join, Step::Import]) {
                assert!(steps.contains(&step), "{step:?} is missing for {:?}", Release::of_seed(first));
            }
            assert_eq!(steps.contains(&Step::ImportAll), Release::of_seed(first) == Release::V3_5_1);
        }
    }
}
