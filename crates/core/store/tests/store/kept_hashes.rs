//! HashKV at compacted revisions, as the real etcd 3.7.4 returns it.
//!
//! ```text
//! for i in 1 2 3 4 5 6 7 8; do etcdctl put k v$i; done
//! etcdctl compact 4 --physical;  etcdctl endpoint hashkv --rev N -w json      # for the N below
//! ```

use crate::support::*;
use disk::SimDisk;
use proto::etcdserverpb as pb;
use proto::etcdserverpb::request_op::Request;
use store::{HashKv, ReadError, Refusal, Store};

const DIR: &str = "revisions";

/// The revision, the hash and the previous compacted revision.
type Expected = (i64, u32, i64);

fn new_store() -> Store {
    Store::create(&disk(), DIR, settings()).unwrap()
}

fn eight_puts(disk: &SimDisk) -> Store {
    let mut store = Store::create(disk, DIR, settings()).unwrap();
    for at in 1..=8 {
        apply(&mut store, put("k", &format!("v{at}"))).unwrap();
    }
    store
}

#[track_caller]
fn assert_hashes(store: &Store, hashes: &[Expected], compacted: &[i64]) {
    let view = store.view();
    for &(hash_revision, hash, compact_revision) in hashes {
        assert_eq!(view.hash_kv(hash_revision).unwrap(), HashKv { hash, compact_revision, hash_revision });
    }
    for &revision in compacted {
        assert!(matches!(view.hash_kv(revision), Err(ReadError::Refusal(Refusal::Compacted))), "{revision}");
    }
}

/// Runs all background work.
fn idle(store: &mut Store) {
    while store.wants_sweep() {
        store.sweep(4 << 10).unwrap();
    }
}

#[test]
fn a_compaction_caches_the_hash_from_before_it() {
    // The hash is computed either on request or in the background.
    for idles in [false, true] {
        let disk = disk();
        let mut store = eight_puts(&disk);
        assert_hashes(&store, &[(4, 1828632844, -1), (6, 3705910435, -1), (9, 3550432914, -1)], &[]);
        apply(&mut store, compact(4)).unwrap();
        if idles {
            idle(&mut store);
        }
        let at_4 = (4, 1828632844, -1);
        assert_hashes(&store, &[at_4, (5, 3280258451, 4), (6, 1777422126, 4), (9, 3110822940, 4)], &[1, 2, 3]);
        apply(&mut store, compact(6)).unwrap();
        if idles {
            idle(&mut store);
        }
        assert_hashes(&store, &[at_4, (6, 1777422126, 4), (7, 1765594076, 6), (9, 3290939313, 6)], &[1, 2, 3, 5]);

        // The hashes do not survive a restart.
        store.sync().unwrap();
        drop(store);
        let mut store = Store::open(&disk, DIR, settings()).unwrap();
        assert_hashes(&store, &[(6, 797920300, 6), (7, 1765594076, 6), (8, 2224956909, 6)], &[4, 5]);
        apply(&mut store, compact(8)).unwrap();
        assert_hashes(&store, &[(8, 2224956909, 6), (9, 840968994, 8)], &[4, 6, 7]);
    }
}

#[test]
fn each_compaction_in_a_batch_caches_its_hash() {
    let mut store = eight_puts(&disk());
    apply_all(&mut store, [3, 4, 5, 6, 7].map(compact).to_vec());
    idle(&mut store);
    let cached = [(3, 3318701102, -1), (4, 2733142988, 3), (5, 3280258451, 4), (6, 797920300, 5), (7, 1765594076, 6)];
    assert_hashes(&store, &cached, &[1, 2]);
    assert_hashes(&store, &[(8, 485674531, 7), (9, 3332299403, 7)], &[]);
}

/// A deletion at the compacted revision is kept, so its key counts as live.
#[test]
fn compacting_to_a_deletion_changes_the_hash_of_that_revision() {
    let mut store = new_store();
    apply(&mut store, put("a", "1")).unwrap();
    apply(&mut store, compact(2)).unwrap();
    apply(&mut store, delete("a", "")).unwrap();
    let at_2 = (2, 2587454935, -1);
    assert_hashes(&store, &[at_2, (3, 3520211144, 2)], &[1]);
    apply(&mut store, compact(3)).unwrap();
    let at_3 = (3, 3681333679, 2);
    assert_hashes(&store, &[at_2, at_3], &[1]);
    assert_eq!(store.view().hash_kv(0).unwrap().hash, 1084519789);
    apply(&mut store, put("b", "1")).unwrap();
    assert_hashes(&store, &[at_2, at_3, (4, 3584256279, 3)], &[]);
    apply(&mut store, compact(4)).unwrap();
    assert_hashes(&store, &[at_2, at_3, (4, 3584256279, 3)], &[]);
    assert_eq!(store.view().hash_kv(0).unwrap(), HashKv { hash: 3584256279, compact_revision: 4, hash_revision: 4 });
}

#[test]
fn ten_hashes_are_cached() {
    let mut store = new_store();
    for at in 1..=12 {
        apply(&mut store, put("k", "v")).unwrap();
        apply(&mut store, compact(at + 1)).unwrap();
        idle(&mut store);
    }
    assert!(matches!(store.view().hash_kv(3), Err(ReadError::Refusal(Refusal::Compacted))));
    assert_eq!(store.view().hash_kv(4).unwrap().compact_revision, 3);
    assert_eq!(store.view().hash_kv(13).unwrap().compact_revision, 12);
}

/// Each unfinished hash pins a key tree, open files and resident frames.
#[test]
fn compactions_in_quick_succession_cache_no_hash() {
    let mut store = eight_puts(&disk());
    for revision in [3, 4, 5, 6, 7, 8] {
        apply(&mut store, compact(revision)).unwrap();
    }
    let cached = [(3, 3318701102, -1), (4, 2733142988, 3), (5, 3280258451, 4), (6, 797920300, 5)];
    assert_hashes(&store, &cached, &[7]);
    assert_eq!(store.view().hash_kv(8).unwrap().compact_revision, 8);
    idle(&mut store);
    apply(&mut store, compact(9)).unwrap();
    assert_hashes(&store, &cached, &[7, 8]);
    assert_hashes(&store, &[(9, 840968994, 8)], &[]);
}

/// Hashing and counting many small records is spread over many steps.
#[test]
fn a_hot_key_is_hashed_in_small_steps() {
    const CHANGES: usize = 5_000;
    let settings = store::Settings { segment_bytes: 1 << 20, ..settings() };
    let mut store = Store::create(&disk(), DIR, settings).unwrap();
    apply(&mut store, put("counter", "0")).unwrap();
    apply(&mut store, compact(2)).unwrap();
    idle(&mut store);
    for batch in 0..CHANGES / 1_000 {
        apply_all(&mut store, (0..1_000).map(|at| put("counter", &format!("{batch}.{at}"))).collect());
    }
    store.sync().unwrap();
    let revision = store.view().revision();
    apply(&mut store, compact(revision)).unwrap();
    let mut steps = 0;
    while store.wants_sweep() {
        store.sweep(4 << 10).unwrap();
        steps += 1;
    }
    assert!(steps > CHANGES / 40, "{steps}");
    assert_eq!(store.view().hash_kv(revision).unwrap().compact_revision, 2);
}

/// The budget counts the size of values, so each step reads little.
#[test]
fn large_values_are_read_a_few_at_a_time() {
    let settings = store::Settings { segment_bytes: 4 << 20, ..settings() };
    let mut store = Store::create(&disk(), DIR, settings).unwrap();
    apply(&mut store, put("large", "0")).unwrap();
    apply(&mut store, compact(2)).unwrap();
    idle(&mut store);
    for at in 0..500 {
        apply(&mut store, put("large", &format!("{at:020000}"))).unwrap();
    }
    let revision = store.view().revision();
    apply(&mut store, compact(revision)).unwrap();
    let mut steps = 0;
    while store.wants_sweep() {
        store.sweep(512 << 10).unwrap();
        steps += 1;
    }
    // Half of each step is for hashes: about ten values.
    assert!(steps > 25, "{steps}");
}

/// `put a 1`, `put b 1`, a txn of `del a --from-key` and `put a 2`, `put c 3`. At the txn's own revision, etcd treats
/// `a` as deleted.
#[test]
fn a_key_that_is_deleted_and_put_again_at_once_hashes_as_in_etcd() {
    let mut store = new_store();
    apply(&mut store, put("a", "1")).unwrap();
    apply(&mut store, put("b", "1")).unwrap();
    let delete = Request::RequestDeleteRange(delete_request("a", "\0"));
    let again = Request::RequestPut(put_request("a", "2", 0));
    let success = [delete, again].map(|request| pb::RequestOp { request: Some(request) }).to_vec();
    let txn = pb::TxnRequest { success, ..Default::default() };
    apply(&mut store, pb::InternalRaftRequest { txn: Some(txn), ..Default::default() }).unwrap();
    assert_hashes(&store, &[(4, 724899759, -1)], &[]);
    apply(&mut store, put("c", "3")).unwrap();
    assert_hashes(&store, &[(4, 724899759, -1), (5, 53968570, -1)], &[]);
    apply(&mut store, compact(3)).unwrap();
    assert_hashes(&store, &[(4, 724899759, 3)], &[]);
}

/// As in etcd, a snapshot from the leader does not clear the cache.
#[test]
fn cached_hashes_survive_a_snapshot() {
    let mut store = eight_puts(&disk());
    apply(&mut store, compact(4)).unwrap();
    apply(&mut store, compact(6)).unwrap();
    let cached = [(4, 1828632844, -1), (6, 1777422126, 4)];
    assert_hashes(&store, &cached, &[5]);
    let view = store.view();
    store.install(&image_of(&view), view.applied() + 5, view.term(), view.conf_state().clone()).unwrap();
    assert_hashes(&store, &cached, &[5]);
}

#[test]
fn revision_zero_is_the_current_one_after_a_compaction_to_zero() {
    let mut store = eight_puts(&disk());
    apply(&mut store, compact(0)).unwrap();
    assert_eq!(store.view().hash_kv(0).unwrap(), HashKv { hash: 3550432914, compact_revision: 0, hash_revision: 9 });
}
