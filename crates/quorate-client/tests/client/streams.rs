//! Watches, listings and the like as `Stream`s: how they end, and what an abandoned poll leaves behind.

use std::time::Duration;

use futures_util::stream::select_all;
use futures_util::{FutureExt, StreamExt, TryStreamExt};
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    AuthenticateResponse, LeaseKeepAliveResponse, RangeResponse, ResponseHeader, SnapshotResponse, WatchCreateRequest,
    WatchRequest, WatchResponse,
};
use proto::methods::path;
use quorate_client::{
    Code, ErrorKind, Event, Events, KeepAlive, KeyValue, Listing, Observer, Result, Snapshot, Stream, WatchStream,
    Watcher,
};
use tokio::time::{sleep, timeout};

use crate::support::raw::RawServer;
use crate::support::{Answer, SHORT_TIMEOUT, Server, body, client, clock, frame, user};

const DENIED: Answer = Answer::Error(Code::PermissionDenied, "etcdserver: permission denied");

fn key(revision: i64) -> KeyValue {
    KeyValue { key: revision.to_string().into(), mod_revision: revision, ..KeyValue::default() }
}

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..ResponseHeader::default() })
}

fn page(revision: i64, more: bool) -> Answer {
    body(&RangeResponse { header: header(9), kvs: vec![key(revision)], more, count: 3 })
}

fn change(revision: i64) -> WatchResponse {
    let events = vec![Event { kv: Some(key(revision)), ..Event::default() }];
    WatchResponse { header: header(revision), events, ..WatchResponse::default() }
}

/// Reads a stream to its end. Returns the kind of each error, and `None` for each other item.
async fn outcomes<T>(mut stream: impl Stream<Item = Result<T>> + Unpin) -> Vec<Option<ErrorKind>> {
    let items = stream.by_ref().take(10).map(|item| item.err().map(|error| error.kind())).collect();
    let items = timeout(Duration::from_secs(10), items).await.expect("the stream ends");
    assert!(matches!(stream.next().now_or_never(), Some(None)), "the end is final");
    items
}

#[test]
fn all_are_streams_that_tasks_can_own() {
    fn is_stream<S: Stream<Item = Result<T>> + Unpin + Send + Sync + 'static, T>() {}
    is_stream::<Events, Vec<Event>>();
    is_stream::<Listing, KeyValue>();
    is_stream::<Watcher, WatchResponse>();
    is_stream::<WatchStream, WatchResponse>();
    is_stream::<Observer, KeyValue>();
    is_stream::<KeepAlive, LeaseKeepAliveResponse>();
    is_stream::<Snapshot, SnapshotResponse>();
}

#[tokio::test]
async fn a_complete_listing_or_snapshot_ends_without_an_error() {
    clock::start();
    let server = Server::new(|count, path, _| match path {
        path::RANGE => page(count as i64, count < 2),
        _ => body(&SnapshotResponse::default()),
    })
    .await;
    let client = client(&[&server.endpoint]);
    let listing = client.kv().list("").await.unwrap();
    assert_eq!((listing.revision(), listing.key_count()), (9, 3));
    assert_eq!(listing.try_collect::<Vec<_>>().await.unwrap(), [key(0), key(1), key(2)]);
    assert_eq!(outcomes(client.snapshot().await.unwrap()).await, [None]);
}

#[tokio::test]
async fn a_snapshot_that_has_failed_never_ends_like_a_complete_one() {
    let server = Server::new(|_, _, _| Answer::Partial(frame(&SnapshotResponse::default()))).await;
    let mut snapshot = client(&[&server.endpoint]).snapshot().await.unwrap();
    snapshot.recv().await.unwrap().unwrap();
    server.disconnect_all();
    let failure = snapshot.recv().await.unwrap_err();
    assert_eq!(snapshot.recv().await.unwrap_err(), failure);
    assert_eq!(outcomes(snapshot).await, [Some(failure.kind())]);
}

#[tokio::test]
async fn an_error_is_the_last_item() {
    clock::start();
    let server = Server::new(|count, _, _| if count == 0 { page(0, true) } else { DENIED }).await;
    let (client, denied) = (client(&[&server.endpoint]), Some(ErrorKind::PermissionDenied));
    assert_eq!(outcomes(client.kv().list("").await.unwrap()).await, [None, denied]);
    assert_eq!(outcomes(client.kv().watch("a", 0)).await, [denied]);
    assert_eq!(outcomes(client.watch(WatchCreateRequest::default())).await, [denied]);
    assert_eq!(outcomes(client.election("a").observe()).await, [denied]);
    assert_eq!(outcomes(client.lease_keep_alive(1)).await, [denied]);
}

#[tokio::test]
async fn a_watch_or_a_lease_never_ends_silently() {
    clock::start();
    let server = Server::new(|_, path, _| match path {
        path::WATCH => body(&WatchResponse { canceled: true, compact_revision: 5, ..WatchResponse::default() }),
        _ => body(&LeaseKeepAliveResponse::default()),
    })
    .await;
    let (client, create) = (client(&[&server.endpoint]), WatchCreateRequest::default);
    assert_eq!(outcomes(client.kv().watch("a", 1)).await, [Some(ErrorKind::Compacted)]);
    assert_eq!(outcomes(client.watch(create())).await, [None, Some(ErrorKind::Compacted)]);
    assert_eq!(outcomes(client.watch_stream(create()).await.unwrap()).await, [None, Some(ErrorKind::Unavailable)]);
    assert_eq!(outcomes(client.lease_keep_alive(1)).await, [Some(ErrorKind::LeaseNotFound)]);
}

#[tokio::test]
async fn renewals_without_a_response_end_with_a_timeout() {
    clock::start();
    let server = Server::new(|_, _, _| Answer::Silence).await;
    assert_eq!(outcomes(client(&[&server.endpoint]).lease_keep_alive(1)).await, [Some(ErrorKind::Timeout)]);
}

#[tokio::test]
async fn a_listing_loses_no_key_to_abandoned_polls_or_an_error() {
    clock::start();
    let server = Server::new(|count, _, _| match count {
        2 => DENIED,
        _ => page(count as i64, count < 4),
    })
    .await;
    let mut listing = client(&[&server.endpoint]).kv().list("").await.unwrap();
    assert_eq!(listing.next().await, Some(Ok(key(0))));

    assert!(listing.next().now_or_never().is_none());
    assert_eq!(listing.peek().await, Ok(Some(&key(1))));
    assert_eq!(listing.next().await, Some(Ok(key(1))));

    listing.try_next().await.unwrap_err();
    assert_eq!(listing.recv().await, Ok(Some(key(3))));
    assert_eq!(listing.try_collect::<Vec<_>>().await.unwrap(), [key(4)]);
    assert_eq!(server.requests(), 5);
}

#[tokio::test]
async fn an_abandoned_poll_does_not_hold_up_the_login_of_other_calls() {
    clock::start();
    let server = Server::new(|_, path, _| match path {
        path::AUTHENTICATE => body(&AuthenticateResponse { token: "token".into(), ..Default::default() }),
        path::WATCH => Answer::Partial(crate::support::frame(&change(1))),
        _ => page(0, false),
    })
    .await;
    let kv = user(&[&server.endpoint]).kv();
    let mut events = kv.watch("a", 1);
    assert!(events.next().now_or_never().is_none());
    kv.get("a").await.unwrap();
    assert_eq!(events.next().await, Some(Ok(change(1).events)));
}

#[tokio::test]
async fn progress_can_be_requested_while_a_poll_is_pending() {
    clock::start();
    let server = RawServer::new().await;
    let mut watcher = client(&[&server.endpoint]).watch(WatchCreateRequest::default());
    assert!(watcher.next().now_or_never().is_none());
    let mut connection = server.connection().await;
    let stream = connection.request().await.stream;

    // The first request waits for the response headers, and the second finds an open stream.
    for revision in [1, 2] {
        watcher.request_progress().await;
        match revision {
            1 => connection.begin(stream, &change(revision)).await,
            _ => connection.send_message(stream, &change(revision)).await,
        }
        let request = connection.request().await.message::<WatchRequest>().request_union;
        assert!(matches!(request, Some(RequestUnion::ProgressRequest(_))), "{request:?}");
        assert_eq!(watcher.recv().await, Ok(Some(change(revision))));
        assert!(watcher.next().now_or_never().is_none());
    }
}

#[tokio::test]
async fn select_all_is_woken_after_an_abandoned_recv() {
    clock::start();
    let server = RawServer::new().await;
    let mut all = select_all([client(&[&server.endpoint]).kv().watch("a", 1)]);
    assert!(all.next().now_or_never().is_none());
    let mut connection = server.connection().await;
    let stream = connection.request().await.stream;
    assert!(all.next().now_or_never().is_none());

    all.iter_mut().for_each(|events| assert!(events.recv().now_or_never().is_none()));
    connection.begin(stream, &change(1)).await;
    assert_eq!(timeout(SHORT_TIMEOUT, all.next()).await.unwrap(), Some(Ok(change(1).events)));
}

#[tokio::test]
async fn the_header_of_an_observer_belongs_to_the_delivered_leader() {
    clock::start();
    let server = Server::new(|_, _, _| page(1, false)).await;
    let mut observer = client(&[&server.endpoint]).election("a").observe();
    assert!(observer.next().now_or_never().is_none());
    sleep(SHORT_TIMEOUT).await;
    assert_eq!((server.requests(), observer.header().revision), (1, 0));
    assert_eq!(observer.next().await, Some(Ok(key(1))));
    assert_eq!(observer.header().revision, 9);
}

#[tokio::test]
async fn the_lowest_key_of_the_first_txn_wins_a_vacant_election() {
    clock::start();
    let server = Server::new(|_, path, _| {
        let put = |(name, revision): (&'static str, i64)| Event {
            kv: Some(KeyValue { key: name.into(), ..key(revision) }),
            ..Event::default()
        };
        match path {
            path::WATCH => {
                body(&WatchResponse { events: [("e/c", 2), ("e/b", 2), ("e/a", 3)].map(put).into(), ..change(3) })
            }
            _ => body(&RangeResponse { header: header(1), ..RangeResponse::default() }),
        }
    })
    .await;
    let mut observer = client(&[&server.endpoint]).election("e").observe();
    assert_eq!(timeout(SHORT_TIMEOUT, observer.recv()).await.unwrap().unwrap().key, "e/b");
}

#[tokio::test]
async fn a_dropped_stream_sends_nothing_more() {
    clock::start();
    let server = Server::new(|_, _, _| body(&LeaseKeepAliveResponse { ttl: 1, ..Default::default() })).await;
    let mut renewals = client(&[&server.endpoint]).lease_keep_alive(1);
    renewals.try_next().await.unwrap();
    assert!(renewals.next().now_or_never().is_none());
    drop(renewals);
    sleep(SHORT_TIMEOUT).await;
    assert_eq!(server.requests(), 1);
}
