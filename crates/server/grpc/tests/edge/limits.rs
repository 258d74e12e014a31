//! Concurrent calls, slow readers, timeouts and shutdown.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use grpc::Limits;
use testkit::http2::{Client, data, frame};
use testkit::http2_frames::client_preface;
use testkit::in_time;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::Instant;

use crate::service::{FLOOD_BYTES, Server};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_calls_at_once_on_one_connection() {
    let server = Server::new(Limits::default());
    // Responses are read out of order, so all must fit into the window.
    let mut builder = h2::client::Builder::new();
    builder.initial_connection_window_size(10_000_000);
    let mut client = Client::with(server.connect(), &builder).await;
    let mut calls = Vec::new();
    for number in 0..2000_u32 {
        let mut call = client.begin("/test.Echo/Unary", &[]);
        let message = number.to_be_bytes().repeat(100);
        call.send.send_data(Bytes::from(frame(&message)), true).unwrap();
        calls.push((message, call));
    }
    for (message, call) in calls {
        assert_eq!(call.answer().await.body, frame(&message));
    }
}

#[tokio::test]
async fn calls_that_always_have_work_do_not_starve_a_new_one() {
    let server = Server::new(Limits::default());
    let mut client = Client::new(server.connect()).await;
    let mut busy: Vec<_> = (0..500).map(|_| client.begin("/test.Echo/Spin", &[])).collect();
    for call in &mut busy {
        call.send.send_data(Bytes::from(frame(b"")), true).unwrap();
    }
    assert_eq!(client.call("/test.Echo/Unary", &[], frame(b"me too")).await.body, frame(b"me too"));
}

#[tokio::test(start_paused = true)]
async fn a_message_larger_than_every_window_is_delivered() {
    let server = Server::new(Limits::default());
    let mut client = Client::new(server.connect()).await;
    let message = vec![b'm'; 2_000_000];
    let answer = client.call("/test.Echo/Unary", &[], frame(&message)).await;
    assert_eq!(answer.grpc().0, "0");
    assert_eq!(answer.body.len(), message.len() + 5);
}

#[tokio::test(start_paused = true)]
async fn a_stalled_reader_blocks_only_its_stream() {
    let server = Server::new(Limits::default());
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(100_000).initial_connection_window_size(10_000_000);
    let mut client = Client::with(server.connect(), &builder).await;
    let mut call = client.begin("/test.Echo/Flood", &[]);
    call.send.send_data(Bytes::new(), true).unwrap();
    let mut body = call.body().await;
    in_time("the flood to block", server.service.flood_waits.notified()).await;

    // The handler blocks with a full window and at most one extra message.
    let flooded = server.service.flooded.load(Ordering::SeqCst);
    assert!((flooded - 1) * FLOOD_BYTES <= 100_000, "{flooded} messages");
    let answer = client.call("/test.Echo/Unary", &[], frame(b"me too")).await;
    assert_eq!(answer.body, frame(b"me too"));
    assert_eq!(server.service.flooded.load(Ordering::SeqCst), flooded);

    // It resumes when the client reads again.
    let mut read = 0;
    while read < 1_000_000 {
        read += data(&mut body).await.unwrap().len();
    }
    assert!(server.service.flooded.load(Ordering::SeqCst) > flooded);
}

#[tokio::test(start_paused = true)]
async fn unread_responses_delay_further_calls() {
    let limits = Limits { unsent_bytes_max: 50_000, ..Limits::default() };
    let mut server = Server::new(limits);
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(100);
    let mut client = Client::with(server.connect(), &builder).await;
    let mut unread = Vec::new();
    for _ in 0..5 {
        let mut call = client.begin("/test.Echo/Unary", &[]);
        call.send.send_data(Bytes::from(frame(&[0; 10_000])), true).unwrap();
        unread.push(call.body().await);
    }
    // 50,025 bytes wait for the client: the next call does not begin,
    let mut late = client.begin("/test.Echo/Hang", &[]);
    late.send.send_data(Bytes::from(frame(b"")), true).unwrap();
    let begun = tokio::time::timeout(Duration::from_millis(50), server.hanging.recv()).await;
    assert!(begun.is_err(), "a call began");
    // until the client reads a response.
    let mut first = unread.remove(0);
    while data(&mut first).await.is_some() {}
    assert!(server.hangs().await);
}

#[tokio::test(start_paused = true)]
async fn shutdown_lets_calls_finish_until_its_timeout() {
    let limits = Limits { stop_timeout: Duration::from_secs(1), ..Limits::default() };
    let mut server = Server::new(limits);
    let mut client = Client::new(server.connect()).await;
    let mut bidi = client.begin("/test.Echo/Bidi", &[]);
    bidi.send.send_data(Bytes::from(frame(b"a")), false).unwrap();
    let mut hang = client.begin("/test.Echo/Hang", &[]);
    hang.send.send_data(Bytes::from(frame(b"")), true).unwrap();
    assert!(server.hangs().await);
    assert!(server.hangs().await);
    let stopped = Instant::now();
    server.stop.notify_one();
    // The stream finishes normally; the hanging call is aborted.
    bidi.send.send_data(Bytes::from(frame(b"b")), true).unwrap();
    let answer = bidi.answer().await;
    assert_eq!(answer.body, [frame(b"a"), frame(b"b")].concat());
    assert_eq!(answer.grpc().0, "10");
    assert!(in_time("a call that is cut off", hang.response).await.is_err());
    assert_eq!(stopped.elapsed().as_secs(), 1);
    assert!(!server.hangs().await);
}

#[tokio::test(start_paused = true)]
async fn an_incomplete_handshake_times_out() {
    let limits = Limits { handshake_timeout: Duration::from_secs(3), ..Limits::default() };
    let server = Server::new(limits);
    let mut stream = server.connect();
    let connected = Instant::now();
    stream.write_all(b"PRI * HT").await.unwrap();
    // The server sends its settings and then closes.
    let mut rest = Vec::new();
    in_time("the end of a connection", stream.read_to_end(&mut rest)).await.unwrap();
    assert!(rest.len() < 200);
    assert_eq!(connected.elapsed().as_secs(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_ignores_pings_is_disconnected() {
    let limits = Limits {
        keepalive_interval: Duration::from_millis(20),
        keepalive_timeout: Duration::from_secs(1),
        ..Limits::default()
    };
    let server = Server::new(limits);
    // This client acknowledges pings and stays connected.
    let mut client = Client::new(server.connect()).await;
    // This client sends only the preface and its settings.
    let mut silent = server.connect();
    silent.write_all(&client_preface()).await.unwrap();
    let connected = Instant::now();
    let mut rest = Vec::new();
    in_time("the end of a connection", silent.read_to_end(&mut rest)).await.unwrap();
    assert_eq!(connected.elapsed().as_secs(), 1);
    let answer = client.call("/test.Echo/Unary", &[], frame(b"alive")).await;
    assert_eq!(answer.body, frame(b"alive"));
}

#[tokio::test(start_paused = true)]
async fn a_long_response_is_produced_as_the_client_reads() {
    let server = Server::new(Limits::default());
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(100_000).initial_connection_window_size(10_000_000);
    let mut client = Client::with(server.connect(), &builder).await;
    let mut call = client.begin("/test.Echo/Long", &[]);
    call.send.send_data(Bytes::from(frame(&[0; 200])), true).unwrap();
    let mut body = call.body().await;
    // By the time an echo returns, the server has produced all that the window allows.
    let mut joined = Vec::new();
    while joined.len() < 5 + 200 * FLOOD_BYTES {
        let answer = client.call("/test.Echo/Unary", &[], frame(b"me too")).await;
        assert_eq!(answer.body, frame(b"me too"));
        let made = server.service.pieces.load(Ordering::SeqCst) * FLOOD_BYTES;
        assert!(made <= joined.len() + 100_000 + 2 * FLOOD_BYTES, "{made} bytes for {} read", joined.len());
        joined.extend_from_slice(&data(&mut body).await.unwrap());
    }
    assert_eq!(data(&mut body).await, None);
    assert_eq!(body.trailers().await.unwrap().unwrap()["grpc-status"], "0");
    let expected: Vec<u8> = (0..200_u8).rev().flat_map(|piece| vec![piece; FLOOD_BYTES]).collect();
    assert!(joined == frame(&expected), "one message");
}

#[tokio::test(start_paused = true)]
async fn a_stalled_long_response_is_reset_without_affecting_others() {
    let limits = Limits { stall_timeout: Duration::from_millis(50), ..Limits::default() };
    let server = Server::new(limits);
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(1_000).initial_connection_window_size(10_000_000);
    let mut client = Client::with(server.connect(), &builder).await;
    let mut call = client.begin("/test.Echo/Long", &[]);
    call.send.send_data(Bytes::from(frame(&[0; 50])), true).unwrap();
    let mut stalled = call.body().await;
    in_time("a long response to be dropped", server.service.long_ended.notified()).await;
    let mut read = 0;
    let ended = loop {
        match in_time("the end of a stream", stalled.data()).await {
            Some(Ok(piece)) => read += piece.len(),
            other => break other,
        }
    };
    assert_eq!(ended.unwrap().unwrap_err().reason(), Some(h2::Reason::CANCEL), "after {read} bytes");
    let answer = client.call("/test.Echo/Unary", &[], frame(b"me too")).await;
    assert_eq!(answer.body, frame(b"me too"));
    // A response is also dropped when its client cancels.
    let mut call = client.begin("/test.Echo/Long", &[]);
    call.send.send_data(Bytes::from(frame(&[0; 50])), true).unwrap();
    drop(call.body().await);
    drop(call);
    let cancelled = Instant::now();
    in_time("a long response to be dropped", server.service.long_ended.notified()).await;
    assert!(cancelled.elapsed() < limits.stall_timeout, "only the stall timeout has dropped it");
}

/// Trailers after a partial message would make the client report a truncated message instead of the deadline.
#[tokio::test(start_paused = true)]
async fn a_long_response_whose_deadline_passes_is_reset() {
    let server = Server::new(Limits::default());
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(100_000).initial_connection_window_size(10_000_000);
    let mut client = Client::with(server.connect(), &builder).await;
    let mut call = client.begin("/test.Echo/Long", &[("grpc-timeout", "3S")]);
    call.send.send_data(Bytes::from(frame(&[0; 50])), true).unwrap();
    let mut body = call.body().await;
    in_time("a long response to be dropped", server.service.long_ended.notified()).await;
    let ended = loop {
        match in_time("the end of a stream", body.data()).await {
            Some(Ok(piece)) => body.flow_control().release_capacity(piece.len()).unwrap(),
            other => break other,
        }
    };
    let reset = ended.expect("no status after a partial message").unwrap_err();
    assert_eq!(reset.reason(), Some(h2::Reason::CANCEL));
}

#[tokio::test(start_paused = true)]
async fn without_request_memory_only_small_requests_on_quiet_connections_are_served() {
    static NONE: fair::memory::Share = fair::memory::Share::new("none", 0, 0);
    let _taken = NONE.scheduler().try_acquire(&fair::Flow::default(), 1);
    let server = Server::new(Limits {
        calls: &NONE,
        uploads: &NONE,
        stall_timeout: Duration::from_secs(9),
        ..Limits::default()
    });
    let exhausted = |(code, message): (String, String)| code == "8" && message.contains("too much memory");
    let mut busy = Client::new(server.connect()).await;
    let _open: Vec<_> = (0..16).map(|_| busy.begin("/test.Echo/Unary", &[])).collect();
    assert!(exhausted(busy.begin("/test.Echo/Unary", &[]).answer().await.grpc()));

    let mut quiet = Client::new(server.connect()).await;
    assert!(exhausted(quiet.begin("/test.Echo/Unary", &[("token", &"t".repeat(10_000))]).answer().await.grpc()));
    assert!(exhausted(quiet.call("/test.Echo/Unary", &[], frame(&[1; 200_000])).await.grpc()));
    let sent = tokio::time::Instant::now();
    assert_eq!(quiet.call("/test.Echo/Unary", &[], frame(&[1; 30_000])).await.body, frame(&[1; 30_000]));
    assert_eq!(sent.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn unfinished_messages_share_a_size_limit() {
    let limits = Limits { partial_bytes_max: 50_000, ..Limits::default() };
    let server = Server::new(limits);
    let mut client = Client::new(server.connect()).await;
    let mut begun = Vec::new();
    for _ in 0..4 {
        let mut call = client.begin("/test.Echo/Unary", &[]);
        call.send.send_data(Bytes::from(frame(&[0; 20_000])[..12_000].to_vec()), false).unwrap();
        begun.push(call);
    }
    let mut one_more = client.begin("/test.Echo/Unary", &[]);
    one_more.send.send_data(Bytes::from(frame(&[0; 20_000])[..12_000].to_vec()), false).unwrap();
    let (code, message) = one_more.answer().await.grpc();
    assert_eq!(
        (&code[..], &message[..]),
        ("8", "grpc: more than 50000 bytes of unfinished messages on one connection")
    );
    // Completed messages get responses and free their share of the limit.
    for mut call in begun {
        call.send.send_data(Bytes::from(frame(&[0; 20_000])[12_000..].to_vec()), true).unwrap();
        assert_eq!(call.answer().await.body, frame(&[0; 20_000]));
    }
    let answer = client.call("/test.Echo/Unary", &[], frame(&[1; 30_000])).await;
    assert_eq!(answer.body, frame(&[1; 30_000]));
}

#[tokio::test(start_paused = true)]
async fn calls_above_the_number_of_streams_wait_for_one_to_end() {
    let limits = Limits { streams_max: 3, ..Limits::default() };
    let mut server = Server::new(limits);
    let mut client = Client::new(server.connect()).await;
    // After its first response, the client has the server's settings.
    assert_eq!(client.call("/test.Echo/Unary", &[], frame(b"a")).await.body, frame(b"a"));
    assert_eq!(client.h2.current_max_send_streams(), 3);
    let mut hanging = Vec::new();
    for _ in 0..4 {
        let mut call = client.begin("/test.Echo/Hang", &[]);
        call.send.send_data(Bytes::from(frame(b"")), true).unwrap();
        hanging.push(call);
    }
    for _ in 0..3 {
        assert!(server.hangs().await);
    }
    let fourth = tokio::time::timeout(Duration::from_millis(50), server.hanging.recv()).await;
    assert!(fourth.is_err(), "a fourth concurrent call started");
    hanging.remove(0).send.send_reset(h2::Reason::CANCEL);
    assert!(!server.hangs().await);
    assert!(server.hangs().await);
}
