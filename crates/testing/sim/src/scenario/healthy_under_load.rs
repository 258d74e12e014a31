//! A healthy cluster under full load transfers nothing, also if its links are saturated.

use super::setup::calm;
use super::{Mix, Outcome, SECOND, Variant, guarantee};
use crate::link::Speed;
use proto::etcdserverpb::{InternalRaftRequest, PutRequest};

/// Clients send without a pause. With odd seeds, one entry takes several election timeouts to cross a link.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, leader) = calm(variant, 3, |_| {});
    world.set_load(Mix::default(), SECOND / 1_000, None);
    if variant.seed % 2 == 1 {
        (0..3).for_each(|slot| world.set_speed(slot, Speed { link: 48_000, install: 1_000_000 }));
        let put = PutRequest { key: "~long".into(), value: vec![0; 150_000].into(), ..Default::default() };
        world.propose(leader, InternalRaftRequest { put: Some(put), ..Default::default() });
    }
    for _ in 0..50 {
        world.run_for(SECOND / 10);
        for status in (0..3).map(|slot| world.status_of(slot)) {
            guarantee(status.transfer.is_none() && status.stall.is_none(), format_args!("{status:?}"));
        }
    }
    world.finish()
}
