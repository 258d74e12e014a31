//! A leader retains compacted entries for peers that catch up.

use crate::cluster::*;
use raft::*;

const RETAIN_TICKS: u32 = 50;

fn led_by_one() -> Cluster {
    let mut cluster = Cluster::with(3, |config| {
        config.retain_ticks = RETAIN_TICKS;
        config.message_bytes_max = 64;
    });
    cluster.elect(1);
    cluster
}

/// Commits `count` entries, which the leader then compacts.
fn write_and_compact(cluster: &mut Cluster, count: usize) {
    for number in 0..count {
        cluster.propose(1, &number.to_string()).unwrap();
        cluster.settle();
    }
    cluster.compact(1, cluster.status(1).applied);
}

fn retained(cluster: &Cluster) -> u64 {
    cluster.status(1).first - 1 - cluster.members[&1].raft.retained_after()
}

fn snapshots(cluster: &Cluster) -> usize {
    cluster.transcript.iter().filter(|line| line.contains(" Snap ")).count()
}

/// Member 3 was down, and its snapshot is in flight. Returns the snapshot.
fn sending_snapshot() -> (Cluster, Message) {
    let mut cluster = led_by_one();
    cluster.isolate(3);
    cluster.run(config(1).election_ticks);
    write_and_compact(&mut cluster, 5);
    assert_eq!(retained(&cluster), 0, "a member that is down holds nothing");
    cluster.heal();
    cluster.tick();
    loop {
        if let Some(at) = cluster.network.iter().position(|message| message.kind == MessageKind::Snap) {
            let snapshot = cluster.network.remove(at).unwrap();
            return (cluster, snapshot);
        }
        cluster.deliver(0);
    }
}

fn expect_caught_up(cluster: &mut Cluster, snapshots_sent: usize) {
    cluster.run(3);
    assert_eq!(cluster.commands(3), cluster.commands(1));
    assert_eq!((snapshots(cluster), retained(cluster)), (snapshots_sent, 0));
}

#[test]
fn a_slow_snapshot_is_followed_by_entries() {
    let (mut cluster, snapshot) = sending_snapshot();
    for _ in 0..3 {
        write_and_compact(&mut cluster, 100);
        cluster.run(RETAIN_TICKS);
    }
    assert_eq!(retained(&cluster), 300);
    cluster.network.push_back(snapshot);
    cluster.on(1, |raft| raft.report_snapshot(MemberId(3), SnapshotOutcome::Delivered));
    expect_caught_up(&mut cluster, 1);
}

#[test]
fn a_restart_after_the_snapshot_needs_no_second_one() {
    let (mut cluster, snapshot) = sending_snapshot();
    write_and_compact(&mut cluster, 20);
    cluster.isolate(3);
    cluster.on(3, |raft| raft.step(snapshot)).unwrap();
    cluster.on(1, |raft| raft.report_snapshot(MemberId(3), SnapshotOutcome::Delivered));
    cluster.on(1, |raft| raft.report_unreachable(MemberId(3)));
    cluster.run(RETAIN_TICKS - 5);
    write_and_compact(&mut cluster, 20);
    cluster.heal();
    expect_caught_up(&mut cluster, 1);
}

#[test]
fn a_failed_snapshot_holds_nothing() {
    let (mut cluster, _) = sending_snapshot();
    write_and_compact(&mut cluster, 20);
    cluster.on(1, |raft| raft.report_snapshot(MemberId(3), SnapshotOutcome::Failed));
    cluster.on(1, Raft::tick);
    assert_eq!(retained(&cluster), 0);
    expect_caught_up(&mut cluster, 2);
}

#[test]
fn a_follower_that_responds_but_lags_needs_no_snapshot() {
    let mut cluster = led_by_one();
    cluster.member(3).hold_log = true;
    write_and_compact(&mut cluster, 700);
    cluster.run(RETAIN_TICKS - 5);
    assert_eq!(retained(&cluster), 700);
    cluster.member(3).hold_log = false;
    expect_caught_up(&mut cluster, 0);
}

#[test]
fn a_stalled_or_silent_follower_loses_its_hold() {
    for (is_silent, ticks) in [(false, RETAIN_TICKS), (true, config(1).election_ticks)] {
        let mut cluster = led_by_one();
        cluster.member(3).hold_log = true;
        if is_silent {
            cluster.isolate(3);
        }
        write_and_compact(&mut cluster, 20);
        cluster.run(ticks - 1);
        assert_eq!(retained(&cluster), 20);
        cluster.run(1);
        assert_eq!(retained(&cluster), 0);
    }
}

#[test]
fn entries_that_the_log_has_dropped_cause_a_snapshot() {
    let (mut cluster, snapshot) = sending_snapshot();
    write_and_compact(&mut cluster, 20);
    cluster.member(1).fails_fetches = true;
    cluster.network.push_back(snapshot);
    cluster.on(1, |raft| raft.report_snapshot(MemberId(3), SnapshotOutcome::Delivered));
    expect_caught_up(&mut cluster, 2);
}

#[test]
fn no_empty_probe_precedes_one_with_retained_entries() {
    let mut cluster = led_by_one();
    cluster.isolate(3);
    write_and_compact(&mut cluster, 20);
    cluster.on(1, |raft| raft.report_unreachable(MemberId(3)));
    cluster.heal();
    let response = message(MessageKind::HeartbeatResp, 3, 1, cluster.status(1).term.0);
    cluster.on(1, |raft| raft.step(response)).unwrap();
    let probes = cluster.network.iter().filter(|message| message.kind == MessageKind::App && message.to == MemberId(3));
    assert_eq!(probes.map(|probe| probe.entries.is_empty()).collect::<Vec<_>>(), [false]);
    expect_caught_up(&mut cluster, 0);
}

#[test]
fn a_broken_connection_releases_nothing() {
    let mut cluster = led_by_one();
    cluster.isolate(3);
    write_and_compact(&mut cluster, 20);
    cluster.on(1, |raft| raft.report_unreachable(MemberId(3)));
    cluster.run(1);
    assert_eq!(retained(&cluster), 20);
    cluster.heal();
    expect_caught_up(&mut cluster, 0);
}

/// Each round of linearizable reads causes a heartbeat, and each response to that a probe.
#[test]
fn a_long_entry_is_not_repeated_in_probes() {
    for is_compacted in [false, true] {
        let mut cluster = led_by_one();
        cluster.isolate(3);
        cluster.propose(1, &"long".repeat(10_000)).unwrap();
        cluster.settle();
        if is_compacted {
            write_and_compact(&mut cluster, 1);
        }
        cluster.on(1, |raft| raft.report_unreachable(MemberId(3)));
        cluster.heal();
        for _ in 0..5 {
            let response = message(MessageKind::HeartbeatResp, 3, 1, cluster.status(1).term.0);
            cluster.on(1, |raft| raft.step(response)).unwrap();
        }
        let probes =
            cluster.network.iter().filter(|message| message.kind == MessageKind::App && message.to == MemberId(3));
        assert_eq!(probes.map(|probe| probe.entries.len()).collect::<Vec<_>>(), [0; 5]);
        expect_caught_up(&mut cluster, 0);
    }
}
