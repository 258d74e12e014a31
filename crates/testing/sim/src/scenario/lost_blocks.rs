//! One member at a time loses the last block of its log, with several synced writes, while others are away.
//!
//! No acknowledged write may be lost, and no member may need a new id.

use super::setup::calm;
use super::{Fault, Mix, Outcome, SECOND, Variant, guarantee};
use fastrand::Rng;

/// Each round cuts a member off, and later takes a block from one and the power from another.
pub fn run(variant: Variant) -> Outcome {
    let members = [3, 3, 5][variant.seed as usize % 3];
    let (mut world, _) = calm(variant, members, |_| {});
    world.set_load(Mix::default(), SECOND / 10, None);
    world.enable_quick_restarts();

    let mut rng = Rng::with_seed(variant.seed);
    let mut losses = 0;
    for _ in 0..100 {
        let [first, torn, second] = std::array::from_fn(|_| rng.usize(..members));
        world.inject(Fault::Isolate(first));
        world.run_for(rng.u64(..3 * SECOND));

        world.inject(Fault::Heal);
        world.inject(Fault::Isolate(second));
        if rng.bool() {
            world.inject(Fault::PowerLoss(second));
        }
        losses += usize::from(world.lose_last_block(torn));
        world.run_for(rng.u64(..5 * SECOND));

        // A doubt ends with a proposal of that member, or with an election.
        world.inject(Fault::Heal);
        world.set_load(Mix::default(), SECOND / 10, Some(torn));
        for _ in 0..30 {
            if world.leader().is_none() || world.is_in_doubt(torn) {
                world.run_for(SECOND);
            }
        }
        guarantee(!world.is_in_doubt(torn), format_args!("m{torn} is in doubt although all members run"));
        world.set_load(Mix::default(), SECOND / 10, None);

        if losses == 4 {
            break;
        }
    }

    assert_eq!(losses, 4, "too few blocks were lost");
    world.finish()
}
