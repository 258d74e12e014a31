//! Additions of learners that etcd has proposed keep their result in an import and an export, whatever the flag is.

use super::export::run_export;
use super::fixture::*;
use super::source::member;
use crate::ids::Index;
use crate::migration::Source;
use proto::etcdserverpb as pb;
use proto::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use proto::raftpb::ConfChangeType::*;
use raft::Entry;

const FLAGS: [usize; 3] = [0, 1, 5];

fn learner(index: u64, id: u64) -> Entry {
    change(index, ConfChangeAddLearnerNode, id, &format!(r#""peerURLs":["http://m:{id}"],"isLearner":true"#))
}

/// The entries at `index` that only follow an accepted addition of `id`.
fn traces(index: u64, id: u64) -> [Entry; 3] {
    let member_attributes = Some(Attributes { name: "new".into(), client_urls: vec!["http://c:1".into()] });
    let cluster_member_attr_set = Some(ClusterMemberAttrSetRequest { member_id: id, member_attributes });
    [
        request(index, pb::InternalRaftRequest { cluster_member_attr_set, ..Default::default() }),
        change(index, ConfChangeAddNode, id, r#""isPromote":true"#),
        change(index, ConfChangeUpdateNode, id, r#""peerURLs":["http://new:1"]"#),
    ]
}

fn ids(source: &Source) -> Vec<u64> {
    source.roster.members().map(|member| member.id.0).collect()
}

/// The members that an import finds with each of [`FLAGS`]. They come from the log, as in a cluster of etcd 3.5.
#[track_caller]
fn expect_import(in_database: &[Entry], in_log: &[Entry], expected: &[u64]) {
    let disk = member(in_database, in_log);
    for flag in FLAGS {
        assert_eq!(ids(&Source::read(&disk, flag).unwrap()), expected, "--max-learners={flag}");
    }
}

#[test]
fn an_import_accepts_the_learners_in_the_database() {
    let log = [entry(1), learner(2, 2), learner(3, 3)];
    expect_import(&log, &log, &[2, 3, 7]);
}

#[test]
fn an_import_accepts_a_learner_that_a_later_entry_names() {
    for trace in traces(4, 3) {
        expect_import(
            &[entry(1), learner(2, 2), entry(3)],
            &[entry(1), learner(2, 2), learner(3, 3), trace],
            &[2, 3, 7],
        );
    }
}

#[test]
fn an_import_without_evidence_accepts_one_learner() {
    expect_import(&[entry(1), entry(2), entry(3)], &[entry(1), learner(2, 2), learner(3, 3)], &[2, 7]);
}

#[test]
fn an_export_applies_a_second_learner_only_if_a_later_entry_names_it() {
    let export = |last: Entry| {
        let disk = member(&[entry(1)], &[entry(1), learner(2, 2), learner(3, 3), last]);
        run_import(&disk).unwrap();
        run_export(&disk).unwrap();
        let source = Source::read(&disk, 1).unwrap();
        (source.applied, source.last(), ids(&source))
    };
    for trace in traces(4, 3) {
        assert_eq!(export(trace), (Index(4), Index(4), vec![2, 3, 7]));
    }
    assert_eq!(export(entry(4)), (Index(2), Index(4), vec![2, 7]), "etcd applies the rest");
}
