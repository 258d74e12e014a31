//! The roster, and the other state that etcd keeps in its v2 store.

use crate::support::members::Change::*;
use crate::support::members::{change, changes, member};
use crate::support::*;
use prost::Message;
use prost::encoding::string;
use proto::etcdserverpb::InternalRaftRequest as Request;
use proto::membershippb as mb;
use proto::raftpb::{ConfChangeSingle, ConfChangeV2, ConfState};
use store::roster::{Downgrade, member_to_json};
use store::{AcceptedMembers, Entry, EntryKind, Fault, Index, MemberId, Roster, Store, V2Store};

fn new_store() -> Store {
    Store::create(&disk(), "store", settings()).unwrap()
}

/// A request of the v2 API.
fn v2(index: u64, method: &str, path: &str, value: &str) -> Entry {
    let mut data = Vec::new();
    for (field, text) in (2..).zip([method, path, value]) {
        string::encode(field, &text.to_owned(), &mut data);
    }
    Entry { data: data.into(), ..entry(index, request()) }
}

#[test]
fn successors_and_refused_changes_survive_a_restart() {
    let disk = disk();
    let mut store = Store::create(&disk, "store", settings()).unwrap();
    let log = [Voter(1), Voter(2), Voter(3), Replace(2, 7), Replace(3, 8), Remove(7), Learner(4), Learner(5)];
    assert_eq!(store.apply(&changes(&log), &|_| false).unwrap().refused, [Index(6), Index(8)]);
    store.sync().unwrap();
    drop(store);

    let mut store = Store::open(&disk, "store", settings()).unwrap();
    assert_eq!(store.view().roster().successors(), [member(8, true)]);
    assert_eq!([7, 8].map(|id| store.view().roster().is_cancelled(MemberId(id))), [true, false]);

    // The leader has accepted the learner that this member has refused.
    store.apply(&[change(9, Publish(5)), change(10, Promote(5))], &|_| false).unwrap();
    assert_eq!(store.view().voters(), [MemberId(1), MemberId(5)]);
    assert_eq!(store.view().roster().get(MemberId(5)).unwrap().name, "m5");
}

#[test]
fn the_start_of_a_refused_voter_is_a_fault_and_that_of_a_stranger_is_not() {
    let mut store = new_store();
    let mut log = changes(&[Voter(1), Voter(2), Publish(9)]);
    let at = log[1].data.windows(2).position(|bytes| bytes == b"m2").unwrap();
    log[1].data = [&log[1].data[..at], b"m1", &log[1].data[at + 2..]].concat().into();
    assert_eq!(store.apply(&log, &|_| false).unwrap().refused, [Index(2)], "the peer URL is taken");

    assert!(matches!(store.apply(&[change(4, Publish(2))], &|_| false), Err(Fault::Unknown { index: 4, .. })));
}

#[test]
fn a_later_trace_of_a_learner_shows_that_its_addition_was_accepted() {
    let publishes = v2(3, "PUT", "/0/members/5/attributes", "{}");
    for (later, learners) in [
        (change(3, Publish(5)), Some(usize::MAX)),
        (publishes, Some(usize::MAX)),
        (change(3, Promote(5)), Some(usize::MAX)),
        (change(3, Remove(5)), Some(usize::MAX)),
        (change(3, Publish(1)), None),
        (change(3, Voter(5)), None),
        (entry(3, put("k", "v")), None),
    ] {
        let mut store = new_store();
        store.foresee(changes(&[Voter(1), Learner(5)]).into_iter().chain([later.clone()]));
        let known = store.settings().accepted_members.learners_max(&Roster::default(), Index(2), MemberId(5));
        assert_eq!(known, learners, "{later:?}");
    }
}

#[test]
fn a_peer_that_lists_the_removed_ids_shows_all_additions_before_the_joiner() {
    let [joiner, listed, removed, unknown] = [1, 2, 3, 4].map(MemberId);
    let joined = Roster::restore([member(1, false)], [], None, None, ConfState::default());
    let accepted = Some(usize::MAX);
    for (removed_ids, roster, expected) in [
        (Some(vec![removed]), Roster::default(), [accepted, accepted, Some(0)]),
        (Some(vec![removed]), joined, [accepted, accepted, None]),
        (None, Roster::default(), [accepted, None, None]),
    ] {
        let known = AcceptedMembers::of_peer(joiner, [joiner, listed].into_iter(), removed_ids);
        assert_eq!([listed, removed, unknown].map(|id| known.learners_max(&roster, Index(1), id)), expected);
    }
}

#[test]
fn a_v2_store_follows_the_same_entries_as_the_store() {
    let version = Some(mb::ClusterVersionSetRequest { ver: "3.5.0".into() });
    let context = member_to_json(&member(4, false)).into();
    let single = ConfChangeSingle { node_id: 4, ..Default::default() };
    let data = ConfChangeV2 { changes: vec![single], context, ..Default::default() }.encode_to_vec().into();
    let mut log = changes(&[Voter(1), Learner(2), Learner(3), Publish(1)]);
    log.extend([
        Entry { kind: EntryKind::ConfChangeV2, data, ..entry(5, request()) },
        v2(6, "PUT", "/0/members/2/attributes", r#"{"name":"two"}"#),
        v2(7, "PUT", "/0/version", "3.4.0"),
        entry(8, Request { cluster_version_set: version, ..request() }),
        v2(9, "DELETE", "/1/a", ""),
        v2(10, "PUT", "/1/a", "1"),
        v2(11, "PUT", "/1/b", "2"),
        entry(12, put("k", "v")),
    ]);

    let mut store = new_store();
    let mut v2_store = V2Store::default();
    for entry in &log {
        store::check_decodable(entry).unwrap();
        let applied = store.apply(std::slice::from_ref(entry), &|_| false).unwrap();
        v2_store.apply(entry, &settings());
        assert_eq!(&v2_store.correct(&Roster::default()), store.view().roster(), "{entry:?}");
        assert_eq!(V2Store::is_affected_by(entry), entry.index < Index(12));
        assert_eq!(applied.has_first_v2_key, entry.index == Index(10));
    }
    assert_eq!((v2_store.keys.count(), store.view().etcd_v2_keys()), (2, 2));
    assert_eq!((v2_store.cluster_version(), store.view().voters()), (Some("3.5.0"), vec![MemberId(1), MemberId(4)]));
}

#[test]
fn a_cancelled_downgrade_has_no_target() {
    let mut store = new_store();
    for (enabled, target) in [(true, "3.5.0"), (false, "")] {
        let downgrade_info_set = Some(mb::DowngradeInfoSetRequest { enabled, ver: "3.5.0".into() });
        apply(&mut store, Request { downgrade_info_set, ..request() }).unwrap();
        assert_eq!(store.view().roster().downgrade(), Some(&Downgrade { target_version: target.into(), enabled }));
    }
}

#[test]
fn a_configuration_of_other_members_is_replaced() {
    let state = |voters: &[u64], learners: &[u64]| ConfState {
        voters: voters.into(),
        learners: learners.into(),
        ..ConfState::default()
    };
    let roster = Roster::restore([member(1, false), member(2, true)], [], None, None, state(&[9], &[]));

    assert_eq!(roster.fitting_conf_state(Some(state(&[1, 2], &[]))), state(&[1, 2], &[]));
    assert_eq!(roster.fitting_conf_state(Some(state(&[1], &[]))), state(&[1], &[2]));
}
