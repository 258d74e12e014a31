//! What a compaction costs, and that neither it nor a reply makes applying entries read the disk.

use crate::support::compare::assert_same;
use crate::support::model::Model;
use crate::support::random::random_command;
use crate::support::*;
use disk::{SimDisk, SimFaults};
use proto::etcdserverpb as pb;
use proto::etcdserverpb::request_op::Request;
use store::{Fault, Interest, Reply, Settings, Store};

const DIR: &str = "revisions";

fn bytes_read_by(disk: &SimDisk, work: impl FnOnce()) -> u64 {
    let before = disk.stats().read_bytes;
    work();
    disk.stats().read_bytes - before
}

/// Compacts to the current revision, and checks that its hash is that of reading every row.
fn compact_all(store: &mut Store, disk: &SimDisk) -> u64 {
    let (revision, expected) = (store.view().revision(), store.view().hash_kv(0).unwrap());
    apply(store, compact(revision)).unwrap();
    let bytes = bytes_read_by(disk, || sweep_all(store));
    assert_eq!(store.view().hash_kv(revision).unwrap(), expected);
    bytes
}

fn put_all(store: &mut Store, numbers: impl Iterator<Item = usize>) {
    for number in numbers {
        apply(store, put(&format!("k{number:04}"), &"v".repeat(500))).unwrap();
    }
}

#[test]
fn a_compaction_reads_only_what_has_changed_since_the_last_one() {
    let disk = disk();
    let mut store = Store::create(&disk, DIR, settings()).unwrap();
    put_all(&mut store, 0..2_000);
    assert!(compact_all(&mut store, &disk) > 1_000_000);
    for first in 0..3 {
        put_all(&mut store, (first..2_000).step_by(50));
        apply(&mut store, delete("k0100", "k0103")).unwrap();
        let bytes = compact_all(&mut store, &disk);
        assert!(bytes < 40_000, "{bytes} bytes for 40 changes");
    }

    // The rows are not durable.
    store.sync().unwrap();
    drop(store);
    let mut store = Store::open(&disk, DIR, settings()).unwrap();
    put_all(&mut store, 0..1);
    assert!(compact_all(&mut store, &disk) > 1_000_000);
    put_all(&mut store, 1..2);
    assert!(compact_all(&mut store, &disk) < 20_000);
}

#[test]
fn a_rewrite_does_not_read_the_records_that_the_compaction_has_dropped() {
    let disk = disk();
    let mut store = Store::create(&disk, DIR, settings()).unwrap();
    put_all(&mut store, (0..500).map(|_| 0));
    let revision = store.view().revision();
    apply(&mut store, compact(revision)).unwrap();
    store.view().hash_kv(revision).unwrap();
    let bytes = bytes_read_by(&disk, || sweep_all(&mut store));
    assert!(store.stats().swept_bytes > 200_000, "{:?}", store.stats());
    assert!(bytes < 20_000, "{bytes} bytes");
}

/// Entries, compactions, restarts and snapshots fall between the parts of a step.
#[test]
fn steps_overlap_with_any_other_work() {
    let (mut hashes, mut swept) = (0, 0);
    for seed in 0..12 {
        let (mut rng, disk, mut model) = (Rng::with_seed(seed), disk(), Model::default());
        let mut store = Store::create(&disk, DIR, settings()).unwrap();
        let (mut step, mut expected) = (None, Vec::new());
        for _ in 0..3_000 {
            let (view, mut command) = (store.view(), random_command(&mut rng, &model));
            if let Some(pb::CompactionRequest { revision, .. }) = &mut command.compaction {
                *revision = model.revision - rng.i64(0..40);
                // Without live keys, a deletion at the revision gives another hash (`kept_hashes`).
                let all = view.range(&range_request("\0", "\0", *revision));
                if all.is_ok_and(|all| all.count == 0) || *revision <= view.compacted().max(0) {
                    continue;
                }
                expected.push(view.hash_kv(*revision).unwrap());
            }
            assert_eq!(apply(&mut store, command.clone()), model.apply(&command), "seed {seed}");
            match (rng.u64(..400), step.take()) {
                (0, running) => {
                    let view = store.view();
                    store.install(&image_of(&view), view.applied(), view.term(), view.conf_state()).unwrap();
                    // It aborts the unfinished hashes.
                    expected.clear();
                    step = running;
                }
                (1, _) => {
                    store.sync().unwrap();
                    drop(store);
                    store = Store::open(&disk, DIR, settings()).unwrap();
                    expected.clear();
                }
                (_, None) => step = Some(store.begin_sweep().unwrap()),
                (2..200, Some(mut running)) => {
                    running.run(rng.u64(1..8_000));
                    step = Some(running);
                }
                (_, Some(running)) => swept += store.finish_sweep(running).unwrap(),
            }
            // More unfinished hashes would be skipped. The later one must not depend on the earlier.
            if expected.len() == 2 {
                if rng.bool() {
                    expected.reverse();
                }
                for expected in expected.drain(..) {
                    assert_eq!(store.view().hash_kv(expected.hash_revision).unwrap(), expected, "seed {seed}");
                    hashes += 1;
                }
            }
        }
        assert_same(&store.view(), &model, &mut rng);
    }
    assert!(hashes > 500, "{hashes} hashes were compared");
    assert!(swept > 1_000_000, "{swept} bytes were freed");
}

/// A rewrite needs only the compaction to be durable, and not the entries after it.
#[test]
fn a_power_loss_after_a_rewrite_keeps_the_compaction_and_its_keys() {
    for syncs in [false, true] {
        let disk = disk();
        let mut store = Store::create(&disk, DIR, settings()).unwrap();
        put_all(&mut store, (0..200).map(|number| number % 3));
        store.sync().unwrap();
        let (revision, expected) = (store.view().revision(), store.view().range(&range_request("k", "l", 0)).unwrap());
        apply(&mut store, compact(revision)).unwrap();
        if syncs {
            store.sync().unwrap();
        }
        apply(&mut store, put("k0000", "later")).unwrap();
        sweep_all(&mut store);
        assert!(store.stats().swept_bytes > 50_000);
        assert_eq!(store.durable() == store.applied().0, !syncs, "the rewrite syncs only if it must");
        drop(store);
        let view = Store::open(&disk.restart(), DIR, settings()).unwrap().view();
        assert_eq!(view.compacted(), revision);
        assert_eq!(view.range(&range_request("k", "l", revision)).unwrap().kvs, expected.kvs);
    }
}

#[test]
fn a_failed_read_of_a_step_is_a_fault() {
    let disk = disk();
    let mut store = Store::create(&disk, DIR, settings()).unwrap();
    put_all(&mut store, 0..1);
    apply(&mut store, delete("k0000", "")).unwrap();
    put_all(&mut store, 1..100);
    apply(&mut store, compact(100)).unwrap();
    disk.set_faults(SimFaults { read_error: 1.0, ..SimFaults::default() });
    let mut step = store.begin_sweep().unwrap();
    step.run(1 << 20);
    assert!(matches!(step.take_fault(), Some(Fault::Disk { .. })));
    assert!(store.sweep(1 << 20).is_err());
}

#[test]
fn replies_and_leases_need_no_read_while_entries_are_applied() {
    let disk = disk();
    let settings = Settings { segment_bytes: 2 << 10, ..settings() };
    let mut store = Store::create(&disk, DIR, settings.clone()).unwrap();
    let mut model = Model::default();
    let leased = |key, lease| pb::InternalRaftRequest { put: Some(put_request(key, "old", lease)), ..request() };
    let padding = (0..200).map(|number| put("padding", &format!("{number:0200}")));
    for command in
        [grant(1, 60), grant(2, 60), leased("a", 1), leased("b", 1), leased("c", 2)].into_iter().chain(padding)
    {
        assert_eq!(apply(&mut store, command.clone()), model.apply(&command));
    }
    // The index file has the leases apart from the keys.
    assert!(write_index(&mut store).unwrap());
    drop(store);
    let mut store = Store::open(&disk, DIR, settings).unwrap();

    let operations = [
        Request::RequestRange(range_request("a", "d", 0)),
        Request::RequestPut(put_request("a", "new", 2)),
        Request::RequestRange(range_request("a", "d", 0)),
        Request::RequestDeleteRange(delete_request("b", "")),
    ];
    let success = operations.map(|request| pb::RequestOp { request: Some(request) }).to_vec();
    let txn = pb::InternalRaftRequest { txn: Some(pb::TxnRequest { success, ..Default::default() }), ..request() };
    let (commands, mut replies) = ([txn, leased("c", 0), revoke(2)], Vec::new());
    let bytes = bytes_read_by(&disk, || {
        for command in &commands {
            let entries = [entry(store.applied().0.0 + 1, command.clone())];
            replies.push(store.apply_for(&entries, &|_| Interest::Response).unwrap().outcomes.remove(0).1.unwrap());
        }
    });
    assert_eq!(bytes, 0);
    assert!(matches!(replies[..], [Reply::Unread(..), Reply::Unread(..), Reply::LeaseRevoke(_)]), "{replies:?}");

    // The replies keep their records.
    apply(&mut store, compact(model.revision + 3)).unwrap();
    sweep_all(&mut store);
    for (reply, command) in replies.into_iter().zip(&commands) {
        assert_eq!(Ok(reply.read().unwrap()), model.apply(command));
    }
    assert_eq!(store.view().lease_keys(1), Vec::<bytes::Bytes>::new());
}
