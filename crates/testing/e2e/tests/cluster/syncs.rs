//! With default flags, a write is acknowledged only after a quorum has synced its write-ahead log.
//!
//! Syncs are delayed, so no write may take less than the delay. A busy machine cannot violate this lower bound.

use std::time::{Duration, Instant};
use testkit::{Cluster, Member, Ports, SlowDisk, put_request, until};

const DELAY: Duration = Duration::from_millis(100);
/// The log has separate paths for short and long entries.
const VALUE_BYTES: [usize; 3] = [1, 1, 128 << 10];

/// Starts members that have only these flags, besides their names, directories and URLs.
async fn start(count: usize, flags: &[&str]) -> (Cluster, Vec<SlowDisk>) {
    let (directory, ports) = (testkit::new_directory("syncs"), Ports::reserve());
    let mut members = Member::initial_members(vec![testkit::our_program(); count], &directory, &ports, None);
    let disks = members.iter_mut().map(Member::slow_disk).collect();
    members.iter_mut().for_each(|member| member.flags(flags));
    let mut cluster = Cluster { directory, members, ports };
    cluster.start_all();
    cluster.leader().await;
    (cluster, disks)
}

/// Writes through each member while the logs of the `slow` members sync late. Returns the lowest latency.
async fn fastest_write(cluster: &Cluster, disks: &[SlowDisk], slow: &[usize]) -> Duration {
    for &number in slow {
        disks[number].delay_syncs(&cluster.members[number].data.join("member/log"), DELAY);
    }
    let mut fastest = Duration::MAX;
    for client in cluster.members.iter().map(Member::client) {
        for size in VALUE_BYTES {
            let write = async || {
                let begun = Instant::now();
                client.put(put_request("key", vec![b'x'; size])).await.ok().map(|_| begun.elapsed())
            };
            fastest = fastest.min(until("a write is acknowledged", write).await);
        }
    }
    disks.iter().for_each(SlowDisk::release);
    fastest
}

#[tokio::test]
async fn a_single_member_syncs_before_it_acknowledges() {
    let (cluster, disks) = start(1, &[]).await;
    let took = fastest_write(&cluster, &disks, &[0]).await;
    assert!(took >= DELAY, "a write was acknowledged after {took:?}, before its sync");
}

#[tokio::test]
async fn a_quorum_syncs_before_a_member_acknowledges() {
    let (cluster, disks) = start(3, &[]).await;
    for fast in 0..3 {
        let took = fastest_write(&cluster, &disks, &cluster.others(fast)).await;
        assert!(took >= DELAY, "a write was acknowledged after {took:?}, when only member {fast} could have synced");
    }
}

#[tokio::test]
async fn members_that_do_not_sync_are_detected() {
    for (count, slow) in [(1, &[0][..]), (3, &[0, 1])] {
        let (cluster, disks) = start(count, &["--unsafe-no-fsync"]).await;
        let detect = async || (fastest_write(&cluster, &disks, slow).await < DELAY).then_some(());
        until("a write takes less than a sync", detect).await;
    }
}

#[tokio::test]
async fn a_write_waits_for_a_disk_that_hangs() {
    let (cluster, disks) = start(1, &[]).await;
    let client = cluster.client();
    disks[0].hang(&cluster.members[0].data);
    let write = tokio::spawn(async move { client.put(put_request("key", vec![b'x'; 1])).await });
    until("a call is blocked", async || (disks[0].affected_calls() > 0).then_some(())).await;
    assert!(!write.is_finished());
    disks[0].release();
    write.await.expect("the task does not panic").expect("the write succeeds");
}
