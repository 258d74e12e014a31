//! Endpoints that accept connections but do not respond must not block calls.

use std::time::Duration;

use crate::support::{Answer, SHORT_TIMEOUT, Server, body, client, clock, frame, unresponsive, user};
use proto::etcdserverpb::{AuthenticateResponse, LeaseKeepAliveResponse, PutRequest, PutResponse, RangeRequest};
use quorate_client::{Client, Config, Error, Trouble};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

/// Longer than any test runs.
const FOREVER: Duration = Duration::from_secs(100_000);

/// A client whose connection attempts never time out.
fn without_dial_timeout(endpoints: [&str; 2]) -> Client {
    let mut config = Config::to(endpoints);
    config.connect_timeout = FOREVER;
    Client::new(config).unwrap()
}

#[tokio::test]
async fn calls_skip_a_silent_endpoint() {
    clock::start();
    let server = Server::new(|_, path, _| match path {
        "/etcdserverpb.Lease/LeaseKeepAlive" => body(&LeaseKeepAliveResponse { ttl: 7, ..Default::default() }),
        _ => body(&PutResponse::default()),
    })
    .await;
    let (_listener, unresponsive) = unresponsive().await;
    for endpoints in [[&*unresponsive, &server.endpoint], [&server.endpoint, &unresponsive]] {
        let client = without_dial_timeout(endpoints);
        for _ in 0..4 {
            client.put(PutRequest::default()).await.unwrap();
        }
        let client = without_dial_timeout(endpoints);
        assert_eq!(client.lease_keep_alive_once(1).await.unwrap().ttl, 7, "streams skip it too");
    }
    assert_eq!(server.requests(), 2 * 5);
}

#[tokio::test]
async fn a_login_skips_a_silent_endpoint() {
    clock::start();
    let server = Server::new(|_, _, _| body(&AuthenticateResponse::default())).await;
    let (_listener, unresponsive) = unresponsive().await;
    for endpoints in [[&*unresponsive, &server.endpoint], [&server.endpoint, &unresponsive]] {
        user(&endpoints).with_timeout(None).log_in().await.unwrap();
    }
    assert_eq!(server.requests(), 2);
}

/// Simulates a process that is suspended while it serves calls.
#[tokio::test]
async fn an_endpoint_that_stops_responding_gets_only_one_call() {
    clock::start();
    let stopped = Server::serving_first(1, |_, _, _| Answer::Silence).await;
    let server = Server::new(|_, _, _| body(&PutResponse::default())).await;
    let client = without_dial_timeout([&stopped.endpoint, &server.endpoint]).with_timeout(Some(Duration::from_secs(2)));
    let error = loop {
        if let Err(error) = client.put(PutRequest::default()).await {
            break error;
        }
    };
    assert_eq!(error, Error::timed_out(vec![Trouble::unanswered(&stopped.endpoint, "no answer in time")]));
    for _ in 0..4 {
        client.put(PutRequest::default()).await.unwrap();
    }
    assert_eq!(stopped.requests(), 1);
}

#[tokio::test]
async fn the_dial_timeout_covers_the_handshake() {
    clock::start();
    let (_listener, unresponsive) = unresponsive().await;
    for endpoint in [format!("http://{unresponsive}"), format!("https://{unresponsive}")] {
        let mut config = Config::to([&*endpoint]);
        config.connect_timeout = SHORT_TIMEOUT / 10;
        let client = Client::new(config).unwrap().with_timeout(Some(SHORT_TIMEOUT));
        let error = client.put(PutRequest::default()).await.unwrap_err();
        let reason = "it accepts connections but does not respond; is it stopped, or not ready yet?";
        assert_eq!(error, Error::timed_out(vec![Trouble::unanswered(&endpoint, reason)]));
    }
}

#[tokio::test]
async fn an_endpoint_without_http2_is_skipped() {
    clock::start();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let other = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        let mut open = Vec::new();
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
            open.push(stream);
        }
    });
    let server = Server::new(|_, _, _| body(&PutResponse::default())).await;
    let both = client(&[&other, &server.endpoint]);
    for _ in 0..4 {
        both.put(PutRequest::default()).await.unwrap();
    }
    let alone = client(&[&other]).with_timeout(Some(SHORT_TIMEOUT));
    let error = alone.put(PutRequest::default()).await.unwrap_err();
    let reason = "it does not speak HTTP/2; is it etcd, or does it expect TLS (https://)?";
    assert_eq!(error, Error::timed_out(vec![Trouble::unanswered(&other, reason)]));
}

/// The timeout covers a whole streamed response, not only its first chunk.
#[tokio::test]
async fn a_timeout_within_a_response_names_the_endpoint() {
    clock::start();
    let server =
        Server::new(|_, _, _| Answer::Partial(frame(&proto::etcdserverpb::RangeStreamResponse::default()))).await;
    let client = client(&[&server.endpoint]).with_timeout(Some(SHORT_TIMEOUT));
    let error = client.range_stream(RangeRequest::default()).await.unwrap_err();
    let expected = vec![Trouble::unanswered(&server.endpoint, "no answer in time")];
    assert_eq!((error, server.requests()), (Error::timed_out(expected), 1));
}

/// A lease outlives the member that renews it.
#[tokio::test]
async fn lease_renewal_skips_an_endpoint_that_stops_responding() {
    const TTL: i64 = 6;
    clock::start();
    let stopped = Server::serving_first(1, |_, _, _| Answer::Silence).await;
    let server = Server::new(|_, _, _| body(&LeaseKeepAliveResponse { ttl: TTL, ..Default::default() })).await;
    let client = client(&[&stopped.endpoint, &server.endpoint]);
    // Repeat until the unresponsive server has received a request.
    while stopped.requests() == 0 {
        let kept = client.lease_keep_alive(1).recv().await.unwrap();
        assert_eq!(kept.expect("the lease is renewed").ttl, TTL);
    }
    for _ in 0..4 {
        assert!(client.lease_keep_alive(1).recv().await.unwrap().is_some());
    }
    assert_eq!(stopped.requests(), 1, "the unresponsive server gets no further request");
}
