//! Stores that apply the same entries have the same hash chain, regardless of batching, sweeps, restarts and snapshots.
//! A difference of one byte changes it.

use crate::support::*;
use disk::SimDisk;
use store::{Entry, Index, Store, Term};

const DIR: &str = "store";

/// `count` entries with mixed commands, starting at index `first`.
fn workload(first: u64, count: u64) -> Vec<Entry> {
    let one = |index: u64| match index % 11 {
        3 => delete(&format!("key{}", index % 7), ""),
        5 => grant(index as i64, 60),
        7 => revoke(index as i64 - 2),
        9 => compact(index as i64 / 2),
        _ => put(&format!("key{}", index % 5), &"v".repeat(index as usize % 300)),
    };
    (first..first + count).map(|index| entry(index, one(index))).collect()
}

fn new() -> (SimDisk, Store) {
    let disk = disk();
    let store = Store::create(&disk, DIR, settings()).unwrap();
    (disk, store)
}

fn reopened(disk: &SimDisk, mut store: Store) -> Store {
    store.sync().unwrap();
    drop(store);
    Store::open(disk, DIR, settings()).unwrap()
}

#[test]
fn batches_sweeps_and_restarts_change_nothing() {
    let (disk, mut one) = new();
    let (_, mut other) = new();
    let mut swept = 0;
    for round in 0..40 {
        let entries = workload(1 + round * 50, 50);
        one.apply(&entries, &|_| true).unwrap();
        for entry in &entries {
            other.apply(std::slice::from_ref(entry), &|_| false).unwrap();
        }
        assert_eq!(one.view().link(), other.view().link(), "round {round}");
        swept += one.sweep(1 << 20).unwrap();
        if round % 7 == 3 {
            one = reopened(&disk, one);
            assert_eq!(one.view().link(), other.view().link(), "round {round}, reopened");
        }
    }
    assert!(swept > 0, "sweeps have dropped records");
    assert_eq!(one.view().chain().base, store::chain::GENESIS);
}

#[test]
fn a_snapshot_carries_the_chain_and_is_verified_against_it() {
    let (_, mut sender) = new();
    sender.apply(&workload(1, 500), &|_| true).unwrap();
    let view = sender.view();
    let plan = view.image().unwrap();
    let (image, snapshot_data) = (image_of(&view), plan.snapshot_data().unwrap());
    assert_eq!([&snapshot_data[..], b"{}"].map(store::snapshot::has_chain), [true, false]);
    let (disk, mut receiver) = new();
    receiver.install_with(&image, view.applied(), view.term(), view.conf_state(), &snapshot_data).unwrap();
    assert_eq!((receiver.view().link(), receiver.view().chain().base), (view.link(), store::chain::GENESIS));
    receiver = reopened(&disk, receiver);
    for store in [&mut sender, &mut receiver] {
        store.apply(&workload(501, 300), &|_| true).unwrap();
    }
    assert_eq!(receiver.view().link(), sender.view().link());

    // Only the chain can detect a changed byte in a value.
    let mut damaged = image;
    let location = damaged.windows(40).position(|bytes| bytes == [b'v'; 40]).expect("a long value");
    damaged[location] ^= 1;
    let (_, mut rejecting) = new();
    let refused = rejecting.install_with(&damaged, view.applied(), view.term(), view.conf_state(), &snapshot_data);
    assert!(refused.unwrap_err().to_string().contains("the hash of the keys differs from the sender's"));
    assert!(store::snapshot::check(&damaged, &snapshot_data).is_err());
    assert_eq!(rejecting.applied().0, Index(0), "the store is unchanged");
}

#[test]
fn a_chain_adopted_after_an_etcd_snapshot_survives_restarts() {
    let (_, mut all) = new();
    all.apply(&workload(1, 400), &|_| true).unwrap();
    let view = all.view();
    let (disk, mut late) = new();
    // A snapshot from etcd has no chain.
    late.install(&image_of(&view), view.applied(), view.term(), view.conf_state()).unwrap();
    assert_ne!(late.view().chain().base, store::chain::GENESIS);
    for store in [&mut all, &mut late] {
        store.apply(&workload(401, 64), &|_| true).unwrap();
    }
    let (index, link) = all.view().chain().links[1];
    assert!(late.adopt_chain(store::chain::GENESIS, index, link));
    assert_eq!(late.view().link(), all.view().link());
    for round in 0..3 {
        for store in [&mut all, &mut late] {
            store.apply(&workload(465 + round * 200, 200), &|_| true).unwrap();
        }
        late = reopened(&disk, late);
        assert_eq!(late.view().link(), all.view().link(), "round {round}");
        assert_eq!(late.view().chain().base, store::chain::GENESIS);
    }
}

#[test]
fn one_different_byte_changes_the_chain_permanently() {
    let (_, mut one) = new();
    let (_, mut other) = new();
    one.apply(&[entry(1, put("k", "value"))], &|_| true).unwrap();
    other.apply(&[entry(1, put("k", "valuf"))], &|_| true).unwrap();
    assert_ne!(one.view().link().keys, other.view().link().keys);
    assert_eq!(one.view().link().rest, other.view().link().rest);
    for store in [&mut one, &mut other] {
        store
            .apply(&[entry(2, put("k", "the same")), entry(3, compact(3)), entry(4, delete("k", ""))], &|_| true)
            .unwrap();
    }
    assert_ne!(one.view().link().keys, other.view().link().keys, "even after the differing value is compacted");
}

#[test]
fn restores_have_one_origin_only_if_they_have_the_same_data() {
    let restore = |image: &[u8], bump| {
        let (disk, mut store) = new();
        store
            .restore(&image, &store::RestoredCluster { index: Index(1), term: Term(1), bump, ..Default::default() })
            .unwrap();
        let lineage = store.view().lineage().clone();
        let view = reopened(&disk, store).view();
        assert_eq!(view.lineage(), &lineage);
        view
    };
    let backup = |value, lease| {
        let (_, mut store) = new();
        apply_all(&mut store, vec![put("a", "old"), put("a", value), put("b", ""), delete("b", ""), grant(lease, 60)]);
        image_of(&store.view())
    };
    for bump in [0, 100] {
        let first = restore(&backup("1", 7), bump);
        let is_apart = |image: Vec<u8>, bump| restore(&image, bump).lineage().is_apart_from(first.lineage());
        assert!(is_apart(backup("2", 7), bump) && is_apart(backup("1", 8), bump));
        assert!(!is_apart(backup("1", 7), bump));
        assert!(!is_apart(image_of(&first), 0), "an import drops the records that the bump has compacted");
    }
}
