//! Malformed HTTP/2, and floods of valid frames. They may close their connection, but must not affect the member or
//! other connections.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use proto::methods::path;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::OwnedReadHalf;
use tokio::time::timeout;

use super::background::BackgroundClient;
use super::member::{start, state};
use crate::single::Single;
use testkit::TIMEOUT;
use testkit::http2_frames::{
    ACK, CONTINUATION, DATA, END_HEADERS, END_STREAM, GOAWAY, HEADERS, PADDED, PING, PREFACE, PRIORITY, PUSH_PROMISE,
    RST_STREAM, SETTINGS, WINDOW_UPDATE, client_preface, frame, grpc_head, literal, read, window,
};

/// The payload of the ping that probes the connection.
const ALIVE: &[u8] = b"alive?!?";
/// The number of frames in a flood.
const FLOOD: usize = 20_000;

/// The headers of a range request.
fn head() -> Vec<u8> {
    grpc_head(path::RANGE)
}

fn without(name: &str) -> Vec<u8> {
    let whole = head();
    let at = whole.windows(name.len()).position(|window| window == name.as_bytes()).expect("it exists") - 2;
    let value = at + 2 + name.len();
    let end = value + 1 + usize::from(whole[value]);
    [&whole[..at], &whole[end..]].concat()
}

/// The effect on a connection.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Outcome {
    /// The member closes it, though the client's side stays open.
    Closed,
    /// The member acknowledges a ping that follows the input.
    StaysOpen,
}

use Outcome::{Closed, StaysOpen};

/// Inputs that follow the preface and the settings. Connection errors and expensive floods close the connection. Stream
/// errors end only the stream (RFC 9113, section 5.4).
fn invalid_inputs() -> Vec<(Outcome, &'static str, Vec<u8>)> {
    let open = |stream| frame(HEADERS, END_HEADERS, stream, &head());
    let with = |fields: Vec<u8>| frame(HEADERS, END_HEADERS | END_STREAM, 1, &[head(), fields].concat());
    let setting = |id: u16, value: u32| [&id.to_be_bytes()[..], &value.to_be_bytes()[..]].concat();
    let twice = |one: Vec<u8>, other: Vec<u8>| [one, other].concat();
    let mut rapid = Vec::new();
    let mut settled = Vec::new();
    for number in 0..FLOOD as u32 {
        rapid.extend(frame(HEADERS, END_HEADERS | END_STREAM, 2 * number + 1, &head()));
        rapid.extend(frame(RST_STREAM, 0, 2 * number + 1, &8_u32.to_be_bytes()));
        settled.extend(frame(SETTINGS, 0, 0, &setting(4, 65_535 + number)));
    }
    let continued = frame(CONTINUATION, 0, 1, &literal("x", "y").repeat(1000)).repeat(2000);
    vec![
        (Closed, "garbage bytes", vec![0xff; 4096]),
        (Closed, "zeros", vec![0; 4096]),
        (Closed, "HTTP/1 after the preface", b"GET / HTTP/1.1\r\nHost: x\r\n\r\n".repeat(100)),
        (Closed, "an oversized frame", frame(DATA, 0, 1, &vec![0; 1 << 20])),
        (StaysOpen, "a frame of an unknown kind", frame(0xbe, 0xff, 1, b"whatever")),
        (Closed, "a head on stream 0", frame(HEADERS, END_HEADERS, 0, &head())),
        (Closed, "a head on an even stream", open(2)),
        (Closed, "streams that count down", twice(open(5), open(3))),
        (StaysOpen, "a stream twice", twice(with(Vec::new()), open(1))),
        (Closed, "data without a head", frame(DATA, 0, 1, b"x")),
        (Closed, "data on stream 0", frame(DATA, 0, 0, b"x")),
        (StaysOpen, "data after the end", twice(with(Vec::new()), frame(DATA, 0, 1, b"x"))),
        (Closed, "more padding than frame", frame(HEADERS, END_HEADERS | PADDED, 1, &[255, 0, 0])),
        (Closed, "a field that no table has", frame(HEADERS, END_HEADERS, 1, &[0xff, 0xff, 0xff, 0xff, 0x7f])),
        (Closed, "a field cut off", frame(HEADERS, END_HEADERS, 1, &[0, 100, b'x'])),
        (Closed, "a table of 4 GiB", frame(HEADERS, END_HEADERS, 1, &[0x3f, 0xff, 0xff, 0xff, 0xff, 0x0f])),
        (StaysOpen, "no path", frame(HEADERS, END_HEADERS | END_STREAM, 1, &without(":path"))),
        (StaysOpen, "no method", frame(HEADERS, END_HEADERS | END_STREAM, 1, &without(":method"))),
        (StaysOpen, "no scheme", frame(HEADERS, END_HEADERS | END_STREAM, 1, &without(":scheme"))),
        (StaysOpen, "no field at all", frame(HEADERS, END_HEADERS | END_STREAM, 1, &[])),
        (StaysOpen, "a pseudo field after others", with(literal(":path", "/again"))),
        (
            StaysOpen,
            "an unknown pseudo field",
            frame(HEADERS, END_HEADERS, 1, &[literal(":who", "me"), head()].concat()),
        ),
        (StaysOpen, "a name in capitals", with(literal("Upper", "x"))),
        (StaysOpen, "a name with a line feed", with(literal("a\nb", "x"))),
        (StaysOpen, "a value with a zero", with(literal("a", "x\0y"))),
        (StaysOpen, "a field of the connection", with(literal("connection", "close"))),
        (StaysOpen, "te that is not trailers", with(literal("te", "gzip"))),
        (StaysOpen, "a wrong content length", with(literal("content-length", "99999999999"))),
        (StaysOpen, "an invalid content length", with(literal("content-length", "-1"))),
        (StaysOpen, "two thousand fields", with(literal("x", "y").repeat(2_000))),
        (Closed, "interrupted headers", twice(frame(HEADERS, 0, 1, &head()), open(3))),
        (Closed, "endless headers", twice(frame(HEADERS, 0, 1, &head()), continued)),
        (Closed, "a continuation without headers", frame(CONTINUATION, END_HEADERS, 1, &head())),
        (Closed, "settings of half a setting", frame(SETTINGS, 0, 0, &[0, 1, 2])),
        (Closed, "settings of a stream", frame(SETTINGS, 0, 1, &setting(3, 1))),
        (Closed, "a settings ack with a payload", frame(SETTINGS, 1, 0, &setting(3, 1))),
        (Closed, "an oversized initial window", frame(SETTINGS, 0, 0, &setting(4, u32::MAX))),
        (Closed, "a maximum frame size of 0", frame(SETTINGS, 0, 0, &setting(5, 0))),
        (Closed, "push neither on nor off", frame(SETTINGS, 0, 0, &setting(2, 7))),
        (Closed, "a window update of 0", window(0, 0)),
        (Closed, "a window overflow", twice(window(0, 0x7fff_ffff), window(0, 0x7fff_ffff))),
        (Closed, "a window update for an idle stream", window(9, 10)),
        (Closed, "half a window", frame(WINDOW_UPDATE, 0, 0, &[0, 1])),
        (Closed, "half a ping", frame(PING, 0, 0, &[1, 2, 3])),
        (Closed, "the ping of a stream", frame(PING, 0, 1, &[0; 8])),
        (StaysOpen, "an unsolicited ping ack", frame(PING, 1, 0, &[9; 8])),
        (Closed, "a push promise", frame(PUSH_PROMISE, END_HEADERS, 1, &[&[0, 0, 0, 2], &head()[..]].concat())),
        (Closed, "a reset of an idle stream", frame(RST_STREAM, 0, 7, &[0; 4])),
        (Closed, "a reset of the connection", frame(RST_STREAM, 0, 0, &[0; 4])),
        (StaysOpen, "a stream that depends on itself", frame(PRIORITY, 0, 1, &[0, 0, 0, 1, 5])),
        (StaysOpen, "a call after GOAWAY", twice(frame(GOAWAY, 0, 0, &[0; 8]), open(1))),
        (Closed, "half a GOAWAY", frame(GOAWAY, 0, 0, &[0; 3])),
        (
            StaysOpen,
            "a call whose response is not read",
            twice(frame(SETTINGS, 0, 0, &setting(4, 0)), with(Vec::new())),
        ),
        (StaysOpen, "rapid resets", rapid),
        (StaysOpen, "a settings flood", settled),
        (StaysOpen, "a ping flood", frame(PING, 0, 0, &[1; 8]).repeat(FLOOD)),
        (Closed, "a flood of empty data frames", twice(open(1), frame(DATA, 0, 1, b"").repeat(FLOOD))),
        (StaysOpen, "a window update flood", twice(open(1), window(1, 1).repeat(FLOOD))),
        (StaysOpen, "a priority flood", frame(PRIORITY, 0, 3, &[0, 0, 0, 0, 5]).repeat(FLOOD)),
    ]
}

/// Sends the bytes, followed by a ping. The client's side stays open until the outcome is known, so only the member can
/// close the connection.
async fn send_and_probe(server: &Single, title: &str, bytes: &[u8]) -> Outcome {
    let (mut reader, mut writer) = server.connect().await.into_split();
    let sent = async {
        // The member may hang up in the middle.
        let _sent = writer.write_all(bytes).await;
        let _asked = writer.write_all(&frame(PING, 0, 0, ALIVE)).await;
        writer
    };
    let received = async {
        while let Ok(frame) = read(&mut reader).await {
            if (frame.kind, frame.flags & ACK, &frame.payload[..]) == (PING, ACK, ALIVE) {
                return StaysOpen;
            }
        }
        Closed
    };
    let known = timeout(TIMEOUT, async { tokio::join!(sent, received) }).await;
    let (writer, outcome) =
        known.unwrap_or_else(|_| panic!("{title}: the member neither responds nor closes the connection"));
    drop(writer);
    ends(title, reader).await;
    outcome
}

/// Waits until the member closes the connection. Returns the remaining bytes.
async fn ends(title: &str, mut reader: OwnedReadHalf) -> Vec<u8> {
    let mut rest = Vec::new();
    let ended = timeout(TIMEOUT, reader.read_to_end(&mut rest)).await;
    // A reset counts as closed.
    let _how = ended.unwrap_or_else(|_| panic!("{title}: the connection was not closed"));
    rest
}

#[tokio::test]
async fn malformed_http2() {
    let server = start(testkit::our_program()).await;
    let background = BackgroundClient::start(&server).await;
    let mut before = server.grpc().await;
    let held = state(&mut before, true).await;
    let mut wrong = Vec::new();
    for (expected, title, bytes) in invalid_inputs() {
        for settings in [frame(SETTINGS, 0, 0, &[]), Vec::new()] {
            let outcome = send_and_probe(&server, title, &[PREFACE, &settings, &bytes].concat()).await;
            if outcome != expected {
                wrong.push(format!("{title}, after {} bytes of settings: {outcome:?}", settings.len()));
            }
        }
        background.wait_for_round().await;
        // New clients are still served.
        let mut client = server.grpc().await;
        let answer = client.call(path::STATUS, &[], vec![0; 5]).await;
        assert_eq!(answer.grpc().0, "0", "after {title}");
    }
    assert!(wrong.is_empty(), "{} connections failed:\n{}", wrong.len(), wrong.join("\n"));
    // After incomplete input, the member closes the connection when the client does.
    let half = frame(HEADERS, END_HEADERS, 1, &head())[..20].to_vec();
    for sent in [PREFACE[..10].to_vec(), [PREFACE, &frame(SETTINGS, 0, 0, &[]), &half].concat()] {
        send_and_close(&server, "incomplete input", &sent).await;
    }
    assert_eq!(state(&mut before, true).await, held);
    background.end().await;
}

/// Sends the bytes and half-closes the connection. Returns what the member sends before it closes too.
async fn send_and_close(server: &Single, title: &str, bytes: &[u8]) -> Vec<u8> {
    let (reader, mut writer) = server.connect().await.into_split();
    writer.write_all(bytes).await.expect("the write succeeds");
    writer.shutdown().await.expect("the connection is open");
    ends(title, reader).await
}

#[tokio::test]
async fn malformed_http1() {
    let server = start(testkit::our_program()).await;
    let background = BackgroundClient::start(&server).await;
    let lines: [(&str, &str, Vec<u8>); 7] = [
        ("no method", "400", b"/health\r\n\r\n".to_vec()),
        ("an unknown version", "400", b"GET /health HTTP/9.9\r\n\r\n".to_vec()),
        ("a method without end", "431", vec![b'G'; 1 << 20]),
        ("a path without end", "431", [b"GET /".to_vec(), vec![b'x'; 1 << 20], b" HTTP/1.1\r\n\r\n".to_vec()].concat()),
        ("fields without end", "431", [b"GET / HTTP/1.1\r\n".to_vec(), b"a: b\r\n".repeat(100_000)].concat()),
        ("two lengths", "400", b"POST / HTTP/1.1\r\nContent-Length: 5\r\nContent-Length: 6\r\n\r\nhello".to_vec()),
        ("an invalid chunk size", "404", b"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n".to_vec()),
    ];
    // The client's side stays open. The member responds with an error and closes.
    for (title, status, bytes) in lines {
        let (reader, mut writer) = server.connect().await.into_split();
        let sent = async {
            // The member may hang up in the middle.
            let _sent = writer.write_all(&bytes).await;
            writer
        };
        let (_sent, received) = tokio::join!(sent, ends(title, reader));
        let received = String::from_utf8_lossy(&received);
        assert!(received.starts_with(&format!("HTTP/1.1 {status} ")), "{title}: {received}");
        background.wait_for_round().await;
    }
    for (title, bytes) in [("nothing", &b""[..]), ("no line", b"\r\n\r\n"), ("half a line", b"GET /he")] {
        let received = send_and_close(&server, title, bytes).await;
        assert!(received.is_empty(), "{title} is answered: {}", String::from_utf8_lossy(&received));
    }
    background.end().await;
}

/// Opens connections that stay idle. Returns the time that a new client then needs for a call.
async fn call_beside_idle_connections() -> Duration {
    let server = start(testkit::our_program()).await;
    let background = BackgroundClient::start(&server).await;
    let mut silent = Vec::new();
    for number in 0..300 {
        let mut stream = server.connect().await;
        match number % 3 {
            0 => {}
            1 => stream.write_all(&PREFACE[..5]).await.expect("the write succeeds"),
            _ => stream.write_all(&client_preface()).await.expect("the write succeeds"),
        }
        silent.push(stream);
    }
    background.wait_for_round().await;
    let started = Instant::now();
    assert_eq!(server.grpc().await.call(path::STATUS, &[], vec![0; 5]).await.grpc().0, "0");
    let took = started.elapsed();
    let oldest = silent[0].try_read(&mut [0]).map_err(|error| error.kind());
    assert_eq!(oldest, Err(ErrorKind::WouldBlock), "the idle connections are still open");
    background.end().await;
    took
}

#[tokio::test]
async fn idle_connections_do_not_block_other_clients() {
    call_beside_idle_connections().await;
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn idle_connections_do_not_delay_other_clients() {
        testkit::assert_in_time(
            "the call of a new client",
            call_beside_idle_connections().await,
            Duration::from_secs(10),
        );
    }
}
