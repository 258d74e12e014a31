//! Reading the files of etcd members with a past.

use super::fixture::*;
use crate::boot::{self, dirs};
use crate::ids::{Index, Term};
use crate::migration::wal::Record;
use crate::migration::{DATABASE, Rules, Source, entries_after, snap};
use disk::SimDisk;
use proto::etcdserverpb as pb;
use proto::membershippb::ClusterVersionSetRequest;
use proto::raftpb::ConfChangeType::*;
use raft::Entry;
use store::Store;

/// The message of a refused import, which must have written nothing.
fn refusal(disk: &SimDisk) -> String {
    let before = disk.operations();
    let fault = run_import(disk).unwrap_err().to_string();
    assert_eq!(disk.operations(), before, "{fault}");
    fault
}

/// A member whose log has all entries, committed, and whose database has applied `in_database`.
pub(super) fn member(in_database: &[Entry], in_log: &[Entry]) -> SimDisk {
    let disk = etcd();
    write(&disk, DATABASE, &database(in_database.to_vec()));
    write(&disk, FILE, &log(in_log.iter().cloned().map(Record::Entry).collect(), in_log.len() as u64));
    disk
}

#[test]
fn a_torn_tail_is_skipped_and_corruption_is_rejected() {
    let disk = etcd();
    let mut bytes = log(entries(1..=LAST), COMMIT);
    let end = bytes.len();
    write(&disk, FILE, &[&bytes, &3000u64.to_le_bytes()[..], &[7; 12], &[0; 4096]].concat());
    assert_eq!(Source::read(&disk, 1).unwrap().torn, Some((FILE.to_owned(), end as u64)));
    run_import(&disk).unwrap();
    expect_all(&disk, APPLIED, COMMIT, LAST);

    let disk = etcd();
    bytes[end / 2] ^= 1;
    write(&disk, FILE, &bytes);
    let fault = refusal(&disk);
    assert!(fault.contains("checksum") || fault.contains("record"), "{fault}");
}

#[test]
fn authentication_that_only_the_log_enables_is_found() {
    let enable = pb::InternalRaftRequest { auth_enable: Some(pb::AuthEnableRequest {}), ..Default::default() };
    let all = [entry(1), entry(2), request(3, enable)];

    let may_have_auth = |in_log| Source::read(&member(&all[..1], in_log), 1).unwrap().may_have_auth;
    assert_eq!([may_have_auth(&all[..2]), may_have_auth(&all)], [false, true]);
}

#[test]
fn the_estimates_of_space_follow_the_data() {
    let disk = etcd();
    let source = Source::read(&disk, 1).unwrap();

    // Each entry but the first is a put, whose row has a key and three small numbers.
    assert_eq!(source.measure(&disk, &|_| {}).unwrap(), (APPLIED - 1) * (12 + 20));
    assert_eq!(source.database_bytes(&disk).unwrap(), database((1..=APPLIED).map(entry)).len() as u64);

    let log_bytes: usize = (APPLIED + 1..=LAST).map(|index| entry(index).data.len()).sum();
    assert_eq!(source.log_bytes(), crate::limits::LOG_SEGMENT_BYTES + log_bytes as u64);
}

#[test]
fn overwritten_entries_are_not_imported() {
    let disk = etcd();
    write(&disk, FILE, &log([entries(1..=LAST), vec![Record::Entry(Entry { term: Term(4), ..entry(7) })]].concat(), 7));
    run_import(&disk).unwrap();
    assert_eq!(recovered(&disk).entries.iter().map(|entry| entry.term).collect::<Vec<_>>(), [2, 4].map(Term));
}

#[test]
fn missing_entries_are_reported() {
    let disk = etcd();
    write(&disk, FILE, &log(entries(1..=6), COMMIT));
    assert!(refusal(&disk).contains("ends at index 6, but index 8 was committed"));
    write(&disk, FILE, &log(entries((1..=APPLIED + 1).chain([LAST])), COMMIT));
    assert!(refusal(&disk).contains("has entry 9 after entry 6"));
}

/// The database has applied index 13 in term 4, or index 17 in term 5. The log is in term 4.
#[test]
fn a_log_that_is_older_than_the_database_is_refused() {
    let disk = etcd();
    for applied in [13, 17] {
        write(&disk, DATABASE, &database((1..=applied).map(entry)));
        assert!(refusal(&disk).contains("If etcd has --wal-dir, give the same flag"));
    }
    // After a forced new cluster, the log has the higher term.
    write(&disk, DATABASE, &database((1..=11).map(entry)));
    assert_eq!(Source::read(&disk, 1).unwrap().last(), Index(11));
}

#[test]
fn the_log_of_another_cluster_is_refused() {
    let other = change(1, ConfChangeAddNode, 8, r#""peerURLs":["http://other:1"]"#);
    assert!(refusal(&member(&[entry(1), entry(2)], &[other, entry(2)])).contains("belong to different clusters"));
}

#[test]
fn users_that_only_the_log_has_are_imported_unless_a_password_is_not_hashed() {
    let with_user = |user| {
        let disk = etcd();
        let added = request(LAST + 1, pb::InternalRaftRequest { auth_user_add: Some(user), ..Default::default() });
        write(&disk, FILE, &log([entries(1..=LAST), vec![Record::Entry(added)]].concat(), COMMIT));
        disk
    };
    let root = || pb::AuthUserAddRequest { name: "root".into(), ..Default::default() };
    let plain = with_user(pb::AuthUserAddRequest { password: "plain".into(), ..root() });
    assert!(refusal(&plain).contains("entry 10 in etcd's log is not supported"));

    let disk = with_user(pb::AuthUserAddRequest { hashed_password: "YQ==".into(), ..root() });
    run_import(&disk).unwrap();
    let mut store = Store::open(&disk, dirs::STORE, settings()).unwrap();
    boot::force_new::apply(&mut store, &recovered(&disk).entries).unwrap();
    assert_eq!(store.view().auth().user("root").unwrap().password, "a");
}

/// etcd recorded a snapshot from the leader in its log, and was killed before it replaced its database with it. A new
/// member has an empty database then.
#[test]
fn an_uninstalled_snapshot_is_imported() {
    for applied in [0, APPLIED] {
        let disk = etcd();
        write(&disk, DATABASE, &database((1..=applied).map(entry)));
        let records = [entries(1..=applied), vec![Record::Snapshot(snapshot(12))], entries(13..=14)].concat();
        write(&disk, FILE, &log(records, 13));
        assert!(refusal(&disk).contains("member/snap/000000000000000c.snap.db is missing"));
        let fault = entries_after(&disk, Index(applied)).unwrap_err().to_string();
        assert!(fault.contains("start the member once"), "{fault}");

        write(&disk, "member/snap/000000000000000c.snap.db", &database((1..=12).map(entry)));
        run_import(&disk).unwrap();
        expect_all(&disk, 12, 13, 14);
    }
}

#[test]
fn a_member_that_has_applied_nothing_is_imported() {
    let disk = etcd();
    write(&disk, DATABASE, &database([]));
    run_import(&disk).unwrap();
    expect_all(&disk, 0, COMMIT, LAST);
}

/// A deposed leader has entries beyond the snapshot that it receives. Their term may be lower or higher.
#[test]
fn an_uncommitted_tail_beyond_a_snapshot_is_dropped() {
    for (term, path) in [(2, DATABASE), (2, "member/snap/0000000000000008.snap.db"), (4, DATABASE)] {
        let disk = etcd();
        let stale = (APPLIED + 1..=11).map(|index| Record::Entry(Entry { term: Term(term), ..entry(index) }));
        let records = [entries(1..=APPLIED), stale.collect(), vec![Record::Snapshot(snapshot(8))]].concat();
        write(&disk, FILE, &log(records, 8));
        write(&disk, path, &database((1..=8).map(entry)));
        run_import(&disk).unwrap();
        expect_all(&disk, 8, 8, 8);
    }
}

/// The bucket `members` of etcd 3.5.1 misses promotions, updates and forced removals.
#[test]
fn members_come_from_the_v2_store_and_the_log() {
    let learner = |index, id| {
        change(index, ConfChangeAddLearnerNode, id, &format!(r#""peerURLs":["http://m:{id}"],"isLearner":true"#))
    };
    let promotion = |index, id| change(index, ConfChangeAddNode, id, r#""isPromote":true"#);
    let added = |index| change(index, ConfChangeAddNode, 4, r#""peerURLs":["http://m:4"]"#);
    let update = change(6, ConfChangeUpdateNode, 2, r#""peerURLs":["http://new:2"]"#);
    let removal = change(8, ConfChangeRemoveNode, 4, r#""peerURLs":null"#);
    let history = [entry(1), learner(2, 2), promotion(3, 2), learner(4, 3), promotion(5, 3), update, added(7), removal];
    let nothing = |index| Entry { data: Default::default(), ..entry(index) };
    let stale = [entry(1), learner(2, 2), nothing(3), learner(4, 3), nothing(5), nothing(6), added(7), nothing(8)];
    let expected = store_of(history.clone()).view().roster().clone();

    let from_the_log = member(&stale, &history);
    let from_a_snapshot = member(&stale, &history);
    let early = store_of(history[..4].to_vec()).view();
    let recorded = proto::walpb::Snapshot { conf_state: Some(early.conf_state()), ..snapshot(4) };
    let data =
        String::from_utf8(early.image().unwrap().snapshot_data().unwrap()).unwrap().replace("QuorateChain", "Other");
    write(&from_a_snapshot, &snap::path(&recorded), &snap::encode(&recorded, data.into()));
    let later = history[4..].iter().cloned().map(Record::Entry);
    write(&from_a_snapshot, FILE, &log([Record::Snapshot(recorded)].into_iter().chain(later).collect(), 8));
    for disk in [from_the_log, from_a_snapshot] {
        assert!(Source::read(&disk, 1).unwrap().has_stale_members);
        run_import(&disk).unwrap();
        assert_eq!(open(&disk).store.view().roster(), &expected);
    }
}

#[test]
fn v2_keys_are_refused_unless_they_are_discarded() {
    let v2_put = |index, name: u8| Entry {
        data: [b"\x08\x01\x12\x03PUT\x1a\x04/1/", &[name][..]].concat().into(),
        ..entry(index)
    };
    let history = [entry(1), v2_put(2, b'a'), v2_put(3, b'b'), v2_put(4, b'a'), v2_put(5, b'c')];
    let disk = member(&history[..3], &history);
    let fault = refusal(&disk);
    assert!(["has 3 keys", "copy-v2", "--discard-v2-keys"].iter().all(|part| fault.contains(part)), "{fault}");
    Source::read(&disk, 1).unwrap().check(Rules { discards_v2_keys: true, ..Rules::default() }).unwrap();
}

#[test]
fn a_member_that_could_not_run_is_refused() {
    let version = Some(ClusterVersionSetRequest { ver: "3.4.0".into() });
    let history =
        [entry(1), request(2, pb::InternalRaftRequest { cluster_version_set: version, ..Default::default() })];
    for applied in [1, 2] {
        assert!(refusal(&member(&history[..applied], &history)).contains("upgrade all members to etcd 3.5 first"));
    }
    let other = change(2, ConfChangeAddNode, 2, r#""peerURLs":["http://m:2"]"#);
    let history = [entry(1), other, change(3, ConfChangeRemoveNode, 7, r#""peerURLs":null"#)];
    let source = Source::read(&member(&history[..2], &history), 1).unwrap();
    let fault = source.check(Rules { forces_new_cluster: true, ..Rules::default() }).unwrap_err().to_string();
    assert!(fault.contains("was removed from its cluster"), "{fault}");
}
