//! Single calls: successful, failed and cancelled.

use bytes::Bytes;
use grpc::Limits;
use http::Request;
use testkit::http2::{Client, data, flagged, frame};

use crate::service::{Server, gzip};

async fn start() -> (Server, Client) {
    let server = Server::new(Limits { message_bytes_max: 1000, ..Limits::default() });
    let client = Client::new(server.connect()).await;
    (server, client)
}

fn status(code: &str, message: &str) -> (String, String) {
    (code.to_owned(), message.to_owned())
}

#[tokio::test(start_paused = true)]
async fn a_unary_call() {
    let (_server, mut client) = start().await;
    let answer = client.call("/test.Echo/Unary", &[], frame(b"hello")).await;
    assert_eq!(answer.status, 200);
    assert_eq!(answer.head["content-type"], "application/grpc");
    assert_eq!(answer.body, frame(b"hello"));
    assert_eq!(answer.grpc(), status("0", ""));
    // An empty message is valid too.
    let answer = client.call("/test.Echo/Unary", &[], frame(b"")).await;
    assert_eq!(answer.body, frame(b""));
}

#[tokio::test(start_paused = true)]
async fn a_failure_is_trailers_only() {
    let (_server, mut client) = start().await;
    let answer = client.call("/test.Echo/Fail", &[], frame(b"")).await;
    assert_eq!(answer.status, 200);
    assert_eq!(answer.trailers, None);
    assert_eq!(answer.grpc(), status("15", "100%25 lost%0A"));
    let answer = client.call("/test.Nobody/Knows", &[], frame(b"")).await;
    assert_eq!(answer.grpc(), status("12", "unknown service x"));
}

#[tokio::test(start_paused = true)]
async fn malformed_messages_are_refused() {
    let (_server, mut client) = start().await;
    let refusals = [
        (frame(&[0; 1001]), "8", "grpc: received message larger than max (1001 vs. 1000)"),
        (vec![0, 0, 0], "13", "unexpected EOF"),
        (vec![0, 0, 0, 0, 5, 1], "13", "unexpected EOF"),
        (vec![], "2", "EOF"),
        (flagged(1, b"x"), "13", "grpc: compressed flag set with identity or empty encoding"),
        (flagged(9, b"x"), "13", "grpc: received unexpected payload format 9"),
    ];
    for (body, code, message) in refusals {
        let answer = client.call("/test.Echo/Unary", &[], body).await;
        assert_eq!(answer.grpc(), status(code, message));
    }
    // The connection is still usable.
    let answer = client.call("/test.Echo/Unary", &[], frame(b"still here")).await;
    assert_eq!(answer.body, frame(b"still here"));
}

fn request(method: &str, content_type: &str) -> Request<()> {
    let request = Request::builder().method(method).uri("http://localhost/test.Echo/Unary");
    request.header("content-type", content_type).body(()).unwrap()
}

#[tokio::test(start_paused = true)]
async fn non_grpc_requests_get_an_http_status() {
    let (_server, mut client) = start().await;
    for (method, content_type) in [("POST", "application/json"), ("GET", "text/plain"), ("HEAD", "")] {
        let answer = client.send(request(method, content_type), true).answer().await;
        assert_eq!(answer.status, 415);
        let message = format!("invalid gRPC request content-type {content_type:?}");
        assert_eq!(answer.grpc(), status("3", &message));
    }
    let answer = client.send(request("PUT", "application/grpc"), true).answer().await;
    assert_eq!(answer.status, 405);
    assert_eq!(answer.grpc(), status("13", "Received a HEADERS frame with :method \"PUT\" which should be POST"));
}

/// curl 7.88 hangs if the response ends before its request.
#[tokio::test(start_paused = true)]
async fn a_non_grpc_request_is_answered_after_its_body() {
    let (_server, mut client) = start().await;
    let mut call = client.send(request("POST", "application/json"), false);
    let early = tokio::time::timeout(std::time::Duration::from_secs(1), &mut call.response).await;
    assert!(early.is_err(), "{early:?}");
    call.send.send_data("{}".into(), true).unwrap();
    assert_eq!(call.answer().await.status, 415);
}

#[tokio::test(start_paused = true)]
async fn the_content_type_selects_grpc_or_plain_http() {
    let server = Server::new(Limits { serves_http: true, ..Limits::default() });
    let mut client = Client::new(server.connect()).await;
    for method in ["GET", "POST"] {
        let answer = client.send(request(method, "text/plain"), true).answer().await;
        assert_eq!(answer.status, 200);
        assert_eq!(answer.body, "plain /test.Echo/Unary");
    }
    let answer = client.send(request("HEAD", "text/plain"), true).answer().await;
    assert_eq!(answer.head["content-length"], "22");
    assert_eq!(answer.body, "");
    // An unread body that ends after the response is not an error.
    let mut asked = client.send(request("POST", "text/plain"), false);
    asked.send.send_data(Bytes::from(vec![0; 60_000]), false).unwrap();
    drop(asked.body().await);
    asked.send.send_data(Bytes::from_static(b"the end"), true).unwrap();
    let answer = client.call("/test.Echo/Unary", &[], frame(b"still here")).await;
    assert_eq!(answer.body, frame(b"still here"));
}

/// curl would wait for a second before it sends the body.
#[tokio::test(start_paused = true)]
async fn a_request_that_expects_100_continue_gets_it() {
    let server = Server::new(Limits { serves_http: true, ..Limits::default() });
    let mut client = Client::new(server.connect()).await;
    let mut head = request("PUT", "text/plain");
    head.headers_mut().insert("expect", "100-Continue".parse().unwrap());
    let mut asked = client.send(head, false);
    let interim = std::future::poll_fn(|context| asked.response.poll_informational(context)).await;
    assert_eq!(interim.expect("an interim response").unwrap().status(), 100);
    asked.send.send_data("the body".into(), true).unwrap();
    assert_eq!(asked.answer().await.body, "the body");
}

#[tokio::test(start_paused = true)]
async fn a_plain_body_that_is_shorter_than_announced_fails() {
    let server = Server::new(Limits { serves_http: true, ..Limits::default() });
    let mut client = Client::new(server.connect()).await;
    for (sent, expected) in [("whole", Some("whole")), ("who", None), ("", None)] {
        let mut head = request("PUT", "text/plain");
        head.headers_mut().insert("content-length", 5.into());
        let mut asked = client.send(head, false);
        let mut echo = asked.body().await;
        asked.send.send_data(sent.into(), true).unwrap();
        assert_eq!(echo.data().await.expect("data or a reset").ok(), expected.map(Bytes::from));
    }
}

#[tokio::test(start_paused = true)]
async fn plain_http_bodies_are_full_duplex() {
    const BYTES: usize = 100_000;
    let server = Server::new(Limits { serves_http: true, ..Limits::default() });
    let mut client = Client::new(server.connect()).await;
    let mut asked = client.send(request("PUT", "text/plain"), false);
    let mut body = asked.body().await;
    for round in 0..30 {
        asked.send.send_data(Bytes::from(vec![round; BYTES]), false).unwrap();
        let mut repeated = 0;
        while repeated < BYTES {
            let piece = data(&mut body).await.expect("the response continues");
            assert!(piece.iter().all(|byte| *byte == round));
            repeated += piece.len();
        }
    }
    asked.send.send_data(Bytes::new(), true).unwrap();
    while let Some(piece) = data(&mut body).await {
        assert_eq!(piece, "");
    }
}

#[tokio::test(start_paused = true)]
async fn metadata_reaches_the_service() {
    let (_server, mut client) = start().await;
    let fields = [("hasleader", "true"), ("authorization", "Bearer abc.7")];
    let answer = client.call("/test.Echo/Token", &fields, frame(b"")).await;
    assert_eq!(answer.body, frame(b"abc.7"));
}

#[tokio::test(start_paused = true)]
async fn all_members_of_a_gzip_message_are_read() {
    let server = Server::new(Limits { message_bytes_max: 1_000, ..Limits::default() });
    let mut client = Client::new(server.connect()).await;
    let mut call = async |parts: &[Vec<u8>]| {
        client.call("/test.Echo/Unary", &[("grpc-encoding", "gzip")], flagged(1, &parts.concat())).await
    };
    for parts in [["key", "=", "value"], ["", "", "key=value"], ["key=", "value", ""]] {
        assert_eq!(call(&parts.map(gzip)).await.body, frame(b"key=value"), "{parts:?}");
    }
    for rest in [b"garbage".to_vec(), vec![0; 20], gzip("value")[..12].to_vec()] {
        assert_eq!(call(&[gzip("key="), rest]).await.grpc().0, "13");
    }
    assert_eq!(call(&vec![gzip("x".repeat(400)); 3]).await.grpc().0, "8");
}

#[tokio::test(start_paused = true)]
async fn gzip_is_accepted_and_other_encodings_are_refused() {
    let (_server, mut client) = start().await;
    let body = flagged(1, &gzip("squeezed"));
    let fields = [("grpc-encoding", "gzip")];
    let answer = client.call("/test.Echo/Unary", &fields, body.clone()).await;
    assert_eq!(answer.body, frame(b"squeezed"));
    let answer = client.call("/test.Echo/Unary", &[("grpc-encoding", "zstd")], body).await;
    let message = "grpc: Decompressor is not installed for grpc-encoding \"zstd\"";
    assert_eq!(answer.grpc(), status("12", message));
}

#[tokio::test(start_paused = true)]
async fn a_deadline_ends_a_call_and_its_handler() {
    let (mut server, mut client) = start().await;
    let fields = [("grpc-timeout", "20m")];
    let answer = client.call("/test.Echo/Hang", &fields, frame(b"")).await;
    assert_eq!(answer.grpc(), status("4", "context deadline exceeded"));
    assert!(server.hangs().await);
    assert!(!server.hangs().await);
    let answer = client.call("/test.Echo/Unary", &[("grpc-timeout", "1x")], frame(b"")).await;
    assert_eq!(answer.grpc(), status("13", "malformed grpc-timeout: \"1x\""));
}

#[tokio::test(start_paused = true)]
async fn no_handler_starts_after_the_deadline() {
    let (mut server, mut client) = start().await;
    for path in ["/test.Echo/Unary", "/test.Echo/Hang", "/test.Echo/Bidi"] {
        let answer = client.call(path, &[("grpc-timeout", "0n")], frame(b"")).await;
        assert_eq!(answer.grpc(), status("4", "context deadline exceeded"), "{path}");
    }
    assert!(server.hanging.try_recv().is_err());
}

#[tokio::test(start_paused = true)]
async fn a_reset_drops_the_handler() {
    let (mut server, mut client) = start().await;
    for path in ["/test.Echo/Hang", "/test.Echo/Bidi"] {
        let mut call = client.begin(path, &[]);
        call.send.send_data(Bytes::from(frame(b"")), false).unwrap();
        assert!(server.hangs().await);
        call.send.send_reset(h2::Reason::CANCEL);
        assert!(!server.hangs().await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_connection_drops_the_handler() {
    let (mut server, mut client) = start().await;
    let mut call = client.begin("/test.Echo/Hang", &[]);
    call.send.send_data(Bytes::from(frame(b"")), true).unwrap();
    assert!(server.hangs().await);
    drop(call);
    drop(client);
    assert!(!server.hangs().await);
}

#[tokio::test(start_paused = true)]
async fn a_bidirectional_stream() {
    let (_server, mut client) = start().await;
    let mut call = client.begin("/test.Echo/Bidi", &[]);
    call.send.send_data(Bytes::from(frame(b"one")), false).unwrap();
    let mut body = call.body().await;
    assert_eq!(data(&mut body).await.unwrap(), frame(b"one"));
    // One message in two DATA frames, then two messages in one.
    let two = frame(b"two");
    call.send.send_data(Bytes::copy_from_slice(&two[..6]), false).unwrap();
    call.send.send_data(Bytes::copy_from_slice(&two[6..]), false).unwrap();
    assert_eq!(data(&mut body).await.unwrap(), two);
    let both = [frame(b"3"), frame(b"4")].concat();
    call.send.send_data(Bytes::from(both), true).unwrap();
    assert_eq!(data(&mut body).await.unwrap(), frame(b"3"));
    assert_eq!(data(&mut body).await.unwrap(), frame(b"4"));
    assert_eq!(data(&mut body).await, None);
    let trailers = body.trailers().await.unwrap().unwrap();
    assert_eq!(trailers["grpc-status"], "10");
    assert_eq!(trailers["grpc-message"], "that was all");
}
