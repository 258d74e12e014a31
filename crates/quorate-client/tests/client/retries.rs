//! Which calls are retried.

use std::time::Duration;

use crate::support::{Answer, NO_LEADER, SHORT_TIMEOUT, Server, body, client, clock, dead, frame, unresponsive, user};
use proto::etcdserverpb::{
    AuthenticateResponse, LeaseKeepAliveResponse, PutRequest, PutResponse, RangeRequest, RangeResponse,
    WatchCreateRequest,
};
use quorate_client::{Client, Code, Config, Credentials, Error, Trouble};

#[tokio::test]
async fn a_read_is_retried_while_unavailable() {
    clock::start();
    let server = Server::new(|count, _, _| match count {
        0..3 => NO_LEADER,
        _ => body(&RangeResponse { count: 7, ..RangeResponse::default() }),
    })
    .await;
    let client = client(&[&server.endpoint]);
    let response = client.range(RangeRequest::default()).await.unwrap();
    assert_eq!(response.count, 7);
    assert_eq!(server.requests(), 4);
}

#[tokio::test]
async fn a_serializable_listing_waits_for_a_member_that_lags() {
    clock::start();
    let server = Server::new(|count, _, _| match count {
        1 => Answer::Error(Code::OutOfRange, quorate_client::FUTURE_REVISION),
        _ => body(&RangeResponse { kvs: vec![Default::default()], more: count == 0, count: 2, header: None }),
    })
    .await;
    let request = RangeRequest { serializable: true, ..RangeRequest::default() };
    let mut listing = client(&[&server.endpoint]).list(request).await.unwrap();
    for has_key in [true, true, false] {
        assert_eq!(listing.recv().await.unwrap().is_some(), has_key);
    }
}

/// A timer alone is not enough: a call on an open connection is faster than one timer tick.
#[tokio::test]
async fn past_its_deadline_a_call_sends_nothing() {
    clock::start();
    let server = Server::new(|_, _, _| body(&PutResponse::default())).await;
    let client = client(&[&server.endpoint]);
    client.put(PutRequest::default()).await.unwrap();
    let late = client.clone().with_timeout(Some(Duration::ZERO));
    for _ in 0..50 {
        let over = Error::timed_out(Vec::new());
        assert_eq!(late.put(PutRequest::default()).await.unwrap_err(), over);
        assert_eq!(late.range_stream(RangeRequest::default()).await.unwrap_err(), over);
    }
    late.log_in().await.expect("no request is needed without credentials");
    client.put(PutRequest::default()).await.unwrap();
    assert_eq!(server.requests(), 2);
}

#[tokio::test]
async fn a_deadline_reports_the_last_error_response() {
    clock::start();
    let server = Server::new(|_, _, _| NO_LEADER).await;
    let client = client(&[&server.endpoint]).with_timeout(Some(SHORT_TIMEOUT));
    let error = client.range(RangeRequest::default()).await.unwrap_err();
    assert!(server.requests() > 1, "the call was retried");
    assert_eq!(error, Error::timed_out(vec![Trouble::refused(&server.endpoint, "etcdserver: no leader")]));
    let troubles = client.troubles();
    client.put(PutRequest::default()).await.unwrap_err();
    assert_eq!(client.troubles(), troubles, "a refused write leaves the reason for the reads that still wait");
}

/// An attempt that begins at the deadline sends no message, but the server may still respond to its headers.
#[tokio::test]
async fn a_deadline_at_any_moment_of_a_retry_reports_the_last_error_response() {
    clock::start();
    let server = Server::new(|_, _, _| NO_LEADER).await;
    let client = client(&[&server.endpoint]);
    let expected = Error::timed_out(vec![Trouble::refused(&server.endpoint, "etcdserver: no leader")]);
    for timeout in [SHORT_TIMEOUT].into_iter().chain((10..50).map(Duration::from_millis)) {
        // Each call pauses for the same time, so one of the deadlines meets its second attempt.
        fastrand::seed(1);
        let error = client.clone().with_timeout(Some(timeout)).range(RangeRequest::default()).await.unwrap_err();
        assert_eq!(error, expected, "{timeout:?}");
    }
}

#[tokio::test]
async fn a_deadline_names_the_pending_endpoint_for_every_kind_of_call() {
    clock::start();
    let silent = Server::new(|_, path, _| match path {
        "/etcdserverpb.Auth/Authenticate" => body(&AuthenticateResponse::default()),
        _ => Answer::Silence,
    })
    .await;
    let timeout_at = |endpoint: &str| Error::timed_out(vec![Trouble::unanswered(endpoint, "no answer in time")]);
    let error = user(&[&silent.endpoint]).put(PutRequest::default()).await.unwrap_err();
    assert_eq!((error, silent.requests()), (timeout_at(&silent.endpoint), 2));
    let streamed =
        client(&[&silent.endpoint]).with_timeout(Some(SHORT_TIMEOUT)).range_stream(RangeRequest::default()).await;
    assert_eq!((streamed.unwrap_err(), silent.requests()), (timeout_at(&silent.endpoint), 3));
    let (_listener, unresponsive) = unresponsive().await;
    assert_eq!(user(&[&unresponsive]).log_in().await.unwrap_err(), timeout_at(&unresponsive));
}

#[tokio::test]
async fn a_deadline_names_every_endpoint_that_did_not_answer() {
    clock::start();
    let (dead, (_listener, silent)) = (dead().await, unresponsive().await);
    let client = client(&[&dead, &silent]).with_timeout(Some(SHORT_TIMEOUT));
    let error = client.put(PutRequest::default()).await.unwrap_err();
    assert_eq!(error.to_string(), "context deadline exceeded");
    let Error::Deadline { troubles, .. } = error else { panic!("another error: {error:?}") };
    let [first, second] = troubles.as_slice() else { panic!("not two: {troubles:?}") };
    assert_eq!((&first.endpoint, &second.endpoint), (&dead, &silent));
    assert!(first.reason.contains("refused"), "{first:?}");
    assert_eq!(second.reason, "no answer in time");
}

#[tokio::test]
async fn a_login_retries_until_its_deadline() {
    clock::start();
    let dead = dead().await;
    let error = user(&[&dead]).log_in().await.unwrap_err();
    let Error::Deadline { troubles, .. } = error else { panic!("another error: {error:?}") };
    assert_eq!(troubles[0].endpoint, dead);
}

#[tokio::test]
async fn a_wrong_password_is_not_retried() {
    const WRONG: &str = "etcdserver: authentication failed, invalid user ID or password";
    clock::start();
    let server = Server::new(|_, _, _| Answer::Error(Code::InvalidArgument, WRONG)).await;
    let error = user(&[&dead().await, &server.endpoint, &dead().await]).with_timeout(None).log_in().await.unwrap_err();
    assert_eq!((error.to_string(), server.requests()), (WRONG.to_owned(), 1));
}

#[tokio::test]
async fn a_login_that_one_member_cannot_serve_goes_to_the_others() {
    clock::start();
    let leaderless = Server::new(|_, _, _| NO_LEADER).await;
    let server = Server::new(|_, _, _| body(&AuthenticateResponse::default())).await;
    // The first server to complete its handshake gets the request.
    let mut logins = 0;
    while leaderless.requests() == 0 {
        user(&[&leaderless.endpoint, &server.endpoint]).with_timeout(None).log_in().await.unwrap();
        logins += 1;
    }
    assert_eq!((leaderless.requests(), server.requests()), (1, logins));
    // If no other member is reachable, the refusal is returned.
    let error = user(&[&leaderless.endpoint, &dead().await]).with_timeout(None).log_in().await.unwrap_err();
    assert_eq!((error.to_string(), leaderless.requests()), ("etcdserver: no leader".to_owned(), 2));
}

#[tokio::test]
async fn a_write_is_sent_once() {
    clock::start();
    let server = Server::new(|_, _, _| NO_LEADER).await;
    let client = client(&[&server.endpoint]);
    let error = client.put(PutRequest::default()).await.unwrap_err();
    assert_eq!(error.to_string(), "etcdserver: no leader");
    assert_eq!(error.code(), Some(Code::Unavailable));
    assert_eq!(server.requests(), 1);
}

#[tokio::test]
async fn a_refused_read_is_not_retried() {
    clock::start();
    let server = Server::new(|_, _, _| Answer::Error(Code::OutOfRange, "no such revision")).await;
    let client = client(&[&server.endpoint]);
    let error = client.range(RangeRequest::default()).await.unwrap_err();
    assert_eq!(error.to_string(), "rpc error: code = OutOfRange desc = no such revision");
    assert_eq!(server.requests(), 1);
}

#[tokio::test]
async fn a_write_skips_a_closed_endpoint() {
    clock::start();
    let dead = dead().await;
    let server = Server::new(|_, _, _| body(&PutResponse::default())).await;
    let client = client(&[&dead, &server.endpoint]);
    for _ in 0..4 {
        client.put(PutRequest::default()).await.unwrap();
    }
    assert_eq!(server.requests(), 4);
}

#[tokio::test]
async fn a_call_refused_by_a_learner_goes_to_another_member() {
    const REFUSAL: &str = "etcdserver: rpc not supported for learner";
    clock::start();
    let learner = Server::new(|_, _, _| Answer::Error(Code::FailedPrecondition, REFUSAL)).await;
    let voter = Server::new(|_, _, _| body(&PutResponse::default())).await;
    let client = client(&[&learner.endpoint, &voter.endpoint]);
    let mut writes = 0;
    while learner.requests() == 0 {
        client.put(PutRequest::default()).await.unwrap();
        writes += 1;
    }
    assert_eq!((learner.requests(), voter.requests()), (1, writes));
    // If there are only learners, the refusal is returned.
    let alone = Client::new(Config::to([learner.endpoint.clone()])).unwrap();
    let error = alone.put(PutRequest::default()).await.unwrap_err();
    assert_eq!(error.to_string(), REFUSAL);
    assert_eq!(learner.requests(), 2);
}

#[tokio::test]
async fn a_stale_token_is_renewed_once() {
    clock::start();
    let server = Server::new(|count, path, token| {
        if path == "/etcdserverpb.Auth/Authenticate" {
            return body(&AuthenticateResponse { token: format!("token-{count}"), ..AuthenticateResponse::default() });
        }
        match token {
            // Tokens are numbered by the request that fetched them.
            Some("token-0") => Answer::Error(Code::Unauthenticated, "etcdserver: invalid auth token"),
            Some("token-2") => body(&PutResponse::default()),
            other => panic!("unexpected token {other:?}"),
        }
    })
    .await;
    let mut config = Config::to([server.endpoint.clone()]);
    config.credentials = Some(Credentials::user("root", "secret"));
    let client = Client::new(config).unwrap();
    client.put(PutRequest::default()).await.unwrap();
    client.put(PutRequest::default()).await.unwrap();
    // Two tokens, one refusal, two writes.
    assert_eq!(server.requests(), 5);
}

#[tokio::test]
async fn an_oversized_response_has_gos_error_message() {
    clock::start();
    let server =
        Server::new(|_, _, _| Answer::Partial(frame(&RangeResponse { count: 1 << 40, ..Default::default() }))).await;
    let mut config = Config::to([server.endpoint.clone()]);
    config.response_bytes_max = 2;
    let error = Client::new(config).unwrap().range(RangeRequest::default()).await.unwrap_err();
    let expected = "rpc error: code = ResourceExhausted desc = grpc: received message larger than max (7 vs. 2)";
    assert_eq!((error.to_string(), server.requests()), (expected.to_owned(), 1));
}

#[tokio::test]
async fn a_lease_that_cannot_be_renewed_is_lost_after_its_ttl() {
    clock::start();
    let server = Server::new(|count, _, _| match count {
        0 => body(&LeaseKeepAliveResponse { ttl: 1, ..LeaseKeepAliveResponse::default() }),
        _ => NO_LEADER,
    })
    .await;
    let mut renewals = client(&[&server.endpoint]).lease_keep_alive(1);
    assert!(renewals.recv().await.unwrap().is_some());
    assert_eq!(renewals.recv().await, Ok(None));
    let requests = server.requests();
    assert_eq!((renewals.recv().await, server.requests()), (Ok(None), requests), "no further renewal is sent");
}

#[tokio::test]
async fn a_watch_may_end_without_a_leader() {
    clock::start();
    let server = Server::new(|_, _, _| NO_LEADER).await;
    let client = client(&[&server.endpoint]).with_require_leader();
    let mut watcher = client.watch(WatchCreateRequest::default()).ending_without_leader();
    assert_eq!(watcher.recv().await.unwrap_err().to_string(), "etcdserver: no leader");
    assert_eq!((watcher.recv().await, server.requests()), (Ok(None), 1));
    let mut retrying = client.watch(WatchCreateRequest::default());
    assert!(tokio::time::timeout(SHORT_TIMEOUT, retrying.recv()).await.is_err(), "it waits for a leader");
    assert!(server.requests() > 2, "the watch was retried");
}

#[tokio::test]
async fn a_call_that_the_member_abandons_is_retried_unless_it_writes() {
    clock::start();
    let server = Server::new(|count, _, _| match count {
        0 | 3 => Answer::Error(Code::Cancelled, "etcdserver: request canceled"),
        1 => Answer::Error(Code::DeadlineExceeded, "etcdserver: context deadline exceeded"),
        _ => body(&()),
    })
    .await;
    let client = client(&[&server.endpoint]);
    client.range(RangeRequest::default()).await.unwrap();
    let error = client.put(PutRequest::default()).await.unwrap_err();
    assert_eq!((error.code(), server.requests()), (Some(Code::Cancelled), 4));
}

#[tokio::test]
async fn a_leadership_transfer_is_retried() {
    clock::start();
    let server = Server::new(|count, _, _| if count == 0 { NO_LEADER } else { body(&()) }).await;
    client(&[&server.endpoint]).move_leader(1).await.unwrap();
    assert_eq!(server.requests(), 2);
}
