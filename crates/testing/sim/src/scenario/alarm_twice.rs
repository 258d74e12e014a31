//! etcd #13475: an alarm that was raised again was listed twice.
//!
//! In Quorate alarms are a set.

use proto::etcdserverpb::alarm_request::AlarmAction;

use super::{Fault, Outcome, SECOND, Variant, World, busy, guarantee};

/// Every alarm is raised three times and cleared once. Writes then succeed again.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    world.enable_quick_restarts();
    for slot in 0..3 {
        for _ in 0..3 {
            world.inject(Fault::Alarm(slot, AlarmAction::Activate));
            world.run_for(SECOND / 5);
        }
        has_alarms(&world, 1);
        world.inject(Fault::Alarm(slot, AlarmAction::Deactivate));
        world.run_for(SECOND / 5);
        has_alarms(&world, 0);
        world.inject(Fault::Kill(slot));
        world.run_for(3 * SECOND);
    }
    let before = world.held_by(0).leases;
    world.run_for(4 * SECOND);
    let grows = world.held_by(0).leases.keys().any(|lease| !before.contains_key(lease));
    guarantee(grows, format_args!("no lease is granted after the alarms were cleared"));
    let outcome = world.finish();
    assert!(outcome.counts.events > 0, "{outcome:?}");
    outcome
}

fn has_alarms(world: &World, count: usize) {
    for slot in 0..3 {
        let alarms = world.held_by(slot).alarms;
        guarantee(alarms.len() == count, format_args!("m{slot} has the alarms {alarms:?}, expected {count}"));
    }
}
