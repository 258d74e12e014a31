//! Members with damaged files, while the intact copies are on the other side.

use super::*;
use rustix::io::Errno;
use rustix::process::Signal;
use std::path::Path;
use testkit::damage::Log;
use testkit::{http1, peer_port};

/// Only m1, m2 and m3 have the key `last` when all stop. m3 loses it, and starts beside the two that lag.
async fn lose_the_tail(title: &str, timeout: &str, harm: fn(&Path)) -> Five {
    let mut five = Five::start(title, &[&format!("--torn-tail-timeout={timeout}")]).await;
    five.wait_until_consistent().await;
    five.cut_off(&[3, 4]);
    let (data, store) = (five.members[2].data.clone(), five.directory.join("store"));
    five.members[2].pause();
    damage::copy(&data.join("member/store"), &store);
    five.members[2].signal(Signal::CONT);
    mark(&five.members[1], "last").await;
    five.members[2..].iter_mut().for_each(Member::crash);
    harm(&data);
    damage::copy(&store, &data.join("member/store"));
    // After a kill, they may not know that the write is committed.
    join_all(five.members[..2].iter_mut().map(Member::terminate)).await;

    five.cut_off(&[0, 1]);
    five.run(0..5);
    five
}

fn zero_a_sector(data: &Path) {
    damage::tear(data, "last".repeat(1000).as_bytes());
}

fn cut_the_log(data: &Path) {
    let (file, offset) = damage::find(data, Log::WriteAhead, b"lastlast");
    damage::cut(&file, offset);
}

async fn expect_salvage_to_report_a_loss(five: &mut Five) {
    five.members[2..].iter_mut().for_each(Member::crash);
    etcdutl(five, "salvage m3 m4 m5 --output salvaged.db").await.expect(1, &["the end of the write-ahead log"]);
    five.run(2..5);
}

#[tokio::test]
async fn a_majority_with_a_lost_tail_waits_for_the_intact_minority() {
    for harm in [zero_a_sector, cut_the_log] {
        let mut five = lose_the_tail("partitions-tail-kept", "1h", harm).await;
        refuse_writes(&five.members).await;
        expect_salvage_to_report_a_loss(&mut five).await;
        refuse_writes(&five.members[2..]).await;

        five.heal();
        for member in &five.members {
            mark(member, "later").await;
            assert!(has(member, "last").await);
        }
        five.wait_until_consistent().await;
    }
}

#[tokio::test]
async fn a_majority_that_stops_waiting_reports_the_loss_and_the_minority_keeps_the_write() {
    let mut five = lose_the_tail("partitions-tail-reported", "1s", zero_a_sector).await;
    let load = load_at(&five.members[4]).await;
    logged(&five.members[2..3], "acknowledged writes may be lost").await;

    five.heal();
    logged(&five.members, APART).await;
    refuse_writes(&five.members[..2]).await;
    expect_load(load, &five.members[2..]).await;
    for (number, member) in five.members.iter().enumerate() {
        assert_eq!(has(member, "last").await, number < 2);
    }
    five.crash_all();
    etcdutl(&five, "compare m1 m2 m3 m4 m5").await.expect(1, &["two histories", "up to revision 1."]);
}

/// Stops m1, and flips a bit of the value of `old` in one of its logs.
async fn flip(five: &mut Five, log: Log) {
    five.members[0].terminate().await;
    let (file, offset) = damage::find(&five.members[0].data, log, b"oldold");
    damage::flip_bit(&file, offset);
}

#[tokio::test]
async fn a_member_that_is_cut_off_refuses_a_foreign_store_and_repairs_its_own() {
    let mut five = Five::start("partitions-repairs", &REJOIN).await;
    mark(&five.members[0], "old").await;
    five.wait_until_consistent().await;
    let (id, before) = (five.id(0).await, roles(&five.members[0]).await);
    five.cut_off(&[0]);
    let load = load_at(&five.members[4]).await;

    // The store of another cluster stays in place, whether or not a leader could replace the member.
    let mut other = Cluster::start("partitions-other", 1, &[]).await;
    mark(&other.members[0], "foreign").await;
    other.members[0].terminate().await;
    five.members[0].terminate().await;
    let (store, own) = (five.members[0].data.join("member/store"), five.directory.join("own"));
    damage::copy(&store, &own);
    damage::copy(&other.members[0].data.join("member/store"), &store);
    for minority in [&[0][..], &[]] {
        five.cut_off(minority);
        five.run([0]);
        let member = &mut five.members[0];
        let stopped = member.ended().await;
        assert_eq!(stopped.status.code(), Some(1));
        assert!(stopped.tail(1).contains("different histories"), "{}", stopped.tail(1));
        damage::find(&member.data, Log::Revisions, b"foreignforeign");
    }
    damage::copy(&own, &store);

    // A store that gives EIO is rebuilt without a peer.
    five.cut_off(&[0]);
    let disk = five.members[0].slow_disk();
    disk.watch_reads();
    disk.fail_reads(&damage::segments(&five.members[0].data, Log::Revisions)[0], Errno::IO);
    five.run([0]);
    logged(&five.members[..1], "store-from-log").await;
    refuse_writes(&five.members[..1]).await;

    // The repaired log begins after the value, so only a peer has it after the second flip.
    flip(&mut five, Log::WriteAhead).await;
    five.run([0]);
    assert!(has(&five.members[0], "old").await);
    flip(&mut five, Log::Revisions).await;
    five.run([0]);
    logged(&five.members[..1], "will retry").await;
    for member in &five.members[1..] {
        let cluster_id = member.status().await.and_then(|status| status.header).expect("a header").cluster_id;
        let request = peer_port::request("GET /quorate/image", (cluster_id, id), &[("x-quorate-min-index", "1")], b"");
        assert_eq!(http1::ask(member.peer_port, request).await.status, 401);
    }

    // A peer without a quorum pushes its snapshot.
    five.cut_off(&[0, 1]);
    logged(&five.members[..1], "store-from-peer").await;
    refuse_writes(&five.members[..2]).await;
    assert!(has(&five.members[0], "old").await);

    five.heal();
    expect_load(load, &five.members).await;
    five.wait_until_consistent().await;
    assert_eq!((five.id(0).await, roles(&five.members[4]).await), (id, before));
}
