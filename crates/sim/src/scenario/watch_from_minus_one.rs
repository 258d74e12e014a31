//! etcd #20707: a watch from revision −1 was brought up to date from revision 0.
//!
//! Quorate rejects the watch with etcd's message and sends no events.

use super::Variant;
use super::setup::busy;
use crate::time::SECOND;
use crate::world::Outcome;

/// Creates such a watch on every member while clients write.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    let streams: Vec<u64> = (0..3).map(|slot| world.standalone_watch(slot, -1)).collect();
    world.run_for(3 * SECOND);
    for stream in streams {
        let responses = world.standalone_responses(stream);
        assert_eq!(responses.len(), 1, "a watch from −1 receives only a rejection: {responses:?}");
        assert!(responses[0].created && responses[0].canceled && responses[0].events.is_empty(), "{responses:?}");
        assert_eq!(responses[0].cancel_reason, "etcdserver: mvcc: required revision has been compacted");
    }
    world.finish()
}
