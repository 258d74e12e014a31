//! A member whose write-ahead log was released replaces a large damaged store, while a client writes.

use crate::memory::{self, MIB};
use std::time::{Duration, Instant};
use testkit::damage::{self, Log};
use testkit::{Cluster, put_request};

const VALUE_BYTES: usize = 256 << 10;

#[tokio::test(flavor = "multi_thread")]
async fn a_store_is_replaced_from_a_peer_in_bounded_memory() {
    let mut cluster = Cluster::start("scale-repair", 3, &["--quota-backend-bytes", "8000000000"]).await;
    cluster.make_leader(0).await;
    let (client, id) = (cluster.members[0].client(), cluster.id(2).await);
    let put = |key: usize, bytes| put_request(key.to_string(), vec![7; bytes]);
    let first = damage::segments(&cluster.members[2].data, Log::WriteAhead).remove(0);
    for key in 0..memory::number("MEGABYTES", 400) * 1_000_000 / VALUE_BYTES {
        client.put(put(key, VALUE_BYTES)).await.expect("a put");
    }
    testkit::until("the log is released", async || (!first.exists()).then_some(())).await;
    cluster.members[..2].iter().for_each(memory::reset_peak);

    // The scrub finds the damage, and the next start repairs it.
    let member = &mut cluster.members[2];
    member.crash();
    damage::flip_bit(&damage::segments(&member.data, Log::Revisions)[0], MIB);
    member.start();
    assert_eq!(member.ended().await.status.code(), Some(2));
    let log = member.log.rest().with_timeout(Duration::from_secs(600));
    member.start();
    let started = Instant::now();
    let mut slowest = Duration::ZERO;
    let write = async || {
        let sent = Instant::now();
        client.put(put(0, 100)).await.expect("a put");
        slowest = slowest.max(sent.elapsed());
        assert_eq!(member.describe_exit(), None);
    };
    log.repeat_until("the member is ready", |line| line.contains("notified init daemon"), write).await;
    println!("ready after {:.1?}; the slowest put took {slowest:.0?}", started.elapsed());
    member.logged("store-from-peer").await;
    cluster.members.iter().for_each(|member| memory::check(&member.name, memory::peak(member), 380 * MIB));
    assert_eq!(cluster.id(2).await, id);
    cluster.wait_until_consistent().await;
}
