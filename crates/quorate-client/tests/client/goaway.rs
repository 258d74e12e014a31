//! Calls in flight when a server closes the connection. A write is retried only if the server has not processed it.

use std::time::Duration;

use crate::support::raw::{
    ALL, CANCEL, Connection, ENHANCE_YOUR_CALM, INTERNAL_ERROR, NO_ERROR, REFUSED_STREAM, RawServer,
};
use crate::support::{SHORT_TIMEOUT, client, clock};
use proto::etcdserverpb::{
    AuthenticateResponse, LeaseGrantRequest, LeaseGrantResponse, PutRequest, PutResponse, RangeRequest, RangeResponse,
    ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse,
};
use quorate_client::{Client, Code, Error};
use tokio::task::JoinHandle;
use tokio::time::Instant;

fn put(client: &Client, key: &'static str) -> JoinHandle<quorate_client::Result<PutResponse>> {
    let client = client.clone();
    let request = PutRequest { key: key.into(), ..PutRequest::default() };
    tokio::spawn(async move { client.put(request).await })
}

fn at(revision: i64) -> PutResponse {
    let header = Some(ResponseHeader { revision, ..ResponseHeader::default() });
    PutResponse { header, ..PutResponse::default() }
}

/// Asserts that the next request is a put of this key. Returns its stream id.
async fn expect_put(connection: &mut Connection, key: &str) -> u32 {
    let request = connection.request().await;
    assert_eq!(request.message::<PutRequest>().key, key);
    request.stream
}

#[tokio::test]
async fn a_put_excluded_by_goaway_is_retried_on_a_new_connection() {
    clock::start();
    for reason in [NO_ERROR, ENHANCE_YOUR_CALM] {
        let server = RawServer::new().await;
        let put = put(&client(&[&server.endpoint]), "a");
        let mut first = server.connection().await;
        assert_eq!(expect_put(&mut first, "a").await, 1);
        first.go_away(0, reason).await;
        let mut second = server.connection().await;
        let stream = expect_put(&mut second, "a").await;
        second.answer(stream, &at(7)).await;
        assert_eq!(put.await.unwrap().unwrap(), at(7));
    }
}

/// gRPC servers send two GOAWAY frames. The first excludes no stream; the second has the real last stream id.
#[tokio::test]
async fn only_streams_excluded_by_goaway_are_retried() {
    clock::start();
    let server = RawServer::new().await;
    let client = client(&[&server.endpoint]);
    let early = put(&client, "early");
    let mut first = server.connection().await;
    let early_stream = expect_put(&mut first, "early").await;
    let late = put(&client, "late");
    expect_put(&mut first, "late").await;
    first.go_away(ALL, NO_ERROR).await;
    first.go_away(early_stream, NO_ERROR).await;
    let mut second = server.connection().await;
    let stream = expect_put(&mut second, "late").await;
    second.answer(stream, &at(8)).await;
    assert_eq!(late.await.unwrap().unwrap(), at(8));
    first.answer(early_stream, &at(7)).await;
    assert_eq!(early.await.unwrap().unwrap(), at(7));
}

#[tokio::test]
async fn no_new_calls_use_a_connection_after_goaway() {
    clock::start();
    let server = RawServer::new().await;
    let client = client(&[&server.endpoint]);
    let early = put(&client, "early");
    let mut first = server.connection().await;
    let early_stream = expect_put(&mut first, "early").await;
    first.go_away(ALL, NO_ERROR).await;
    let late = put(&client, "late");
    // The put may have been sent before the client read the GOAWAY.
    let mut second = tokio::select! {
        second = server.connection() => second,
        request = first.request() => {
            first.go_away(request.stream - 2, NO_ERROR).await;
            server.connection().await
        }
    };
    let stream = expect_put(&mut second, "late").await;
    second.answer(stream, &at(8)).await;
    assert_eq!(late.await.unwrap().unwrap(), at(8));
    first.answer(early_stream, &at(7)).await;
    assert_eq!(early.await.unwrap().unwrap(), at(7));
}

/// The next put may be sent before the client reads the GOAWAY, which then excludes it.
#[tokio::test]
async fn goaway_on_an_idle_connection_fails_no_put() {
    clock::start();
    let server = RawServer::new().await;
    let client = client(&[&server.endpoint]);
    for round in 1..=20 {
        let put = put(&client, "a");
        let mut connection = server.connection().await;
        let stream = expect_put(&mut connection, "a").await;
        connection.answer(stream, &at(round)).await;
        assert_eq!(put.await.unwrap().unwrap(), at(round));
        connection.go_away(stream, NO_ERROR).await;
    }
}

#[tokio::test]
async fn a_refused_stream_is_retried_on_the_same_connection() {
    clock::start();
    let server = RawServer::new().await;
    let put = put(&client(&[&server.endpoint]), "a");
    let mut connection = server.connection().await;
    let stream = expect_put(&mut connection, "a").await;
    connection.reset(stream, REFUSED_STREAM).await;
    let stream = expect_put(&mut connection, "a").await;
    connection.answer(stream, &at(7)).await;
    assert_eq!(put.await.unwrap().unwrap(), at(7));
}

#[tokio::test]
async fn refused_streams_are_retried_until_the_deadline() {
    clock::start();
    let server = RawServer::new().await;
    let client = client(&[&server.endpoint]).with_timeout(Some(SHORT_TIMEOUT));
    let put = put(&client, "a");
    let mut connection = server.connection().await;
    let mut refused = 0;
    let refuse = async {
        loop {
            let request = connection.request().await;
            connection.reset(request.stream, REFUSED_STREAM).await;
            refused += 1;
        }
    };
    let put = tokio::select! {
        biased;
        put = put => put,
        () = refuse => unreachable!("the loop does not end"),
    };
    let Err(Error::Deadline { troubles, .. }) = put.unwrap() else { panic!("expected a deadline error") };
    assert_eq!(troubles[0].endpoint, server.endpoint);
    assert!(troubles[0].reason.contains("refused stream"), "{troubles:?}");
    // The pauses double from 25 ms to 400 ms, with ±50% jitter.
    assert!((2..12).contains(&refused), "{refused} attempts do not match the backoff");
}

/// Ways in which a server can abort a put that it may have applied.
#[derive(Clone, Copy, Debug)]
enum Abort {
    Close,
    GoAway(u32, u32),
    Reset(u32),
    /// A reset after the response headers.
    ResetAfterHeaders(u32),
}

#[tokio::test]
async fn a_put_that_may_have_been_applied_is_never_retried() {
    use Abort::*;
    clock::start();
    for abort in [
        Close,
        GoAway(1, NO_ERROR),
        GoAway(1, ENHANCE_YOUR_CALM),
        GoAway(ALL, NO_ERROR),
        Reset(NO_ERROR),
        Reset(INTERNAL_ERROR),
        Reset(CANCEL),
        Reset(ENHANCE_YOUR_CALM),
        ResetAfterHeaders(REFUSED_STREAM),
    ] {
        let server = RawServer::new().await;
        let client = client(&[&server.endpoint]).with_timeout(Some(Duration::from_secs(20)));
        let ambiguous = put(&client, "unsure");
        let mut connection = server.connection().await;
        let stream = expect_put(&mut connection, "unsure").await;
        match abort {
            Close => {}
            GoAway(last, reason) => connection.go_away(last, reason).await,
            Reset(reason) => connection.reset(stream, reason).await,
            ResetAfterHeaders(reason) => {
                connection.begin(stream, &at(7)).await;
                connection.reset(stream, reason).await;
            }
        }
        drop(connection);
        let error = ambiguous.await.unwrap().expect_err(&format!("{abort:?}"));
        assert!(matches!(error, Error::Status(_)), "{abort:?}: {error:?}");
        // The next request is not a retry.
        let next = put(&client, "next");
        let mut connection = server.connection().await;
        let stream = expect_put(&mut connection, "next").await;
        connection.answer(stream, &at(8)).await;
        assert_eq!(next.await.unwrap().unwrap(), at(8), "{abort:?}");
    }
}

#[tokio::test]
async fn unprocessed_reads_grants_streams_and_logins_are_retried() {
    clock::start();
    let server = RawServer::new().await;
    let plain = client(&[&server.endpoint]);
    let mut connection = {
        let plain = plain.clone();
        let range = tokio::spawn(async move { plain.range(RangeRequest::default()).await });
        let mut first = server.connection().await;
        first.request().await;
        first.go_away(0, NO_ERROR).await;
        let mut second = server.connection().await;
        let stream = second.request().await.stream;
        let found = RangeResponse { count: 3, ..RangeResponse::default() };
        second.answer(stream, &found).await;
        assert_eq!(range.await.unwrap().unwrap(), found);
        second
    };
    let granting = plain.clone();
    let grant = tokio::spawn(async move { granting.lease_grant(LeaseGrantRequest { ttl: 5, id: 0 }).await });
    let stream = connection.request().await.stream;
    connection.go_away(stream - 2, NO_ERROR).await;
    let mut connection = server.connection().await;
    let stream = connection.request().await.stream;
    let granted = LeaseGrantResponse { id: 9, ..LeaseGrantResponse::default() };
    connection.answer(stream, &granted).await;
    assert_eq!(grant.await.unwrap().unwrap(), granted);

    let create = WatchCreateRequest { key: "a".into(), ..WatchCreateRequest::default() };
    let watch = tokio::spawn(async move { plain.watch_stream(create).await.unwrap().recv().await });
    let first = connection.request().await;
    connection.go_away(first.stream - 2, NO_ERROR).await;
    let mut connection = server.connection().await;
    let second = connection.request().await;
    assert_eq!(second.message::<WatchRequest>(), first.message());
    let created = WatchResponse { created: true, ..WatchResponse::default() };
    connection.begin(second.stream, &created).await;
    assert_eq!(watch.await.unwrap().unwrap(), Some(created));

    let server = RawServer::new().await;
    let user = crate::support::user(&[&server.endpoint]).with_timeout(None);
    let login = tokio::spawn(async move { user.log_in().await });
    let mut first = server.connection().await;
    first.request().await;
    first.go_away(0, NO_ERROR).await;
    let mut second = server.connection().await;
    let stream = second.request().await.stream;
    second.answer(stream, &AuthenticateResponse { token: "t".into(), ..Default::default() }).await;
    assert_eq!(login.await.unwrap(), Ok(()));
}

/// The shortest backoff.
const PAUSE: Duration = Duration::from_micros(12_500);
const ROUNDS: i64 = 10;

#[tokio::test]
async fn a_lost_connection_is_replaced_at_once() {
    clock::start();
    let server = RawServer::new().await;
    for _ in 0..ROUNDS {
        // A used client would first lose the connection of the previous round.
        let client = client(&[&server.endpoint]);
        let range = tokio::spawn(async move { client.range(RangeRequest::default()).await });
        let mut connection = server.connection().await;
        connection.request().await;
        // A read can be retried even if it was processed.
        drop(connection);
        let lost = Instant::now();
        let mut connection = server.connection().await;
        let took = lost.elapsed();
        let stream = connection.request().await.stream;
        connection.answer(stream, &RangeResponse::default()).await;
        assert_eq!(range.await.unwrap(), Ok(RangeResponse::default()));
        assert!(took < PAUSE, "the first redial came after {took:?}");
    }
}

#[tokio::test]
async fn a_watch_that_made_progress_reconnects_immediately() {
    clock::start();
    let server = RawServer::new().await;
    let create = WatchCreateRequest { key: "a".into(), ..WatchCreateRequest::default() };
    let mut watcher = client(&[&server.endpoint]).watch(create);
    let progress = |revision| {
        let header = Some(ResponseHeader { revision, ..ResponseHeader::default() });
        WatchResponse { header, ..WatchResponse::default() }
    };
    let mut lost: Option<Instant> = None;
    for revision in 1..=ROUNDS {
        let serve = async {
            let mut connection = server.connection().await;
            let took = lost.map(|at| at.elapsed());
            let stream = connection.request().await.stream;
            connection.begin(stream, &WatchResponse { created: true, ..progress(revision) }).await;
            connection.send_message(stream, &progress(revision)).await;
            (connection, took)
        };
        let ((connection, took), next) = tokio::join!(serve, watcher.recv());
        assert_eq!(next, Ok(Some(progress(revision))));
        assert!(took.is_none_or(|took| took < PAUSE), "the new stream came after {took:?}");
        drop(connection);
        lost = Some(Instant::now());
    }
}

#[tokio::test]
async fn a_put_with_an_unknown_outcome_reports_the_connection_error() {
    clock::start();
    let server = RawServer::new().await;
    let put = put(&client(&[&server.endpoint]), "a");
    let mut connection = server.connection().await;
    expect_put(&mut connection, "a").await;
    connection.go_away(1, NO_ERROR).await;
    drop(connection);
    let error = put.await.unwrap().unwrap_err();
    assert_eq!(error.code(), Some(Code::Unavailable));
    assert!(error.to_string().contains(&server.endpoint), "{error}");
}
