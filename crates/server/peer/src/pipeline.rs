//! Sends messages when there is no stream: one POST request each, from a few workers with their own connections.

use std::sync::{Arc, Weak};

use http::{Method, StatusCode};
use raft::{Message, MessageKind};
use tokio::sync::Mutex;

use super::headers::set;
use super::outbox::Inbox;
use super::remote::{LinkError, Remote, count, is_bound};
use super::transport::Transport;
use super::{refusals, wire};
use net::http_client::{self, Connection, RequestError};

/// The path for raft messages.
pub(super) const PATH: &str = "/raft";
/// The path for proposals that only the leader of one term may append.
pub(super) const BOUND_PATH: &str = "/quorate/raft";
/// The number of concurrent requests to one member (etcd's value).
const WORKERS: usize = 4;
/// The text in the body of the 403 response to a removed member.
const REMOVED: &[u8] = b"removed member";

/// How a POST to another member failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum PostError {
    #[error(transparent)]
    Request(#[from] RequestError),
    #[error("the member has been permanently removed from the cluster")]
    Removed,
    #[error("unexpected http status {status} while posting: {body}")]
    Status { status: StatusCode, body: String },
    #[error("timed out waiting for the response")]
    Timeout,
    #[error("no URL is known")]
    NoUrl,
}

impl LinkError for PostError {
    fn is_tls_mismatch(&self) -> bool {
        matches!(self, PostError::Request(error) if error.is_tls_mismatch())
    }
}

pub(super) fn start(transport: &Arc<Transport>, remote: &Arc<Remote>, inbox: Inbox) {
    let inbox = Arc::new(Mutex::new(inbox));
    for _ in 0..WORKERS {
        transport.spawn(remote, work(Arc::downgrade(transport), remote.clone(), inbox.clone()));
    }
}

async fn work(transport: Weak<Transport>, remote: Arc<Remote>, inbox: Arc<Mutex<Inbox>>) {
    let mut connection = None;
    loop {
        let Some(message) = inbox.lock().await.next().await else { return };
        let Some(transport) = transport.upgrade() else { return };
        match post(&transport, &remote, &mut connection, &message).await {
            Ok(()) => remote.activate(),
            Err(error) => {
                remote.fail_post(&error);
                count(&remote.counters.sent_failures, 1);
                if matches!(error, PostError::Removed) {
                    transport.local.removed(remote.id);
                }
                transport.local.unreachable(remote.id);
            }
        }
    }
}

async fn post(
    transport: &Transport,
    remote: &Remote,
    connection: &mut Option<Connection>,
    message: &Message,
) -> Result<(), PostError> {
    assert_ne!(message.kind, MessageKind::Snap, "snapshots are sent separately");
    let bytes = wire::encode(message);
    let len = bytes.len();
    let build = |url: &str| {
        // Members that would ignore a proposal's term do not serve `BOUND_PATH`.
        let path = if is_bound(message) { BOUND_PATH } else { PATH };
        let mut request = http_client::request(Method::POST, url, path, http_client::full_body(bytes.clone()));
        set(request.headers_mut(), "content-type", "application/protobuf");
        transport.add_identity_and_summary(request.headers_mut(), None);
        request
    };
    let response = tokio::time::timeout(transport.timeouts.write + transport.timeouts.read, async {
        // An idle connection may have been closed, so a failure on it is retried on a new connection. Raft tolerates
        // duplicate messages, but a duplicate proposal would be applied twice. A proposal therefore always uses a new
        // connection and is never retried.
        let may_repeat = message.kind != MessageKind::Prop;
        if let Some(idle) = connection.as_mut().filter(|idle| may_repeat && idle.is_open()) {
            let url = idle.url().to_owned();
            if let Ok(response) = idle.request(build(&url)).await {
                return http_client::read_response(&url, response).await.map_err(PostError::from);
            }
        }
        let url = remote.url().ok_or(PostError::NoUrl)?;
        let attempt = async {
            let fresh = connection.insert(
                Connection::open(&transport.dialer, &url, transport.timeouts.dial, transport.timeouts.write).await?,
            );
            let response = fresh.request(build(&url)).await?;
            http_client::read_response(&url, response).await
        };
        attempt.await.map_err(|error| {
            remote.mark_url_failed(&url);
            PostError::from(error)
        })
    });
    let (status, _, body) = match response.await {
        Ok(response) => response?,
        Err(_) => {
            *connection = None;
            return Err(PostError::Timeout);
        }
    };
    check(status, &body)?;
    count(&remote.counters.sent_bytes, len);
    Ok(())
}

/// Converts the response to a POST request into a result.
pub(super) fn check(status: StatusCode, body: &[u8]) -> Result<(), PostError> {
    match status {
        StatusCode::NO_CONTENT => Ok(()),
        // etcd 3.6 also responds with 403 if it is not the intended recipient. This member must not exit then.
        StatusCode::FORBIDDEN if body.windows(REMOVED.len()).any(|window| window == REMOVED) => Err(PostError::Removed),
        _ => Err(PostError::Status { status, body: refusals::explain(String::from_utf8_lossy(body).trim()) }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame::StreamKind;
    use member::ids::MemberId;

    #[test]
    fn a_post_that_fails_after_the_stream_has_opened_leaves_the_peer_active() {
        for has_stream in [false, true] {
            let (remote, _pipeline) = Remote::new(MemberId(2), Vec::new());
            let _stream = has_stream.then(|| remote.attach(StreamKind::Message, true));
            remote.activate();

            remote.fail_post(&PostError::Timeout);
            assert_eq!(remote.active_since().is_some(), has_stream);
        }
    }
}
