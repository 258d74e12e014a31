//! Request headers that are unusual or forbidden by HTTP/2. Some calls are served and others reset. Other calls on the
//! connection are unaffected.

use std::path::PathBuf;

use prost::Message;
use proto::etcdserverpb::RangeResponse;
use proto::methods::path;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::member::start;
use testkit::http2_frames::{DATA, END_HEADERS, END_STREAM, HEADERS, client_preface, frame, grpc_head, read};
use testkit::{get_request, http2};

/// Fields before the regular ones, fields after them, and whether the call is served.
type HeaderCase = (&'static [(&'static str, &'static [u8])], &'static [(&'static str, &'static [u8])], bool);

const CASES: [HeaderCase; 23] = [
    (&[], &[], true),
    // gRPC ignores these.
    (&[], &[("te", b"gzip")], true),
    (&[], &[("content-length", b"5")], true),
    (&[], &[("content-length", b"500")], true),
    (&[], &[("content-length", b"many")], true),
    (&[], &[("content-length", b"5"), ("content-length", b"6")], true),
    (&[], &[("transfer-encoding", b"chunked"), ("upgrade", b"h2c"), ("keep-alive", b"5")], true),
    (&[], &[("proxy-connection", b"close"), ("host", b"somebody")], true),
    // Values may contain almost any byte.
    (&[], &[("x-token", b"a\tb \xff")], true),
    (&[], &[("x-token", b"a\n")], false),
    (&[], &[("x-token", b"\n")], false),
    (&[], &[("x-token", b"a\0b")], false),
    (&[], &[("x-token", b"\x7f")], false),
    // Names may not.
    (&[], &[("X-Token", b"a")], false),
    (&[], &[("X", b"")], false),
    (&[], &[("x token", b"a")], false),
    (&[], &[("", b"a")], false),
    (&[], &[("x:token", b"a")], false),
    (&[(":other", b"a")], &[], false),
    (&[(":status", b"200")], &[], false),
    (&[(":status", b"a")], &[], false),
    (&[(":path", b"/twice")], &[], false),
    (&[], &[(":path", b"/behind")], false),
];

/// A literal field with incremental indexing (RFC 7541, section 6.2.1).
fn indexed((name, value): &(&str, &[u8])) -> Vec<u8> {
    [&[0x40, name.len() as u8], name.as_bytes(), &[value.len() as u8], value].concat()
}

fn range(stream: u32, front: &[u8], back: &[u8]) -> Vec<u8> {
    let range = get_request("k");
    let message = http2::frame(&range.encode_to_vec());
    let head = frame(HEADERS, END_HEADERS, stream, &[front, &grpc_head(path::RANGE), back].concat());
    [head, frame(DATA, END_STREAM, stream, &message)].concat()
}

/// The response on this stream; `None` if the stream is reset or the connection closes.
pub async fn answered(connection: &mut TcpStream, stream: u32) -> Option<RangeResponse> {
    loop {
        let frame = read(connection).await.ok()?;
        match (frame.kind, frame.stream == stream) {
            (DATA, true) => return Some(http2::messages(&frame.payload).remove(0)),
            (HEADERS, true) | (_, false) => {}
            _ => return None,
        }
    }
}

async fn only_the_call_is_affected(program: PathBuf) {
    let server = start(program).await;
    let mut wrong = Vec::new();
    for (front, back, is_served) in CASES {
        let mut connection = server.connect().await;
        connection.write_all(&client_preface()).await.expect("the connection is open");
        let (mut first, mut last): (Vec<u8>, Vec<u8>) =
            (front.iter().flat_map(indexed).collect(), back.iter().flat_map(indexed).collect());
        let newest = 0x80 | 62;
        for (stream, is_served) in [(1, is_served), (3, true), (5, is_served), (7, true)] {
            let unusual = if stream % 4 == 1 { range(stream, &first, &last) } else { range(stream, &[], &[]) };
            connection.write_all(&unusual).await.expect("the connection is open");
            let answer = answered(&mut connection, stream).await;
            if answer.is_some_and(|answer| answer.count == 1) != is_served {
                wrong.push(format!("{front:?} {back:?} on stream {stream}"));
            }
            // The fields are now in the dynamic table. Later requests refer to the last one by index.
            first = if front.is_empty() { Vec::new() } else { vec![newest] };
            last = if back.is_empty() { Vec::new() } else { vec![newest] };
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test]
async fn unusual_headers_affect_only_their_own_call() {
    only_the_call_is_affected(testkit::our_program()).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn etcd_serves_and_resets_the_same_calls() {
        only_the_call_is_affected(testkit::etcd_3_5("etcd")).await;
    }
}
