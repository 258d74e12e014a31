//! Watchers that never read, among others that do. The test runs in lockstep, so blocking any client would stall it.

use crate::memory::{self, MIB};
use crate::slow;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use testkit::http2::{Client as RawClient, Reader, frame};
use testkit::{in_time, put_request};

/// The number of unread streams.
const UNREAD: usize = 200;
/// Their flow-control window, which is smaller than one event.
const WINDOW_BYTES: u32 = 500;
const PUTS: i64 = 300;
const VALUE_BYTES: usize = 4 << 10;
/// The memory limit. The undelivered events total 240 MB.
const HELD_BYTES: u64 = 64 * MIB;

/// A stream of one watch that has been created.
async fn watch(connection: &mut RawClient) -> (Reader, h2::SendStream<bytes::Bytes>) {
    let create = WatchCreateRequest { key: "watched".into(), ..WatchCreateRequest::default() };
    let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut call = connection.begin("/etcdserverpb.Watch/Watch", &[]);
    let message = frame(&prost::Message::encode_to_vec(&create));
    call.send.send_data(message.into(), false).expect("the connection is open");
    let mut reader = Reader::new(call.body().await);
    assert!(reader.next::<WatchResponse>().await.expect("a response").created);
    (reader, call.send)
}

async fn expect_event(reader: &mut Reader, revision: i64) {
    let response: WatchResponse = reader.next().await.expect("the stream is open");
    let revisions: Vec<i64> =
        response.events.iter().map(|event| event.kv.as_ref().expect("a key").mod_revision).collect();
    assert_eq!(revisions, [revision]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unread_watches_do_not_block_other_clients() {
    let cluster = memory::start_single("scale-unread").await;
    let member = &cluster.members[0];
    let mut narrow = slow::connect(member, WINDOW_BYTES).await;
    let mut unread = Vec::new();
    for _ in 0..UNREAD {
        unread.push(watch(&mut narrow).await);
    }
    // The readers and the writer each have their own connection.
    let mut wide = [slow::connect(member, 1 << 20).await, slow::connect(member, 1 << 20).await];
    let mut readers = Vec::new();
    for connection in &mut wide {
        readers.push(watch(connection).await);
    }
    let writer = member.client();
    memory::reset_peak(member);
    let before = memory::resident(member);
    let mut first = 0;
    for number in 0..PUTS {
        // Each put is acknowledged and delivered to all readers before the next, so none can catch up later.
        let put = put_request("watched", vec![b'v'; VALUE_BYTES]);
        let answer = in_time("a writer's answer", writer.put(put)).await.expect("a put");
        let revision = answer.header.expect("a header").revision;
        if number == 0 {
            first = revision;
        }
        assert_eq!(revision, first + number);
        for (reader, _) in &mut readers {
            expect_event(reader, revision).await;
        }
    }
    memory::check("delivery with unread streams", memory::peak(member).saturating_sub(before), HELD_BYTES);

    // The unread streams have not received a complete event yet. Once read, they deliver all events.
    for (reader, _) in unread.iter_mut().take(3) {
        let mut next = first;
        while next < first + PUTS {
            let response: WatchResponse = reader.next().await.expect("the stream is open");
            assert!(!response.canceled, "{response:?}");
            for event in response.events {
                assert_eq!(event.kv.expect("a key").mod_revision, next);
                next += 1;
            }
        }
    }
}
