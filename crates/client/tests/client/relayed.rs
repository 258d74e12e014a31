//! Relayed calls to servers that are slow or silent.

use std::time::Duration;

use bytes::Bytes;
use client::Code;
use client::relay::{Call, Kind, Route};
use proto::methods::path;
use tokio::time::{advance, sleep, timeout};

use crate::support::raw::RawServer;
use crate::support::{Answer, Server, client, clock};

const ROUTE: Route = Route { kind: Kind::Lasting, owner: None };
static CALL: Call = Call { path: path::TXN, metadata: Vec::new(), deadline: None, is_repeatable: false };

#[tokio::test]
async fn the_first_attempt_outlasts_all_hedges() {
    clock::start();
    let server = RawServer::new().await;
    let config = client::Config { keep_alive_time: client::KEEP_ALIVE_NEVER, ..client::Config::to([&server.endpoint]) };
    let client = client::Client::new(config).unwrap();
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
    let call = Call { metadata: vec![("client-api-version", client::API_VERSION.into())], ..CALL.clone() };
    for _ in 0..2 {
        let answer = timeout(Duration::from_secs(2), client.relay_hedged(ROUTE, &call, Bytes::new())).await;
        assert!(answer.unwrap().unwrap_err().has_message("denied"));
    }
    assert_eq!((server.requests(), server.connections()), (3, 3));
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
