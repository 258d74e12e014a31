//! Relayed calls to servers that are slow or silent.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use proto::methods::path;
use quorate_client::Code;
use quorate_client::internal::relay::{Call, Kind, Route};
use tokio::task::JoinHandle;
use tokio::time::{advance, sleep, timeout};

use crate::support::raw::RawServer;
use crate::support::{Answer, NO_LEADER, Script, Server, client, clock};

const ROUTE: Route = Route { kind: Kind::Lasting, owner: None };
static CALL: Call = Call { path: path::TXN, metadata: Vec::new(), deadline: None, is_repeatable: false };

#[tokio::test]
async fn the_first_attempt_outlasts_all_hedges() {
    clock::start();
    let server = RawServer::new().await;
    let mut config = quorate_client::Config::to([&server.endpoint]);
    config.keep_alive_time = quorate_client::KEEP_ALIVE_NEVER;
    let client = quorate_client::Client::new(config).unwrap();
    let call = tokio::spawn(async move { client.relay_hedged(ROUTE, &CALL, Bytes::new()).await });
    let (_own, mut slow) = (server.connection().await, server.connection().await);
    let stream = slow.request().await.stream;
    for _ in 0..60 {
        advance(Duration::from_secs(1)).await;
        sleep(Duration::from_millis(5)).await;
    }
    slow.answer(stream, &()).await;
    assert_eq!(timeout(Duration::from_secs(1), call).await.unwrap().unwrap(), Ok(Bytes::new()));
}

#[tokio::test]
async fn a_hedge_takes_another_connection_to_the_only_endpoint() {
    clock::start();
    let server =
        Server::new(
            |number, _, _| if number == 0 { Answer::Silence } else { Answer::Error(Code::PermissionDenied, "denied") },
        )
        .await;
    let client = client(&[&server.endpoint]);
    let call = versioned();
    for _ in 0..2 {
        let answer = timeout(Duration::from_secs(2), client.relay_hedged(ROUTE, &call, Bytes::new())).await;
        assert!(answer.unwrap().unwrap_err().has_message("denied"));
    }
    assert_eq!((server.requests(), server.connections()), (3, 3));
}

/// Lets time pass in few steps of the clock.
async fn skip_seconds(seconds: u32) {
    for _ in 0..seconds * 10 {
        advance(Duration::from_millis(90)).await;
        sleep(Duration::from_millis(10)).await;
    }
}

/// Begins a hedged call to servers with one script.
async fn hedge_among(
    count: usize,
    script: Script,
) -> (Vec<Server>, quorate_client::Client, JoinHandle<quorate_client::Result<Bytes>>) {
    let mut servers = Vec::new();
    for _ in 0..count {
        servers.push(Server::new(script).await);
    }
    let client = client(&servers.iter().map(|server| server.endpoint.as_str()).collect::<Vec<_>>());
    let caller = client.clone();
    (servers, client, tokio::spawn(async move { caller.relay_hedged(ROUTE, &versioned(), Bytes::new()).await }))
}

fn versioned() -> Call {
    Call { metadata: vec![("client-api-version", quorate_client::API_VERSION.into())], ..CALL.clone() }
}

#[tokio::test]
async fn a_refusal_of_a_hedge_counts_late_and_releases_no_connection() {
    static REQUESTS: AtomicUsize = AtomicUsize::new(0);
    clock::start();
    for (first, code) in [(0, Code::Unauthenticated), (100, Code::Unknown), (200, Code::Unavailable)] {
        REQUESTS.store(first, Ordering::SeqCst);
        let (_servers, client, call) = hedge_among(2, |_, _, _| match REQUESTS.fetch_add(1, Ordering::SeqCst) {
            0 | 100 | 200 => Answer::Silence,
            1..100 => Answer::Error(Code::Unauthenticated, "etcdserver: invalid auth token"),
            101..200 => Answer::Error(Code::Unknown, "auth: invalid auth token"),
            _ => NO_LEADER,
        })
        .await;
        skip_seconds(4).await;
        assert!(!call.is_finished(), "{code}");
        let connections = client.connections_made();
        skip_seconds(4).await;
        assert_eq!(timeout(Duration::from_secs(1), call).await.unwrap().unwrap().unwrap_err().code(), Some(code));
        for _ in 0..2 {
            client.relay_on(ROUTE, &versioned(), Bytes::new()).await.unwrap_err();
        }
        skip_seconds(1).await;
        assert_eq!(client.connections_made(), connections, "{code}");
    }
}

#[tokio::test]
async fn failed_hedges_try_each_endpoint_once_per_interval() {
    static REQUESTS: AtomicUsize = AtomicUsize::new(0);
    clock::start();
    let (servers, _client, _call) = hedge_among(5, |_, _, _| match REQUESTS.fetch_add(1, Ordering::SeqCst) {
        0 => Answer::Silence,
        _ => Answer::Error(Code::Unavailable, "stopping"),
    })
    .await;
    for (seconds, expected) in [(2, [1; 5]), (3, [1, 2, 2, 2, 2])] {
        skip_seconds(seconds).await;
        let mut requests: Vec<_> = servers.iter().map(Server::requests).collect();
        requests.sort();
        assert_eq!(requests, expected);
    }
}

#[tokio::test]
async fn a_server_that_sends_on_a_stream_is_not_dialled_again() {
    clock::start();
    let server = RawServer::new().await;
    let client = client(&[&server.endpoint]);
    let serve = async {
        let (own, mut pooled) = (server.connection().await, server.connection().await);
        let stream = pooled.request().await.stream;
        pooled.begin(stream, &()).await;
        (own, pooled, stream)
    };
    let (opened, (_own, mut pooled, stream)) = tokio::join!(client.relay_stream(&CALL, Bytes::new(), true), serve);
    let (_requests, mut responses) = opened.unwrap();
    let messages = async {
        for _ in 0..4 {
            sleep(Duration::from_millis(300)).await;
            pooled.send_message(stream, &()).await;
            responses.next().await.unwrap();
        }
    };
    tokio::select! {
        stalled = client.relay_on(ROUTE, &CALL, Bytes::new()) => panic!("{stalled:?}"),
        () = messages => {}
    }
    assert!(client.is_connected());
}
