//! Values of `:authority` that are not valid hosts. etcd ignores this field.

use std::path::PathBuf;

use prost::Message;
use proto::methods::path;
use tokio::io::AsyncWriteExt;

use super::headers::answered;
use super::member::start;
use testkit::http2_frames::{DATA, END_HEADERS, END_STREAM, HEADERS, client_preface, frame, literal, string};
use testkit::{get_request, http2};

/// Values from the Go client 3.5.0 and from gRPC's C core with several addresses, and made-up ones.
const AUTHORITIES: [&str; 10] = [
    "127.0.0.1:2379",
    "#initially=[127.0.0.1:2379]",
    "#initially=[http://127.0.0.1:2379;http://127.0.0.1:2380]",
    "127.0.0.1:2379,127.0.0.1:2380,127.0.0.1:2381",
    "/var/run/etcd.sock",
    "a host",
    "[::1",
    "host:port:more",
    "\"<>{}|\\^",
    "?",
];

/// `:authority` as a literal with incremental indexing (RFC 7541, section 6.2.1).
fn indexed(text: &str) -> Vec<u8> {
    [vec![0x41], string(text.as_bytes())].concat()
}
const LAST_INDEXED: [u8; 1] = [0x80 | 62];

fn range(stream: u32, authority: &[u8]) -> Vec<u8> {
    let pseudo = [(":method", "POST"), (":scheme", "http"), (":path", path::RANGE)];
    let mut fields: Vec<u8> = pseudo.into_iter().flat_map(|(name, value)| literal(name, value)).collect();
    fields.extend_from_slice(authority);
    fields.extend(literal("content-type", "application/grpc"));
    fields.extend(literal("te", "trailers"));
    let range = get_request("k");
    let message = http2::frame(&range.encode_to_vec());
    [frame(HEADERS, END_HEADERS, stream, &fields), frame(DATA, END_STREAM, stream, &message)].concat()
}

async fn every_request_is_answered(program: PathBuf) {
    let server = start(program).await;
    for authority in AUTHORITIES {
        let mut connection = server.connect().await;
        connection.write_all(&client_preface()).await.expect("the connection is open");
        for (stream, field) in [(1, indexed(authority)), (3, LAST_INDEXED.to_vec()), (5, indexed(authority))] {
            connection.write_all(&range(stream, &field)).await.expect("the connection is open");
            let answer = answered(&mut connection, stream).await;
            let answer = answer.unwrap_or_else(|| panic!("{authority:?} is refused on stream {stream}"));
            assert_eq!((answer.header.is_some(), answer.count), (true, 1), "{authority:?}");
        }
    }
}

/// Alternates valid and invalid authorities on one connection, as a proxy might. Returns which requests succeed.
async fn after_a_valid_host(program: PathBuf) -> [bool; 3] {
    let server = start(program).await;
    let mut connection = server.connect().await;
    connection.write_all(&client_preface()).await.expect("the connection is open");
    let mut all = [false; 3];
    for (at, authority) in [AUTHORITIES[0], AUTHORITIES[1], AUTHORITIES[0]].into_iter().enumerate() {
        let stream = 2 * at as u32 + 1;
        connection.write_all(&range(stream, &indexed(authority))).await.expect("the connection is open");
        all[at] = answered(&mut connection, stream).await.is_some();
    }
    all
}

#[tokio::test]
async fn an_invalid_authority_may_follow_a_valid_one() {
    let answered = after_a_valid_host(testkit::our_program()).await;
    assert_eq!(answered, [true; 3]);
}

#[tokio::test]
async fn an_authority_may_be_anything() {
    every_request_is_answered(testkit::our_program()).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn etcd_accepts_an_invalid_authority_after_a_valid_one() {
        let answered = after_a_valid_host(testkit::etcd_3_5("etcd")).await;
        assert_eq!(answered, [true; 3]);
    }

    #[tokio::test]
    async fn etcd_accepts_any_authority() {
        every_request_is_answered(testkit::etcd_3_5("etcd")).await;
    }
}
