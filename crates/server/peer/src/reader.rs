//! Reads the streams that this member opens, with one task per peer and stream kind.
//!
//! A task connects, reads until the stream fails, waits for the redial interval and connects again. It runs until the
//! peer leaves the member list. Only the first of consecutive failures is logged as a warning.
//!
//! If the peer closes a stream and refuses the next one, its process may have exited (`Remote::report_if_down`). A
//! timeout never counts as that.

use std::sync::Arc;

use http::{Method, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use tokio::time::Instant;

use super::frame::{Decoder, FrameError, Received, StreamKind};
use super::membership::FetchError;
use super::remote::{LinkError, Remote, count};
use super::transport::Transport;
use super::{headers, other_histories, overdue, refusals};
use member::ids::MemberId;
use net::http_client::{self, Connection, RequestError};

/// Why a stream was not opened, or ended.
#[derive(Debug, thiserror::Error)]
enum StreamError {
    #[error(transparent)]
    Request(#[from] RequestError),
    #[error("the member has been permanently removed from the cluster")]
    Removed,
    #[error("peer {0} failed to find local member {1}")]
    NotFound(String, String),
    #[error("{0}")]
    Precondition(String),
    #[error("unhandled http status {0}")]
    Status(StatusCode),
    #[error("no data received for {0:?}")]
    Timeout(std::time::Duration),
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("the peer ended the stream")]
    End,
    #[error("{}", other_histories::EXPLANATION)]
    OtherHistory,
    #[error("cannot read its member list: {0}")]
    Members(#[from] FetchError),
    #[error("no URL is known")]
    NoUrl,
}

impl LinkError for StreamError {
    fn is_tls_mismatch(&self) -> bool {
        match self {
            StreamError::Request(error)
            | StreamError::Members(FetchError::Request(http_client::GetError::Request(error))) => {
                error.is_tls_mismatch()
            }
            _ => false,
        }
    }
}

pub(super) fn start(transport: &Arc<Transport>, remote: &Arc<Remote>) {
    for kind in StreamKind::ALL {
        let task = run(Arc::downgrade(transport), remote.clone(), kind);
        match kind {
            StreamKind::MsgApp => transport.spawn_appends(remote, task),
            StreamKind::Message => transport.spawn(remote, task),
        }
    }
}

async fn run(transport: std::sync::Weak<Transport>, remote: Arc<Remote>, kind: StreamKind) {
    // Whether the peer has closed the last stream.
    let mut was_closed = false;
    loop {
        let Some(transport) = transport.upgrade() else { return };
        let attempt = Instant::now();
        let opened = open(&transport, &remote, kind).await;
        // A reset counts too: an exiting process may close its listener last, and a proxy accepts before it dials.
        let is_refused = matches!(opened, Err(StreamError::Request(_))) && attempt.elapsed() < transport.timeouts.dial;
        remote.set_refusing(was_closed && is_refused);
        remote.report_if_down(&*transport.local);
        let failure = match opened {
            Ok(body) => {
                remote.activate();
                let (title, id) = (kind.title(), remote.id.hex());
                tracing::info!("stream-reader-type" = title, "remote-peer-id" = %id, "established TCP streaming connection with remote peer");
                let failure = read(&transport, &remote, kind, body).await;
                tracing::warn!("stream-reader-type" = title, "remote-peer-id" = %id, error = %failure, "lost TCP streaming connection with remote peer");
                was_closed = matches!(failure, StreamError::End | StreamError::Request(_));
                if matches!(failure, StreamError::Frame(_)) {
                    count(&remote.counters.received_failures, 1);
                }
                failure
            }
            Err(failure) => failure,
        };
        match failure {
            // A peer that closes the stream cleanly may be restarting. The next attempt shows whether it is down.
            StreamError::End => {}
            StreamError::Removed => {
                transport.local.removed(remote.id);
                remote.deactivate("dial", &failure);
            }
            StreamError::Request(RequestError::Unreachable { ref notices, .. })
                if notices.iter().any(|notice| notice.member().is_none_or(|id| has_had(&transport, id))) =>
            {
                transport.local.replaced(remote.id);
                remote.deactivate("dial", &failure);
            }
            _ => remote.deactivate(kind.title(), &failure),
        }
        let due = attempt + transport.timeouts.redial;
        drop(transport);
        tokio::time::sleep_until(due).await;
    }
}

/// Whether this cluster has or had a member with this id. A restored cluster begins with new ids, and no removed ones.
fn has_had(transport: &Transport, id: u64) -> bool {
    let id = MemberId(id);
    id == transport.identity.member_id || transport.member(id).is_some() || transport.local.is_removed(id)
}

/// Opens the stream. After a failure, the next attempt uses the peer's next URL.
async fn open(transport: &Transport, remote: &Remote, kind: StreamKind) -> Result<Incoming, StreamError> {
    let url = remote.url().ok_or(StreamError::NoUrl)?;
    let opened = dial(transport, remote, kind, &url).await;
    if opened.is_err() {
        remote.mark_url_failed(&url);
    }
    opened
}

async fn dial(transport: &Transport, remote: &Remote, kind: StreamKind, url: &str) -> Result<Incoming, StreamError> {
    let mut connection =
        Connection::open(&transport.dialer, url, transport.timeouts.dial, transport.timeouts.write).await?;
    let path = format!("{}/{}", kind.path(), transport.identity.member_id.hex());
    let mut request = http_client::request(Method::GET, url, &path, http_client::no_body());
    transport.add_identity_and_summary(request.headers_mut(), Some(remote.id));
    let response = match tokio::time::timeout(transport.timeouts.read, connection.request(request)).await {
        Ok(response) => response?,
        Err(_) => return Err(StreamError::Timeout(transport.timeouts.read)),
    };
    let is_apart = other_histories::record_answer(transport, remote, url, response.headers());
    let summary = headers::summary(response.headers());
    match response.status() {
        status if is_apart && status != StatusCode::GONE => Err(StreamError::OtherHistory),
        StatusCode::OK if summary.is_none() && !overdue::check(transport, remote, url).await? => {
            Err(StreamError::OtherHistory)
        }
        StatusCode::OK => {
            remote.set_reported_versions(headers::versions(response.headers()));
            let process = headers::header(response.headers(), headers::PROCESS_HEADER);
            remote.report_up(&*transport.local, process.and_then(|it| it.parse().ok()));
            Ok(response.into_body())
        }
        // A proxy or another server at the peer's URL may use this status too.
        StatusCode::GONE if transport.is_same_cluster(response.headers()) == Some(true) => Err(StreamError::Removed),
        StatusCode::NOT_FOUND => Err(StreamError::NotFound(remote.id.hex(), transport.identity.member_id.hex())),
        StatusCode::PRECONDITION_FAILED => {
            let (_, headers, body) = http_client::read_response(url, response).await?;
            if headers::replaced(&headers).any(|id| has_had(transport, id)) {
                transport.local.replaced(remote.id);
            }

            let reason = String::from_utf8_lossy(&body).trim().to_owned();
            if remote.log_refusal(&reason) && reason == refusals::CLUSTER_MISMATCH {
                refusals::log_other_cluster(transport, remote.id, &headers);
            }
            Err(StreamError::Precondition(format!("{url} refuses this member: {}", refusals::explain(&reason))))
        }
        other => Err(StreamError::Status(other)),
    }
}

/// Reads the stream until it ends or fails.
async fn read(transport: &Transport, remote: &Remote, kind: StreamKind, mut body: Incoming) -> StreamError {
    let mut decoder = Decoder::new(kind, transport.identity.member_id, remote.id);
    let mut reported = Instant::now();
    loop {
        let chunk = match tokio::time::timeout(transport.timeouts.read, body.frame()).await {
            Err(_) => return StreamError::Timeout(transport.timeouts.read),
            Ok(None) => return StreamError::End,
            Ok(Some(Err(error))) => return RequestError::failed(&remote.id.hex(), error).into(),
            Ok(Some(Ok(frame))) => frame.into_data().unwrap_or_default(),
        };
        // The histories may have parted since the stream was opened.
        if transport.strangers.excludes(remote.id) {
            return StreamError::OtherHistory;
        }
        count(&remote.counters.received_bytes, chunk.len());
        decoder.push(chunk);
        let mut read = Ok(());
        let mut deliver = || read = deliver_all(transport, remote, &mut decoder);
        match kind {
            StreamKind::MsgApp => transport.local.gather_appends(&mut deliver),
            StreamKind::Message => transport.local.gather(&mut deliver),
        }
        if let Err(error) = read {
            return error.into();
        }
        if kind == StreamKind::MsgApp && decoder.is_within_frame() && reported.elapsed() >= transport.timeouts.redial {
            reported = Instant::now();
            transport.local.receiving();
        }
    }
}

/// Delivers all complete messages in the decoder.
fn deliver_all(transport: &Transport, remote: &Remote, decoder: &mut Decoder) -> Result<(), FrameError> {
    while let Some(received) = decoder.next()? {
        let Received::Message(message) = received else { continue };
        if message.kind == raft::MessageKind::App {
            count(&remote.counters.received_appends, 1);
        }
        if let Err(rejected) = transport.deliver(message) {
            refusals::log_rejected(transport, remote.id, &rejected);
        }
    }
    Ok(())
}
