//! Malformed gRPC: truncated, oversized and wrongly compressed frames, wrong content types, and unknown paths.

use std::io::Write;
use std::path::PathBuf;
use testkit::put_request;

use bytes::Bytes;
use flate2::write::GzEncoder;
use http::Request;
use prost::Message;
use proto::methods::path;

use super::background::BackgroundClient;
use super::cases::valid_message;
use super::member::{start, state};
use super::schema::Schema;
use testkit::http2::{Answer, Client, flagged, frame};

/// The message size limit: `--max-request-bytes` plus 512 KiB.
const MESSAGE_BYTES_MAX: usize = 1_572_864 + (512 << 10);

/// A request and its expected HTTP status, gRPC code and message prefix.
struct Attempt {
    title: String,
    http_method: &'static str,
    path: String,
    fields: Vec<(&'static str, String)>,
    body: Vec<u8>,
    expected: (u16, &'static str, &'static str),
}

fn put() -> Vec<u8> {
    put_request("\u{f8ff}frames", "v").encode_to_vec()
}

fn gzip(plain: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::best());
    encoder.write_all(plain).expect("writing to memory succeeds");
    encoder.finish().expect("writing to memory succeeds")
}

fn attempts() -> Vec<Attempt> {
    let mut attempts = Vec::new();
    let ok = (200, "0", "");
    let mut attempt = |title: &str, fields: &[(&'static str, &str)], body: Vec<u8>, expected| {
        let fields = fields.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
        attempts.push(Attempt {
            title: title.to_owned(),
            http_method: "POST",
            path: path::PUT.to_owned(),
            fields,
            body,
            expected,
        });
    };
    let cut_off = (200, "13", "unexpected EOF");
    let whole = frame(&put());
    attempt("as it should be", &[], whole.clone(), ok);
    for length in 1..whole.len() {
        attempt(&format!("{length} of {} bytes", whole.len()), &[], whole[..length].to_vec(), cut_off);
    }
    attempt("two messages", &[], whole.repeat(2), ok);
    for length in [MESSAGE_BYTES_MAX + 1, u32::MAX as usize] {
        let claimed = [&[0], &(length as u32).to_be_bytes()[..]].concat();
        attempt(&format!("claims {length} bytes"), &[], claimed, (200, "8", "grpc: received message larger than max"));
    }
    let large = frame(&vec![0; MESSAGE_BYTES_MAX + 1]);
    attempt("has a byte too many", &[], large, (200, "8", "grpc: received message larger than max"));
    let large = frame(&vec![0xff; MESSAGE_BYTES_MAX]);
    attempt("garbage of the maximum size", &[], large, (200, "13", "grpc: error unmarshalling request"));

    let compressed = flagged(1, &gzip(&put()));
    let (gzipped, identity) = ([("grpc-encoding", "gzip")], [("grpc-encoding", "identity")]);
    attempt("gzip", &gzipped, compressed.clone(), ok);
    attempt("gzip allowed and not used", &gzipped, whole.clone(), ok);
    attempt("identity", &identity, whole.clone(), ok);
    let undeclared = (200, "13", "grpc: compressed flag set with identity or empty encoding");
    attempt("compressed without an encoding", &[], compressed.clone(), undeclared);
    attempt("compressed with identity", &identity, compressed.clone(), undeclared);
    attempt(
        "no gzip",
        &gzipped,
        flagged(1, b"no gzip"),
        (200, "13", "grpc: failed to decompress the received message"),
    );
    let half = &gzip(&put())[..20];
    attempt("half of gzip", &gzipped, flagged(1, half), (200, "13", "grpc: failed to decompress the received message"));
    let bomb = flagged(1, &gzip(&vec![0; 64 << 20]));
    attempt(
        "64 MiB in 64 KiB of gzip",
        &gzipped,
        bomb,
        (200, "8", "grpc: received message after decompression larger than max"),
    );
    for encoding in ["deflate", "zstd", "snappy", "GZIP", "gzip, identity"] {
        let message = "grpc: Decompressor is not installed for grpc-encoding";
        attempt(
            &format!("encoding {encoding}"),
            &[("grpc-encoding", encoding)],
            compressed.clone(),
            (200, "12", message),
        );
    }
    for flag in [2, 0x80, 0xff] {
        let message = "grpc: received unexpected payload format";
        attempt(&format!("flag {flag}"), &[], flagged(flag, &put()), (200, "13", message));
    }

    for content_type in ["application/grpc+proto", "application/grpc;charset=utf-8", "Application/gRPC"] {
        attempt(&format!("type {content_type}"), &[("content-type", content_type)], whole.clone(), ok);
    }
    for content_type in ["", "text/plain", "application/json", "application/grpcx", "application/grpc-web"] {
        let refused = (415, "3", "invalid gRPC request content-type");
        attempt(&format!("type {content_type:?}"), &[("content-type", content_type)], whole.clone(), refused);
    }
    for after in ["1x", "x", "", "S", "-1S", "123456789S", "1.5S"] {
        let message = "malformed grpc-timeout";
        attempt(&format!("timeout {after:?}"), &[("grpc-timeout", after)], whole.clone(), (200, "13", message));
    }
    for after in ["99999999H", "5S"] {
        attempt(&format!("timeout {after}"), &[("grpc-timeout", after)], whole.clone(), ok);
    }

    for (path, message) in [
        ("/", "malformed method name"),
        ("/x", "malformed method name"),
        ("//", "unknown service"),
        ("/etcdserverpb.KV", "malformed method name"),
        ("/etcdserverpb.KV/", "unknown method  for service etcdserverpb.KV"),
        ("/etcdserverpb.KV/put", "unknown method put for service etcdserverpb.KV"),
        ("/etcdserverpb.KV/Put/", "unknown service etcdserverpb.KV/Put"),
        ("/etcdserverpb.kv/Put", "unknown service etcdserverpb.kv"),
        ("/etcdserverpb.KV/Put%00", "unknown method"),
        ("/../etcdserverpb.KV/Put", "unknown service"),
    ] {
        let (path, body, fields) = (path.to_owned(), whole.clone(), Vec::new());
        let expected = (200, "12", message);
        attempts.push(Attempt { title: format!("path {path}"), http_method: "POST", path, fields, body, expected });
    }
    for http_method in ["PUT", "DELETE", "PATCH", "OPTIONS"] {
        let (path, body, fields) = (path::PUT.to_owned(), whole.clone(), Vec::new());
        attempts.push(Attempt {
            title: format!("method {http_method}"),
            http_method,
            path,
            fields,
            body,
            expected: (405, "13", "Received a HEADERS frame with :method"),
        });
    }
    attempts
}

async fn attempt(client: &mut Client, attempt: &Attempt) -> Answer {
    let mut request = Request::builder().method(attempt.http_method).uri(format!("http://localhost{}", attempt.path));
    request = request.header("te", "trailers");
    if !attempt.fields.iter().any(|(name, _)| *name == "content-type") {
        request = request.header("content-type", "application/grpc");
    }
    for (name, value) in &attempt.fields {
        request = request.header(*name, value);
    }
    let mut call = client.send(request.body(()).expect("a request"), false);
    // The response may end the stream before the whole request is sent.
    let _sent = call.send.send_data(Bytes::from(attempt.body.clone()), true);
    call.answer().await
}

async fn try_all(program: PathBuf, attempts: Vec<Attempt>) -> Vec<String> {
    let server = start(program).await;
    let background = BackgroundClient::start(&server).await;
    let mut client = server.grpc().await;
    let before = state(&mut client, true).await;
    let mut wrong = Vec::new();
    for one in attempts {
        println!("{}", one.title);
        let answer = attempt(&mut client, &one).await;
        let ((code, message), (status, wanted, beginning)) = (answer.grpc(), one.expected);
        if (answer.status.as_u16(), code.as_str()) != (status, wanted) || !message.starts_with(beginning) {
            wrong.push(format!("{}: {} {code:?} {message:?}, not {:?}", one.title, answer.status, one.expected));
        }
    }
    assert_eq!(state(&mut client, true).await, before, "only ignored keys were written");
    background.end().await;
    wrong
}

#[tokio::test]
async fn malformed_frames() {
    let wrong = try_all(testkit::our_program(), attempts()).await;
    assert!(wrong.is_empty(), "{} attempts failed:\n{}", wrong.len(), wrong.join("\n"));
}

/// Every method treats a compressed request like an uncompressed one.
#[tokio::test]
async fn every_method_accepts_gzip() {
    // Each form has its own server, because some requests succeed only once.
    let reference = start(testkit::our_program()).await;
    let mut plain_client = reference.grpc().await;
    let server = start(testkit::our_program()).await;
    let mut client = server.grpc().await;
    let methods = Schema::read().methods;
    assert!(methods.len() >= 25);
    for method in methods.iter().filter(|method| !method.is_streaming) {
        let plain = valid_message(&method.input);
        let expected = plain_client.call(&method.path, &[], frame(&plain)).await.grpc();
        let compressed = flagged(1, &gzip(&plain));
        let answer = client.call(&method.path, &[("grpc-encoding", "gzip")], compressed).await.grpc();
        assert_eq!(answer, expected, "{}", method.name);
        assert!(!answer.1.contains("decompress") && !answer.1.contains("unmarshal"), "{}: {answer:?}", method.name);
    }
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn etcd_treats_malformed_frames_alike() {
        // Since etcd 3.5.1, grpc-go has changed these codes and messages, or responds instead of ending the stream.
        let newer = ["type ", "method ", "timeout ", "path /", "half of gzip", "64 MiB in"];
        let is_newer = |attempt: &Attempt| {
            attempt.title.contains(" of 19 bytes") || newer.iter().any(|kind| attempt.title.starts_with(kind))
        };
        let attempts = attempts().into_iter().filter(|attempt| !is_newer(attempt)).collect();
        let wrong = try_all(testkit::etcd_3_5("etcd"), attempts).await;
        assert!(wrong.is_empty(), "{} attempts failed:\n{}", wrong.len(), wrong.join("\n"));
    }
}
