//! A minority stays slow, full, hung or lossy. The majority must serve its clients and keep their leases.

use super::setup::{ABANDONED, calm};
use super::{Outcome, SECOND, Variant, guarantee};
use crate::check::availability::{Limits, SERVICE_TIME_MAX};
use crate::defect::Defect;

const DEFECTS: [Defect; 9] = [
    Defect::HungStore,
    Defect::SlowSyncs(800_000),
    Defect::DropsLargePackets,
    Defect::HungDisk,
    Defect::FullDisk,
    Defect::SlowSyncs(1_500_000),
    Defect::SlowStore(800_000),
    Defect::SlowLinks(400_000),
    Defect::LossyLinks(0.1),
];

/// Consecutive seeds go through the defects: on the leader of three, on the leader and a follower of five, on a follower
/// of three, and on two followers of five.
pub fn run(variant: Variant) -> Outcome {
    let (defect, case) = (DEFECTS[variant.seed as usize % DEFECTS.len()], variant.seed as usize / DEFECTS.len() % 4);
    let (members, first) = ([3, 5][case % 2], case / 2);
    let (mut world, leader) = calm(variant, members, |_| {});
    let slots: Vec<usize> = (0..members).map(|offset| (leader + first + offset) % members).collect();
    let (degraded, healthy) = slots.split_at(members / 2);
    world.grant(leader, ABANDONED, 3);
    world.add_probes(healthy);
    let (limits, term) = (Limits::all(SERVICE_TIME_MAX), world.status_of(leader).term);

    degraded.iter().for_each(|slot| world.degrade(*slot, defect, 15 * SECOND));
    world.serve_for(SERVICE_TIME_MAX + SECOND / 2, limits);
    // A leader with few losses is good enough.
    let is_lossy = matches!(defect, Defect::LossyLinks(_));
    let has_moved = world.leader().is_some_and(|slot| healthy.contains(&slot));
    guarantee(has_moved || is_lossy, format_args!("no healthy member leads after {defect:?}"));
    for slot in 0..members {
        let stall = world.status_of(slot).stall;
        let is_right = if healthy.contains(&slot) { stall.is_none() } else { stall.is_some() || !defect.stops_store() };
        guarantee(is_right, format_args!("m{slot} reports {stall:?}; {degraded:?} have {defect:?}"));
    }

    world.serve_for(11 * SECOND, limits);
    guarantee(world.has_ended(ABANDONED), format_args!("an abandoned lease survives {defect:?}"));
    let elections = world.status_of(healthy[0]).term.0 - term.0;
    let needed = u64::from(degraded.contains(&leader));
    guarantee(elections <= 3 * needed, format_args!("{defect:?} has caused {elections} elections"));

    // The defects end.
    world.serve_for(7 * SECOND, limits);
    let stalled: Vec<usize> = (0..members).filter(|slot| world.status_of(*slot).stall.is_some()).collect();
    guarantee(stalled.is_empty(), format_args!("{stalled:?} are still stalled after {defect:?}"));
    world.finish()
}
