//! etcd #14530: a CORRUPT alarm that named member 0 could not be cleared.
//!
//! Quorate treats member 0 like any other id in an alarm.

use proto::etcdserverpb::alarm_request::AlarmAction;

use super::{Fault, Outcome, SECOND, Variant, World, busy, guarantee};
use crate::check::violated;

/// The alarm is raised, survives a power loss on all members, and is cleared.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    world.enable_quick_restarts();
    for round in 0..3 {
        set(&mut world, round, AlarmAction::Activate);
        world.inject(Fault::AllPowerLoss);
        world.run_for(4 * SECOND);
        let survives = (0..3).all(|slot| world.named_corrupt(slot) == [None]);
        guarantee(survives, format_args!("an alarm is lost in a power loss"));
        set(&mut world, round, AlarmAction::Deactivate);
        world.run_for(2 * SECOND);
    }
    let outcome = world.finish();
    assert!(outcome.counts.crashes >= 9, "{outcome:?}");
    outcome
}

/// Raises or clears the alarm through one member. Retries until all members have applied the change.
fn set(world: &mut World, slot: usize, action: AlarmAction) {
    let expected = if action == AlarmAction::Activate { vec![None] } else { Vec::new() };
    for _ in 0..10 {
        world.set_unknown_member_alarm(slot, action);
        world.run_for(SECOND);
        if (0..3).all(|slot| world.named_corrupt(slot) == expected) {
            return;
        }
    }
    let alarms: Vec<_> = (0..3).map(|slot| world.named_corrupt(slot)).collect();
    violated(format_args!("after ten attempts the members have the alarms {alarms:?}"));
}
