//! etcd #20707: a watch from revision −1 was brought up to date from revision 0.
//!
//! Quorate rejects the watch with etcd's message and sends no events.

use super::{Outcome, SECOND, Variant, busy, guarantee};

const REASON: &str = "etcdserver: mvcc: required revision has been compacted";

/// Creates such a watch on every member while clients write.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 3);
    let streams: Vec<u64> = (0..3).map(|slot| world.standalone_watch(slot, -1)).collect();
    world.run_for(3 * SECOND);
    for stream in streams {
        let responses = world.standalone_responses(stream);
        let is_rejected = matches!(responses, [only]
            if only.created && only.canceled && only.events.is_empty() && only.cancel_reason == REASON);
        guarantee(is_rejected, format_args!("a watch from −1 receives {responses:?}, expected only a rejection"));
    }
    world.finish()
}
