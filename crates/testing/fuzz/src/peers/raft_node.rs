//! Passes the messages that the peer port accepted to raft, and installs the snapshots.

use super::stub::{ME, OTHERS, Received};
use bytes::Bytes;
use member::ids::{Index, MemberId, Term};
use raft::{ConfChange, ConfState, Config, Entry, EntryKind, HardState, Output, Raft, Restored, SnapshotMeta};

/// Delivers all messages to a follower with a short log in a three-member cluster. Installs snapshots in an empty
/// store.
pub fn deliver(received: &Received) {
    for (metadata, image) in &received.snapshots {
        crate::snapshot::image(&[&(metadata.len() as u32).to_le_bytes(), &metadata[..], image].concat());
    }
    if received.messages.is_empty() {
        return;
    }
    let conf_state = ConfState { voters: vec![ME, OTHERS[0], OTHERS[1]], ..ConfState::default() };
    let snapshot = SnapshotMeta { index: Index(0), term: Term(0), conf_state };
    let entry = |(term, index)| Entry {
        kind: EntryKind::Normal,
        term: Term(term),
        index: Index(index),
        data: Bytes::from_static(b"x"),
    };
    let entries = [1, 1, 2, 2].into_iter().zip(1..).map(entry).collect();
    let hard_state = HardState { term: Term(2), vote: MemberId::NONE, commit: Index(2) };
    let config = Config { pre_vote: true, check_quorum: true, ..Config::new(ME, 1) };
    let mut raft = Raft::new(config, Restored { hard_state, snapshot, entries, applied: Index(0) });
    settle(&mut raft);
    for message in &received.messages {
        let commit = raft.status().commit;
        // Invalid messages are refused.
        let _ = raft.step(message.clone());
        settle(&mut raft);
        assert!(raft.status().commit >= commit, "the commit index decreased: {message:?}");
    }
}

fn settle(raft: &mut Raft) {
    while raft.has_work() {
        let mut out = Output::default();
        raft.take(&mut out);
        if let Some(append) = out.appends.last() {
            raft.appended(append.mark);
        }
        if let Some(snapshot) = out.restore {
            raft.applied(snapshot.meta.index);
        }
        for entry in out.committed {
            if entry.kind.is_change() {
                raft.apply_change(ConfChange::refused());
            }
            raft.applied(entry.index);
        }
    }
}
