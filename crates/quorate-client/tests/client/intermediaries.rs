//! The ways in which a load balancer ends a call, and networks that delay pings.

use std::time::Duration;

use prost::Message;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    LeaseKeepAliveResponse, PutRequest, RangeRequest, RangeResponse, ResponseHeader, WatchCreateRequest, WatchRequest,
    WatchResponse,
};
use quorate_client::{Code, Error};
use tokio::time::sleep;

use crate::support::raw::{CANCEL, Connection, ENHANCE_YOUR_CALM, INTERNAL_ERROR, NO_ERROR, RawServer, Request};
use crate::support::{Answer, Server, body, client, clock};

#[derive(Clone, Copy, Debug)]
enum End {
    /// An error page in place of the response.
    Http(u16),
    /// END_STREAM without trailers, after these bytes.
    Data(&'static [u8]),
    Reset(u32),
    GoAway(u32),
    Close,
}

const ENDS: [End; 13] = [
    End::Http(408),
    End::Http(429),
    End::Http(502),
    End::Http(503),
    End::Http(504),
    End::Data(b""),
    End::Data(b"\0\0\0\0\x09a"),
    End::Reset(NO_ERROR),
    End::Reset(INTERNAL_ERROR),
    End::Reset(CANCEL),
    End::GoAway(NO_ERROR),
    End::GoAway(ENHANCE_YOUR_CALM),
    End::Close,
];

/// Ends the first call after the message `first`. Answers the next call with `second`, and returns its request.
async fn interrupt(server: &RawServer, end: End, first: &impl Message, second: &impl Message) -> (Request, Connection) {
    let mut connection = server.connection().await;
    let stream = connection.request().await.stream;
    if !matches!(end, End::Http(_)) {
        connection.begin(stream, first).await;
    }
    match end {
        End::Http(status) => connection.error_page(stream, status).await,
        End::Data(bytes) => connection.end_with(stream, bytes).await,
        End::Reset(reason) => connection.reset(stream, reason).await,
        End::GoAway(reason) => connection.go_away(0, reason).await,
        End::Close => {}
    }
    // The clock advances when the client has read the frames.
    sleep(Duration::from_millis(5)).await;
    if matches!(end, End::Http(_) | End::Data(_)) {
        connection.go_away(0, NO_ERROR).await;
    }
    drop(connection);
    let mut connection = server.connection().await;
    let request = connection.request().await;
    connection.answer(request.stream, second).await;
    (request, connection)
}

#[tokio::test]
async fn a_watch_resumes() {
    clock::start();
    let header = Some(ResponseHeader { revision: 7, ..ResponseHeader::default() });
    let progress = WatchResponse { header, ..WatchResponse::default() };
    let created = WatchResponse { created: true, ..progress.clone() };
    for end in ENDS.into_iter().chain([End::Http(500)]) {
        let server = RawServer::new().await;
        let mut watcher = client(&[&server.endpoint]).watch(WatchCreateRequest::default());
        let watch = async { assert_eq!(watcher.recv().await, Ok(Some(progress.clone())), "{end:?}") };
        let ((request, _), ()) = tokio::join!(interrupt(&server, end, &created, &progress), watch);
        let start_revision = if matches!(end, End::Http(_)) { 0 } else { 8 };
        let expected = RequestUnion::CreateRequest(WatchCreateRequest { start_revision, ..Default::default() });
        assert_eq!(request.message::<WatchRequest>().request_union, Some(expected), "{end:?}");
    }
}

#[tokio::test]
async fn renewals_continue() {
    clock::start();
    let [first, second] = [1, 2].map(|ttl| LeaseKeepAliveResponse { ttl, ..Default::default() });
    for end in ENDS.into_iter().chain([End::Http(404), End::Http(500), End::Reset(ENHANCE_YOUR_CALM)]) {
        let server = RawServer::new().await;
        let mut renewals = client(&[&server.endpoint]).lease_keep_alive(1);
        let renew = async {
            if !matches!(end, End::Http(_)) {
                assert_eq!(renewals.recv().await, Ok(Some(first)), "{end:?}");
            }
            assert_eq!(renewals.recv().await, Ok(Some(second)), "{end:?}");
        };
        tokio::join!(interrupt(&server, end, &first, &second), renew);
    }
}

#[tokio::test]
async fn a_read_is_repeated_and_a_write_is_not() {
    clock::start();
    let found = RangeResponse { count: 3, ..RangeResponse::default() };
    for (end, writes) in ENDS.into_iter().flat_map(|end| [(end, false), (end, true)]) {
        let server = RawServer::new().await;
        let client = client(&[&server.endpoint]);
        let calls = async {
            if writes {
                let put = client.put(PutRequest::default()).await;
                assert_eq!(put.map_err(|error| error.code()), Err(Some(Code::Unavailable)), "{end:?}");
            }
            assert_eq!(client.range(RangeRequest::default()).await, Ok(found.clone()), "{end:?}");
        };
        tokio::join!(interrupt(&server, end, &(), &found), calls);
    }
}

#[tokio::test]
async fn a_refusal_by_http_ends_a_watch() {
    clock::start();
    let server = RawServer::new().await;
    let mut watcher = client(&[&server.endpoint]).watch(WatchCreateRequest::default());
    let watch = tokio::spawn(async move { watcher.recv().await });
    let mut connection = server.connection().await;
    let stream = connection.request().await.stream;
    connection.error_page(stream, 403).await;
    let message = "unexpected HTTP status code received from server: 403 Forbidden";
    assert_eq!(watch.await.unwrap(), Err(Error::Status(quorate_client::Status::new(Code::PermissionDenied, message))));
}

#[tokio::test]
async fn a_refusal_by_http_is_reported_unless_the_lease_was_renewed() {
    clock::start();
    for is_renewed in [false, true] {
        let server = RawServer::new().await;
        let mut renewals = client(&[&server.endpoint]).lease_keep_alive(1);
        let outcome = tokio::spawn(async move {
            renewals.recv().await?;
            renewals.recv().await
        });
        let mut connection = server.connection().await;
        if is_renewed {
            let stream = connection.request().await.stream;
            connection.answer(stream, &LeaseKeepAliveResponse { ttl: 1, ..Default::default() }).await;
            connection.reset(stream, NO_ERROR).await;
        }
        let stream = connection.request().await.stream;
        connection.error_page(stream, 403).await;
        let expected = if is_renewed { Ok(None) } else { Err(Some(Code::PermissionDenied)) };
        assert_eq!(outcome.await.unwrap().map_err(|error| error.code()), expected);
    }
}

/// Lets a second pass in few steps of the clock.
async fn skip_second() {
    tokio::time::advance(Duration::from_secs(1)).await;
    sleep(Duration::from_millis(5)).await;
}

#[tokio::test]
async fn any_input_counts_as_the_answer_to_a_ping() {
    clock::start();
    let server = RawServer::new().await;
    let client = client(&[&server.endpoint]);
    let put = tokio::spawn(async move { client.put(PutRequest::default()).await });
    let mut connection = server.connection().await;
    connection.request().await;
    for _ in 0..40 {
        connection.widen_window().await;
        skip_second().await;
        assert!(!put.is_finished());
    }
    for _ in 0..17 {
        skip_second().await;
    }
    assert!(put.is_finished());
    let error = put.await.unwrap().unwrap_err();
    assert!(error.code() == Some(Code::Unavailable) && error.to_string().ends_with("keep-alive timed out"), "{error}");
}

#[tokio::test]
async fn an_idle_connection_stays_open_after_an_answered_ping() {
    clock::start();
    let server = Server::new(|number, _, _| if number == 0 { Answer::Silence } else { body(&()) }).await;
    let client = client(&[&server.endpoint]);
    let wait = async || {
        for _ in 0..30 {
            skip_second().await;
        }
    };
    tokio::select! {
        put = client.put(PutRequest::default()) => panic!("{put:?}"),
        () = async { sleep(Duration::from_millis(100)).await; wait().await } => {}
    }
    wait().await;
    client.put(PutRequest::default()).await.unwrap();
    assert_eq!(server.connections(), 1);
}
