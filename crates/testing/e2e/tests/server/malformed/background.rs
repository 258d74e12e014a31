//! A well-behaved client on its own connection. It continuously writes a key, watches it, and renews a lease. Invalid
//! requests of other clients must not affect it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse, PutRequest,
    WatchCreateRequest, WatchRequest, WatchResponse,
};
use proto::methods::path;
use proto::mvccpb::event::EventType;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use super::member::{BACKGROUND_LEASE, IGNORED_PREFIX};
use crate::single::Single;
use testkit::http2::{Reader, frame};
use testkit::in_time;

/// The codes that alarms cause. Alarms are meant to affect all clients.
const ALARM_CODES: [&str; 2] = ["8", "15"];

pub struct BackgroundClient {
    rounds: Arc<AtomicU64>,
    again: Arc<Notify>,
    working: JoinHandle<()>,
}

impl BackgroundClient {
    pub async fn start(server: &Single) -> BackgroundClient {
        let (rounds, again) = (Arc::new(AtomicU64::new(0)), Arc::new(Notify::new()));
        let mut client = server.grpc().await;
        let grant = LeaseGrantRequest { id: BACKGROUND_LEASE, ttl: 3600 };
        let _: LeaseGrantResponse = client.unary(path::LEASE_GRANT, grant).await;
        let (count, notify) = (rounds.clone(), again.clone());
        let working = tokio::spawn(async move {
            let key = Bytes::from(format!("{IGNORED_PREFIX}mine"));
            let create = WatchCreateRequest { key: key.clone(), ..Default::default() };
            let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
            let mut watching = client.begin(path::WATCH, &[]);
            watching.send.send_data(Bytes::from(frame(&create.encode_to_vec())), false).expect("a stream");
            let mut events = Reader::new(watching.body().await);
            assert!(events.next::<WatchResponse>().await.expect("the stream is open").created);
            loop {
                let value = Bytes::from(count.load(Ordering::Relaxed).to_string());
                let put = PutRequest { key: key.clone(), value: value.clone(), ..Default::default() };
                let (code, message) = client.ask(path::PUT, put).await.grpc();
                if code == "0" {
                    // Skip deletions: another client may delete all keys.
                    let kv = loop {
                        let response: WatchResponse = events.next().await.expect("the stream is open");
                        if let Some(event) = response.events.into_iter().find(|event| event.r#type() == EventType::Put)
                        {
                            break event.kv.expect("a key");
                        }
                    };
                    assert_eq!((&kv.key, &kv.value), (&key, &value));
                } else {
                    assert!(ALARM_CODES.contains(&code.as_str()), "{code} {message}");
                }
                let keep = LeaseKeepAliveRequest { id: BACKGROUND_LEASE };
                let kept: LeaseKeepAliveResponse = client.unary(path::LEASE_KEEP_ALIVE, keep).await;
                assert_eq!(kept.ttl, 3600);
                count.fetch_add(1, Ordering::Relaxed);
                notify.notify_waiters();
            }
        });
        BackgroundClient { rounds, again, working }
    }

    /// Waits until it has completed another full round.
    pub async fn wait_for_round(&self) {
        let upto = self.rounds.load(Ordering::Relaxed) + 2;
        let round = async {
            loop {
                let again = self.again.notified();
                if self.rounds.load(Ordering::Relaxed) >= upto {
                    return;
                }
                assert!(!self.working.is_finished(), "the other client was disturbed");
                again.await;
            }
        };
        in_time("a round of the other client", round).await;
    }

    /// Stops it, and panics if it has failed.
    pub async fn end(self) {
        self.wait_for_round().await;
        self.working.abort();
        let ended = self.working.await;
        assert!(ended.is_err_and(|error| error.is_cancelled()), "the other client was disturbed");
    }
}
