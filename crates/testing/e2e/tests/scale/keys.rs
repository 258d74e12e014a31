//! Many keys under one prefix: read page by page, and all at once by clients that do not read the response.

use crate::memory::{self, MIB};
use crate::{bulk_load, full_range, slow};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::response_op::Response;
use proto::etcdserverpb::{RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse};
use quorate_client::Client;
use std::time::{Duration, Instant};
use testkit::http2::{Client as RawClient, Reader};
use testkit::{Member, get_request, in_time, put_request};

const KEYS: usize = 1_000_000;
const VALUE_BYTES: usize = 256;
const PAGE: usize = 500;
/// Keys of a long response, about 7 MB.
const ANSWER_KEYS: usize = 25_000;
/// The number of such responses that are requested and not read.
const UNREAD: usize = 300;
/// The number of txns with responses of that size.
const TXNS: usize = 80;
const CONNECTIONS: usize = 6;
/// Memory is measured once this many range responses have started. The budget allows a few more.
const BEGUN: usize = 240;
/// The same for txns.
const TXNS_BEGUN: usize = 6;
/// The flow-control window of each stream.
const WINDOW_BYTES: u32 = 65_535;
/// The budget of all long responses (docs/reference/limits.md), plus overhead for reading and the allocator.
const ANSWERS_BYTES: u64 = 128 * MIB + 96 * MIB;

const RANGE: &str = "/etcdserverpb.KV/Range";
const TXN: &str = "/etcdserverpb.KV/Txn";

fn key(number: usize) -> String {
    format!("many/{number:06}")
}

fn value(number: usize) -> Vec<u8> {
    let mut value = number.to_string().into_bytes();
    value.resize(VALUE_BYTES, b'.');
    value
}

fn all() -> RangeRequest {
    RangeRequest {
        key: "many/".into(),
        range_end: quorate_client::range::prefix_end(b"many/"),
        serializable: true,
        ..RangeRequest::default()
    }
}

async fn fill(client: &Client, keys: usize) {
    let filling = client.clone();
    bulk_load::in_parts(keys, move |part| {
        let client = filling.clone();
        async move {
            let put = |number| put_request(key(number), value(number));
            bulk_load::put_all(&client, part.map(put)).await;
        }
    })
    .await;
}

/// Checks each page, and that the pages contain every key once.
async fn read_pages(client: &Client, keys: usize) {
    let mut from = RangeRequest { limit: PAGE as i64, ..all() };
    let mut seen = 0;
    let mut times = Vec::new();
    loop {
        let asked = Instant::now();
        let page = client.range(from.clone()).await.expect("a page");
        times.push(asked.elapsed());
        for kv in &page.kvs {
            assert_eq!((&kv.key[..], &kv.value[..]), (key(seen).as_bytes(), &value(seen)[..]));
            seen += 1;
        }
        assert_eq!(page.count as usize, keys - seen + page.kvs.len(), "the count is of the whole range");
        assert_eq!(page.more, seen < keys);
        if !page.more {
            break;
        }
        assert_eq!(page.kvs.len(), PAGE);
        from.key = [&page.kvs[PAGE - 1].key[..], b"\0"].concat().into();
    }
    assert_eq!(seen, keys);
    let tenth = times.len().div_ceil(10);
    let mean = |times: &[Duration]| times.iter().sum::<Duration>() / tenth as u32;
    println!(
        "a page takes {:?} in the first tenth and {:?} in the last",
        mean(&times[..tenth]),
        mean(&times[times.len() - tenth..])
    );
}

/// Reads all keys in one response, within the shared budget for long responses.
async fn read_whole(member: &Member, keys: usize) {
    memory::reset_peak(member);
    let before = memory::resident(member);
    full_range::read(member, &all(), keys, |number, kv| {
        assert_eq!((&kv.key[..], &kv.value[..]), (key(number).as_bytes(), &value(number)[..]));
    })
    .await;
    check_peak(member, before, &format!("a range of {keys} keys"));
}

async fn connections(member: &Member) -> Vec<RawClient> {
    let mut connections = Vec::new();
    for _ in 0..CONNECTIONS {
        connections.push(slow::connect(member, WINDOW_BYTES).await);
    }
    connections
}

/// The member still serves requests while responses are unread.
async fn expect_responsive(client: &Client, keys: usize) {
    for number in [0, 7, keys - 1] {
        let short = get_request(key(number));
        assert_eq!(client.range(short).await.expect("a short range").kvs[0].value, value(number));
    }
    let put = put_request("beside", "");
    client.put(put).await.expect("a put");
}

fn check_peak(member: &Member, before: u64, what: &str) {
    memory::check(what, memory::peak(member).saturating_sub(before), ANSWERS_BYTES);
}

/// 300 responses of 2 GB in total, in key order or sorted by revision.
async fn leave_ranges_unread(member: &Member, client: &Client, keys: usize) {
    let unread_max = memory::number("UNREAD", UNREAD);
    let mut connections = connections(member).await;
    memory::reset_peak(member);
    let before = memory::resident(member);
    let (sender, mut begun) = tokio::sync::mpsc::unbounded_channel();
    let mut asking = tokio::task::JoinSet::new();
    for number in 0..unread_max {
        let is_sorted = number < 30 && number % 10 == 9;
        let part = RangeRequest { range_end: key(ANSWER_KEYS).into(), ..all() };
        let order = if is_sorted { RangeRequest { sort_order: 2, sort_target: 3, ..part } } else { part };
        let call = connections[number % CONNECTIONS].start(RANGE, &order);
        let sender = sender.clone();
        asking.spawn(async move {
            let head = call.response.await.expect("response headers");
            // The test may have dropped the receiver.
            let _ = sender.send((is_sorted, Reader::new(head.into_body())));
        });
    }
    drop(sender);
    let mut unread = Vec::new();
    while unread.len() < BEGUN.min(unread_max) {
        unread.push(in_time("the start of a response", begun.recv()).await.expect("another response starts"));
    }
    expect_responsive(client, keys).await;
    check_peak(member, before, &format!("{unread_max} unread ranges"));

    // A client that starts reading gets the complete response.
    for wanted in [false, true] {
        let at = unread.iter().position(|(is_sorted, _)| *is_sorted == wanted).expect("both kinds have begun");
        let (_, mut body) = unread.swap_remove(at);
        let whole: RangeResponse = body.next().await.expect("the response");
        assert_eq!((whole.count as usize, whole.more, whole.kvs.len()), (ANSWER_KEYS, false, ANSWER_KEYS));
        if wanted {
            assert!(whole.kvs.is_sorted_by(|left, right| left.mod_revision >= right.mod_revision), "the newest first");
            continue;
        }
        for (number, kv) in whole.kvs.iter().enumerate() {
            assert_eq!((&kv.key[..], &kv.value[..]), (key(number).as_bytes(), &value(number)[..]));
        }
    }
    // Queued requests start once others are cancelled.
    drop(unread);
    if unread_max > BEGUN {
        let (_, mut last) = in_time("a queued response", begun.recv()).await.expect("a queued response starts");
        let last: RangeResponse = last.next().await.expect("the response");
        assert_eq!(last.kvs.len(), ANSWER_KEYS);
    }
    check_peak(member, before, "reading some of them");
}

/// 80 responses of 560 MB in total, from writing and read-only txns. They use one connection, because unread responses
/// are cancelled when another one waits.
async fn leave_txns_unread(member: &Member, client: &Client, keys: usize) {
    let txns = memory::number("TXNS", TXNS);
    let mut connections = connections(member).await;
    memory::reset_peak(member);
    let before = memory::resident(member);
    let part = RangeRequest { range_end: key(ANSWER_KEYS).into(), serializable: false, ..all() };
    let range = RequestOp { request: Some(Request::RequestRange(part)) };
    let put = put_request("by txn", "");
    let put = RequestOp { request: Some(Request::RequestPut(put)) };
    let (sender, mut begun) = tokio::sync::mpsc::unbounded_channel();
    let mut asking = tokio::task::JoinSet::new();
    for number in 0..txns {
        let success = if number % 2 == 0 { vec![range.clone()] } else { vec![put.clone(), range.clone()] };
        let request = TxnRequest { success, ..TxnRequest::default() };
        let call = connections[0].start(TXN, &request);
        let sender = sender.clone();
        asking.spawn(async move {
            let head = call.response.await.expect("response headers");
            // The test may have dropped the receiver.
            let _ = sender.send(Reader::new(head.into_body()));
        });
    }
    let mut unread = Vec::new();
    while unread.len() < TXNS_BEGUN.min(txns) {
        unread.push(in_time("the start of a response", begun.recv()).await.expect("another response starts"));
    }
    expect_responsive(client, keys).await;
    check_peak(member, before, &format!("{txns} unread txns"));
    // Queued txns start as others are read.
    for _ in 0..txns.min(3 * TXNS_BEGUN) {
        let answer: TxnResponse = unread.remove(0).next().await.expect("the response");
        let Some(Response::ResponseRange(range)) = answer.responses.last().and_then(|op| op.response.clone()) else {
            panic!("the last operation is a range");
        };
        assert_eq!((answer.succeeded, range.kvs.len()), (true, ANSWER_KEYS));
        if unread.is_empty() {
            unread.push(in_time("the start of a response", begun.recv()).await.expect("another response starts"));
        }
    }
    drop((unread, begun, asking));

    if memory::program().1 {
        return;
    }
    // A writing txn whose response would exceed the limit is refused without any effect.
    let put = put_request("refused", "");
    let put = RequestOp { request: Some(Request::RequestPut(put)) };
    let whole = RequestOp { request: Some(Request::RequestRange(all())) };
    let too_much = vec![put, whole.clone(), whole.clone(), whole];
    let request = TxnRequest { success: too_much, ..TxnRequest::default() };
    let (code, message) = connections[0].start(TXN, &request).answer().await.grpc();
    assert_eq!(code, "8", "{message}");
    assert!(message.contains("for a txn, put or delete"), "{message}");
    let refused = client.range(get_request("refused")).await;
    assert_eq!(refused.expect("a range").count, 0, "nothing happened");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_keys_are_read_in_pages_and_at_once_within_the_budget() {
    let cluster = memory::start_single("scale-keys").await;
    let (member, client) = (&cluster.members[0], cluster.client());
    let keys = memory::number("KEYS", KEYS);
    let begun = Instant::now();
    fill(&client, keys).await;
    println!("{keys} keys were written after {:?}; resident: {} MiB", begun.elapsed(), memory::resident(member) / MIB);
    read_pages(&client, keys).await;
    read_whole(member, keys).await;
    leave_ranges_unread(member, &client, keys).await;
    leave_txns_unread(member, &client, keys).await;
}
