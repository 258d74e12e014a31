//! The store on a simulated disk that several targets use.

use disk::{SimDisk, SimFaults};
use member::ids::MemberId;
use store::{Settings, Store};

pub(crate) const DIR: &str = "store";

pub(crate) fn settings() -> Settings {
    Settings {
        member_id: MemberId(1),
        cluster_id: 2,
        segment_bytes: 64 << 10,
        resident_bytes: 4 << 10,
        reads_index: true,
        ..Settings::default()
    }
}

/// An empty store on a disk of its own.
pub(crate) fn empty() -> (SimDisk, Store) {
    let disk = SimDisk::new(1, SimFaults::default());
    let store = Store::create(&disk, DIR, settings()).expect("cannot create the store");
    (disk, store)
}

/// Reads the whole store. Errors are allowed, panics are not.
pub(crate) fn read_all(store: &Store) {
    let view = store.view();
    let everything = proto::etcdserverpb::RangeRequest {
        key: vec![0].into(),
        range_end: vec![0].into(),
        limit: 1_000,
        ..Default::default()
    };
    let first = view.compacted().max(1);
    for revision in [0, first, first.saturating_add(1), view.revision()] {
        let request = proto::etcdserverpb::RangeRequest { revision, ..everything.clone() };
        let _ = view.range(&request);
    }
    let _ = view.hash_kv(0);
}
