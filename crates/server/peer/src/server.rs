//! The peer listener, which serves the requests of other members.
//!
//! Each path has one handler, whose responses carry the cluster id. `admission` decides which peers are served.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use http::{Method, Request, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use member::history::Relation;
use member::ids::MemberId;
use prost::Message as _;
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveResponse, ResponseHeader};
use proto::leasepb::{LeaseInternalRequest, LeaseInternalResponse};
use raft::MessageKind;
use socket::Listener;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::frame::{Decoder, FRAME_BYTES_MAX, Received};
use super::headers::{header, set, set_summary};
use super::local::LeaseError;
use super::proof::{self, HasCertificate};
use super::remote::REFUSAL_LOG_INTERVAL;
use super::reply::{Reply, empty, json, members, plain, protobuf, text, with_type};
use super::snapshot::{ReceivePermit, Stored, Storing};
use super::transport::{Rejected, Transport};
use super::{
    admission, chain, hashes, image, inspection, other_histories, pipeline, promotion, refusals, rejoin, wire,
};
use net::connections::{PEERS, PEERS_MAX, SlotId};
use net::http1::{self, HalfClose};
use net::inline_poll::InlineConnection;
use net::{TlsAcceptor, TlsMode, WriteTimeout, open_stream};
use syntax::{hex, version};
use telemetry::logging::throttle::Throttle;

/// The size limit of the body of a lease, hash or rejoin request.
const LEASE_BYTES_MAX: usize = 64 * 1024;
/// The timeout for a request's headers, which also limits the idle time between requests.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);

/// Permits to compute a hash. Each reads the whole store on a thread, and anyone at the peer port can request one.
static HASHES: Semaphore = Semaphore::const_new(2);

/// Accepts connections until the future is dropped, which closes all of them.
///
/// Newer connections can replace one that has not sent the cluster id, so strangers cannot lock members out.
pub(super) async fn serve(transport: Arc<Transport>, listener: Listener, tls: Option<TlsAcceptor>) {
    let mut connections = JoinSet::new();
    let mut warnings = Throttle::new(REFUSAL_LOG_INTERVAL);
    let security = Arc::new(tls.map_or(TlsMode::Plain, TlsMode::Tls));
    loop {
        while connections.try_join_next().is_some() {}
        let warn = |error: std::io::Error| {
            if let Some(suppressed) = warnings.due("", Instant::now()) {
                tracing::warn!(%error, "suppressed-lines" = suppressed, "failed to accept a connection of a peer");
            }
        };
        let socket = listener.next(warn).await;
        let mut slot = PEERS.admit(PEERS_MAX).await;
        let (transport, security, id) = (transport.clone(), security.clone(), slot.id());
        connections.spawn(async move {
            let _panics = os::threads::PanicGuard;
            let serving = pin!(async {
                let address = socket.peer();
                // Messages are small and latency matters. The socket still works if the option cannot be set.
                let _slower = socket.set_nodelay();
                match timeout(HEAD_TIMEOUT, open_stream(&security, socket, &transport.rejections)).await {
                    Ok(Ok(stream)) => {
                        let has_certificate = HasCertificate(stream.peer_certificate().is_some());
                        let stream = WriteTimeout::over(stream, transport.timeouts.write);
                        serve_connection(transport.clone(), stream, address, Some(id), has_certificate).await;
                    }
                    Ok(Err(rejected)) => transport.rejections.log(&rejected),
                    Err(_) => {}
                }
            });
            slot.unless_evicted(serving).await;
        });
    }
}

/// Serves one connection until it closes. `address` is used in log lines, and is `None` for a unix socket.
pub(super) async fn serve_connection<S>(
    transport: Arc<Transport>,
    stream: WriteTimeout<S>,
    address: Option<SocketAddr>,
    slot: Option<SlotId>,
    has_certificate: HasCertificate,
) where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let inline_connection = InlineConnection::new(transport.runtimes.links.clone());
    let half_close = HalfClose::default();
    let (stream, for_requests) = (half_close.stream(stream), half_close.clone());
    let service = service_fn(move |mut request: Request<Incoming>| {
        for_requests.allow(matches!(request.uri().path(), "/version" | "/members" | "/raft/probing"));
        let transport = transport.clone();
        if let Some(slot) = slot
            && transport.is_same_cluster(request.headers()) == Some(true)
        {
            slot.confirm();
        }
        request.extensions_mut().insert(admission::RemoteAddr(address));
        request.extensions_mut().insert(has_certificate);
        async move { Ok::<_, Infallible>(handle(&transport, request).await) }
    });
    let connection = http1::builder(HEAD_TIMEOUT).serve_connection(TokioIo::new(stream), service);
    let serving =
        async move { Ok(half_close.run(pin!(connection), |connection| connection.graceful_shutdown()).await?) };
    if let Err(error) = inline_connection.run(serving).await {
        log_closed(address, &*error);
    }
}

fn log_closed(address: Option<SocketAddr>, error: &dyn std::error::Error) {
    tracing::debug!("remote-addr" = ?address, error = %error, "connection of peer ended");
}

async fn handle(transport: &Arc<Transport>, request: Request<Incoming>) -> Reply {
    let path = request.uri().path().to_owned();
    let (method, route) = match path.as_str() {
        pipeline::PATH | pipeline::BOUND_PATH => (Method::POST, Path::Pipeline),
        "/raft/snapshot" => (Method::POST, Path::Snapshot),
        image::PATH | image::CHECK_PATH => (Method::GET, Path::Image),
        image::PUSH_PATH => (Method::POST, Path::Image),
        proof::PATH => (Method::GET, Path::Proof),
        "/raft/probing" => (Method::GET, Path::Probing),
        "/members" => (Method::GET, Path::Members),
        rejoin::PATH => (Method::POST, Path::Rejoin),
        rejoin::REMOVED_PATH => (Method::GET, Path::Removed),
        hashes::PATH => (Method::GET, Path::HashKv),
        "/leases" => (Method::POST, Path::Leases),
        "/leases/internal" => (Method::POST, Path::LeasesInternal),
        "/version" => (Method::GET, Path::Version),
        "/downgrade/enabled" => (Method::GET, Path::Downgrade),
        inspection::PATH => (Method::POST, Path::Inspection),
        chain::PATH => (Method::GET, Path::Chain),
        other if other.starts_with("/raft/stream/") => (Method::GET, Path::Stream),
        other if other.starts_with(promotion::PREFIX) => (Method::POST, Path::Promotion),
        _ => return text(StatusCode::NOT_FOUND, "404 page not found"),
    };
    let shows_summary = matches!(route, Path::Stream | Path::Members | Path::Chain);
    let mut response = if *request.method() != method {
        let mut response = text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
        set(response.headers_mut(), "allow", method.as_str());
        return response;
    } else {
        match route {
            Path::Pipeline => pipeline_message(transport, request).await,
            Path::Snapshot => snapshot(transport, request).await,
            Path::Image => image::handle(transport, request).await,
            Path::Proof => proof::answer(transport.tokens.contain(request.headers())),
            Path::Stream => admission::stream(transport, &path, &request),
            Path::Probing => probing(),
            Path::Members => members(transport.local.members()),
            Path::Promotion => promotion::handle(transport, &path, request.headers()).await,
            Path::Rejoin => match read_body(transport, request.into_body(), LEASE_BYTES_MAX).await {
                Ok(body) => rejoin::handle(transport, &body).await,
                Err(_) => text(StatusCode::BAD_REQUEST, "error reading body"),
            },
            Path::Removed => rejoin::removed(transport),
            Path::HashKv => hash_kv(transport, request).await,
            Path::Leases => leases(transport, request).await,
            Path::LeasesInternal => leases_internal(transport, request).await,
            Path::Version => json(version::json(transport.local.cluster_version().as_deref())),
            Path::Downgrade => downgrade_enabled(transport).await,
            Path::Inspection => inspect(transport, request).await,
            Path::Chain => own_chain(transport, &request),
        }
    };
    set(response.headers_mut(), "x-etcd-cluster-id", &hex(transport.identity.cluster_id));
    if shows_summary {
        set_summary(response.headers_mut(), &transport.summary());
    }
    response
}

enum Path {
    Pipeline,
    Snapshot,
    Image,
    Proof,
    Stream,
    Probing,
    Members,
    Promotion,
    Rejoin,
    Removed,
    HashKv,
    Leases,
    LeasesInternal,
    Version,
    Downgrade,
    Inspection,
    Chain,
}

// ── raft ────────────────────────────────────────────────────────────────────────────────────────────────────────────────

/// Handles a pipeline request, which carries one message.
async fn pipeline_message(transport: &Arc<Transport>, request: Request<Incoming>) -> Reply {
    if let Some(refusal) = admission::admit(transport, &request).await {
        return refusal;
    }
    let body = match read_body(transport, request.into_body(), FRAME_BYTES_MAX as usize).await {
        Ok(body) => body,
        Err(error) => {
            tracing::warn!(error = %error, "failed to read Raft message");
            return text(StatusCode::BAD_REQUEST, "error reading raft message");
        }
    };
    match wire::decode(body) {
        Ok(message) => delivery_response(transport, message.from, transport.deliver(message)),
        Err(error) => {
            tracing::warn!(error = %error, "failed to unmarshal Raft message");
            text(StatusCode::BAD_REQUEST, "error unmarshalling raft message")
        }
    }
}

fn delivery_response(transport: &Transport, from: MemberId, outcome: Result<(), Rejected>) -> Reply {
    match outcome {
        Ok(()) => empty(StatusCode::NO_CONTENT),
        Err(rejected) => {
            refusals::log_rejected(transport, from, &rejected);
            match rejected {
                Rejected::Proposal(_) => text(StatusCode::BAD_REQUEST, &rejected.to_string()),
                Rejected::Local | Rejected::MissingSnapshotBody => {
                    text(StatusCode::INTERNAL_SERVER_ERROR, &rejected.to_string())
                }
                Rejected::Removed | Rejected::Mismatch(_) => {
                    let message = serde_json::json!({ "message": rejected.to_string() });
                    with_type(StatusCode::FORBIDDEN, "application/json", message.to_string())
                }
            }
        }
    }
}

/// Receives a snapshot: a raft message followed by the database.
async fn snapshot(transport: &Arc<Transport>, request: Request<Incoming>) -> Reply {
    if let Some(refusal) = admission::admit(transport, &request).await {
        return refusal;
    }
    let mut body = request.into_body();
    let mut decoder = Decoder::before_snapshot();
    let message = loop {
        match decoder.next() {
            Ok(Some(Received::Message(message))) if message.kind == MessageKind::Snap => break message,
            Ok(Some(_)) => {
                tracing::warn!("unexpected Raft message type");
                return text(StatusCode::BAD_REQUEST, "wrong raft message type");
            }
            Ok(None) => {}
            Err(error) => {
                tracing::warn!(error = %error, "failed to decode Raft message");
                return text(StatusCode::BAD_REQUEST, &format!("failed to decode raft message ({error})"));
            }
        }
        match read_chunk(transport.timeouts.read, &mut body).await {
            Ok(Some(chunk)) => decoder.push(chunk),
            Ok(None) => return text(StatusCode::BAD_REQUEST, "failed to decode raft message (unexpected EOF)"),
            Err(error) => return text(StatusCode::BAD_REQUEST, &format!("failed to decode raft message ({error})")),
        }
    };
    let Some(meta) = message.snapshot.as_ref().map(|snapshot| &snapshot.meta) else {
        return text(StatusCode::BAD_REQUEST, "failed to decode raft message (no snapshot)");
    };
    let (from, index) = (message.from.hex(), meta.index);
    // Check the message first, to avoid storing a body that would be discarded.
    if let Err(rejected) = transport.check(&message) {
        return delivery_response(transport, message.from, Err(rejected));
    }
    if !transport.sender_filter.accepts(message.from) {
        return text(StatusCode::SERVICE_UNAVAILABLE, "this member has just started");
    }
    // A snapshot has all marks of its sender, and a summary only the newest.
    let lineage = message.snapshot.as_ref().and_then(|snapshot| store::snapshot::lineage(&snapshot.data));
    if lineage
        .is_some_and(|lineage| matches!(transport.local.summary().lineage.relation(&lineage), Relation::Apart { .. }))
    {
        if let Some(suppressed) = transport.refusals.lock().due(other_histories::MISMATCH, Instant::now()) {
            tracing::error!("remote-snapshot-sender-id" = %from, reason = other_histories::EXPLANATION, "suppressed-lines" = suppressed, "refused a database snapshot of another history");
        }
        return text(StatusCode::PRECONDITION_FAILED, other_histories::MISMATCH);
    }
    let Some(receiving) = ReceivePermit::begin(transport, message.from) else {
        tracing::warn!("remote-snapshot-sender-id" = %from, "incoming-snapshot-index" = index.0, "refused a database snapshot; one is already being received");
        return text(StatusCode::SERVICE_UNAVAILABLE, "a snapshot is already being received");
    };
    tracing::info!("remote-snapshot-sender-id" = %from, "incoming-snapshot-index" = index.0, "receiving database snapshot");
    let sender = message.from;
    let message_data = message.snapshot.as_ref().map(|snapshot| snapshot.data.clone()).unwrap_or_default();
    let transfer = crate::metrics::Transfer::from(message.from);
    let storing = Storing::start(receiving, index, message_data);
    match store(storing, decoder.rest(), body, transport.timeouts.snapshot).await {
        Ok(stored) => {
            let size = stored.bytes;
            transfer.end();
            tracing::info!("remote-snapshot-sender-id" = %from, "incoming-snapshot-index" = index.0, "incoming-snapshot-size-bytes" = size, "received and saved database snapshot");
            delivery_response(transport, sender, stored.deliver(message))
        }
        Err(error) => {
            tracing::warn!("remote-snapshot-sender-id" = %from, "incoming-snapshot-index" = index.0, error = %error, "failed to save incoming database snapshot");
            text(StatusCode::INTERNAL_SERVER_ERROR, &format!("failed to save KV snapshot ({error})"))
        }
    }
}

/// Stores the body. `head` holds the chunks that were already read.
async fn store(storing: Storing, head: Vec<Bytes>, mut body: Incoming, timeout: Duration) -> std::io::Result<Stored> {
    let mut head = head.into_iter();
    loop {
        let chunk = match head.next() {
            Some(chunk) => chunk,
            None => match read_chunk(timeout, &mut body).await? {
                Some(chunk) => chunk,
                None => return storing.finish().await,
            },
        };
        if !storing.push(chunk).await {
            return storing.finish().await;
        }
    }
}

fn probing() -> Reply {
    let now = telemetry::logging::timestamp::rfc3339(SystemTime::now(), 9);
    plain(format!("{{\"OK\":true,\"Now\":\"{now}\"}}\n"))
}

// ── other paths ─────────────────────────────────────────────────────────────────────────────────────────────────────────

async fn downgrade_enabled(transport: &Transport) -> Reply {
    match transport.local.downgrade_enabled().await {
        Ok(enabled) => with_type(StatusCode::OK, "text/plain", enabled.to_string()),
        Err(reason) => text(StatusCode::INTERNAL_SERVER_ERROR, &format!("failed linearized read: {reason}")),
    }
}

async fn hash_kv(transport: &Transport, request: Request<Incoming>) -> Reply {
    #[derive(serde::Deserialize)]
    struct Query {
        #[serde(default)]
        revision: i64,
    }
    let id = header(request.headers(), "x-etcd-cluster-id").map(str::to_owned);
    if id.is_some_and(|id| !id.is_empty() && id != hex(transport.identity.cluster_id)) {
        return text(StatusCode::PRECONDITION_FAILED, "cluster ID mismatch");
    }
    let Ok(body) = read_body(transport, request.into_body(), LEASE_BYTES_MAX).await else {
        return text(StatusCode::BAD_REQUEST, "error reading body");
    };
    let Ok(query) = serde_json::from_slice::<Query>(&body) else {
        return text(StatusCode::BAD_REQUEST, "error unmarshalling request");
    };
    let local = transport.local.clone();
    // The thread holds the permit, because it outlives a cancelled request.
    let permit = HASHES.acquire().await;
    let hashed = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        local.hash_kv(query.revision)
    });
    match hashed.await.unwrap_or_else(|error| Err(error.to_string())) {
        Err(reason) => text(StatusCode::BAD_REQUEST, &reason),
        Ok(hash) => {
            let mut body = serde_json::json!({ "header": { "revision": hash.revision } });
            let fields = [
                ("hash", i64::from(hash.hash)),
                ("compact_revision", hash.compact_revision),
                ("hash_revision", hash.hash_revision),
            ];
            // etcd's encoder omits zero values.
            for (name, number) in fields.into_iter().filter(|(_, number)| *number != 0) {
                body[name] = number.into();
            }
            json(body.to_string())
        }
    }
}

/// The hash chain, for members of this cluster.
fn own_chain(transport: &Transport, request: &Request<Incoming>) -> Reply {
    if let Some(refusal) = admission::check_member(transport, request) {
        return refusal;
    }
    match transport.local.chain() {
        Some(chain) => with_type(StatusCode::OK, "application/octet-stream", chain),
        None => text(StatusCode::NOT_FOUND, "404 page not found"),
    }
}

async fn inspect(transport: &Transport, request: Request<Incoming>) -> Reply {
    if let Some(refusal) = admission::check_member(transport, &request) {
        return refusal;
    }
    let unverified = (!proof::has_certificate(&request)).then(|| request.headers().clone());
    let query = match read_message(transport, request).await {
        Ok(query) => query,
        Err(refusal) => return *refusal,
    };
    if let Some(headers) = unverified
        && let Err(reason) = inspection::admit(transport, &query, &headers).await
    {
        return text(StatusCode::FORBIDDEN, &reason);
    }
    let (sender, answer) = tokio::sync::oneshot::channel();
    // Without a queue, or if it is full, the sender is dropped.
    drop(transport.inspections.get().map(move |queue| queue.try_send((query, sender))));
    answer.await.map_or_else(|_| text(StatusCode::SERVICE_UNAVAILABLE, "the member is busy"), protobuf)
}

async fn leases(transport: &Transport, request: Request<Incoming>) -> Reply {
    let forwarder = super::headers::forwarder(request.headers());
    let query: LeaseKeepAliveRequest = match read_message(transport, request).await {
        Ok(query) => query,
        Err(refusal) => return *refusal,
    };
    match transport.local.keep_alive(query.id, forwarder).await {
        Ok(ttl) => protobuf(LeaseKeepAliveResponse { header: None, id: query.id, ttl }.encode_to_vec()),
        Err(error) => lease_refusal(error),
    }
}

async fn leases_internal(transport: &Transport, request: Request<Incoming>) -> Reply {
    let query: LeaseInternalRequest = match read_message(transport, request).await {
        Ok(query) => query,
        Err(refusal) => return *refusal,
    };
    let Some(query) = query.lease_time_to_live_request else {
        return text(StatusCode::BAD_REQUEST, "error unmarshalling request");
    };
    match transport.local.time_to_live(query.id, query.keys).await {
        Ok(found) => {
            let response = LeaseTimeToLiveResponse {
                header: Some(ResponseHeader::default()),
                id: query.id,
                ttl: found.ttl,
                granted_ttl: found.granted_ttl,
                keys: found.keys,
            };
            let is_long = response.keys.len() > net::ELEMENTS_INLINE_MAX;
            let encode = || LeaseInternalResponse { lease_time_to_live_response: Some(response) }.encode_to_vec();
            protobuf(net::blocking_if(is_long, encode).await)
        }
        Err(error) => lease_refusal(error),
    }
}

fn lease_refusal(error: LeaseError) -> Reply {
    match error {
        LeaseError::NotFound => text(StatusCode::NOT_FOUND, "lease not found"),
        LeaseError::ApplyTimeout => {
            text(StatusCode::REQUEST_TIMEOUT, "waiting for node to catch up its applied index has timed out")
        }
        LeaseError::NotPrimary => text(StatusCode::INTERNAL_SERVER_ERROR, "not a primary lessor"),
        LeaseError::Other(reason) => text(StatusCode::BAD_REQUEST, &reason),
    }
}

async fn read_message<M: prost::Message + Default>(
    transport: &Transport,
    request: Request<Incoming>,
) -> Result<M, Box<Reply>> {
    let refuse = |status, message: &str| Err(Box::new(text(status, message)));
    match read_body(transport, request.into_body(), LEASE_BYTES_MAX).await {
        Err(BodyError::TooLarge) => refuse(StatusCode::PAYLOAD_TOO_LARGE, "request body too large"),
        Err(BodyError::Io(_)) => refuse(StatusCode::BAD_REQUEST, "error reading body"),
        Ok(body) => match M::decode(body) {
            Ok(message) => Ok(message),
            Err(_) => refuse(StatusCode::BAD_REQUEST, "error unmarshalling request"),
        },
    }
}

// ── bodies ──────────────────────────────────────────────────────────────────────────────────────────────────────────────

#[derive(Debug, thiserror::Error)]
enum BodyError {
    #[error("body is too large")]
    TooLarge,
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

/// Reads the next chunk, or `None` at the end of the body.
async fn read_chunk(timeout: Duration, body: &mut Incoming) -> std::io::Result<Option<Bytes>> {
    loop {
        match tokio::time::timeout(timeout, body.frame()).await {
            Err(_) => return Err(std::io::Error::new(std::io::ErrorKind::TimedOut, "timed out reading from the peer")),
            Ok(None) => return Ok(None),
            Ok(Some(Err(error))) => return Err(std::io::Error::other(error)),
            Ok(Some(Ok(frame))) => {
                if let Ok(data) = frame.into_data() {
                    return Ok(Some(data));
                }
            }
        }
    }
}

/// The whole body. A body in one chunk is not copied.
async fn read_body(transport: &Transport, mut body: Incoming, limit: usize) -> Result<Bytes, BodyError> {
    let mut chunks = super::chunks::Chunks::default();
    while let Some(chunk) = read_chunk(transport.timeouts.read, &mut body).await? {
        chunks.push(chunk);
        if chunks.len() > limit {
            return Err(BodyError::TooLarge);
        }
    }
    Ok(chunks.take(chunks.len()).unwrap_or_default())
}
