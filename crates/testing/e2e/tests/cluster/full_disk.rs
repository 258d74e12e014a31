//! With a full disk, a member reports the condition in its status, probes and log. It refuses writes, serves everything
//! else, and resumes when space is free. No acknowledged write is lost.

use crate::records::{all_records, mark};
use proto::etcdserverpb::{
    AlarmRequest, AlarmResponse, CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse,
    LeaseGrantRequest, LeaseGrantResponse, PutResponse, RangeRequest, RangeResponse, WatchCreateRequest,
};
use proto::methods::path;
use quorate_client::Client;
use serde_json::Value;
use std::time::{Duration, Instant};
use testkit::load::{self, Load};
use testkit::small_disk::SmallDisk;
use testkit::{Cluster, Member, get_request, grpc, http1, put_request};

/// Writes until the member reports a full disk. Earlier writes may time out with an unknown outcome.
async fn until_refused(client: &Client) {
    let client = client.clone().with_timeout(Some(Duration::from_secs(2)));
    testkit::until("writes are refused for lack of space", async || {
        match client.put(put_request("filling", [7; 2_000])).await {
            Err(error) if error.has_message(FULL) => Some(()),
            Err(error) if error.has_message("etcdserver: mvcc: database space exceeded") => {
                panic!("clients do not retry the quota error, although other members may have space")
            }
            _ => None,
        }
    })
    .await;
}

async fn until_accepted(client: &Client) {
    testkit::until("writes are accepted again", async || client.put(put_request("taken", [7; 2_000])).await.ok()).await;
}

const FULL: &str = "etcdserver: no space left on device: this member is waiting for free space in its data directory";

/// A linearizable read needs all committed entries applied. If the full disk prevents that, it fails with the reason.
/// Returns its duration.
async fn read_linearizable(member: &Member) -> Duration {
    let asked = Instant::now();
    let range = get_request("load/0/00000000");
    match grpc::unary::<_, RangeResponse>(&grpc::channel(member), path::RANGE, range).await {
        Ok(answer) => assert_eq!(answer.kvs.len(), 1),
        Err(status) => assert_eq!((status.code() as i32, status.message()), (14, FULL)),
    }
    asked.elapsed()
}

/// Writes are refused with the reason and a code that makes clients try another member. Returns the duration of five.
async fn expect_writes_refused(member: &Member) -> Duration {
    let channel = grpc::channel(member);
    let asked = Instant::now();
    let delete = DeleteRangeRequest { key: "load/0/00000000".into(), ..Default::default() };
    let refused = [
        grpc::unary::<_, PutResponse>(&channel, path::PUT, put_request("refused", [7; 2_000])).await.err(),
        grpc::unary::<_, LeaseGrantResponse>(&channel, path::LEASE_GRANT, LeaseGrantRequest { id: 0, ttl: 60 })
            .await
            .err(),
        grpc::unary::<_, DeleteRangeResponse>(&channel, path::DELETE_RANGE, delete).await.err(),
        grpc::unary::<_, CompactionResponse>(
            &channel,
            path::COMPACT,
            CompactionRequest { revision: 2, physical: false },
        )
        .await
        .err(),
        grpc::unary::<_, AlarmResponse>(&channel, path::ALARM, AlarmRequest::default()).await.err(),
    ];
    for status in refused {
        let status = status.expect("the request needs a write");
        assert_eq!((status.code() as i32, status.message()), (14, FULL));
    }
    // Each refusal is delayed by a second, to throttle retries.
    let took = asked.elapsed();
    assert!(took >= Duration::from_secs(5), "five refusals took {took:?}");
    took
}

async fn page(member: &Member, path: &str) -> (u16, String) {
    let answer = http1::get(member.client_port, path).await;
    (answer.status.as_u16(), answer.text())
}

/// The log records whose message starts with this text.
fn records(log: &str, message: &str) -> Vec<Value> {
    let records = all_records(log).into_iter();
    records.filter(|record| record["msg"].as_str().is_some_and(|output| output.starts_with(message))).collect()
}

/// Status, readiness and log report the full disk. Liveness probes pass, so that the member is not restarted.
async fn expect_full_disk_reported(member: &Member) {
    let status = member.status().await.expect("a status needs no space");
    assert_eq!(status.errors, [FULL]);
    assert_eq!(page(member, "/livez").await, (200, "ok\n".to_owned()));
    let (code, checks) = page(member, "/readyz?verbose").await;
    assert_eq!(code, 503);
    let lines: Vec<&str> = checks.lines().collect();
    assert!(lines.contains(&"[+]serializable_read ok"), "{checks}");
    assert!(lines.contains(&&*format!("[-]disk_space failed: {FULL}")), "{checks}");
    let kubelet = page(member, "/health?exclude=NOSPACE&serializable=true").await;
    assert_eq!(kubelet, (200, r#"{"health":"true","reason":""}"#.to_owned()));
    let health = page(member, "/health").await;
    let reads = (200, r#"{"health":"true","reason":""}"#.to_owned());
    let waits = (503, format!("{{\"health\":\"false\",\"reason\":\"RANGE ERROR:{FULL}\"}}\n"));
    assert!(health == reads || health == waits, "{health:?}");

    let message = "no space left on device: writes to the ";
    let last = testkit::until("the member logs it", async || records(&mark(member).await, message).pop()).await;
    let file = last["file"].as_str().expect("a file");
    assert!(file.starts_with(member.data.to_str().expect("UTF-8")), "{last}");
    assert_eq!(last["error"], "No space left on device (os error 28)");
    assert!(
        last["advice"].as_str().is_some_and(|advice| advice.starts_with("free up space on that file system")),
        "{last}"
    );
}

/// The error is cleared and the recovery is logged.
async fn expect_recovered(member: &Member) {
    testkit::until("it is ready", async || (page(member, "/readyz").await.0 == 200).then_some(())).await;
    assert!(member.status().await.expect("a status").errors.is_empty());
    // The record is logged after the member becomes ready.
    let (recovered, begun) = testkit::until("the recovery is logged", async || {
        let log = mark(member).await;
        let full = records(&log, "no space left on device: writes to the ");
        let recovered = records(&log, "disk space is available again; writes to the ");
        let begun = full.iter().filter(|record| record["waited"].is_null()).count();
        (recovered.len() >= begun).then_some((recovered, begun))
    })
    .await;
    assert_eq!(recovered.len(), begun, "one record for each blocked log: {recovered:?}");
    assert!(recovered.iter().all(|record| record["waited"].is_string()), "{recovered:?}");
}

const SIXTEEN_MIB: &str = "size=16m";

/// A cluster whose first member has a disk of its own.
async fn start(title: &str, count: u16, options: &str) -> (Cluster, SmallDisk) {
    let mut cluster = Cluster::plan(title, count, &["--snapshot-count", "100", "--snapshot-catchup-entries", "50"]);
    let disk = SmallDisk::mount(&cluster.members[0].data, options);
    disk.attach_to(&mut cluster.members[0]);
    cluster.start_all();
    cluster.leader().await;
    (cluster, disk)
}

#[cfg(feature = "all")]
mod privileged {
    use super::*;

    #[tokio::test]
    async fn a_single_member_refuses_writes_until_space_is_free() {
        let (mut cluster, disk) = start("full-alone", 1, SIXTEEN_MIB).await;
        let client = cluster.client();
        let load = Load::start(&cluster, "load", 4, &[0]);
        for _ in 0..2 {
            load.wait_for_writes(100).await;
            disk.fill();
            until_refused(&client).await;
            // Reads need no space.
            let range = RangeRequest { key: "load/0/00000000".into(), serializable: true, ..RangeRequest::default() };
            assert_eq!(client.range(range).await.expect("a read").count, 1);
            read_linearizable(&cluster.members[0]).await;
            expect_writes_refused(&cluster.members[0]).await;
            expect_full_disk_reported(&cluster.members[0]).await;
            disk.free();
            until_accepted(&client).await;
            load.wait_for_writes(100).await;
            expect_recovered(&cluster.members[0]).await;
        }
        let acknowledged = load.stop().await;
        load::expect_all(&client, "load", &acknowledged).await;
        assert_eq!(
            mark(&cluster.members[0]).await.matches("starting an etcd server").count(),
            1,
            "the member did not restart"
        );

        // Writes acknowledged before, during and after the full disk are durable.
        cluster.members[0].crash();
        cluster.members[0].start();
        cluster.leader().await;
        load::expect_all(&client, "load", &acknowledged).await;
    }

    #[tokio::test]
    async fn a_member_killed_on_a_full_disk_loses_nothing() {
        let (mut cluster, disk) = start("full-killed", 1, SIXTEEN_MIB).await;
        let client = cluster.client();
        for _ in 0..3 {
            let load = Load::start(&cluster, "load", 4, &[0]);
            load.wait_for_writes(50).await;
            disk.fill();
            until_refused(&client).await;
            cluster.members[0].crash();
            let acknowledged = load.stop().await;
            disk.free();
            cluster.members[0].start();
            cluster.leader().await;
            load::expect_all(&client, "load", &acknowledged).await;
            until_accepted(&client).await;
        }
    }

    /// The other members continue without the full one, which catches up under load once it has space.
    #[tokio::test]
    async fn one_full_disk_of_three_does_not_block_the_cluster() {
        let (mut cluster, disk) = start("full-one", 3, SIXTEEN_MIB).await;
        cluster.make_leader(1).await;
        let load = Load::start(&cluster, "load", 4, &[1, 2]);
        load.wait_for_writes(50).await;
        let resuming = cluster.members[0].client().with_resumed_watches();
        let mut watch = resuming.watch_stream(WatchCreateRequest::default()).await.expect("a watch");
        assert!(watch.recv().await.expect("a response").is_some_and(|response| response.created));
        disk.fill();
        until_refused(&cluster.members[0].client()).await;
        load.wait_for_writes(300).await;
        // The following checks take seconds, in which writes would outgrow the small disk.
        let acknowledged = load.stop().await;
        let ended = testkit::in_time("the watch ends", watch.recv()).await.expect_err("it would be silent");
        assert_eq!(ended.code(), Some(quorate_client::Code::Unavailable));
        read_linearizable(&cluster.members[0]).await;
        expect_writes_refused(&cluster.members[0]).await;
        expect_full_disk_reported(&cluster.members[0]).await;
        let load = Load::start(&cluster, "later", 4, &[1, 2]);
        load.wait_for_writes(300).await;
        disk.free();
        until_accepted(&cluster.members[0].client()).await;
        load::expect_all(&cluster.members[0].client(), "later", &load.so_far()).await;
        load.stop().await;
        cluster.wait_until_consistent().await;
        load::expect_all(&cluster.members[0].client(), "load", &acknowledged).await;
        let snapshots = cluster.members[0].terminate().await.log.matches("applied snapshot").count();
        assert!(snapshots <= 1, "{snapshots} snapshots were installed");
    }

    /// The error names the directory once and gives advice.
    #[tokio::test]
    async fn a_first_start_on_a_full_disk_reports_the_remedy() {
        let mut cluster = Cluster::plan("full-first", 1, &[]);
        let disk = SmallDisk::mount(&cluster.members[0].data, "size=64k");
        disk.fill();
        let member = &mut cluster.members[0];
        disk.attach_to(member);
        member.start();
        let stopped = member.ended().await;
        assert_eq!(stopped.status.code(), Some(1));
        let output = stopped.log;
        let last = output.lines().next_back().expect("a reason");
        let directory = member.data.display().to_string();
        assert!(
            last.starts_with(&format!("etcd: cannot use data directory {directory} (--data-dir): member")),
            "{last}"
        );
        assert!(last.contains(": No space left on device (os error 28); free up space on that file system"), "{last}");
        assert_eq!(last.matches(&directory).count(), 1, "{last}");
    }

    #[tokio::test]
    async fn a_log_that_could_not_be_preallocated_does_not_look_cut() {
        let mut cluster = Cluster::plan("full-not-cut", 1, &[]);
        let member = &mut cluster.members[0];
        let disk = SmallDisk::mount(&member.data, "size=80m");
        disk.attach_to(member);
        disk.fill_except(8 << 20);
        for _ in 0..2 {
            member.start();
            until_accepted(&member.client()).await;
            let log = mark(member).await;
            assert!(!log.contains("may be lost"), "{log}");
            member.crash();
            disk.fill_except(80 << 20);
        }
    }

    /// The disk has free space but no free inodes. Both logs try to create a segment after 64 MB.
    #[tokio::test]
    async fn without_free_inodes_the_logs_keep_their_current_segments() {
        const STORE: &str = "member/store";
        const LOG: &str = "member/log";
        let (mut cluster, disk) = start("full-files", 1, "size=600m,nr_inodes=100").await;
        let client = cluster.client();
        let big = |at: usize| put_request(format!("big/{at}"), vec![7; 1_000_000]);
        client.put(big(0)).await.expect("a healthy member");
        let files = (disk.segments(STORE), disk.segments(LOG));
        assert_eq!(files, (1, 1));
        disk.exhaust_inodes();
        for at in 1..75 {
            client.put(big(at)).await.expect("there is space for the write");
        }
        assert_eq!((disk.segments(STORE), disk.segments(LOG)), files, "no inode was free");
        disk.free_files();
        for at in 75..77 {
            client.put(big(at)).await.expect("a write");
        }
        testkit::until("both logs have another segment", async || {
            let more = disk.segments(STORE) > files.0 && disk.segments(LOG) > files.1;
            more.then_some(())
        })
        .await;
        assert_eq!(
            mark(&cluster.members[0]).await.matches("starting an etcd server").count(),
            1,
            "the member did not restart"
        );
        cluster.members[0].crash();
        cluster.members[0].start();
        cluster.leader().await;
        let all =
            RangeRequest { key: "big/".into(), range_end: "big0".into(), count_only: true, ..RangeRequest::default() };
        assert_eq!(client.range(all).await.expect("a read").count, 77);
    }
}

/// These tests also need a small disk.
#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn a_member_with_a_full_disk_responds_promptly() {
        for count in [1, 3] {
            let (cluster, disk) = start("full-prompt", count, SIXTEEN_MIB).await;
            let writable: &[usize] = if count == 1 { &[0] } else { &[1, 2] };
            cluster.make_leader(writable[0]).await;
            let load = Load::start(&cluster, "load", 4, writable);
            load.wait_for_writes(100).await;
            disk.fill();
            let member = &cluster.members[0];
            until_refused(&member.client()).await;
            testkit::assert_in_time("a linearizable read", read_linearizable(member).await, Duration::from_secs(3));
            testkit::assert_in_time("five refusals", expect_writes_refused(member).await, Duration::from_secs(9));
            load.stop().await;
        }
    }
}
