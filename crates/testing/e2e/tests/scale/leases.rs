//! Many leases that expire in the same second.

use crate::memory::MIB;
use crate::{bulk_load, memory};
use proto::etcdserverpb::{LeaseGrantRequest, PutRequest, RangeRequest, WatchCreateRequest};
use proto::mvccpb::event::EventType;
use quorate_client::Client;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};
use testkit::{get_request, in_time, put_request};

const LEASES: usize = 100_000;
/// The memory limit for all leases, with one key each (docs/reference/limits.md).
const LEASES_BYTES: u64 = 128 * MIB;
/// Seconds from the first grant until all expire, if granting takes no longer than that.
const EXPIRY_SECONDS: u64 = 30;
/// The shortest TTL that is granted.
const TTL_MIN: u64 = 3;

fn key(number: usize) -> String {
    format!("leased/{number:06}")
}

/// Counts the leased keys.
async fn count(client: &Client) -> i64 {
    let range = RangeRequest {
        key: "leased/".into(),
        range_end: quorate_client::range::prefix_end(b"leased/"),
        count_only: true,
        ..RangeRequest::default()
    };
    client.range(range).await.expect("a count").count
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_leases_expire_in_the_same_second() {
    let cluster = memory::start_single("scale-leases").await;
    let leases = memory::number("LEASES", LEASES);
    memory::reset_peak(&cluster.members[0]);
    let idle = memory::resident(&cluster.members[0]);
    let client = cluster.client();
    let watch = WatchCreateRequest {
        key: "leased/".into(),
        range_end: quorate_client::range::prefix_end(b"leased/"),
        filters: vec![0],
        ..WatchCreateRequest::default()
    };
    let mut watching = client.watch_stream(watch).await.expect("a stream");
    assert!(in_time("a watch", watching.recv()).await.expect("the watch succeeds").expect("a response").created);

    let begun = Instant::now();
    // The earliest time at which each may expire, in milliseconds since `begun`.
    let promised: Arc<Vec<AtomicU32>> = Arc::new((0..leases).map(|_| AtomicU32::new(0)).collect());
    let (granting, promises) = (client.clone(), promised.clone());
    bulk_load::in_parts(leases, move |part| {
        let (client, promised) = (granting.clone(), promises.clone());
        async move {
            let mut grants = tokio::task::JoinSet::new();
            for number in part.clone() {
                let client = client.clone();
                let ttl = EXPIRY_SECONDS.saturating_sub(begun.elapsed().as_secs()).max(TTL_MIN);
                let promise = begun.elapsed() + Duration::from_secs(ttl);
                promised[number].store(promise.as_millis() as u32, Ordering::Relaxed);
                grants.spawn(async move {
                    let request = LeaseGrantRequest { id: number as i64 + 1, ttl: ttl as i64 };
                    client.lease_grant(request).await.expect("a lease");
                });
            }
            grants.join_all().await;
            let puts = part.map(|number| PutRequest {
                key: key(number).into(),
                lease: number as i64 + 1,
                ..PutRequest::default()
            });
            bulk_load::put_all(&client, puts).await;
        }
    })
    .await;

    println!("{leases} leases with a key each were granted after {:?}", begun.elapsed());
    // Another client writes and reads while they expire.
    let ended = Arc::new(AtomicBool::new(false));
    let (worker, is_over) = (client.clone(), ended.clone());
    let working = tokio::spawn(async move {
        let mut answered = 0;
        while !is_over.load(Ordering::Relaxed) {
            let put = put_request("beside", "");
            let revision = worker.put(put).await.expect("a concurrent put").header.expect("a header").revision;
            let range = get_request("beside");
            let read = worker.range(range).await.expect("a concurrent read");
            assert!(read.kvs[0].mod_revision >= revision, "it is linearizable");
            answered += 1;
        }
        answered
    });
    let mut gone = vec![false; leases];
    let mut first_end = None;
    let mut last_end = Duration::ZERO;
    let mut left = leases;
    while left > 0 {
        let response = in_time("the end of a lease", watching.recv())
            .await
            .expect("the watch succeeds")
            .expect("the stream is open");
        let now = begun.elapsed();
        assert!(!response.events.is_empty(), "{response:?}");
        for event in response.events {
            assert_eq!(event.r#type, EventType::Delete as i32);
            let key = event.kv.expect("an event has a key").key;
            let number: usize = std::str::from_utf8(&key[7..]).expect("a number").parse().expect("a number");
            let promise = u128::from(promised[number].load(Ordering::Relaxed));
            assert!(now.as_millis() >= promise, "lease {number} expired {} ms early", promise - now.as_millis());
            assert!(!std::mem::replace(&mut gone[number], true), "key {number} was deleted twice");
            left -= 1;
            first_end.get_or_insert(now);
            last_end = now;
        }
    }
    ended.store(true, Ordering::Relaxed);
    let answered = working.await.expect("all concurrent requests succeed");
    assert_eq!(count(&client).await, 0, "all keys are gone");
    assert_eq!(client.lease_list().await.expect("a list").leases.len(), 0, "all leases are gone");
    assert!(answered > 10, "the member kept serving");
    println!("the first key expired after {first_end:?}, the last after {last_end:?}");
    memory::check(&format!("{leases} leases"), memory::peak(&cluster.members[0]).saturating_sub(idle), LEASES_BYTES);
}
