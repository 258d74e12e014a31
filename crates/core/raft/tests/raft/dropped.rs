//! Entries that a leader replaces are passed to the Log, unless they provably were not acknowledged.

use crate::cluster::*;
use raft::MessageKind::{App, Snap};
use raft::*;

/// The indexes that member 1 keeps after these messages. It has four entries of term 2, and knows that one is committed.
fn kept_after<const N: usize>(messages: [Message; N]) -> Vec<u64> {
    let mut raft = standalone(1, 3, HardState { term: Term(2), vote: MemberId::NONE, commit: Index(1) }, &[2; 4]);
    messages.into_iter().for_each(|message| raft.step(message).unwrap());
    let mut out = Output::default();
    raft.take(&mut out);
    out.appends.iter().flat_map(|append| &append.dropped).map(|entry| entry.index.0).collect()
}

fn append(index: u64, term: u64) -> Message {
    let entries = vec![entry(index, term, "new")];
    Message { index: Index(index - 1), log_term: Term(2), entries, ..message(App, 2, 1, term) }
}

fn snapshot(index: u64, term: u64) -> Message {
    let conf_state = ConfState { voters: (1..=3).map(MemberId).collect(), ..ConfState::default() };
    let meta = SnapshotMeta { index: Index(index), term: Term(term), conf_state };
    Message { snapshot: Some(Snapshot { meta, ..Snapshot::default() }), ..message(Snap, 2, 1, 4) }
}

#[test]
fn entries_that_an_append_replaces_are_kept_in_order() {
    assert!(kept_after([append(5, 3)]).is_empty());
    assert_eq!(kept_after([append(3, 3)]), [3, 4]);
    assert_eq!(kept_after([append(4, 3), append(2, 4)]), [2, 3, 4]);
}

#[test]
fn unapplied_entries_that_a_snapshot_may_lack_are_kept() {
    assert!(kept_after([snapshot(9, 2)]).is_empty());
    assert_eq!(kept_after([snapshot(9, 3)]), [1, 2, 3, 4]);
    assert_eq!(kept_after([snapshot(3, 3)]), [1, 2, 3, 4]);
    assert_eq!(kept_after([append(4, 3), snapshot(9, 4)]), [1, 2, 3, 4]);
}

#[test]
fn a_former_leader_keeps_its_proposals_unless_it_knows_that_no_leader_has_committed_them() {
    for (has_restarted, terms_later, kept) in [(false, 1, 0), (false, 2, 1), (true, 1, 1)] {
        let mut cluster = Cluster::new(3);
        cluster.elect(1);
        cluster.isolate(1);
        let disk = cluster.member(1).disk.clone();
        cluster.propose(1, "alone").unwrap();
        cluster.settle();
        if has_restarted {
            cluster.crash(1, 0, Index(0));
        }
        let (led, mut out) = (disk.hard_state.term, Output::default());
        let raft = &mut cluster.member(1).raft;
        raft.step(Message { log_term: led, ..append(disk.last().0 + 1, led.0 + terms_later) }).unwrap();
        raft.take(&mut out);
        assert_eq!(out.appends[0].dropped.len(), kept, "{has_restarted} {terms_later}");
    }
}
