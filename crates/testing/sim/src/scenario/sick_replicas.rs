//! Replicas that are cut off or sick cost the voters nothing, and healthy ones make no quorum.

use super::setup::calm;
use super::{Outcome, SECOND, Variant, guarantee};
use crate::check::availability::{Limits, SERVICE_TIME_MAX};
use crate::defect::Defect;
use crate::faults::Fault;
use crate::load::Mix;
use member::ids::MemberId;

const DEFECTS: [Defect; 6] = [
    Defect::HungDisk,
    Defect::HungStore,
    Defect::FullDisk,
    Defect::DropsLargePackets,
    Defect::SlowLinks(400_000),
    Defect::LossyLinks(0.1),
];

/// Three voters have three replicas. Consecutive seeds go through the defects of one of them.
pub fn run(variant: Variant) -> Outcome {
    let defect = DEFECTS[variant.seed as usize % DEFECTS.len()];
    let (mut world, leader) = calm(variant, 3, |_| {});
    let [healthy, sick, cut_off] = std::array::from_fn(|_| world.add_replica());
    world.run_for(4 * SECOND);
    let term = world.status_of(leader).term;

    // The pauses of a probe count as waiting, so they must be far below the limit.
    world.set_load(Mix { grants: 0, ..Mix::default() }, SECOND / 20, None);
    world.add_probes(&[0, 1, 2, healthy]);
    world.degrade(sick, defect, 8 * SECOND);
    world.inject(Fault::Isolate(cut_off));
    world.serve_for(8 * SECOND, Limits::all(SERVICE_TIME_MAX / 10));
    guarantee(world.status_of(leader).term == term, format_args!("{defect:?} of a replica has caused an election"));
    guarantee(world.status_of(cut_off).leader == MemberId::NONE, format_args!("a replica keeps a silent leader"));

    // The leader and the replicas are four of six members.
    world.inject(Fault::Heal);
    world.run_for(2 * SECOND);
    (0..3).filter(|slot| *slot != leader).for_each(|slot| world.inject(Fault::Isolate(slot)));
    world.run_for(SECOND / 10);
    let committed = world.committed();
    world.write_for(4 * SECOND);
    guarantee(world.committed() == committed, format_args!("replicas have completed a quorum"));
    guarantee(world.leader().is_none(), format_args!("replicas keep a leader in office"));

    world.finish()
}
