//! What a view and its image tell about the store, and the estimates that a view makes.

use crate::support::auth::{add_role, add_user, grant_role};
use crate::support::members::{Change, change};
use crate::support::*;
use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb::request_op::Request::{RequestDeleteRange, RequestPut, RequestRange, RequestTxn};
use proto::etcdserverpb::{self as pb, InternalRaftRequest as Request};
use store::keys::KeyRange;
use store::snapshot::{self, Position};
use store::{Header, Index, MemberId, OpReply, Reply, ResponseSize, RestoredCluster, Settings, Store, Term, View};

fn store_after(requests: Vec<Request>) -> Store {
    let mut store = Store::create(&disk(), "store", Settings { quota_bytes: Some(1 << 30), ..settings() }).unwrap();
    apply_all(&mut store, requests);
    store
}

fn leased(key: &str, value: &str) -> Request {
    Request { put: Some(put_request(key, value, 7)), ..request() }
}

fn txn(request: pb::TxnRequest) -> Request {
    Request { txn: Some(request), ..Request::default() }
}

/// The keys `c`, `a` and `b` are created at the revisions 2 to 4. `a` is put again, and `d` is deleted at revision 7.
fn sample() -> Store {
    let puts = [leased("c", &"v".repeat(9_000)), put("a", "1"), leased("b", "22"), put("d", ""), put("a", "333")];
    store_after([grant(7, 60), grant(8, 60)].into_iter().chain(puts).chain([delete("d", "")]).collect())
}

#[test]
fn a_view_describes_its_store() {
    let mut store = sample();
    let refused = txn(txn_request([RequestPut(put_request("k", "", 9))], []));
    apply_all(&mut store, vec![refused.clone(), refused, revoke(9), txn(txn_request([], []))]);
    let view = store.view();

    assert_eq!(view.header(), Header { cluster_id: 2, member_id: MemberId(1), revision: 7, raft_term: Term(1) });
    assert_eq!((view.lease_count(), view.refused_txns(), view.quota_bytes()), (2, 2, Some(1 << 30)));
    assert_eq!([b"a", b"d", b"z"].map(|key| view.created(key)), [Some(3), None, None]);

    let created_before = [2, 3, 4, 9].map(|revision| view.created_before(KeyRange::ALL, revision));
    assert_eq!(created_before, [None, Some(("c".into(), 2)), Some(("a".into(), 3)), Some(("b".into(), 4))]);

    let mut sizes = Vec::new();
    view.each_size(KeyRange::From(b"b"), |key, bytes, version| sizes.push((key[0], bytes as usize, version)));
    assert_eq!(sizes, b"bc".map(|key| (key, view.kv_at(&[key], 7).unwrap().unwrap().len(), 1)));
}

#[test]
fn the_data_hash_covers_what_was_written_and_not_what_a_restart_does() {
    let hash_after = |entry| {
        let mut store = sample();
        store.apply(&[change(9, Change::Voter(1)), entry], &|_| false).unwrap();
        store.view().data_hash()
    };
    let unchanged = hash_after(entry(10, revoke(9)));
    let checkpoints = vec![pb::LeaseCheckpoint { id: 7, remaining_ttl: 5 }];
    let alarm = Some(pb::AlarmRequest { action: 1, member_id: 1, alarm: 1 });

    for (entry, is_written) in [
        (entry(10, compact(7)), false),
        (entry(10, Request { lease_checkpoint: Some(pb::LeaseCheckpointRequest { checkpoints }), ..request() }), false),
        (change(10, Change::Publish(1)), false),
        (change(10, Change::Voter(2)), true),
        (entry(10, put("a", "333")), true),
        (entry(10, grant(9, 60)), true),
        (entry(10, add_user("ann")), true),
        (entry(10, Request { alarm, ..request() }), true),
    ] {
        assert_eq!(hash_after(entry.clone()) != unchanged, is_written, "{entry:?}");
    }
}

#[test]
fn a_read_gives_the_same_reply_from_a_view_and_from_the_log() {
    let mut store = sample();
    let range = |key, revision| range_request(key, "", revision);
    for (result, target, key) in [(0, 0, "b"), (1, 0, "a"), (0, 9, "a"), (1, 9, "b"), (9, 0, "a")] {
        let compare = vec![pb::Compare { key: "a".into(), result, target, ..Default::default() }];
        let read =
            pb::TxnRequest { compare, ..txn_request([RequestRange(range("a", 0))], [RequestRange(range("b", 0))]) };
        let reply = store.view().txn(&read).unwrap();

        assert_eq!(reply.responses, [OpReply::Range(store.view().range(&range(key, 0)).unwrap())], "{read:?}");
        assert_eq!(apply(&mut store, txn(read)), Ok(Reply::Txn(reply)));
    }

    let old = store.view().range(&range("d", 6)).unwrap();
    let mut logged = |revision| apply(&mut store, Request { range: Some(range("d", revision)), ..request() });
    assert_eq!([logged(6), logged(8)], [Ok(Reply::Range(old)), Err(store::Refusal::FutureRev)]);
}

#[test]
fn a_part_of_a_range_ends_at_either_limit() {
    let view = sample().view();
    let keys = pb::RangeRequest { keys_only: true, ..range_request("a", "z", 0) };
    let all = view.range(&keys).unwrap().kvs;
    let two = all[0].len() + all[1].len();

    for (keys_max, bytes_max, count, rest) in [(1, 999, 1, Some("b")), (3, two, 2, Some("c")), (3, two + 1, 3, None)] {
        let part = view.range_part(&keys, b"a", keys_max, bytes_max).unwrap();
        assert_eq!((&part.kvs[..], part.rest), (&all[..count], rest.map(Bytes::from)));
    }
}

#[test]
fn the_size_of_a_response_counts_the_previous_values_that_it_returns() {
    let view = sample().view();
    // A record is a KeyValue after a header of ten bytes.
    let [b, c] = [b"b", b"c"].map(|key| view.kv_at(key, 7).unwrap().unwrap().len() + 10);
    let put = |key| RequestPut(put_request(key, "", 0));
    let delete = |prev_kv| RequestDeleteRange(pb::DeleteRangeRequest { prev_kv, ..delete_request("b", "z") });

    for (request, bytes, kvs) in [
        (txn_request([put("b"), put("d")], []), b, 1),
        (txn_request([RequestPut(pb::PutRequest { prev_kv: false, ..put_request("b", "", 0) })], []), 0, 0),
        (txn_request([], [delete(true)]), b + c, 2),
        (txn_request([], [delete(false)]), 0, 0),
        (txn_request([put("b"), put("b")], [put("c")]), c, 2),
    ] {
        assert_eq!(view.txn_response_size(&request).unwrap(), ResponseSize { bytes, kvs }, "{request:?}");
    }
    assert_eq!(ResponseSize { bytes: 1_000, kvs: 3 }.memory_bytes(), 2_576);
}

#[test]
fn a_command_costs_work_for_each_key_and_quota_for_what_it_adds() {
    let view = sample().view();
    let write = || RequestPut(put_request("key", "value", 0));
    let delete = |end| RequestDeleteRange(delete_request("a", end));
    let compare = |key: &'static str, target| {
        let compare = vec![pb::Compare { key: key.into(), target, ..Default::default() }];
        txn(pb::TxnRequest { compare, ..Default::default() })
    };
    let count = RequestRange(pb::RangeRequest { count_only: true, ..range_request("a", "z", 0) });

    for (command, work, cost_bytes) in [
        (put("key", "value"), 4, 264),
        (grant(9, 60), 4, 64),
        (revoke(7), 8, 0),
        (revoke(9), 0, 0),
        (txn(txn_request([write()], [write(), RequestTxn(txn_request([write(), write()], []))])), 12, 792),
        (txn(txn_request([delete("")], [])), 5, 0),
        (txn(txn_request([delete("z")], [])), 15, 0),
        (txn(txn_request([count], [])), 1, 0),
        (compare("c", 0), 1, 0),
        (compare("c", 3), 3, 0),
        (compare("z", 3), 1, 0),
    ] {
        assert_eq!(
            (view.command_work(&command), store::request_cost_bytes(&command)),
            (work, cost_bytes),
            "{command:?}"
        );
    }
}

#[test]
fn a_selection_shrinks_by_whole_revisions() {
    let both = txn(txn_request(["k1", "k2"].map(|key| RequestPut(put_request(key, "", 0))), []));
    let view = store_after(vec![put("k1", ""), put("a", ""), put("k2", ""), both, put("k1", ""), put("a", "")]).view();
    assert!(view.select_changes(KeyRange::From(b"k"), 5, 1, 1).is_none());
    let mut selection = view.select_changes(KeyRange::From(b"k"), 2, 9, 9).unwrap();
    let upto = [1, 2, 3, 4, 5].map(|count| view.selected_history(&selection, 2, count).upto());
    assert_eq!(upto, [2, 4, 5, 5, 7]);

    selection.begin_at(4);
    assert_eq!((selection.from(), selection.upto(), selection.size()), (4, 7, 4));
    assert_eq!([3, 4, 7, 8].map(|revision| selection.covers(revision)), [false, true, true, false]);

    selection.halve();
    assert_eq!((selection.from(), selection.upto(), selection.size()), (4, 4, 1));
}

#[test]
fn an_image_has_the_hashes_and_the_position_of_its_view() {
    let again =
        txn(txn_request([RequestDeleteRange(delete_request("a", "c")), RequestPut(put_request("a", "", 0))], []));
    for compacted in [0, 4, 7, 9] {
        let mut store = sample();
        apply_all(&mut store, vec![again.clone(), put("e", ""), compact(compacted)]);
        let image = image_of(&store.view());
        // This store has no cached hash of the compaction.
        let mut other = store_after(Vec::new());
        other.install(&image, Index(11), Term(1), Default::default()).unwrap();

        for revision in -1..=10 {
            let [of_image, of_view] = [snapshot::hash_kv(&image, revision), other.view().hash_kv(revision)];
            assert_eq!(format!("{of_image:?}"), format!("{of_view:?}"), "at {revision}, compacted at {compacted}");
        }
        assert_eq!(snapshot::position(&image).unwrap(), Position { applied: Index(11), term: Term(1), revision: 9 });
        assert_eq!(snapshot::Reader::open(&image).unwrap().size_bytes(), image.len() as u64);
        assert_eq!([&store, &other].map(|store| store.view().has_inherited_chain()), [false, true]);
    }
}

#[test]
fn the_pairs_of_a_view_are_those_of_its_image() {
    let view = sample().view();
    let mut counts = Vec::new();
    let mut values = Vec::new();
    view.pairs(&mut |snapshot::Pair { bucket, pair }| match pair {
        None => counts.push((String::from_utf8_lossy(bucket).into_owned(), 0)),
        Some((_, value)) if bucket == b"key" => values.push(value.to_vec()),
        Some(_) => counts.last_mut().unwrap().1 += 1,
    })
    .unwrap();

    counts.retain(|(_, count)| *count > 0);
    assert_eq!(counts, [("auth".into(), 1), ("lease".into(), 2), ("meta".into(), 3)]);
    let rows: Vec<_> = snapshot::stored_rows(&image_of(&view)).unwrap().map(|row| row.unwrap().kv).collect();
    assert_eq!(rows.len(), 6);
    assert_eq!(rows, values);
}

#[test]
fn a_restore_removes_a_user_unless_the_backup_records_its_removal() {
    let has_ann = |view: View| (view.auth().user("ann").is_some(), view.auth().role("ann").is_some());
    for (more, expected) in [
        (grant_role("bob", "root"), (false, false)),
        (grant_role("bob", "ann"), (false, true)),
        (add_role("removed"), (true, true)),
    ] {
        let backup =
            store_after(vec![add_user("ann"), add_user("bob"), add_role("ann"), grant_role("ann", "ann"), more]);
        let removed_users = vec![("ann".into(), "removed".into())];
        let cluster = RestoredCluster { index: Index(1), term: Term(1), removed_users, ..Default::default() };
        let mut store = store_after(Vec::new());
        store.restore(&image_of(&backup.view()), &cluster).unwrap();
        assert_eq!(has_ann(store.view()), expected);
    }
}

#[test]
fn a_compaction_is_finished_once_a_sweep_has_counted_and_hashed_it() {
    let mut store = sample();
    let hash = store.view().hash_kv(6).unwrap().hash;
    apply(&mut store, compact(6)).unwrap();
    assert_eq!((store.compacted(), store.finished_compaction(6)), (6, None));

    sweep_all(&mut store);
    let finished = [5, 6, 7].map(|revision| store.finished_compaction(revision).map(|finished| finished.hash));
    assert_eq!(finished, [Some(None), Some(Some(hash)), None]);
}

#[test]
fn a_flagged_grant_keeps_a_ttl_below_the_minimum() {
    let mut store = store_after(vec![grant(1, 1)]);
    let flagged = store::Entry { data: store::with_flag(&grant(2, 1).encode_to_vec()), ..entry(2, request()) };
    store.apply(&[flagged], &|_| false).unwrap();

    assert_eq!([1, 2].map(|id| store.view().lease(id).unwrap().ttl_seconds()), [2, 1]);
}

#[test]
fn alarms_and_refusals_are_shown_as_in_etcd() {
    use store::{AlarmKind, Refusal};

    assert_eq!([0, 1, 2, 7].map(|kind| AlarmKind(kind).to_string()), ["NONE", "NOSPACE", "CORRUPT", "7"]);
    assert_eq!(Refusal::PermissionDenied.to_string(), "etcdserver: permission denied");
}
