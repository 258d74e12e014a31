//! Which failed writes count as not applied.

use quorate_client::{Code, ErrorKind};
use tokio::sync::Notify;

use crate::support::{Answer, NO_LEADER, Server, client, clock};

#[tokio::test]
async fn a_write_whose_connection_breaks_may_be_applied() {
    static RECEIVED: Notify = Notify::const_new();
    clock::start();
    let server = Server::new(|_, _, _| {
        RECEIVED.notify_one();
        Answer::Silence
    })
    .await;
    let kv = client(&[&server.endpoint]).kv();
    let (result, ()) = tokio::join!(kv.put("a", ""), async {
        RECEIVED.notified().await;
        server.disconnect_all();
    });
    let error = result.unwrap_err();
    assert_eq!((error.kind(), error.is_outcome_unknown(), server.requests()), (ErrorKind::Unavailable, true, 1));
}

#[tokio::test]
async fn only_the_refusal_of_a_member_is_certain_through_a_proxy() {
    clock::start();
    let server = Server::new(|count, _, _| match count {
        0 => Answer::Error(Code::Unavailable, "connection error: member:2379: broken pipe"),
        1 => Answer::Error(Code::Internal, "unexpected HTTP status code received from server: 500"),
        2 => Answer::Error(Code::PermissionDenied, "unexpected HTTP status code received from server: 403"),
        _ => NO_LEADER,
    })
    .await;
    let kv = client(&[&server.endpoint]).kv();
    for kind in [ErrorKind::Unavailable, ErrorKind::Unavailable, ErrorKind::PermissionDenied, ErrorKind::NoLeader] {
        let error = kv.put("a", "").await.unwrap_err();
        assert_eq!((error.kind(), error.is_outcome_unknown()), (kind, kind != ErrorKind::NoLeader), "{error}");
    }
}
