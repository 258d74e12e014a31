//! Sessions and their keys when responses are lost or late.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use proto::methods::path;
use quorate_client::etcdserverpb::response_op::Response;
use quorate_client::etcdserverpb::{
    LeaseGrantResponse, LeaseKeepAliveResponse, RangeResponse, ResponseOp, TxnResponse, WatchResponse,
};
use quorate_client::{Code, ErrorKind, KeyValue};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::support::{Answer, NO_LEADER, Server, body, client, clock};

const TTL: Duration = Duration::from_secs(60);
const DENIED: Answer = Answer::Error(Code::PermissionDenied, "etcdserver: permission denied");

/// Grants and renews lease 10. Other calls get an empty message.
fn lease(path: &str, ttl: i64) -> Answer {
    match path {
        path::LEASE_GRANT => body(&LeaseGrantResponse { id: 10, ttl, ..Default::default() }),
        path::LEASE_KEEP_ALIVE => body(&LeaseKeepAliveResponse { id: 10, ttl, header: None }),
        _ => body(&()),
    }
}

#[tokio::test]
async fn a_put_with_an_unknown_outcome_keeps_its_place_and_is_deleted_again() {
    static HAS_FAILED: AtomicBool = AtomicBool::new(false);
    static DELETES: Semaphore = Semaphore::const_new(0);
    clock::start();
    let server = Server::new(|_, path, _| match path {
        path::TXN if !HAS_FAILED.swap(true, Ordering::SeqCst) => {
            Answer::Error(Code::Unavailable, "etcdserver: request timed out")
        }
        path::TXN => {
            let kvs = vec![KeyValue { key: "name/a".into(), create_revision: 7, ..Default::default() }];
            let response = Some(Response::ResponseRange(RangeResponse { kvs, ..Default::default() }));
            body(&TxnResponse { responses: vec![ResponseOp { response }], ..Default::default() })
        }
        _ => {
            DELETES.add_permits(usize::from(path == path::DELETE_RANGE));
            lease(path, 60)
        }
    })
    .await;
    let session = client(&[&server.endpoint]).session(TTL).await.unwrap();
    let waiter = session.enqueue("name", "").await.unwrap();
    assert_eq!(waiter.revision(), 7);
    waiter.leave().await.unwrap();
    assert!(timeout(TTL, DELETES.acquire_many(2)).await.is_ok());
}

#[tokio::test]
async fn a_key_that_cannot_be_deleted_ends_its_session() {
    clock::start();
    let server = Server::new(|_, path, _| match path {
        path::DELETE_RANGE => DENIED,
        _ => lease(path, 60),
    })
    .await;
    let session = client(&[&server.endpoint]).session(TTL).await.unwrap();
    drop(session.enqueue("name", "").await.unwrap());
    assert!(timeout(TTL, session.lost()).await.is_ok());
}

#[tokio::test]
async fn a_delete_that_an_overloaded_member_refuses_is_repeated() {
    static DELETES: Semaphore = Semaphore::const_new(0);
    clock::start();
    let server = Server::new(|_, path, _| match path {
        path::DELETE_RANGE => {
            DELETES.add_permits(1);
            Answer::Error(Code::ResourceExhausted, proto::status::MEMORY_EXHAUSTED)
        }
        _ => lease(path, 60),
    })
    .await;
    let session = client(&[&server.endpoint]).session(TTL).await.unwrap();
    drop(session.enqueue("name", "").await.unwrap());
    assert!(timeout(TTL, DELETES.acquire_many(3)).await.is_ok());
    assert!(!session.is_lost());
}

#[tokio::test]
async fn a_cancelled_or_refused_lock_stops_sending_requests() {
    static PUTS: AtomicUsize = AtomicUsize::new(0);
    static DELETES: AtomicUsize = AtomicUsize::new(0);
    clock::start();
    let server = Server::new(|_, path, _| match path {
        path::TXN => match PUTS.fetch_add(1, Ordering::SeqCst) {
            0 => Answer::Error(Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded"),
            _ => NO_LEADER,
        },
        _ => {
            DELETES.fetch_add(usize::from(path == path::DELETE_RANGE), Ordering::SeqCst);
            lease(path, 60)
        }
    })
    .await;
    let session = client(&[&server.endpoint]).session(TTL).await.unwrap();
    assert_eq!(session.lock("name").await.unwrap_err().kind(), ErrorKind::NoSpace);
    assert!(timeout(Duration::from_secs(1), session.lock("name")).await.is_err());
    let puts = PUTS.load(Ordering::SeqCst);
    assert!(timeout(TTL, session.lost()).await.is_err());
    assert!(PUTS.load(Ordering::SeqCst) <= puts + 1);
    assert_eq!(DELETES.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn a_session_is_renewed_after_a_grant_that_took_longer_than_its_ttl() {
    clock::start();
    let server = Server::new(|count, path, _| if count < 10 { NO_LEADER } else { lease(path, 1) }).await;
    let ttl = Duration::from_secs(1);
    let session = client(&[&server.endpoint]).session(ttl).await.unwrap();
    assert!(timeout(3 * ttl, session.lost()).await.is_err());
}

#[tokio::test]
async fn a_refused_delete_of_a_missing_key_keeps_the_session() {
    static PUTS: AtomicUsize = AtomicUsize::new(0);
    static DELETES: Semaphore = Semaphore::const_new(0);
    clock::start();
    let server = Server::new(|_, path, _| match path {
        path::TXN => match PUTS.fetch_add(1, Ordering::SeqCst) {
            0 | 2 => NO_LEADER,
            1 => DENIED,
            _ => Answer::Error(Code::Internal, "something new"),
        },
        path::DELETE_RANGE => {
            DELETES.add_permits(1);
            DENIED
        }
        _ => lease(path, 60),
    })
    .await;
    let session = client(&[&server.endpoint]).session(TTL).await.unwrap();
    assert_eq!(session.lock("name").await.unwrap_err().kind(), ErrorKind::PermissionDenied);
    assert_eq!(session.enqueue_once("name", "").await.unwrap_err().kind(), ErrorKind::NoLeader);
    assert!(timeout(Duration::from_secs(2), DELETES.acquire()).await.is_err());

    // One attempt with an unknown outcome is enough for late deletes.
    assert_eq!(session.lock("name").await.unwrap_err().kind(), ErrorKind::Other);
    assert!(timeout(TTL, DELETES.acquire_many(3)).await.is_ok());
    assert!(!session.is_lost());
}

#[tokio::test]
async fn the_queue_is_read_again_after_a_failed_watch() {
    static WATCHES: AtomicUsize = AtomicUsize::new(0);
    static READS: AtomicUsize = AtomicUsize::new(0);
    clock::start();
    let server = Server::new(|_, path, _| match path {
        // The predecessor is gone at the fourth read, and the waiter's own key at the eighth.
        path::RANGE if !matches!(READS.fetch_add(1, Ordering::SeqCst), 3 | 7) => {
            body(&RangeResponse { kvs: vec![KeyValue::default()], ..Default::default() })
        }
        path::WATCH => match WATCHES.fetch_add(1, Ordering::SeqCst) {
            0 => Answer::Error(Code::Cancelled, "context canceled"),
            1 | 3 => Answer::Error(Code::ResourceExhausted, "overloaded"),
            _ => {
                body(&WatchResponse { canceled: true, cancel_reason: "too many watchers".into(), ..Default::default() })
            }
        },
        _ => lease(path, 60),
    })
    .await;
    let session = client(&[&server.endpoint]).session(TTL).await.unwrap();
    let guard = timeout(TTL, session.lock("name")).await.unwrap().unwrap();
    timeout(TTL, guard.lost()).await.unwrap();
    assert_eq!(READS.load(Ordering::SeqCst), 8);
    let mut observer = session.client().election("name").observe();
    for _ in 0..2 {
        timeout(TTL, observer.recv()).await.unwrap().unwrap();
    }
}
