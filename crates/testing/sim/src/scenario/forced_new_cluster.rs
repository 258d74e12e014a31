//! A majority is permanently lost. The operator restarts one member with `--force-new-cluster`, and the cluster grows
//! again.
//!
//! etcd #3710 and others: members that were removed this way reappeared after a restart.

use super::{Fault, Outcome, SECOND, Variant, busy, guarantee};

/// The survivor is the leader or a follower with all acknowledged writes. None of them may be lost.
pub fn run(variant: Variant) -> Outcome {
    let members = if variant.seed.is_multiple_of(2) { 3 } else { 5 };
    let (mut world, leader) = busy(variant, members);
    let survivor = (leader + usize::from(variant.seed % 4 >= 2)) % members;
    for _ in 0..1_000 {
        if world.has_all_committed(survivor) {
            break;
        }
        world.run_for(SECOND / 1_000);
    }
    assert!(world.has_all_committed(survivor), "a follower without faults catches up within a second");
    (0..members).filter(|slot| *slot != survivor).for_each(|slot| world.lose_disk(slot));
    world.run_for(5 * SECOND);
    guarantee(world.leader().is_none(), format_args!("a cluster without a majority has a leader"));
    let before = world.committed();
    world.force_new_cluster(survivor);
    world.run_for(15 * SECOND);
    let works = world.leader().is_some() && world.committed() > before;
    guarantee(works, format_args!("the new cluster has no leader or commits nothing"));
    // Removed members stay removed after a restart.
    world.inject(Fault::AllPowerLoss);
    world.run_for(5 * SECOND);
    world.finish()
}
