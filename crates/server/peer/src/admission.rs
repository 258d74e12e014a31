//! Admission of peers: the checks before a stream is opened or a message is read.
//!
//! Refusals have etcd's status codes and texts, from which etcd members decide whether to retry, give up or exit. A
//! refused peer retries ten times a second, so the log lines with its id, address and the reason are rate-limited.

use super::frame::StreamKind;
use super::headers::{self, BOUND_TERM_HEADER, PROCESS_HEADER, header, lacks_auth, peer_urls, set, set_versions};
use super::outbox::StreamBody;
use super::refusals::{CLUSTER_MISMATCH, wrong_member};
use super::reply::{Reply, text};
use super::transport::Transport;
use super::{first_start_check, links, other_histories, overdue, remote, witnesses};
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::Either;
use hyper::body::Incoming;
use member::history::HistorySummary;
use member::ids::MemberId;
use proto::quoratepb::OtherHistory;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;
use syntax::hex;
use syntax::version::{self, Version};

/// The remote address of a request, stored in its extensions.
#[derive(Clone, Copy)]
pub(super) struct RemoteAddr(pub Option<SocketAddr>);

/// Why a request is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Refusal {
    Version,
    Cluster,
    Path,
    Sender,
    Removed,
    Unknown,
    Diverged,
    History,
    Receiver,
}

impl Refusal {
    /// etcd's status code and error text.
    fn status_and_text(self) -> (StatusCode, &'static str) {
        match self {
            Refusal::Version => (StatusCode::PRECONDITION_FAILED, "incompatible version"),
            Refusal::Cluster => (StatusCode::PRECONDITION_FAILED, CLUSTER_MISMATCH),
            Refusal::Path => (StatusCode::NOT_FOUND, "invalid path"),
            Refusal::Sender => (StatusCode::NOT_FOUND, "invalid from"),
            Refusal::Removed => (StatusCode::GONE, "removed member"),
            Refusal::Unknown | Refusal::Diverged => (StatusCode::NOT_FOUND, "error sender not found"),
            Refusal::History => (StatusCode::PRECONDITION_FAILED, other_histories::MISMATCH),
            Refusal::Receiver => (StatusCode::PRECONDITION_FAILED, "to field mismatch"),
        }
    }

    /// An explanation for this member's log.
    fn reason(self, transport: &Transport, headers: &HeaderMap) -> String {
        let peer_header = |name| header(headers, name).filter(|value| !value.is_empty()).unwrap_or("unknown");
        let me = transport.identity.member_id.hex();
        let cluster = hex(transport.identity.cluster_id);

        match self {
            Refusal::Version => format!(
                "incompatible versions: the peer has {} (minimum {}), this member has {} (minimum {})",
                peer_header("x-server-version"),
                peer_header("x-min-cluster-version"),
                version::SERVER,
                version::MIN_CLUSTER
            ),
            Refusal::Cluster => format!(
                "peer is in cluster {}, this member in {cluster}: one was started with another --initial-cluster or \
                 --initial-cluster-token, or on the --data-dir of another cluster",
                peer_header("x-etcd-cluster-id")
            ),
            Refusal::Path | Refusal::Sender => "the stream path or the sender id is invalid".to_owned(),
            Refusal::Removed => "the peer has been removed from the cluster".to_owned(),
            Refusal::Unknown => "the peer is unknown: this member has not applied its addition yet, or it is not a \
                                 member (etcdctl member list)"
                .to_owned(),
            Refusal::Diverged => {
                format!("the peer is unknown, although this member is the only voter: {}", other_histories::EXPLANATION)
            }
            Refusal::History => other_histories::EXPLANATION.to_owned(),
            Refusal::Receiver => wrong_member(peer_header("x-raft-to"), &me),
        }
    }
}

/// Handles a peer's request for a stream, on which this member then sends messages to it.
pub(super) fn stream(transport: &Arc<Transport>, path: &str, request: &Request<Incoming>) -> Reply {
    let mut response = check_cluster(transport, request).unwrap_or_else(|| stream_reply(transport, path, request));
    set(response.headers_mut(), "x-server-version", version::SERVER);
    headers::set_replaced(response.headers_mut(), transport.local.predecessors());

    // A peer without an origin may be apart only because this member has missed its first start.
    let lacks_origin = |summary: HistorySummary| !summary.lineage.has_origin();
    if response.status() == StatusCode::PRECONDITION_FAILED
        && headers::summary(request.headers()).is_some_and(lacks_origin)
    {
        witnesses::ask_soon(transport);
    }
    response
}

/// Opens the stream for a peer of this cluster, or tells it why that is refused.
fn stream_reply(transport: &Arc<Transport>, path: &str, request: &Request<Incoming>) -> Reply {
    let body = match open_stream(transport, path, request.headers()) {
        Ok(body) => body,
        // A stop closes the streams before the port, and their peers connect again at once.
        Err(Refusal::Unknown) if transport.remotes.load().is_stopped => {
            return text(StatusCode::SERVICE_UNAVAILABLE, "this member is stopping");
        }
        Err(refusal) => return refused(transport, request, refusal),
    };

    let remotes = transport.remotes.load();
    let others = remotes.members.keys().filter_map(|&id| Some((id, remotes.version_of(id)?)));
    let own = Version::parse(version::SERVER).map(|version| (transport.identity.member_id, version));

    let mut response: Reply = Response::new(Either::Right(Either::Left(body)));
    set_versions(response.headers_mut(), others.chain(own));
    set(response.headers_mut(), PROCESS_HEADER, &transport.process.to_string());
    response
}

fn open_stream(transport: &Arc<Transport>, path: &str, headers: &HeaderMap) -> Result<StreamBody, Refusal> {
    let (prefix, from) = path.rsplit_once('/').unwrap_or((path, ""));
    let kind = StreamKind::ALL.into_iter().find(|kind| kind.path() == prefix).ok_or(Refusal::Path)?;
    let from = u64::from_str_radix(from, 16).map(MemberId).map_err(|_| Refusal::Sender)?;

    if transport.local.is_removed(from) {
        return Err(Refusal::Removed);
    }
    let Some(remote) = transport.member(from) else {
        links::add_unlisted(transport, from, peer_urls(headers));
        return Err(Refusal::Unknown);
    };
    if header(headers, "x-raft-to") != Some(&transport.identity.member_id.hex()) {
        return Err(Refusal::Receiver);
    }
    // It may be that only the peer sees why they are apart. Its streams would open and close ten times a second.
    if transport.strangers.excludes(from) {
        return Err(Refusal::History);
    }

    remote.set_runs_quorate(headers.contains_key(BOUND_TERM_HEADER));
    remote.set_lacks_auth(lacks_auth(headers));
    remote.set_version(header(headers, "x-server-version").and_then(Version::parse));
    let inbox = remote.attach(kind, headers.contains_key(BOUND_TERM_HEADER));
    remote.activate();
    transport.changed.send_replace(());
    tracing::info!(
        "stream-writer-type" = kind.title(),
        "remote-peer-id" = %from.hex(),
        "established TCP streaming connection with remote peer"
    );

    let on_end = remote::on_stream_end(remote.clone(), transport.local.clone(), kind);
    let sent_bytes = remote.counters.sent_bytes.clone();
    Ok(StreamBody::new(kind, inbox, transport.timeouts.heartbeat(), sent_bytes, on_end))
}

/// Whether `from` is unknown to a member that is the only voter. That member has committed every addition, so the peer
/// belongs to another history with the same ids. A first member gets its old ids again if it is wiped or restored.
fn has_diverged(transport: &Transport, from: MemberId) -> bool {
    if transport.member(from).is_some() || transport.local.is_removed(from) {
        return false;
    }

    let members = transport.local.members();
    let voters = members.iter().filter(|member| !member.is_learner).map(|member| MemberId(member.id));
    voters.eq([transport.identity.member_id]) && members.iter().all(|member| MemberId(member.id) != from)
}

/// Like [`check_cluster`], for a request with a message. Also records the URLs of an unknown sender so that messages
/// can be sent to it.
pub(super) async fn admit(transport: &Arc<Transport>, request: &Request<Incoming>) -> Option<Reply> {
    if let Some(refusal) = check_cluster(transport, request) {
        return Some(refusal);
    }

    let from = sender(request.headers())?;
    links::add_unlisted(transport, from, peer_urls(request.headers()));
    first_start_check::note_request(transport, from, request.headers());

    // `check_cluster` has already compared the history of a sender that shows a summary.
    if headers::summary(request.headers()).is_some() {
        return None;
    }
    if overdue::hears(transport, from, peer_urls(request.headers())).await {
        return None;
    }
    Some(text(StatusCode::SERVICE_UNAVAILABLE, "this member has not seen the first start of the sender"))
}

/// Like [`check_cluster`], and also refuses a removed member. After `--force-new-cluster`, removed members may still
/// run as a cluster with the same id and other data.
pub(super) fn check_member(transport: &Transport, request: &Request<Incoming>) -> Option<Reply> {
    let is_removed = sender(request.headers()).is_some_and(|from| transport.local.is_removed(from));
    match check_cluster(transport, request) {
        Some(refusal) => Some(refusal),
        None if is_removed => Some(refused(transport, request, Refusal::Removed)),
        None => None,
    }
}

pub(super) fn sender(headers: &HeaderMap) -> Option<MemberId> {
    u64::from_str_radix(header(headers, "x-server-from")?, 16).ok().map(MemberId)
}

/// Returns a refusal if the sender is in another cluster or history, or has an incompatible version.
fn check_cluster(transport: &Transport, request: &Request<Incoming>) -> Option<Reply> {
    let headers = request.headers();
    if let Err(refusal) = compatible(transport, headers) {
        return Some(refused(transport, request, refusal));
    }

    let id = sender(headers)?;
    let (other, refusal) = match other_histories::of_sender(transport, headers) {
        Some(other) => (OtherHistory { id: id.0, ..other }, Refusal::History),
        // etcd and older builds show no summary.
        None if has_diverged(transport, id) => {
            (OtherHistory { id: id.0, peer_urls: peer_urls(headers), ..OtherHistory::default() }, Refusal::Diverged)
        }
        None => return None,
    };
    transport.strangers.record_caller(other.clone());

    // A member that returns after `--force-new-cluster` must learn of its removal, and exit. One of a cluster that has
    // begun anew has only the same id.
    if transport.local.is_removed(id) && !has_other_origin(transport, headers) {
        return None;
    }

    let mut response = refused(transport, request, refusal);
    other_histories::tell(response.headers_mut(), &other);
    Some(response)
}

/// Whether the sender shows a history that began with another bootstrap or restore than this member's.
fn has_other_origin(transport: &Transport, headers: &HeaderMap) -> bool {
    let Some(summary) = headers::summary(headers) else { return false };
    summary.lineage.has_other_origin(&transport.local.summary().lineage)
}

/// Checks the versions and the cluster id of the sender.
fn compatible(transport: &Transport, headers: &HeaderMap) -> Result<(), Refusal> {
    // Members before 2.1 sent no versions.
    let read = |name| Version::parse(header(headers, name).unwrap_or("2.0.0"));
    match (read("x-server-version"), read("x-min-cluster-version")) {
        (Some(server), Some(min_cluster)) if version::peers_compatible(server, min_cluster) => {}
        _ => return Err(Refusal::Version),
    }

    match transport.is_same_cluster(headers) {
        Some(true) => Ok(()),
        _ => Err(Refusal::Cluster),
    }
}

/// Makes the response for a refusal, and logs it at a limited rate.
fn refused(transport: &Transport, request: &Request<Incoming>, refusal: Refusal) -> Reply {
    let headers = request.headers();
    let (status, message) = refusal.status_and_text();
    let from = header(headers, "x-server-from").unwrap_or("unknown");

    let kind = format!("{from} {refusal:?}");
    if let Some(suppressed) = transport.refusals.lock().due(&kind, Instant::now()) {
        let address = request
            .extensions()
            .get::<RemoteAddr>()
            .and_then(|from| from.0)
            .map(|from| from.to_string())
            .unwrap_or_default();
        // Bitnami's start script deletes the data of a member that logs `"error":"cluster ID mismatch"`. Here the
        // sender may be the misconfigured side.
        let error = if matches!(refusal, Refusal::Cluster) { "request cluster ID mismatch" } else { message };
        tracing::warn!(
            "local-member-id" = %transport.identity.member_id.hex(),
            "remote-peer-id" = from,
            "remote-addr" = address,
            "remote-peer-urls" = ?peer_urls(headers),
            path = request.uri().path(),
            status = status.as_u16(),
            error,
            reason = refusal.reason(transport, headers),
            "suppressed-lines" = suppressed,
            "refused a member at the peer port"
        );
    }

    text(status, message)
}
