//! A client may send data after its response, or faster than the handler reads. Neither closes its connection.

use std::time::Duration;

use bytes::Bytes;
use grpc::Limits;
use h2::Reason;
use testkit::http2::{Client, data, frame};
use testkit::http2_frames::{
    self, ACK, DATA, END_HEADERS, END_STREAM, Frame, GOAWAY, HEADERS, PING, RST_STREAM, SETTINGS, client_preface,
    frame as raw, grpc_head, literal,
};
use testkit::in_time;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use crate::service::{FLOOD_BYTES, Server};

const ALIVE: &[u8; 8] = b"alive?!?";
/// More than the reset streams that a connection remembers (1,024).
const CALLS: u32 = 1_200;

/// A number of failed or cancelled calls that etcd tolerates from one client.
const MANY: u32 = 5_000;

/// The next frame, which must not end the connection.
async fn next(reading: &mut ReadHalf<DuplexStream>) -> Frame {
    let frame = http2_frames::read(reading).await.expect("the connection is open");
    assert_ne!(frame.kind, GOAWAY, "{}", frame.payload.escape_ascii());
    frame
}

/// Starts a call with one message on each odd stream, and leaves all streams open.
fn begun(path: &str, calls: u32) -> Vec<u8> {
    let mut out = Vec::new();
    for call in 0..calls {
        out.extend(raw(HEADERS, END_HEADERS, 2 * call + 1, &grpc_head(path)));
        out.extend(raw(DATA, 0, 2 * call + 1, &frame(b"m")));
    }
    out
}

/// Completes the HTTP/2 handshake. A background task writes, so that the test can read concurrently.
async fn connected(stream: DuplexStream) -> (ReadHalf<DuplexStream>, UnboundedSender<Vec<u8>>) {
    let (mut reading, mut writing) = tokio::io::split(stream);
    let (sender, mut outgoing) = unbounded_channel::<Vec<u8>>();
    tokio::spawn(async move {
        while let Some(frames) = outgoing.recv().await {
            if writing.write_all(&frames).await.is_err() {
                // The reader sees the closed connection too.
                return;
            }
        }
    });
    sender.send(client_preface()).unwrap();
    while next(&mut reading).await.kind != SETTINGS {}
    sender.send(raw(SETTINGS, ACK, 0, &[])).unwrap();
    (reading, sender)
}

#[tokio::test(start_paused = true)]
async fn requests_may_end_after_their_responses() {
    let server = Server::new(Limits::default());
    let (mut reading, sender) = connected(server.connect()).await;
    sender.send(begun("/test.Echo/Unary", CALLS)).unwrap();
    let mut answered = 0;
    while answered < CALLS {
        let Frame { kind, flags, stream, .. } = next(&mut reading).await;
        assert_ne!(kind, RST_STREAM, "stream {stream} was reset before its request could finish");
        answered += u32::from(kind == HEADERS && flags & END_STREAM != 0);
    }
    let mut ends: Vec<u8> = (0..CALLS).flat_map(|call| raw(DATA, END_STREAM, 2 * call + 1, &[])).collect();
    ends.extend(raw(PING, 0, 0, ALIVE));
    sender.send(ends).unwrap();
    while next(&mut reading).await.kind != PING {}
}

/// Like a client that cancels hundreds of calls at once and keeps its watch.
#[tokio::test(start_paused = true)]
async fn rapid_resets_keep_the_connection_open() {
    let server = Server::new(Limits::default());
    let (mut reading, sender) = connected(server.connect()).await;
    let head = grpc_head("/test.Echo/Hang");
    let begun_and_reset = |call: u32| {
        [raw(HEADERS, END_HEADERS, 2 * call + 1, &head), raw(RST_STREAM, 0, 2 * call + 1, &[0, 0, 0, 8])].concat()
    };
    let mut frames: Vec<u8> = (0..MANY).flat_map(begun_and_reset).collect();
    frames.extend(raw(PING, 0, 0, ALIVE));
    sender.send(frames).unwrap();
    while next(&mut reading).await.kind != PING {}
}

/// Headers that HTTP/2 forbids reset their stream. Only a flood of them closes the connection.
#[tokio::test(start_paused = true)]
async fn requests_that_are_refused_end_the_connection_only_as_a_flood() {
    let server = Server::new(Limits::default());
    let (mut reading, sender) = connected(server.connect()).await;
    let head = [grpc_head("/test.Echo/Unary"), literal("connection", "close")].concat();
    let refused = |call: u32| raw(HEADERS, END_HEADERS | END_STREAM, 2 * call + 1, &head);
    let mut frames: Vec<u8> = (0..MANY).flat_map(refused).collect();
    frames.extend(raw(PING, 0, 0, ALIVE));
    sender.send(frames).unwrap();
    while next(&mut reading).await.kind != PING {}
    sender.send((MANY..60_000).flat_map(refused).collect()).unwrap();
    // The server closes while the client still writes, so its last frames may be lost.
    let _ended = in_time("the end of a flood", reading.read_to_end(&mut Vec::new())).await;
}

#[tokio::test(start_paused = true)]
async fn a_request_that_never_ends_is_reset() {
    let limits = Limits { linger_timeout: Duration::from_millis(20), ..Limits::default() };
    let server = Server::new(limits);
    let mut client = Client::new(server.connect()).await;
    let mut call = client.begin("/test.Echo/Unary", &[]);
    call.send.send_data(Bytes::from(frame(b"m")), false).unwrap();
    let mut body = call.body().await;
    assert_eq!(data(&mut body).await.expect("a response"), frame(b"m"));
    assert_eq!(in_time("trailers", body.trailers()).await.unwrap().expect("trailers")["grpc-status"], "0");
    let reason = in_time("the end of the request", std::future::poll_fn(|context| call.send.poll_reset(context))).await;
    assert_eq!(reason.unwrap(), Reason::NO_ERROR);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_keeps_sending_after_the_response_is_reset() {
    let server = Server::new(Limits { linger_timeout: Duration::from_secs(3600), ..Limits::default() });
    let mut client = Client::new(server.connect()).await;
    let mut call = client.begin("/test.Echo/Fail", &[]);
    call.send.send_data(Bytes::from(frame(b"m")), false).unwrap();
    drop(call.body().await);
    let more = Bytes::from(vec![0; 200_000]);
    call.send.send_data(more, false).unwrap();
    let reason = in_time("a reset", std::future::poll_fn(|context| call.send.poll_reset(context))).await;
    assert_eq!(reason.unwrap(), Reason::NO_ERROR);
    let answer = client.call("/test.Echo/Unary", &[], frame(b"another call")).await;
    assert_eq!(answer.body, frame(b"another call"));
}

#[tokio::test(start_paused = true)]
async fn many_small_messages_are_buffered_for_a_slow_handler() {
    let server = Server::new(Limits::default());
    let (mut reading, sender) = connected(server.connect()).await;
    // The Flood handler never reads. Fill the stream's window with the smallest messages that carry a lease id.
    let mut frames = begun("/test.Echo/Flood", 1);
    let small = raw(DATA, 0, 1, &frame(&[8, 1]));
    frames.extend(small.repeat(1024 * 1024 / 7 - 1));
    frames.extend(raw(PING, 0, 0, ALIVE));
    sender.send(frames).unwrap();
    let mut flooded = 0;
    loop {
        let kind = next(&mut reading).await.kind;
        flooded += usize::from(kind == DATA);
        if kind == PING {
            break;
        }
    }
    assert!(flooded * 1024 <= 65_535 + FLOOD_BYTES, "the client's window of 64 KiB, in frames: {flooded}");
}

/// The client acknowledges no ping, as if the acknowledgement were queued behind the request.
#[tokio::test(start_paused = true)]
async fn a_slow_request_outlasts_the_keepalive_timeout() {
    let time = Duration::from_secs(2);
    let server = Server::new(Limits { keepalive_interval: time, keepalive_timeout: time, ..Limits::default() });
    for (pause, has_pings) in [(time / 2, false), (time * 3 / 2, true)] {
        let (mut reading, sender) = connected(server.connect()).await;
        sender.send(raw(HEADERS, END_HEADERS, 1, &grpc_head("/test.Echo/Unary"))).unwrap();
        for piece in raw(DATA, END_STREAM, 1, &frame(&[7; 9_000])).chunks(1_000) {
            tokio::time::sleep(pause).await;
            sender.send(piece.to_vec()).expect("the connection is open");
        }
        let (sent, mut kinds) = (tokio::time::Instant::now(), Vec::new());
        while !kinds.contains(&DATA) {
            kinds.push(next(&mut reading).await.kind);
        }
        assert_eq!(kinds.contains(&PING), has_pings);
        in_time("the end of a silent connection", reading.read_to_end(&mut Vec::new())).await.unwrap();
        assert_eq!(sent.elapsed().as_secs(), 4);
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_slow_upload_gets_pings_for_the_keepalive_of_its_client() {
    let server = Server::new(Limits::default());
    for (pause, expected) in [(1, 0), (600, 5)] {
        let (mut reading, sender) = connected(server.connect()).await;
        sender.send(raw(HEADERS, END_HEADERS, 1, &grpc_head("/test.Echo/Unary"))).unwrap();
        for piece in frame(&[7; 100_000]).chunks(10_000) {
            tokio::time::sleep(Duration::from_millis(pause)).await;
            sender.send(raw(DATA, 0, 1, piece)).unwrap();
        }
        let mut kinds = Vec::new();
        while !kinds.contains(&DATA) {
            kinds.push(next(&mut reading).await.kind);
        }
        assert_eq!(kinds.iter().filter(|kind| **kind == PING).count(), expected);
    }
}
