//! Tests of Core without disks or a Store: which outputs it produces, and when.

mod harness;
mod health;
mod lost_leaders;
mod pacing;
mod rollback;

use bytes::Bytes;
use harness::*;
use member::core::{Apply, Input, Promotion, Proposal, Rejection};
use member::ids::{Index, MemberId, Term};
use member::limits;
use raft::{ConfState, Message, MessageKind, Role, Snapshot, SnapshotMeta};

/// The leader of a single-member cluster.
fn single_leader() -> Node {
    let mut node = Node::new(1, &[1]);
    node.step(Input::Campaign);
    assert_eq!(node.role(), Role::Leader);
    node
}

#[test]
fn proposals_are_proposed_in_order_once_there_is_a_leader() {
    let mut node = Node::new(1, &[1]);
    for id in 1..=5 {
        node.propose(id);
    }
    assert_eq!(node.core.status().held, 5);
    assert_eq!(node.rejected, []);
    node.step(Input::Campaign);
    assert_eq!(node.core.status().held, 0);
    assert_eq!(node.commands(), ["proposal 1", "proposal 2", "proposal 3", "proposal 4", "proposal 5"]);
}

#[test]
fn the_campaign_of_a_start_does_not_give_up_a_known_leader() {
    let mut cluster = Cluster::with_leader(3);
    cluster.at(2).step(Input::Campaign);
    assert_eq!((cluster.at(2).role(), cluster.at(2).core.status().leader), (Role::Follower, MemberId(1)));
}

#[test]
fn a_followers_proposals_go_to_the_leader_once() {
    let mut cluster = Cluster::with_leader(3);
    cluster.at(2).propose(7);
    cluster.deliver();
    cluster.ticks(2);
    for node in cluster.nodes.values() {
        assert_eq!(node.commands(), ["proposal 7"]);
    }
    let forwards = cluster.delivered.iter().filter(|message| message.kind == MessageKind::Prop).count();
    assert_eq!(forwards, 1);
}

#[test]
fn timed_out_proposals_are_rejected() {
    let mut node = Node::new(1, &[1, 2, 3]);
    node.propose(1);
    node.ticks(HOLD_TICKS);
    assert_eq!(node.rejected, []);
    node.propose(2);
    node.ticks(1);
    assert_eq!(node.rejected, [(1, Rejection::NoLeader)]);
    node.ticks(HOLD_TICKS);
    assert_eq!(node.rejected, [(1, Rejection::NoLeader), (2, Rejection::NoLeader)]);
    assert_eq!(node.core.status().held, 0);
}

#[test]
fn the_newest_proposals_beyond_the_limit_are_rejected() {
    let mut node = Node::new(1, &[1, 2, 3]);
    let bound = limits::HELD_PROPOSALS_MAX as u64;
    for id in 1..=bound + 3 {
        node.core.step(Input::Propose(proposal(id)));
    }
    node.settle();
    let late = |id| (id, Rejection::TooMany);
    assert_eq!(node.rejected, [late(bound + 3), late(bound + 2), late(bound + 1)]);
    assert_eq!(node.core.status().held as u64, bound);
}

/// A snapshot message from leader 2 in term 5.
fn snapshot(index: u64, voters: &[u64]) -> Message {
    let conf_state = ConfState { voters: voters.iter().copied().map(MemberId).collect(), ..ConfState::default() };
    let meta = SnapshotMeta { index: Index(index), term: Term(5), conf_state };
    let snapshot = Some(Snapshot { meta, data: Bytes::new() });
    Message { from: MemberId(2), term: Term(5), snapshot, ..Message::new(MessageKind::Snap, MemberId(1)) }
}

#[test]
fn a_rejected_snapshot_is_reported_for_removal() {
    let mut node = Node::new(1, &[1, 2, 3]);
    node.hold_store = true;
    node.step(Input::Message(snapshot(40, &[1, 2, 3])));
    assert_eq!((node.applies.len(), &node.unwanted_snapshots[..]), (1, &[][..]), "accepted");
    node.step(Input::Message(snapshot(40, &[1, 2, 3])));
    assert!(node.unwanted_snapshots.is_empty(), "a copy of the snapshot being installed");
    node.step(Input::Message(snapshot(39, &[1, 2, 3])));
    assert_eq!(node.unwanted_snapshots, [39], "outdated");
    node.step(Input::Message(snapshot(50, &[2, 3])));
    assert_eq!(node.unwanted_snapshots, [39, 50], "it is not for this member");
    node.step(Input::Message(Message { term: Term(4), ..snapshot(60, &[1, 2, 3]) }));
    assert_eq!(node.unwanted_snapshots, [39, 50, 60], "from a deposed leader");
    node.apply_one();
    node.step(Input::Message(snapshot(40, &[1, 2, 3])));
    assert_eq!(node.unwanted_snapshots, [39, 50, 60, 40], "installed already");
}

/// A proposal of `bytes` bytes.
fn large(id: u64, bytes: usize) -> Proposal {
    Proposal { id, data: Bytes::from(vec![7; bytes]), only_in: None }
}

#[test]
fn the_newest_proposals_beyond_the_byte_limit_are_rejected() {
    let mut node = Node::new(1, &[1, 2, 3]);
    let half = limits::HELD_PROPOSAL_BYTES_MAX / 2;
    for id in 1..=3 {
        node.step(Input::Propose(large(id, half)));
    }
    assert_eq!(node.rejected, [(3, Rejection::TooMany)]);
    // Expired proposals free their space, and a single proposal may exceed the limit.
    node.ticks(HOLD_TICKS + 1);
    assert_eq!(node.core.status().held, 0);
    node.step(Input::Propose(large(4, 3 * half)));
    node.step(Input::Propose(large(5, 1)));
    assert_eq!(node.core.status().held, 1);
    assert_eq!(node.rejected.last(), Some(&(5, Rejection::TooMany)));
}

#[test]
fn proposals_are_sent_in_messages_of_bounded_size() {
    let mut cluster = Cluster::with_leader(3);
    let most = config(2).raft.message_bytes_max;
    for (id, bytes) in [(1, most / 2), (2, most / 2), (3, most / 2), (4, 3 * most), (5, 1), (6, 1)] {
        cluster.at(2).core.step(Input::Propose(large(id, bytes)));
    }
    cluster.at(2).settle();
    let forwards = cluster.at(2).sent.iter().filter(|message| message.kind == MessageKind::Prop);
    let counts: Vec<usize> = forwards.map(|message| message.entries.len()).collect();
    assert_eq!(counts, [2, 1, 1, 2], "an oversized proposal gets its own message");
    cluster.deliver();
    cluster.ticks(1);
    assert!(cluster.nodes.values().all(|node| node.applied.len() == cluster.nodes[&2].applied.len()));
    assert_eq!(cluster.at(2).applied.iter().filter(|(_, text)| !text.is_empty()).count(), 6);
}

#[test]
fn too_many_unapplied_entries_reject_proposals() {
    let mut node = single_leader();
    node.hold_store = true;
    // Each entry is committed and waits for the store.
    for id in 1..=limits::APPLY_BACKLOG_MAX + 1 {
        node.propose(id);
    }
    assert_eq!(node.rejected, []);
    node.propose(9_999);
    assert_eq!(node.rejected, [(9_999, Rejection::TooMany)]);
    node.hold_store = false;
    node.settle();
    node.propose(10_000);
    assert_eq!(node.rejected.len(), 1, "the limit is no longer exceeded");
    assert_eq!(node.commands().last(), Some(&"proposal 10000"));
}

#[test]
fn too_many_unapplied_bytes_reject_proposals() {
    let mut node = single_leader();
    node.hold_store = true;
    let half = BACKLOG_BYTES as usize / 2;
    for id in 1..=3 {
        node.step(Input::Propose(large(id, half)));
    }
    assert_eq!(node.rejected, []);
    node.propose(4);
    assert_eq!(node.rejected, [(4, Rejection::TooMany)]);
    node.hold_store = false;
    node.settle();
    node.propose(5);
    assert_eq!(node.rejected.len(), 1, "the limit is no longer exceeded");
    assert_eq!(node.commands().last(), Some(&"proposal 5"));
}

#[test]
fn a_follower_whose_store_is_behind_takes_no_more_entries_until_it_has_caught_up() {
    let mut cluster = Cluster::with_leader(3);
    cluster.at(3).hold_store = true;
    let half = BACKLOG_BYTES as usize / 2;
    for id in 1..=12 {
        cluster.at(1).step(Input::Propose(large(id, half)));
        cluster.ticks(1);
    }
    let waiting = |cluster: &mut Cluster| -> usize {
        let bytes = |apply: &Apply| match apply {
            Apply::Entries(entries) => entries.iter().map(|entry| entry.data.len()).sum(),
            Apply::Restore(_) => 0,
        };
        cluster.at(3).applies.iter().map(bytes).sum()
    };
    let most = BACKLOG_BYTES as usize + 2 * half;
    assert!(waiting(&mut cluster) <= most, "{} bytes wait for the store", waiting(&mut cluster));
    assert_eq!(cluster.at(2).applied.len(), cluster.at(1).applied.len(), "the others continue");
    cluster.at(3).hold_store = false;
    cluster.at(3).settle();
    cluster.ticks(20);
    let expected = cluster.at(1).applied.clone();
    assert_eq!(cluster.at(3).applied, expected, "the follower catches up");
}

#[test]
fn a_term_bound_proposal_is_rejected_in_another_term() {
    let mut node = single_leader();
    let term = node.term();
    let bound_to_term = |id, term| Input::Propose(Proposal { only_in: Some(term), ..proposal(id) });
    node.step(bound_to_term(1, term));
    node.step(bound_to_term(2, term.previous()));
    node.step(bound_to_term(3, term.next()));
    assert_eq!(node.commands(), ["proposal 1"]);
    assert_eq!(node.rejected, [(2, Rejection::NotLeader), (3, Rejection::NotLeader)]);
}

#[test]
fn a_term_bound_proposal_is_never_forwarded_or_held() {
    let mut cluster = Cluster::with_leader(3);
    let term = cluster.at(1).term();
    let bound_to_term = |id| Input::Propose(Proposal { only_in: Some(term), ..proposal(id) });
    cluster.at(2).step(bound_to_term(1));
    cluster.deliver();
    assert_eq!(cluster.at(2).rejected, [(1, Rejection::NotLeader)], "a follower does not forward it");
    let mut leaderless = Node::new(1, &[1, 2, 3]);
    leaderless.propose(5);
    leaderless.step(bound_to_term(6));
    assert_eq!(leaderless.rejected, [(6, Rejection::NotLeader)], "without a leader it does not wait");
    assert_eq!(leaderless.core.status().held, 1);
}

#[test]
fn proposals_during_a_transfer_wait_for_the_next_leader() {
    let mut cluster = Cluster::with_leader(3);
    // The messages of the transfer are not delivered yet.
    cluster.at(1).step(Input::Transfer(MemberId(2)));
    cluster.at(1).propose(1);
    assert_eq!(cluster.at(1).rejected, []);
    assert_eq!(cluster.at(1).core.status().held, 1);
    cluster.deliver();
    cluster.ticks(3);
    assert_eq!(cluster.at(2).role(), Role::Leader);
    for node in cluster.nodes.values() {
        assert_eq!(node.commands(), ["proposal 1"]);
    }
}

#[test]
fn queued_proposals_are_proposed_after_a_failed_transfer() {
    let mut cluster = Cluster::with_leader(3);
    cluster.isolate(2);
    cluster.at(1).step(Input::Transfer(MemberId(2)));
    cluster.deliver();
    cluster.at(1).propose(1);
    cluster.at(3).propose(2);
    cluster.deliver();
    assert_eq!(cluster.at(1).core.status().held, 1);
    assert_eq!(cluster.at(1).commands(), [""; 0]);
    cluster.ticks(25);
    assert_eq!(cluster.at(1).role(), Role::Leader);
    for id in [1, 3] {
        let mut text = cluster.at(id).commands();
        text.sort_unstable();
        assert_eq!(text, ["proposal 1", "proposal 2"]);
    }
    assert_eq!(cluster.at(1).rejected, []);
}

#[test]
fn proposals_forwarded_during_a_transfer_reach_the_next_leader() {
    let mut cluster = Cluster::with_leader(3);
    // The target does not learn of the transfer before the proposal reaches the old leader.
    cluster.cut.push((1, 2));
    cluster.at(1).step(Input::Transfer(MemberId(2)));
    cluster.deliver();
    cluster.at(3).propose(1);
    cluster.deliver();
    cluster.cut.clear();
    cluster.isolate(1);
    cluster.elect_another(1);
    cluster.heal();
    cluster.ticks(15);
    // The proposal was bound to the old leader's term, so the member that received it retries it.
    assert_eq!(cluster.at(3).superseded, [1]);
    cluster.at(3).propose(1);
    cluster.deliver();
    cluster.ticks(2);
    for node in cluster.nodes.values() {
        assert_eq!(node.commands(), ["proposal 1"]);
    }
}

#[test]
fn a_deposed_leaders_revocations_are_dropped() {
    let mut cluster = Cluster::with_leader(3);
    let term = cluster.at(1).term();
    cluster.isolate(1);
    cluster.elect_another(1);
    // Member 1 still acts as the leader. The new term overwrites its entry.
    assert_eq!(cluster.at(1).role(), Role::Leader);
    cluster.at(1).step(Input::Propose(Proposal { only_in: Some(term), ..proposal(1) }));
    cluster.heal();
    cluster.ticks(15);
    cluster.at(1).step(Input::Propose(Proposal { only_in: Some(term), ..proposal(2) }));
    assert_eq!(cluster.at(1).rejected, [(2, Rejection::NotLeader)]);
    for node in cluster.nodes.values() {
        assert_eq!(node.commands(), [""; 0]);
    }
}

#[test]
fn a_leader_applies_only_entries_on_its_own_disk() {
    let mut node = single_leader();
    node.hold_log = true;
    node.propose(1);
    assert_eq!(node.commands(), [""; 0], "one member alone: not durable, not committed (etcd #14370)");
    node.hold_log = false;
    node.settle();
    assert_eq!(node.commands(), ["proposal 1"]);
}

#[test]
fn a_leader_with_a_slow_disk_commits_through_followers_but_waits_to_apply() {
    let mut cluster = Cluster::with_leader(3);
    cluster.at(1).hold_log = true;
    cluster.at(1).propose(1);
    cluster.deliver();
    cluster.ticks(1);
    let node = cluster.at(1);
    assert!(node.core.status().commit > node.core.status().applied, "the followers form a quorum");
    assert_eq!(node.commands(), [""; 0], "but this disk does not hold it");
    assert_eq!(cluster.at(2).commands(), ["proposal 1"]);
    let node = cluster.at(1);
    node.hold_log = false;
    node.settle();
    assert_eq!(node.commands(), ["proposal 1"]);
}

/// Returns the batch sizes after `count` proposals of `bytes` bytes have waited for the disk.
fn batches(count: u64, bytes: usize) -> Vec<usize> {
    let mut node = single_leader();
    node.hold_store = true;
    node.hold_log = true;
    for id in 1..=count {
        let mut proposal = proposal(id);
        if bytes > 0 {
            proposal.data = vec![0; bytes].into();
        }
        node.core.step(Input::Propose(proposal));
    }
    node.settle();
    node.hold_log = false;
    node.settle();
    let size = |apply: &Apply| match apply {
        Apply::Entries(entries) => entries.len(),
        Apply::Restore(_) => 0,
    };
    node.applies.iter().map(size).collect()
}

#[test]
fn large_backlogs_are_applied_in_bounded_batches() {
    let most = limits::APPLY_BATCH_MAX;
    assert_eq!(batches(most as u64 + 10, 0), [most, 10]);
    // Batches are also limited in bytes, but hold at least one entry.
    let bytes = limits::APPLY_BATCH_BYTES_MAX;
    assert_eq!(batches(10, bytes / 4), [4, 4, 2]);
    assert_eq!(batches(3, bytes + 1), [1, 1, 1]);
}

#[test]
fn concurrent_reads_share_one_round() {
    let mut cluster = Cluster::with_leader(3);
    cluster.delivered.clear();
    for id in 1..=50 {
        cluster.at(1).core.step(Input::Read(id));
    }
    cluster.at(1).settle();
    cluster.deliver();
    assert_eq!(cluster.at(1).reads, (1..=50).collect::<Vec<u64>>());
    let beats = cluster.delivered.iter().filter(|message| message.kind == MessageKind::Heartbeat).count();
    assert_eq!(beats, 2, "one heartbeat per follower");
}

#[test]
fn a_followers_reads_share_one_read_index_request() {
    let mut cluster = Cluster::with_leader(3);
    for id in 1..=20 {
        cluster.at(3).core.step(Input::Read(id));
    }
    cluster.at(3).settle();
    cluster.deliver();
    assert_eq!(cluster.at(3).reads.len(), 20);
    let asked = cluster.delivered.iter().filter(|message| message.kind == MessageKind::ReadIndex).count();
    assert_eq!(asked, 1);
}

#[test]
fn a_read_waits_until_its_index_is_applied_here() {
    let mut cluster = Cluster::with_leader(3);
    cluster.at(2).hold_store = true;
    cluster.at(1).propose(1);
    cluster.deliver();
    cluster.ticks(1);
    cluster.at(2).read(9);
    cluster.deliver();
    assert_eq!(cluster.at(2).reads, [0; 0], "confirmed, and not applied yet");
    let node = cluster.at(2);
    node.hold_store = false;
    node.settle();
    assert_eq!(node.reads, [9]);
    assert_eq!(node.commands(), ["proposal 1"]);
}

#[test]
fn reads_wait_for_a_leader_and_are_answered_when_one_appears() {
    let mut cluster = Cluster::new(3);
    cluster.at(2).read(1);
    cluster.ticks(3);
    assert_eq!(cluster.at(2).reads, [0; 0]);
    cluster.campaign(1);
    cluster.ticks(1);
    assert_eq!(cluster.at(2).reads, [1]);
    assert_eq!(cluster.at(2).failed_reads, [], "a new leader does not fail the read");
}

#[test]
fn an_unconfirmed_round_is_retried_under_another_number() {
    let mut cluster = Cluster::with_leader(3);
    cluster.cut.push((2, 1));
    cluster.at(2).read(1);
    cluster.deliver();
    cluster.ticks(RETRY_TICKS + 1);
    assert_eq!(cluster.at(2).reads, [0; 0], "the request was lost");
    let asked = |cluster: &mut Cluster| -> Vec<Bytes> {
        let of =
            |message: &raft::Message| (message.kind == MessageKind::ReadIndex).then(|| message.entries[0].data.clone());
        cluster.delivered.iter().filter_map(of).collect()
    };
    assert_eq!(asked(&mut cluster).len(), 0);
    cluster.cut.clear();
    cluster.cut.push((1, 2));
    cluster.ticks(RETRY_TICKS);
    cluster.cut.clear();
    cluster.ticks(RETRY_TICKS + 1);
    assert_eq!(cluster.at(2).reads, [1]);
    let numbers = asked(&mut cluster);
    assert!(numbers.len() >= 2, "{numbers:?}");
    let mut unique = numbers.clone();
    unique.sort();
    unique.dedup();
    assert_eq!(unique.len(), numbers.len(), "no round number is reused: {numbers:?}");
}

#[test]
fn a_late_response_to_an_earlier_round_confirms_no_later_read() {
    let mut cluster = Cluster::with_leader(3);
    cluster.at(2).read(1);
    // The request arrives, but the response is delayed.
    let request = std::mem::take(&mut cluster.at(2).sent);
    for message in request {
        cluster.at(1).step(Input::Message(message));
    }
    cluster.cut.push((1, 2));
    let is_answer = |message: &raft::Message| message.kind == MessageKind::ReadIndexResp;
    let late: Vec<raft::Message> = cluster.at(1).sent.iter().filter(|message| is_answer(message)).cloned().collect();
    assert_eq!(late.len(), 1);
    cluster.deliver();
    for _ in 0..=RETRY_TICKS {
        cluster.at(2).step(Input::Tick);
    }
    cluster.at(2).read(2);
    for _ in 0..2 {
        cluster.at(2).step(Input::Message(late[0].clone()));
        assert_eq!(cluster.at(2).reads, [1], "the second read arrived after that round (etcd #20418)");
    }
    cluster.at(2).sent.clear();
    cluster.heal();
    cluster.ticks(RETRY_TICKS + 1);
    assert_eq!(cluster.at(2).reads, [1, 2]);
}

#[test]
fn reads_in_flight_are_retried_with_the_next_leader() {
    let mut cluster = Cluster::with_leader(3);
    cluster.cut.push((1, 3));
    cluster.at(3).read(1);
    cluster.cut.push((3, 1));
    cluster.deliver();
    cluster.cut.clear();
    cluster.at(1).step(Input::Transfer(MemberId(2)));
    cluster.deliver();
    assert_eq!(cluster.at(3).core.status().leader, MemberId(2));
    assert_eq!(cluster.at(3).failed_reads, []);
    assert_eq!(cluster.at(3).reads, [1]);
}

#[test]
fn timed_out_reads_are_rejected() {
    let mut node = Node::new(1, &[1, 2, 3]);
    node.read(1);
    node.ticks(HOLD_TICKS);
    assert_eq!(node.failed_reads, []);
    node.ticks(1);
    assert_eq!(node.failed_reads, [(1, Rejection::NoLeader)]);
}

/// Store may stall, for example on a full disk. A read that waits for it times out, and a read whose index is applied
/// is served.
#[test]
fn reads_that_wait_for_a_stalled_store_time_out() {
    let mut node = single_leader();
    node.read(1);
    assert_eq!(node.reads, [1]);
    node.hold_store = true;
    node.propose(1);
    node.propose(2);
    // A round waits for Store too, and ends with the first entry.
    node.apply_one();
    node.settle();
    assert!(!node.core.waits_for_applied());
    node.read(2);
    assert!(node.core.waits_for_applied());
    node.ticks(HOLD_TICKS);
    assert_eq!(node.failed_reads, []);
    node.ticks(1);
    assert_eq!(node.failed_reads, [(2, Rejection::NotApplied)]);
    assert!(!node.core.waits_for_applied(), "the read leaves no state");
    node.read(3);
    node.hold_store = false;
    node.settle();
    assert_eq!(node.reads, [1, 3]);
}

#[test]
fn a_leader_without_a_quorum_answers_no_read() {
    let mut cluster = Cluster::with_leader(3);
    cluster.isolate(1);
    cluster.at(1).read(1);
    cluster.ticks(HOLD_TICKS + RETRY_TICKS + 2);
    assert_eq!(cluster.at(1).reads, [0; 0]);
    assert_eq!(cluster.at(1).failed_reads.len(), 1);
}

#[test]
fn the_log_releases_only_entries_that_are_durable_in_the_store() {
    let mut node = single_leader();
    for id in 1..=200 {
        node.propose(id);
    }
    assert_eq!(node.releases, [0; 0], "the store has synced nothing");
    node.step(Input::Synced(Index(60)));
    let released = *node.releases.last().expect("some entries are released");
    assert!(released <= 60 && released > 50, "{released}");
    node.step(Input::Synced(Index(150)));
    let released = *node.releases.last().unwrap();
    assert!(released <= 150 && released > 140, "{released}");
    let applied = node.core.status().applied;
    node.step(Input::Synced(applied));
    let released = *node.releases.last().unwrap();
    assert!(Index(released) <= applied - CATCH_UP, "{released}: the last {CATCH_UP} stay for members that lag");
    assert!(node.releases.windows(2).all(|pair| pair[0] < pair[1]), "{:?}", node.releases);
}

/// The log checks its free space at each release. A full disk stops everything else that causes one.
#[test]
fn retained_entries_cause_a_release_at_each_tick() {
    let mut cluster = Cluster::with_leader(3);
    cluster.isolate(3);
    (0..100).for_each(|id| cluster.at(1).propose(id));
    cluster.deliver();
    let leader = cluster.at(1);
    leader.step(Input::Synced(Index(100)));
    leader.settle();
    let before = leader.releases.len();
    leader.ticks(2);
    assert_eq!(leader.releases.len(), before + 2);
}

#[test]
fn large_entries_are_released_by_the_byte_limit() {
    let mut node = single_leader();
    let size = limits::TAIL_BYTES_MAX / 8;
    let large = Bytes::from(vec![0; size as usize]);
    for id in 1..=12 {
        node.step(Input::Propose(Proposal { data: large.clone(), ..proposal(id) }));
        node.applied.clear();
    }
    node.step(Input::Synced(node.core.status().applied));
    let released = *node.releases.last().expect("fewer than the count, but too many bytes");
    let kept = node.core.status().applied - Index(released);
    assert!(kept * size <= limits::TAIL_BYTES_MAX, "{kept} kept");
    assert!(kept >= 7, "{kept} kept: only the excess is released");
}

#[test]
#[should_panic(expected = "applied went back")]
fn applied_never_goes_back() {
    let mut node = single_leader();
    node.propose(1);
    node.core.step(Input::Applied(member::core::Applied { index: Index(0), changes: Vec::new(), data_bytes: 0 }));
}

#[test]
#[should_panic(expected = "never passed to Store")]
fn an_entry_that_was_not_passed_to_store_cannot_be_applied() {
    let mut node = single_leader();
    node.core.step(Input::Applied(member::core::Applied { index: Index(99), changes: Vec::new(), data_bytes: 0 }));
}

#[test]
fn a_malformed_message_is_harmless() {
    let mut cluster = Cluster::with_leader(3);
    use MessageKind::{AppResp, HeartbeatResp, Hup, Prop, ReadIndexResp, Snap, Unreachable, VoteResp};
    for kind in [AppResp, HeartbeatResp, Hup, Prop, ReadIndexResp, Snap, Unreachable, VoteResp] {
        let mut message = raft::Message::new(kind, MemberId(2));
        message.from = match kind {
            Snap => MemberId(1),
            Prop => MemberId(3),
            _ => MemberId(99),
        };
        message.term = cluster.at(1).term();
        message.index = Index(u64::MAX / 2);
        cluster.at(2).step(Input::Message(message.clone()));
        if kind != Snap {
            message.to = MemberId(1);
            cluster.at(1).step(Input::Message(message));
        }
    }
    // Each message is reported, except for responses from members that may just have been removed.
    let reported = |node: &Node| node.invalid_messages.iter().map(|message| message.kind).collect::<Vec<_>>();
    assert_eq!(reported(&cluster.nodes[&1]), [Hup, Prop, Unreachable]);
    assert_eq!(reported(&cluster.nodes[&2]), [Hup, Prop, Snap, Unreachable]);
    cluster.at(1).propose(1);
    cluster.deliver();
    cluster.ticks(1);
    assert!(cluster.nodes.values().all(|node| node.commands() == ["proposal 1"]));
}

/// A contradictory message is reported with its reason, up to a limit per round. The member keeps working.
#[test]
fn a_contradictory_message_is_reported_and_harmless() {
    let mut cluster = Cluster::with_leader(3);
    let term = cluster.at(1).term();
    for _ in 0..100 {
        let mut message = raft::Message::new(MessageKind::Heartbeat, MemberId(1));
        (message.from, message.term) = (MemberId(2), term);
        cluster.at(1).core.step(Input::Message(message));
    }
    cluster.at(1).settle();
    let invalid_messages = &cluster.at(1).invalid_messages;
    assert_eq!(invalid_messages.len(), limits::INVALID_REPORTS_MAX);
    let text = invalid_messages[0].why.to_string();
    assert_eq!((invalid_messages[0].from, invalid_messages[0].kind), (MemberId(2), MessageKind::Heartbeat));
    assert!(text.contains("claims to lead in term") && text.contains("but 1 leads"), "{text}");
    cluster.at(1).propose(1);
    cluster.deliver();
    cluster.ticks(1);
    assert!(cluster.nodes.values().all(|node| node.commands() == ["proposal 1"]));
}

/// As in etcd, 90 % of the leader's log is enough.
#[test]
fn a_learner_is_promoted_when_it_has_nearly_everything() {
    let mut cluster = Cluster::with_leader(3);
    cluster.isolate(3);
    for id in 1..=30 {
        cluster.at(1).propose(id);
        cluster.deliver();
    }
    let change = Some(Bytes::from_static(b"a change"));
    let promote = |request, member, change| Input::Promote(Promotion { request, member, change });
    cluster.at(1).step(promote(101, MemberId(9), change.clone()));
    cluster.at(1).step(promote(102, MemberId(3), change.clone()));
    cluster.at(1).step(promote(103, MemberId(2), None));
    cluster.at(2).step(promote(104, MemberId(2), change.clone()));
    let refused = [(101, Rejection::NoSuchMember), (102, Rejection::LearnerNotReady), (103, Rejection::TooFewStarted)];
    assert_eq!(cluster.at(1).rejected, refused);
    assert_eq!(cluster.at(2).rejected, [(104, Rejection::NotLeader)]);
    cluster.heal();
    cluster.ticks(3);
    cluster.at(1).step(promote(105, MemberId(3), change));
    assert_eq!(cluster.at(1).rejected.len(), 3, "the change is appended");
    let entries = cluster.at(1).sent.iter().flat_map(|message| &message.entries);
    assert!(entries.into_iter().any(|entry| entry.kind.is_change() && entry.data == "a change"));
}

/// Raft accepts one change at a time and would drop the others.
#[test]
fn membership_changes_wait_for_the_one_in_progress() {
    let mut cluster = Cluster::with_leader(3);
    let change = |id: u64| Input::ProposeChange(id, raft::EntryKind::ConfChange, Bytes::from(format!("change {id}")));
    cluster.at(1).hold_store = true;
    cluster.at(1).step(change(1));
    cluster.at(1).step(change(2));
    cluster.at(2).step(change(3));
    cluster.deliver();
    assert_eq!(cluster.at(3).commands(), ["change 1"]);
    cluster.at(1).hold_store = false;
    cluster.at(1).settle();
    cluster.deliver();
    cluster.ticks(2);
    for node in cluster.nodes.values() {
        assert_eq!(node.commands(), ["change 1", "change 2", "change 3"]);
    }

    // Without a leader, changes wait and time out like other proposals.
    cluster.isolate(3);
    cluster.ticks(25);
    cluster.at(3).step(change(4));
    assert_eq!(cluster.at(3).rejected, []);
    cluster.ticks(HOLD_TICKS + 1);
    assert_eq!(cluster.at(3).rejected, [(4, Rejection::NoLeader)]);
}

/// Two removals that were each safe when requested can together lose the quorum.
#[test]
fn a_voter_is_added_only_if_the_active_voters_remain_a_majority() {
    use prost::Message as _;
    let addition = proto::raftpb::ConfChange { node_id: 9, ..Default::default() }.encode_to_vec();

    for (size, isolated, is_proposed) in [(1, 0, true), (2, 0, true), (3, 0, true), (3, 1, false), (4, 1, true)] {
        let mut cluster = Cluster::with_leader(size);
        (0..isolated).for_each(|number| cluster.isolate(size - number));
        cluster.ticks(25);

        cluster.at(1).hold_store = true;
        for (id, data) in [(1, b"first".to_vec()), (2, addition.clone())] {
            cluster.at(1).step(Input::ProposeChange(id, raft::EntryKind::ConfChange, data.into()));
        }
        cluster.at(1).hold_store = false;
        cluster.at(1).settle();
        cluster.ticks(3);
        assert_eq!(cluster.at(1).commands().len() == 2, is_proposed, "{isolated} of {size}");
    }
}

#[test]
fn a_queued_change_is_proposed_only_with_enough_active_voters() {
    use prost::Message as _;
    use proto::raftpb::{ConfChange, ConfChangeType};
    let mut cluster = Cluster::with_leader(3);
    let removal = |node_id| {
        let kind = ConfChangeType::ConfChangeRemoveNode.into();
        ConfChange { r#type: kind, node_id, ..ConfChange::default() }.encode_to_vec()
    };
    cluster.isolate(3);
    cluster.ticks(25);
    assert_eq!(cluster.at(1).role(), Role::Leader);
    let ask = |id, data: Vec<u8>| Input::ProposeChange(id, raft::EntryKind::ConfChange, data.into());
    cluster.at(1).hold_store = true;
    cluster.at(1).step(ask(1, b"first".to_vec()));
    cluster.at(1).step(ask(2, removal(2)));
    cluster.at(1).hold_store = false;
    cluster.at(1).settle();
    cluster.deliver();
    cluster.ticks(3);
    assert_eq!(cluster.at(1).commands(), ["first"], "only one of two voters would be active");
    cluster.heal();
    cluster.ticks(15);
    assert_eq!(cluster.at(1).commands().len(), 2, "enough voters answer again");
}

#[test]
fn a_follower_allows_late_commits_only_while_nobody_watches() {
    for (is_watched, flag) in [(false, 1), (true, 0)] {
        let mut cluster = Cluster::with_leader(3);
        cluster.at(2).step(Input::Watched(is_watched));
        cluster.at(1).propose(1);

        let append = cluster.at(1).sent.iter().find(|message| message.to == MemberId(2)).unwrap().clone();
        cluster.at(2).step(Input::Message(append));
        assert_eq!(cluster.at(2).sent.last().unwrap().commit, Index(flag));
    }
}
