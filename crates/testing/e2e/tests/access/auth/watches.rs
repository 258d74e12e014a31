//! An open watch is cancelled when its user loses the permission. etcd checks only when a watch is created.

use super::fixture::{Fixture, ours};
use super::secrets::{key, password};
use proto::etcdserverpb::{WatchCreateRequest, WatchResponse};
use quorate_client::{Client, WatchStream};
use testkit::in_time;

const DENIED: &str = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";

fn create(name: &str, watch_id: i64) -> WatchCreateRequest {
    WatchCreateRequest { key: key(name).into(), watch_id, ..WatchCreateRequest::default() }
}

async fn next(stream: &mut WatchStream) -> WatchResponse {
    in_time("a watch response", stream.recv()).await.expect("no error").expect("the stream is open")
}

/// Opens a stream with the watch 1.
async fn watch(client: &Client, name: &str) -> WatchStream {
    testkit::until("the client has a token", async || client.log_in().await.ok()).await;
    let mut stream = client.watch_stream(create(name, 1)).await.expect("a stream");
    let response = next(&mut stream).await;
    assert!(response.created && !response.canceled, "{response:?}");
    stream
}

/// The next response must cancel the watch 1. Returns the reason.
async fn cancellation(fixture: &Fixture, stream: &mut WatchStream) -> String {
    let response = next(stream).await;
    assert!(response.canceled && response.watch_id == 1 && response.events.is_empty(), "{response:?}");
    fixture.audit.add_text("a cancellation", &response.cancel_reason);
    response.cancel_reason
}

#[tokio::test]
async fn a_watch_gets_no_event_after_losing_its_permission() {
    let fixture = Fixture::start("watch-lost", ours(3), &[]).await;
    let root = fixture.log_in(0, "root").await;
    for user in ["revoked-permission", "revoked-role", "deleted-role", "deleted-user"] {
        root.add_account(user).await;
        let name = format!("{user}/key");
        let mut streams = Vec::new();
        for number in 0..3 {
            streams.push(watch(&fixture.client(number, user), &name).await);
        }
        match user {
            "revoked-permission" => root.revoke(user, &format!("{user}/")).await,
            "revoked-role" => root.revoke_role(user, user).await,
            "deleted-role" => root.delete_role(user).await,
            _ => root.delete_user(user).await,
        }
        root.put(&name).await.expect("a put");
        for stream in &mut streams {
            assert_eq!(cancellation(&fixture, stream).await, DENIED, "{user}");
        }
    }
    fixture.finish().await;
}

#[tokio::test]
async fn other_watches_of_the_stream_continue_until_the_password_changes() {
    let fixture = Fixture::start("watch-kept", ours(1), &[]).await;
    let root = fixture.log_in(0, "root").await;
    root.grant("alice", "shared/").await;
    let mut stream = watch(&fixture.client(0, "alice"), "shared/key").await;
    stream.create(create("alice/key", 2)).await;
    assert!(!next(&mut stream).await.canceled);
    stream.create(create("other/key", 3)).await;
    let refused = next(&mut stream).await;
    assert_eq!(
        (refused.created, refused.canceled, refused.watch_id, &*refused.cancel_reason),
        (true, true, -1, DENIED)
    );

    root.revoke("alice", "shared/").await;
    assert_eq!(cancellation(&fixture, &mut stream).await, DENIED);
    for name in ["shared/key", "other/key", "alice/key"] {
        root.put(name).await.expect("a put");
    }
    let response = next(&mut stream).await;
    assert!(response.watch_id == 2 && !response.events.is_empty(), "{response:?}");

    root.set_password("alice", &password("new")).await;
    root.put("alice/key").await.expect("a put");
    let error = in_time("the end", stream.recv()).await.expect_err("no event");
    assert!(error.to_string().contains("the password has changed"), "{error}");
    fixture.finish().await;
}

#[tokio::test]
async fn enabling_authentication_cancels_anonymous_watches() {
    let mut fixture = Fixture::plan("watch-enabled", ours(1), &[]);
    fixture.start_all().await;
    let mut stream = watch(&fixture.cluster.client(), "alice/key").await;
    fixture.set_up().await;
    fixture.log_in(0, "alice").await.put("alice/key").await.expect("a put");
    assert_eq!(cancellation(&fixture, &mut stream).await, DENIED);
    fixture.finish().await;
}
