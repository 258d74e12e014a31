//! Floods that reach the limits on request memory, and their effect on other connections.

use std::io::Read;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use fair::memory::Share;
use grpc::Limits;
use testkit::http2::{Call, Client, flagged, frame};
use tokio::time::{Instant, sleep};

use crate::service::{Server, gzip};

const MIB: usize = 1 << 20;
const QUEUE: &str = "/test.Echo/Queue";

static CALLS: Share = Share::new("calls", 160 * MIB, 1);
static UPLOADS: Share = Share::new("uploads", 96 * MIB, 1).with_reserve(4, MIB);

/// The tests have the same shares, so they run one at a time.
fn run<F: Future<Output = ()>>(test: impl FnOnce(Server) -> F) {
    static EXCLUSIVE: Mutex<()> = Mutex::new(());
    let _exclusive = EXCLUSIVE.lock();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let limits = Limits { calls: &CALLS, uploads: &UPLOADS, serves_http: true, ..Limits::default() };
    runtime.block_on(test(Server::new(limits)));
}

fn flood(client: &mut Client, path: &str, count: usize, body: Vec<u8>) -> Vec<Call> {
    let body = Bytes::from(body);
    let mut calls: Vec<_> = (0..count).map(|_| client.begin(path, &[("grpc-encoding", "gzip")])).collect();
    calls.iter_mut().for_each(|call| call.send.send_data(body.clone(), true).unwrap());
    calls
}

/// The number of further handlers that have begun when both ends are idle.
async fn begun(server: &mut Server) -> usize {
    sleep(Duration::from_secs(1)).await;
    std::iter::from_fn(|| server.hanging.try_recv().ok()).filter(|has_begun| *has_begun).count()
}

async fn check_bystander(server: &mut Server) {
    let mut client = Client::new(server.connect()).await;
    assert_eq!(client.call("/test.Echo/Unary", &[], frame(&vec![1; MIB])).await.body.len(), 5 + MIB);
    let _calls = flood(&mut client, QUEUE, 200, frame(b"small"));
    assert_eq!(begun(server).await, 200);
}

/// Sends more than the limit in messages of 1 MiB. None is refused.
async fn check_flood_waits(mut server: Server, body: Vec<u8>) {
    // With a small window, `h2` accepts only a few unread short frames.
    let mut client =
        Client::with(server.connect(), h2::client::Builder::new().initial_connection_window_size(10_000_000)).await;
    let mut stream = client.begin("/test.Echo/Bidi", &[]);
    stream.send.send_data(frame(&[0; 20_000]).into(), false).unwrap();
    assert_eq!(begun(&mut server).await, 1);
    let calls = flood(&mut client, QUEUE, 260, body);
    let held = begun(&mut server).await;
    assert!((64..=96).contains(&held), "{held} MiB");
    assert!(UPLOADS.scheduler().backlogs()[0].requests > 150);
    check_bystander(&mut server).await;

    // Short messages on the same connection do not wait.
    assert_eq!(client.call("/test.Echo/Unary", &[], frame(b"a")).await.body, frame(b"a"));
    stream.send.send_data(frame(&[0; 995]).repeat(50).into(), true).unwrap();
    assert_eq!(stream.answer().await.body.len(), 70_005);

    server.service.queue.close();
    for call in calls {
        assert_eq!(call.answer().await.body, frame(MIB.to_string().as_bytes()));
    }
}

#[test]
fn long_messages_wait_in_the_client() {
    run(|server| check_flood_waits(server, frame(&vec![0; MIB])));
}

#[test]
fn compressed_messages_wait_before_they_are_inflated_even_if_their_last_member_is_empty() {
    run(|server| check_flood_waits(server, flagged(1, &[gzip(vec![0; MIB]), gzip("")].concat())));
}

#[test]
fn long_compressed_messages_wait_only_once() {
    let mut stored = Vec::new();
    flate2::read::GzEncoder::new(&vec![0; MIB][..], flate2::Compression::none()).read_to_end(&mut stored).unwrap();
    run(|server| check_flood_waits(server, flagged(1, &stored)));
}

#[test]
fn inflated_messages_of_streams_count_and_wait_for_a_limited_time() {
    run(async |mut server| {
        let mut client = Client::with(server.connect(), h2::client::Builder::new().initial_window_size(0)).await;
        let mut calls = flood(&mut client, "/test.Echo/Bidi", 260, flagged(1, &gzip(vec![0; MIB])));
        assert_eq!(begun(&mut server).await, 260);
        let started = Instant::now();
        assert_eq!(calls.pop().unwrap().response.await.unwrap().headers()["grpc-status"], "8");
        assert!(started.elapsed() > Limits::default().stall_timeout / 2);
        check_bystander(&mut server).await;
    });
}

#[test]
fn clients_that_stop_sending_lose_their_grants_to_a_bystander_and_can_still_finish() {
    run(async |mut server| {
        let (message, mut stalled) = (Bytes::from(frame(&vec![0; MIB])), Vec::new());
        for _ in 0..120 {
            let mut call = Client::new(server.connect()).await.begin("/test.Echo/Unary", &[]);
            call.send.send_data(message.slice(..100), false).unwrap();
            stalled.push(call);
        }
        assert_eq!(begun(&mut server).await, 0);
        assert!(!UPLOADS.scheduler().backlogs().is_empty());
        let started = Instant::now();
        check_bystander(&mut server).await;
        assert!(started.elapsed() < Duration::from_secs(4));
        for mut call in stalled {
            call.send.send_data(message.slice(100..), true).unwrap();
            assert_eq!(call.answer().await.body.len(), message.len());
        }
    });
}

#[test]
fn slow_uploads_above_both_shares_all_finish() {
    run(async |server| {
        let (message, mut uploads) = (Bytes::from(frame(&vec![0; MIB])), tokio::task::JoinSet::new());
        for _ in 0..300 {
            let (mut call, mut rest) = (Client::new(server.connect()).await.begin(QUEUE, &[]), message.clone());
            uploads.spawn(async move {
                while !rest.is_empty() {
                    call.send.send_data(rest.split_to(rest.len().min(MIB / 10)), rest.is_empty()).unwrap();
                    sleep(Duration::from_millis(900)).await;
                }
                call.answer().await.body
            });
        }
        server.service.queue.close();
        for body in uploads.join_all().await {
            assert_eq!(body, frame(MIB.to_string().as_bytes()));
        }
    });
}

#[test]
fn connections_that_fill_the_limit_leave_a_reserve() {
    run(async |mut server| {
        let mut open = Vec::new();
        for count in [15_000, 2_000, 2_000] {
            let mut client = Client::new(server.connect()).await;
            open.push(flood(&mut client, QUEUE, count, frame(&[0; 16_000])));
            assert!(begun(&mut server).await < count);
        }
        check_bystander(&mut server).await;
    });
}

#[test]
fn the_plain_requests_of_a_connection_count_together_and_leave_a_reserve() {
    run(async |mut server| {
        let mut open = Vec::new();
        for expected in [224, 4, 3, 2] {
            let mut client = Client::new(server.connect()).await;
            let request = || http::Request::patch("http://localhost/").body(()).unwrap();
            open.extend((0..300).map(|_| client.send(request(), true)));
            assert_eq!(begun(&mut server).await, expected);
        }
    });
}
