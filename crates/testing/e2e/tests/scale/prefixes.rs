//! Ten thousand watchers of idle prefixes, while other clients write as fast as they can.

use crate::memory::{self, MIB};
use crate::watchers::{WATCHERS_PER_STREAM, open_stream};
use proto::etcdserverpb::{PutRequest, WatchCreateRequest};
use quorate_client::{Client, WatchStream};
use std::time::Instant;
use testkit::{TIMEOUT, in_time, put_request};

const CONNECTIONS: usize = 4;
const STREAMS: usize = 100;
/// The number of keys, each of which is written repeatedly.
const KEYS: usize = 10_000;
const WRITERS: usize = 64;
const PUTS_PER_WRITER: usize = 400;
const VALUE_BYTES: usize = 512;
/// The memory limit for the writes: Hub's queue and Store's own data (docs/reference/limits.md).
const WRITING_BYTES: u64 = 64 * MIB;

fn prefix(name: String) -> WatchCreateRequest {
    let range_end = quorate_client::range::prefix_end(name.as_bytes());
    WatchCreateRequest { key: name.into(), range_end, ..WatchCreateRequest::default() }
}

fn put(number: usize) -> PutRequest {
    let key = format!("written/{:06}", number % KEYS);
    put_request(key, vec![b'v'; VALUE_BYTES])
}

async fn write(client: Client, writer: usize) {
    for number in 0..PUTS_PER_WRITER {
        client.put(put(writer * PUTS_PER_WRITER + number)).await.expect("a put");
    }
}

/// Checks that a watch of all written keys receives each revision once, in order.
async fn read_all(mut stream: WatchStream, first: i64, last: i64) {
    let mut next = first;
    while next <= last {
        let response =
            in_time("an event", stream.recv()).await.expect("the stream has no error").expect("the stream is open");
        assert!(!response.canceled, "{response:?}");
        for event in response.events {
            assert_eq!(event.kv.expect("an event has a key").mod_revision, next);
            next += 1;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_thousand_watchers_of_other_prefixes_do_not_block_writes() {
    let cluster = memory::start_single("scale-prefixes").await;
    let member = &cluster.members[0];
    let clients: Vec<Client> = (0..CONNECTIONS).map(|_| member.client()).collect();
    let mut opening = tokio::task::JoinSet::new();
    for stream in 0..STREAMS {
        // Half sort before the written keys and half after. All share a prefix with them.
        let side = if stream % 2 == 0 { "writtem" } else { "writtex" };
        let number = move |watch: usize| stream * WATCHERS_PER_STREAM + watch;
        let create = move |watch: usize| prefix(format!("{side}/{:06}/", number(watch)));
        opening.spawn(open_stream(clients[stream % CONNECTIONS].clone(), create));
    }
    let _quiet = opening.join_all().await;
    let witness = open_stream(member.client(), |watch| {
        if watch == 0 { prefix("written/".to_owned()) } else { prefix(format!("witness/{watch}/")) }
    });
    let witness = in_time("the witness", witness).await;
    let writer = &clients[0];
    let header = writer.status().await.expect("a status").header.expect("a header");
    let (first, last) = (header.revision + 1, header.revision + (WRITERS * PUTS_PER_WRITER) as i64);
    memory::reset_peak(member);
    let before = memory::resident(member);

    let begun = Instant::now();
    let reading = tokio::spawn(read_all(witness, first, last));
    let mut writing = tokio::task::JoinSet::new();
    for number in 0..WRITERS {
        writing.spawn(write(clients[number % CONNECTIONS].clone(), number));
    }
    tokio::time::timeout(4 * TIMEOUT, writing.join_all()).await.expect("the writes finish");
    println!("{} puts answered after {:?}", WRITERS * PUTS_PER_WRITER, begun.elapsed());
    memory::check("writing with 10,000 prefix watchers", memory::peak(member).saturating_sub(before), WRITING_BYTES);
    // A new watch gets its events too.
    let begun = Instant::now();
    let create = prefix("late/".to_owned());
    let mut late = in_time("a stream", writer.watch_stream(create)).await.expect("a stream");
    let created = in_time("a watch", late.recv()).await.expect("the stream has no error").expect("a response");
    assert!(created.created && created.header.expect("a header").revision == last);
    let put = put_request("late/1", "v");
    writer.put(put).await.expect("a put");
    let response =
        in_time("an event", late.recv()).await.expect("the stream has no error").expect("the stream is open");
    println!("a new watch got its first event after {:?}", begun.elapsed());
    assert_eq!(response.events.len(), 1);
    assert_eq!(response.events[0].kv.as_ref().expect("a key").mod_revision, last + 1);
    reading.await.expect("the watch receives every event once and in order");
}
