//! etcd #13766 and similar bugs: a member diverged, and this went unnoticed for months.
//!
//! Quorate identifies the member within a second.

use super::setup::busy_with_catch_up;
use super::{Mix, SECOND, Variant, World};

/// Returns the microseconds from the corruption of one byte until all members have the alarm.
pub fn detection_time(seed: u64, members: usize) -> u64 {
    // Avoid snapshots, because one from a corrupt leader would spread the corruption.
    let (mut world, leader) = busy_with_catch_up(1_000_000, Variant::of(seed), members, |_| {});
    let mix = Mix { deletes: 0, txns: 0, compactions: 0, grants: 0, keep_alives: 0, revocations: 0, ..Mix::default() };
    world.set_load(mix, SECOND / 100, None);
    world.run_for(SECOND);
    let wrong = (leader + seed as usize) % members;
    world.corrupt_next(wrong);
    let expected = if members > 2 { vec![Some(wrong)] } else { vec![None] };
    for step in 1..=300 {
        world.run_for(SECOND / 100);
        if (0..members).all(|slot| world.named_corrupt(slot) == expected) {
            serves_nothing_more(&mut world, wrong, members);
            return step * SECOND / 100;
        }
        assert!(
            world.named_corrupt(leader).iter().all(|named| expected.contains(named)),
            "the alarm names the wrong member"
        );
    }
    panic!("the divergence of member {wrong} of {members} was not detected within three seconds");
}

/// Checks that the corrupt member rejects all requests. The others still serve reads if it was identified.
fn serves_nothing_more(world: &mut World, wrong: usize, members: usize) {
    let reads = Mix {
        puts: 0,
        deletes: 0,
        txns: 0,
        reads: 100,
        compactions: 0,
        grants: 0,
        keep_alives: 0,
        revocations: 0,
        ..Mix::default()
    };
    // Let the requests in flight finish.
    world.set_load(reads, SECOND / 100, Some(wrong));
    world.run_for(6 * SECOND);
    let before = world.counts();
    world.run_for(SECOND);
    let after = world.counts();
    assert_eq!(after.answered, before.answered, "the corrupt member has served a request");
    assert!(after.refused_as_corrupt > before.refused_as_corrupt + 20, "{after:?}");
    world.set_load(reads, SECOND / 100, Some((wrong + 1) % members));
    world.run_for(SECOND);
    assert_eq!(
        world.counts().answered > after.answered + 20,
        members > 2,
        "the others serve reads only if the corrupt member is identified"
    );
}
