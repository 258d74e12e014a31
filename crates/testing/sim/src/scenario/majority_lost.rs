//! Beyond the fault model: a majority of the disks is lost.
//!
//! The acknowledged writes can no longer be determined. The remaining members must commit nothing, serve only
//! serializable reads, and give no wrong response.

use super::{Outcome, SECOND, Variant, busy};

/// Two of three, or three of five, lose everything at once.
pub fn run(variant: Variant) -> Outcome {
    let members = if variant.seed.is_multiple_of(2) { 3 } else { 5 };
    let (mut world, leader) = busy(variant, members);
    world.run_for(2 * SECOND);
    // With the leader or without it.
    let first = leader + usize::from(variant.seed % 4 >= 2);
    for slot in 0..members / 2 + 1 {
        world.lose_disk((first + slot) % members);
    }
    world.run_for(SECOND);
    let committed = world.committed();
    world.run_for(20 * SECOND);
    world.check_halted(committed);
    world.end()
}
