//! etcd #14429: some alarm requests did not advance the applied index, and a member failed to start after a power loss.
//!
//! In Quorate every entry advances the applied index, in the frame that holds its change.

use proto::etcdserverpb::alarm_request::AlarmAction;

use super::{Fault, Outcome, SECOND, Variant, busy};

/// Alarms are raised and cleared, and all members lose power after each change.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    for round in 0..8 {
        let action = if round % 2 == 0 { AlarmAction::Activate } else { AlarmAction::Deactivate };
        world.inject(Fault::Alarm(round % 3, action));
        world.run_for(SECOND / 5);
        world.inject(Fault::AllPowerLoss);
        world.run_for(6 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.crashes >= 20, "{outcome:?}");
    outcome
}
