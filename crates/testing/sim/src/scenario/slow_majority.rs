//! A majority or all members are slow. The cluster must be slow but work: it keeps its leader, can elect another one,
//! and loses no lease.

use super::setup::{ABANDONED, calm};
use super::{Fault, Outcome, SECOND, Variant, guarantee};
use crate::check::availability::Limits;
use crate::defect::Defect;

const DEFECTS: [Defect; 4] = [
    Defect::SlowSyncs(1_500_000),
    Defect::SlowSyncs(3_000_000),
    Defect::SlowStore(400_000),
    Defect::SlowLinks(200_000),
];

/// Consecutive seeds go through the defects: on three of three, two of three, five of five and three of five members.
pub fn run(variant: Variant) -> Outcome {
    let defect = DEFECTS[variant.seed as usize % DEFECTS.len()];
    let (slow, members) = [(3, 3), (2, 3), (5, 5), (3, 5)][variant.seed as usize / DEFECTS.len() % 4];
    let (mut world, leader) = calm(variant, members, |_| {});
    let slots: Vec<usize> = (0..members).map(|offset| (leader + offset) % members).collect();
    if variant.seed % 16 == 8 {
        // Like those of earlier builds, these followers answer heartbeats and do not report their slow disks.
        slots[1..].iter().for_each(|slot| world.imitate_etcd(*slot));
    }
    world.add_probes(&slots[1..]);
    world.set_client_timeout(10 * SECOND);
    let term = world.status_of(leader).term;
    // The clients of a healthy member would write faster than the slow Stores can ever apply.
    let slow = if matches!(defect, Defect::SlowStore(_)) { members } else { slow };

    slots[..slow].iter().for_each(|slot| world.degrade(*slot, defect, 80 * SECOND));
    world.grant(leader, ABANDONED, 2);
    for _ in 0..24 {
        world.serve_for(SECOND, Limits { requests: 13 * SECOND, renewals: 3 * SECOND / 2 });
        for status in slots.iter().map(|slot| world.status_of(*slot)) {
            guarantee(status.term == term && status.stall.is_none(), format_args!("with {defect:?}: {status:?}"));
        }
    }
    guarantee(world.has_ended(ABANDONED), format_args!("an abandoned lease survives {defect:?}"));

    world.inject(Fault::Isolate(leader));
    // A client may wait for its timeout, and then for the syncs of two elections and a commit.
    let limit = 14 * SECOND + 12 * defect.delays(0).0;
    world.serve_for(limit + 6 * SECOND, Limits::all(limit));
    world.finish()
}
