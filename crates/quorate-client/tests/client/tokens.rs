//! Every kind of call logs in again when its token is stale, a limited number of times.

use crate::support::{Answer, Server, body, clock, frame};
use proto::etcdserverpb::{
    AuthenticateResponse, LeaseKeepAliveResponse, PutRequest, RangeRequest, WatchCreateRequest, WatchResponse,
};
use proto::methods::path;
use quorate_client::{Client, Code, Config, Credentials, Watcher};

const INVALID: &str = "etcdserver: invalid auth token";
const OLD: &str = "etcdserver: revision of auth store is old";
const CALLS: [&str; 6] = [path::PUT, path::RANGE_STREAM, path::SNAPSHOT, path::WATCH, path::LEASE_KEEP_ALIVE, RENEWALS];
const RENEWALS: &str = "repeated renewals";

fn client_with(server: &Server, credentials: Credentials) -> Client {
    Client::new(Config::to([&server.endpoint]).with_credentials(credentials)).unwrap()
}

fn root(server: &Server) -> Client {
    client_with(server, Credentials::user("root", "secret"))
}

async fn call(client: &Client, kind: &str) -> quorate_client::Result<()> {
    match kind {
        path::PUT => client.put(PutRequest::default()).await.map(drop),
        path::RANGE_STREAM => client.range_stream(RangeRequest::default()).await.map(drop),
        path::SNAPSHOT => client.snapshot().await.map(drop),
        path::LEASE_KEEP_ALIVE => client.lease_keep_alive_once(1).await.map(drop),
        RENEWALS => client.lease_keep_alive(1).recv().await.map(|renewal| assert!(renewal.is_some())),
        _ => {
            let response = client.watch(WatchCreateRequest::default()).recv().await?.unwrap();
            Watcher::cancellation(&response).map_or(Ok(()), Err)
        }
    }
}

/// Tokens are numbered by the request that fetched them.
fn token(count: usize) -> Answer {
    body(&AuthenticateResponse { token: format!("secret-{count}"), header: None })
}

fn success(path: &str) -> Answer {
    match path {
        path::LEASE_KEEP_ALIVE => Answer::Partial(frame(&LeaseKeepAliveResponse { ttl: 60, ..Default::default() })),
        path::WATCH => Answer::Partial(frame(&())),
        _ => body(&()),
    }
}

fn refusal(path: &str, code: Code, message: &'static str) -> Answer {
    if path != path::WATCH {
        return Answer::Error(code, message);
    }
    let cancel_reason = format!("rpc error: code = {code:?} desc = {message}");
    Answer::Partial(frame(&WatchResponse { created: true, canceled: true, cancel_reason, ..Default::default() }))
}

fn rejects_all_tokens(count: usize, path: &str, _: Option<&str>) -> Answer {
    if path == path::AUTHENTICATE { token(count) } else { refusal(path, Code::Unauthenticated, INVALID) }
}

#[tokio::test]
async fn each_cause_of_a_stale_token_leads_to_a_login() {
    clock::start();
    for kind in CALLS {
        let server = Server::new(|count, path, sent| match (path, sent) {
            _ if count == 0 => Answer::Error(Code::FailedPrecondition, "etcdserver: authentication is not enabled"),
            (path::AUTHENTICATE, None) => token(count),
            (_, None) => refusal(path, Code::InvalidArgument, "etcdserver: user name is empty"),
            (_, Some("secret-2")) => refusal(path, Code::Unauthenticated, INVALID),
            (_, Some("secret-4")) => refusal(path, Code::InvalidArgument, OLD),
            _ => success(path),
        })
        .await;
        assert_eq!(call(&root(&server), kind).await, Ok(()), "{kind}");
        assert_eq!(server.requests(), 8, "{kind}");
    }
}

#[tokio::test]
async fn logins_are_limited() {
    clock::start();
    let calls = CALLS.map(|kind| {
        tokio::spawn(async move {
            let server = Server::new(rejects_all_tokens).await;
            assert!(call(&root(&server), kind).await.unwrap_err().to_string().ends_with(INVALID), "{kind}");
            assert_eq!(server.requests(), 2 * 17, "{kind}");
        })
    });
    for call in calls {
        call.await.unwrap();
    }
}

#[tokio::test]
async fn a_given_token_is_sent_once() {
    clock::start();
    for kind in CALLS {
        let server = Server::new(rejects_all_tokens).await;
        call(&client_with(&server, Credentials::Token("given".into())), kind).await.unwrap_err();
        assert_eq!(server.requests(), 1, "{kind}");
    }
}

/// A member takes the user from the certificate, and a role changes before the request is executed.
#[tokio::test]
async fn an_old_auth_revision_is_retried_without_credentials() {
    clock::start();
    let anonymous = |server: &Server| Client::new(Config::to([&server.endpoint])).unwrap();
    for kind in CALLS {
        let server = Server::new(|count, path, _| match count {
            0 => Answer::Error(Code::InvalidArgument, OLD),
            _ => success(path),
        })
        .await;
        assert_eq!((call(&anonymous(&server), kind).await, server.requests()), (Ok(()), 2), "{kind}");
    }
    let server = Server::new(|_, _, _| Answer::Error(Code::InvalidArgument, "etcdserver: user name is empty")).await;
    call(&anonymous(&server), path::PUT).await.unwrap_err();
    assert_eq!(server.requests(), 1, "only a login resolves this error");
}

#[tokio::test]
async fn one_login_is_attempted_while_authentication_is_disabled() {
    clock::start();
    let server = Server::new(|_, path, _| match path {
        path::AUTHENTICATE => Answer::Error(Code::FailedPrecondition, "etcdserver: authentication is not enabled"),
        _ => success(path),
    })
    .await;
    let client = root(&server);
    for kind in CALLS {
        call(&client, kind).await.unwrap();
    }
    assert_eq!(server.requests(), 1 + CALLS.len());
}

#[tokio::test]
async fn concurrent_calls_to_a_learner_share_the_logins_at_a_voter() {
    clock::start();
    let voter = Server::new(|count, _, _| token(count)).await;
    let learner = Server::new(|_, path, sent| match sent {
        Some("secret-1") => success(path),
        _ => refusal(path, Code::Unauthenticated, INVALID),
    })
    .await;
    let client = root(&voter).to_members([&learner.endpoint]).unwrap();
    tokio::try_join!(client.status(), client.status(), client.status()).unwrap();
    assert_eq!(voter.requests(), 2);
}

#[tokio::test]
async fn debug_output_has_no_password_and_no_token() {
    clock::start();
    let server = Server::new(|count, path, _| if count == 0 { token(count) } else { success(path) }).await;
    let client = root(&server);
    let mut watcher = client.watch(WatchCreateRequest::default());
    watcher.recv().await.unwrap();
    let shown = format!("{client:?} {watcher:?}");
    assert!(shown.contains("root") && !shown.contains("secret"), "{shown}");
}
