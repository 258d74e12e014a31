//! A leader that runs etcd is cut off, and replaced in a fast election. It confirms renewals until it steps down. The
//! next leader must cover them (`docs/decisions/007-renewals.md`).

use super::setup::calm;
use super::{Fault, Outcome, SECOND, Variant};

/// The seed determines the phase of the old leader's quorum check.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = calm(variant, 3, |world| world.imitate_etcd(0));
    world.inject(Fault::Transfer(1));
    world.run_for(SECOND);
    world.inject(Fault::Transfer(0));
    world.run_for(SECOND);
    world.add_probes(&[0]);
    world.run_for(SECOND + variant.seed % 10 * SECOND / 10);
    world.inject(Fault::Isolate(0));
    world.run_for(SECOND / 100);
    world.inject(Fault::FalseReport(vec![1, 2]));
    world.run_for(SECOND / 4);
    assert!(world.leader().is_some_and(|leader| leader != 0), "the election is fast");
    world.run_for(5 * SECOND);
    world.finish()
}
