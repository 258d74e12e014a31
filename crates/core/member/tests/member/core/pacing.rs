//! Proposals gather behind the round in flight, but only while load makes rounds long. Reads gather only briefly.

use super::harness::*;
use member::core::{Input, Proposal};
use member::ids::MemberId;
use raft::MessageKind;
use std::time::Duration;

/// A cluster whose first round took `shortest` milliseconds, and whose later ones took `usual`. Also returns the time.
fn measured(shortest: u64, usual: u64) -> (Cluster, Duration) {
    let (mut cluster, mut now) = (Cluster::with_leader(3), Duration::ZERO);
    for id in 100..130 {
        cluster.at(1).propose(id);
        now += Duration::from_millis(if id == 100 { shortest } else { usual });
        cluster.at(1).step(Input::Time(now));
        cluster.deliver();
    }
    cluster.nodes.values_mut().for_each(|node| node.applied.clear());
    (cluster, now)
}

fn forward(cluster: &mut Cluster, id: u64) {
    cluster.at(3).propose(id);
    let forwarded = cluster.at(3).sent.remove(0);
    cluster.at(1).step(Input::Message(forwarded));
}

/// The number of entries in each undelivered append for member 2.
fn rounds(cluster: &mut Cluster) -> Vec<usize> {
    let appends = cluster.at(1).sent.iter().filter(|it| it.kind == MessageKind::App && it.to == MemberId(2));
    appends.map(|it| it.entries.len()).collect()
}

/// The number of undelivered read rounds of member 2.
fn read_rounds(cluster: &mut Cluster) -> usize {
    cluster.at(2).sent.iter().filter(|it| it.kind == MessageKind::ReadIndex).count()
}

#[test]
fn a_busy_leader_sends_local_and_forwarded_proposals_when_the_round_ends() {
    let (mut cluster, _) = measured(1, 4);
    (1..=4).for_each(|id| cluster.at(1).propose(id));
    forward(&mut cluster, 5);
    assert_eq!(rounds(&mut cluster), [1, 1]);
    cluster.deliver();
    assert!(cluster.delivered.iter().any(|it| it.kind == MessageKind::App && it.entries.len() == 3));
    assert_eq!((cluster.at(2).commands().len(), cluster.at(1).core.deadline()), (5, None));
}

#[test]
fn distant_members_keep_their_pipeline() {
    let (mut cluster, _) = measured(20, 30);
    (1..=5).for_each(|id| cluster.at(1).propose(id));
    assert_eq!(rounds(&mut cluster), [1; 5]);
}

#[test]
fn nothing_waits_for_a_round_that_is_older_than_10_ms() {
    let (mut cluster, now) = measured(1, 4);
    (1..=5).for_each(|id| cluster.at(1).propose(id));
    let deadline = now + Duration::from_millis(10);
    assert_eq!(cluster.at(1).core.deadline(), Some(deadline));
    cluster.at(1).step(Input::Time(deadline));
    cluster.at(1).propose(6);
    assert_eq!(rounds(&mut cluster), [1, 1, 3, 1]);
}

#[test]
fn a_lone_client_of_a_follower_does_not_wait_for_a_slow_leader() {
    let (mut cluster, _) = measured(1, 4);
    cluster.at(1).hold_log = true;
    for id in 1..=5 {
        cluster.at(2).propose(id);
        cluster.deliver();
        assert_eq!(cluster.at(2).commands().len() as u64, id);
    }
}

#[test]
fn the_shortest_round_is_forgotten() {
    let (mut cluster, _) = measured(1, 4);
    cluster.at(1).step(Input::Time(Duration::from_millis(30_000)));
    cluster.at(1).propose(1);
    cluster.at(1).step(Input::Time(Duration::from_millis(30_004)));
    cluster.deliver();
    (2..=5).for_each(|id| cluster.at(1).propose(id));
    assert_eq!(rounds(&mut cluster), [1; 4]);
}

#[test]
fn many_proposals_end_the_wait_and_none_is_dropped() {
    let (mut cluster, _) = measured(1, 4);
    (1..=258).for_each(|id| cluster.at(1).propose(id));
    assert_eq!(rounds(&mut cluster), [1, 1, 256]);
    let last = 260 + member::limits::HELD_PROPOSALS_MAX as u64;
    (259..=last).for_each(|id| forward(&mut cluster, id));
    cluster.deliver();
    assert_eq!(cluster.at(1).commands().len() as u64, last);
}

#[test]
fn a_large_proposal_ends_the_wait() {
    let (mut cluster, _) = measured(1, 4);
    (1..=3).for_each(|id| cluster.at(1).propose(id));
    cluster.at(1).step(Input::Propose(Proposal { data: vec![0; 512 << 10].into(), ..proposal(4) }));
    assert_eq!(rounds(&mut cluster), [1, 1, 2]);
}

#[test]
fn a_burst_of_reads_waits_briefly_and_not_for_the_end_of_a_round() {
    let (mut cluster, now) = measured(20, 20);
    cluster.at(2).step(Input::Time(now));
    (1..=50).for_each(|id| cluster.at(2).read(id));
    assert_eq!(read_rounds(&mut cluster), 4);

    let deadline = now + Duration::from_micros(500);
    assert_eq!(cluster.at(2).core.deadline(), Some(deadline));
    cluster.at(2).step(Input::Time(deadline));
    assert_eq!((read_rounds(&mut cluster), cluster.at(2).core.deadline()), (5, None));

    cluster.deliver();
    assert_eq!(cluster.at(2).reads, (1..=50).collect::<Vec<_>>());
}

#[test]
fn the_read_rounds_in_flight_are_bounded() {
    let mut cluster = Cluster::with_leader(3);
    for id in 1..=40 {
        cluster.at(2).step(Input::Time(Duration::from_millis(4 * id)));
        cluster.at(2).read(id);
    }
    assert_eq!((read_rounds(&mut cluster), cluster.at(2).core.deadline()), (32, None));

    cluster.deliver();
    assert_eq!(cluster.at(2).reads.len(), 40);
}

#[test]
fn gathered_reads_delay_no_proposal() {
    let mut cluster = Cluster::with_leader(3);
    (1..=5).for_each(|id| cluster.at(1).read(id));
    cluster.at(1).propose(1);
    assert!(cluster.at(1).core.deadline().is_some());
    assert_eq!(rounds(&mut cluster), [1]);
}

#[test]
fn gathered_proposals_survive_a_transfer() {
    let (mut cluster, _) = measured(1, 4);
    (1..=5).for_each(|id| cluster.at(1).propose(id));
    forward(&mut cluster, 6);
    cluster.at(1).step(Input::Transfer(MemberId(2)));
    cluster.ticks(3);
    assert_eq!((cluster.at(1).core.status().leader, cluster.at(1).commands().len()), (MemberId(2), 5));
    assert_eq!(cluster.at(3).superseded, [6], "its member proposes it again");
}
