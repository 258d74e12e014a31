//! One member has a higher priority. It leads while it is healthy, and a recurring fault causes ever fewer transfers.

use super::setup::calm;
use super::{Outcome, SECOND, Variant, guarantee};
use crate::check::availability::{Limits, SERVICE_TIME_MAX};
use crate::defect::Defect;

/// The second defect shows only while the member leads.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = calm(variant, 3, |world| world.set_priority(0, 1));
    let limits = Limits::all(SERVICE_TIME_MAX);
    world.add_probes(&[1, 2]);
    world.serve_for(7 * SECOND, limits);
    guarantee(world.leader() == Some(0), format_args!("the preferred member does not lead"));

    let term = world.status_of(1).term;
    world.degrade(0, Defect::SlowSyncs(800_000), 20 * SECOND);
    world.serve_for(20 * SECOND, limits);
    guarantee(world.status_of(1).term == term.next(), format_args!("a slow member keeps or regains the leadership"));
    world.serve_for(14 * SECOND, limits);
    guarantee(world.leader() == Some(0), format_args!("the leadership does not return"));

    // It returns after 20 s, and then not before another 40.
    let term = world.status_of(1).term;
    world.degrade(0, Defect::DropsLargePackets, 60 * SECOND);
    world.serve_for(60 * SECOND, limits);
    let elections = world.status_of(1).term.0 - term.0;
    guarantee(elections <= 3, format_args!("{elections} elections in a minute"));
    world.finish()
}
