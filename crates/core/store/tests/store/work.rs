//! Reads cost what their answer costs. These tests count reads of the disk and leaves of the tree, never time.

use crate::support::*;
use disk::SimDisk;
use prost::Message;
use proto::etcdserverpb as pb;
use store::keys::{Head, KeyRange, Keys, Location};
use store::{Header, Reply, Revision, Settings, Store};

/// A store in which each of `keys` keys was put `times` times, in turn. Almost nothing is resident.
fn filled(disk: &SimDisk, keys: usize, times: usize) -> Store {
    let settings = Settings { segment_bytes: 64 << 10, resident_bytes: 0, ..settings() };
    let mut store = Store::create(disk, "store", settings).unwrap();
    let puts: Vec<_> = (0..keys * times).map(|at| put(&format!("k{:04}", at % keys), &format!("{at:0100}"))).collect();
    for batch in puts.chunks(100) {
        apply_all(&mut store, batch.to_vec());
    }
    store
}

/// The number of reads that `work` makes.
fn reads<T>(disk: &SimDisk, work: impl FnOnce() -> T) -> (u64, T) {
    let before = disk.stats().reads;
    let result = work();
    (disk.stats().reads - before, result)
}

#[test]
fn an_old_version_takes_one_read() {
    let disk = disk();
    let view = filled(&disk, 1, 20_000).view();
    for at in [2, 3, 10_000, 19_000] {
        let (count, kv) = reads(&disk, || view.kv_at(b"k0000", at).unwrap().unwrap());
        assert_eq!(count, 1);
        assert!(kv.ends_with(format!("{:0100}", at - 2).as_bytes()));
    }
}

#[test]
fn a_list_at_an_old_revision_reads_only_the_returned_keys() {
    let disk = disk();
    let view = filled(&disk, 200, 50).view();
    let list = range_request("k", "l", 201);
    let (count, reply) = reads(&disk, || view.range(&list).unwrap());
    assert_eq!((count, reply.kvs.len()), (200, 200));
    let (count, reply) = reads(&disk, || view.range(&pb::RangeRequest { limit: 10, ..list.clone() }).unwrap());
    assert_eq!((count, reply.count), (10, 200), "the other keys are counted in memory");
    let (count, mut long) = reads(&disk, || view.long_range(&list).unwrap());
    assert_eq!(count, 0, "the sizes are in the index");
    let (count, ()) = reads(&disk, || while long.next_piece(&Header::default(), 4_000).unwrap().is_some() {});
    assert!(count <= 10, "{count} reads for adjacent records");
}

#[test]
fn keys_at_a_recent_revision_take_no_read() {
    let disk = disk();
    let view = filled(&disk, 200, 3).view();
    let list = range_request("k", "l", 201);
    let mut expected =
        view.range(&list).unwrap().kvs.into_iter().map(|kv| proto::mvccpb::KeyValue::decode(kv).unwrap());

    let (count, reply) = reads(&disk, || view.range(&pb::RangeRequest { keys_only: true, ..list }).unwrap());
    assert_eq!((count, reply.kvs.len()), (0, 200));
    for kv in reply.kvs {
        let expected = proto::mvccpb::KeyValue { value: Default::default(), ..expected.next().unwrap() };
        assert_eq!(kv, expected.encode_to_vec());
    }
}

#[test]
fn the_records_of_a_part_share_their_reads() {
    let disk = disk();
    let view = filled(&disk, 2_000, 1).view();
    let list = range_request("k", "l", 0);

    let (count, part) = reads(&disk, || view.range_part(&list, b"k", usize::MAX, usize::MAX).unwrap());
    assert!(count <= 20, "{count} reads for adjacent records");
    assert_eq!(part.kvs, view.range(&list).unwrap().kvs);
}

#[test]
fn a_part_has_records_of_any_size_and_distance() {
    let disk = disk();
    let mut store = Store::create(&disk, "store", Settings { resident_bytes: 100_000, ..settings() }).unwrap();
    for at in 0..1_000 {
        let size = [0, 100, 3_000, 30, 9_000, 500, 7][at % 7];
        apply(&mut store, put(&format!("k{:03}", at * 37 % 1_000), &(at % 10).to_string().repeat(size))).unwrap();
    }

    let view = store.view();
    for end in ["k002", "k100", "k400", "l"] {
        let list = range_request("k", end, 0);
        let part = view.range_part(&list, b"k", usize::MAX, usize::MAX).unwrap();
        assert_eq!(part.kvs, view.range(&list).unwrap().kvs);
    }
}

#[test]
fn the_compaction_that_frees_some_bytes_is_found_without_a_read() {
    let disk = disk();
    let view = filled(&disk, 100, 3).view();

    let first = reads(&disk, || view.compaction_that_frees(1).map(|(revision, _)| revision));
    assert_eq!(first, (0, Some(102)), "the first put that replaces another");
    let (revision, _) = view.compaction_that_frees(10_000).unwrap();
    assert!((160..=200).contains(&revision), "a record has a little over 100 bytes: {revision}");

    let (revision, freed) = view.compaction_that_frees(u64::MAX).unwrap();
    assert_eq!(revision, view.revision());
    assert!(freed < view.size_in_use_bytes() * 3 / 4, "a third of the records are live");
}

#[test]
fn small_records_share_a_read_unless_they_are_far_apart() {
    let disk = disk();
    let mut store = filled(&disk, 2_000, 1);
    let read = |store: &Store, request: &pb::RangeRequest| {
        let (view, before) = (store.view(), disk.stats());
        let message = view.range_within(request, &Header::default(), usize::MAX).unwrap().unwrap();
        let cost = (disk.stats().reads - before.reads, disk.stats().read_bytes - before.read_bytes);
        assert_eq!(message, Reply::Range(view.range(request).unwrap()).encode(&Header::default()));
        cost
    };
    let (count, bytes) = read(&store, &range_request("k0100", "k1100", 0));
    assert!(count <= 3 && bytes < 1_000 * 140, "{count} reads of {bytes} bytes");

    for (prefix, end, gap_bytes) in [("m", "n", 1_000), ("n", "o", 5_000)] {
        for at in 0..100 {
            apply(&mut store, put(&format!("{prefix}{at:04}"), "value")).unwrap();
            apply(&mut store, put("other", &"x".repeat(gap_bytes))).unwrap();
        }

        let (count, bytes) = read(&store, &range_request(prefix, end, 0));
        let is_right = if gap_bytes == 1_000 { count <= 4 } else { bytes < 100 * 40 };
        assert!(is_right, "{count} reads of {bytes} bytes with gaps of {gap_bytes}");
    }
}

#[test]
fn neighbouring_values_of_4_kib_share_a_read_in_any_order() {
    let disk = disk();
    let mut store = filled(&disk, 0, 0);
    apply_all(&mut store, (0..50).map(|at| put(&format!("k{:02}", at * 7 % 50), &"v".repeat(4_096))).collect());
    for _ in 0..100 {
        apply(&mut store, put("other", &"v".repeat(4_096))).unwrap();
    }
    let (view, header, list) = (store.view(), Header::default(), range_request("k", "l", 0));
    let (count, message) = reads(&disk, || view.range_within(&list, &header, usize::MAX).unwrap().unwrap());
    assert!((1..=10).contains(&count), "{count} reads");
    assert_eq!(message, Reply::Range(view.range(&list).unwrap()).encode(&header));
}

#[test]
fn a_list_announces_its_reads_and_a_get_does_not() {
    let disk = disk();
    let (view, header, list) = (filled(&disk, 1_000, 1).view(), Header::default(), range_request("k0100", "k0300", 0));
    let announced = |work: &dyn Fn()| {
        let before = disk.stats().prefetched_bytes;
        work();
        disk.stats().prefetched_bytes - before
    };
    let bytes = announced(&|| drop(view.range_within(&list, &header, usize::MAX).unwrap()));
    assert!((200 * 100..200 * 150).contains(&bytes), "{bytes} bytes");
    assert!(disk.stats().prefetches <= 2, "adjacent records are announced together");
    assert_eq!(announced(&|| drop(view.range(&list).unwrap())), bytes);
    let sorted = pb::RangeRequest { sort_target: 3, sort_order: 2, ..list.clone() };
    assert_eq!(announced(&|| drop(view.long_range(&sorted).unwrap().next_sorted(1 << 20).unwrap())), bytes);
    assert_eq!(announced(&|| drop(view.long_range(&list).unwrap().next_piece(&header, 1 << 20).unwrap())), bytes);
    assert_eq!(announced(&|| drop(view.range_part(&list, b"k0100", 500, 1 << 20).unwrap())), bytes);
    let get = range_request("k0100", "", 0);
    assert_eq!(announced(&|| drop(view.range_within(&get, &header, usize::MAX).unwrap())), 0);
}

#[test]
fn keys_without_their_large_values_take_no_read() {
    let disk = disk();
    let mut store = filled(&disk, 0, 0);
    for turn in 0..150 {
        apply(&mut store, put(&format!("k{:02}", turn * 7 % 50), &"v".repeat(4_000))).unwrap();
    }
    // Three keys are deleted. One is created again, and another changes more often than is worth counting.
    apply(&mut store, delete("k10", "k13")).unwrap();
    for key in ["k11"].into_iter().chain(["k20"; 9]) {
        apply(&mut store, put(key, "v")).unwrap();
    }
    let (view, header) = (store.view(), Header::default());
    for at in [0, 51, 101, 151] {
        for sort_target in [0, 3] {
            let full = pb::RangeRequest { sort_target, sort_order: 2, ..range_request("k", "l", at) };
            let mut expected = view.range(&full).unwrap();
            for kv in &mut expected.kvs {
                let decoded = proto::mvccpb::KeyValue::decode(kv.clone()).unwrap();
                *kv = proto::mvccpb::KeyValue { value: Default::default(), ..decoded }.encode_to_vec().into();
            }
            let (list, expected) =
                (pb::RangeRequest { keys_only: true, ..full }, Reply::Range(expected).encode(&header));
            let (count, short) = reads(&disk, || view.range_within(&list, &header, usize::MAX).unwrap().unwrap());
            assert!(short == expected && count <= 4, "{count} reads for {list:?}");
            let (count, long) = reads(&disk, || view.long_range(&list).unwrap().next_piece(&header, 1 << 20).unwrap());
            assert!(long.unwrap() == expected && count <= 8, "{count} reads for {list:?}");
        }
    }
}

#[test]
fn large_values_are_read_into_their_place_in_a_response() {
    let disk = disk();
    let mut store = filled(&disk, 1, 1);
    for (turn, size) in [3_000, 40_000, 70_000, 5, 33_000].into_iter().cycle().take(12).enumerate() {
        apply(&mut store, put(&format!("k{}", turn % 4), &turn.to_string().repeat(size))).unwrap();
    }
    let (view, header) = (store.view(), Header::default());
    for at in 2..=view.revision() {
        let list = range_request("k", "l", at);
        let expected = Reply::Range(view.range(&list).unwrap()).encode(&header);
        assert_eq!(view.range_within(&list, &header, usize::MAX).unwrap().unwrap(), expected);
        let mut long = view.long_range(&list).unwrap();
        let pieces: Vec<_> = std::iter::from_fn(|| long.next_piece(&header, 10_000).unwrap()).collect();
        assert_eq!(pieces.concat(), expected);
    }
}

#[test]
fn a_record_that_a_sweep_has_moved_takes_one_read() {
    let disk = disk();
    let mut store = filled(&disk, 1_000, 1);
    apply_all(&mut store, (0..1_000).filter(|at| at % 10 > 0).map(|at| delete(&format!("k{at:04}"), "")).collect());
    let revision = store.view().revision();
    apply(&mut store, compact(revision)).unwrap();
    sweep_all(&mut store);
    assert!(store.stats().segments_swept > 0);
    let before = disk.stats();
    assert_eq!(store.view().range(&range_request("k", "l", 0)).unwrap().kvs.len(), 100);
    assert!(disk.stats().reads - before.reads <= 100 && disk.stats().read_bytes - before.read_bytes < 100 * 150);
}

#[test]
fn the_history_of_one_key_reads_only_its_changes() {
    let disk = disk();
    let view = filled(&disk, 2_000, 10).view();
    let history = view.history_of(KeyRange::One(b"k0007"), 1, 1_000).unwrap();
    assert_eq!(history.upto(), view.revision());
    let (count, events) = reads(&disk, || history.map(Result::unwrap).collect::<Vec<_>>());
    assert_eq!((count, events.len()), (10, 10));
    let (count, previous) = reads(&disk, || view.kv_before(events[1].revision, &events[1].events[0]).unwrap());
    assert_eq!((count, previous), (1, Some(events[0].events[0].kv.clone())));
    assert!(view.history_of(KeyRange::ALL, 1, 1_000).is_none(), "there is nothing to skip");
}

#[test]
fn the_sizes_of_the_history_take_no_read_and_bounded_work() {
    let disk = disk();
    let view = filled(&disk, 3, 10).view();
    for (changes_max, expected, is_complete) in [(27, [9, 9, 9], true), (15, [9, 6, 4], false)] {
        let mut versions = Vec::new();
        let add_up = || view.each_history_size(KeyRange::ALL, changes_max, |_, _, count| versions.push(count));
        assert_eq!(reads(&disk, add_up), (0, is_complete));
        assert_eq!(versions, expected);
    }
}

#[test]
fn sorting_similar_values_reads_each_a_few_times() {
    let disk = disk();
    let view = filled(&disk, 3_000, 1).view();
    let by_value = pb::RangeRequest { sort_target: 4, sort_order: 2, ..range_request("k", "l", 0) };
    let (count, mut long) = reads(&disk, || view.long_range(&by_value).unwrap());
    assert!(count < 3 * 3_000, "{count} reads");
    assert_eq!(long.next_sorted(usize::MAX).unwrap(), view.range(&by_value).unwrap().kvs);
}

#[test]
fn the_work_of_a_request_counts_searches_and_compares() {
    let view = filled(&disk(), 300, 2).view();
    let list = range_request("k", "l", 0);
    assert_eq!(view.range_work(&list), 300);
    let (key, range_end) = (list.key.clone(), list.range_end.clone());
    let values = pb::Compare { key: key.clone(), range_end: range_end.clone(), target: 3, ..Default::default() };
    let txn = Some(pb::TxnRequest { compare: vec![values], ..Default::default() });
    let delete_range = Some(pb::DeleteRangeRequest { key, range_end, prev_kv: false });
    assert_eq!(view.command_work(&pb::InternalRaftRequest { txn, ..Default::default() }), 1_200);
    assert_eq!(view.command_work(&pb::InternalRaftRequest { delete_range, ..Default::default() }), 1_200);
    assert_eq!(view.range_work(&pb::RangeRequest { limit: 5, ..list.clone() }), 6);
    assert_eq!(view.range_work(&pb::RangeRequest { limit: 5, sort_target: 2, sort_order: 1, ..list.clone() }), 300);
    assert_eq!(view.range_work(&pb::RangeRequest { limit: 5, revision: 301, ..list.clone() }), 1_500);
    assert_eq!(view.range_work(&range_request("k0001", "", 5)), 1);
    let (old, keys_only) = (range_request("k0000", "k0002", 301), true);
    for reads_values in [
        pb::RangeRequest { keys_only, ..old.clone() },
        pb::RangeRequest { sort_target: 1, limit: 1, ..old.clone() },
        pb::RangeRequest { max_create_revision: 1, ..old.clone() },
        pb::RangeRequest { keys_only, sort_target: 3, revision: 0, ..old },
        pb::RangeRequest { keys_only, ..range_request("k0001", "", 5) },
    ] {
        assert!(view.range_work(&reads_values) >= 256, "{reads_values:?}");
    }
    let compare = pb::Compare { key: list.key, range_end: list.range_end, ..Default::default() };
    assert_eq!(view.txn_work(&pb::TxnRequest { compare: vec![compare; 2], ..Default::default() }), 600);
}

#[test]
fn the_work_of_a_txn_counts_the_keys_that_its_operations_return() {
    use pb::request_op::Request::{RequestDeleteRange, RequestPut, RequestRange, RequestTxn};
    let view = filled(&disk(), 300, 1).view();
    let otherwise =
        |request| pb::TxnRequest { failure: vec![pb::RequestOp { request: Some(request) }], ..Default::default() };
    let delete =
        |prev_kv| RequestDeleteRange(pb::DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv });

    for (request, work) in [
        (RequestRange(range_request("k", "l", 0)), 300),
        (delete(true), 300),
        (delete(false), 0),
        (RequestTxn(otherwise(delete(true))), 300),
        (RequestPut(put_request("k", "", 0)), 0),
    ] {
        assert_eq!(view.txn_work(&otherwise(request.clone())), work, "{request:?}");
    }
}

#[test]
fn the_work_of_a_filter_by_revision_counts_deleted_keys() {
    let mut store = filled(&disk(), 300, 1);
    apply(&mut store, delete("k", "l")).unwrap();
    let list = range_request("k", "l", 0);
    assert_eq!(store.view().range_work(&list), 0);
    assert_eq!(store.view().range_work(&pb::RangeRequest { min_mod_revision: 1, ..list }), 300);
}

#[test]
fn a_scan_skips_the_leaves_without_wanted_keys() {
    let head = |main, version| {
        let location = Location { segment: 1, offset: 100, size_bytes: 100 };
        Head { lease: 0, modified: Revision { main, sub: 0 }, created: 1, version, location }
    };
    let mut keys = Keys::bulk((0..100_000).map(|number| (format!("{number:06}"), head(5, 0))));
    keys.insert(b"030000", head(4, 1));
    keys.insert(b"070000", head(9, 0));
    for back in [false, true] {
        let all = || if back { keys.scan_back(KeyRange::ALL) } else { keys.scan(KeyRange::ALL) };
        for (mut scan, expected) in [(all().live(), 1), (all().changed_after(5), 1), (all().live_at(5), 2)] {
            assert_eq!(std::iter::from_fn(|| scan.next().map(|_| ())).count(), expected);
            assert!(scan.leaves() <= 1 + expected, "{} leaves", scan.leaves());
        }
    }
}

#[test]
fn an_image_is_planned_without_a_read_and_skips_compacted_records() {
    let disk = disk();
    let mut store = filled(&disk, 100, 50);
    apply(&mut store, delete("k0090", "l")).unwrap();
    let revision = store.view().revision();
    apply(&mut store, compact(revision)).unwrap();
    let (count, plan) = reads(&disk, || store.view().image().unwrap());
    assert_eq!(count, 0);
    let before = disk.stats().read_bytes;
    plan.write(&mut |_| Ok(())).unwrap();
    assert!(disk.stats().read_bytes - before < store.stats().size_bytes / 10);
}

/// The sub revisions of a large deletion do not fit in the words by which a batch of searches is sorted.
#[test]
fn a_list_at_an_old_revision_finds_the_version_of_each_key() {
    let mut store = Store::create(&disk(), "store", Settings { segment_bytes: 256 << 10, ..settings() }).unwrap();
    let key = |number: usize| format!("k{number:05}");
    apply_all(&mut store, (0..67_000).map(|number| put(&key(number), "first")).collect());
    apply(&mut store, delete(&key(0), "l")).unwrap();
    let deleted = store.view().revision();
    apply_all(&mut store, (0..6_000).map(|turn| put(&key(64_000 + turn * turn % 2_999), &turn.to_string())).collect());
    let view = store.view();
    for at in [65_700, deleted - 1, deleted, deleted + 1_000, deleted + 5_000] {
        let versions = (64_000..67_000).filter_map(|number| view.kv_at(key(number).as_bytes(), at).unwrap());
        assert_eq!(view.range(&range_request(&key(64_000), "l", at)).unwrap().kvs, versions.collect::<Vec<_>>());
    }
}

#[test]
fn the_pages_of_a_list_have_the_counts_of_its_revision_while_keys_change() {
    let mut store = filled(&disk(), 2_000, 1);
    let at = store.view().revision();
    for first in (0..2_000).step_by(100) {
        let (deleted, created) = (format!("k{:04}", first * 7 % 1_999), format!("k{:04}+", first * 13 % 1_999));
        apply_all(&mut store, vec![delete(&deleted, ""), put(&created, "")]);
        if first == 1_000 {
            apply(&mut store, compact(at - 1)).unwrap();
            sweep_all(&mut store);
        }
        let count = |end, at| {
            let page = pb::RangeRequest { limit: 100, ..range_request(&format!("k{first:04}"), end, at) };
            store.view().range(&page).unwrap().count
        };
        assert_eq!(
            [count("l", at), count("\0", at), count("l", at - 1)],
            [2_000 - first, 2_000 - first, 1_999 - first]
        );
    }
}
