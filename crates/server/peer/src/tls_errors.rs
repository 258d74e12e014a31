//! Finds the TLS error that keeps a member from connecting.
//!
//! A member that cannot join exits, so the only trace of it may be a rejected connection. That connection has no member
//! id, and is attributed by its address. Any other program there may have opened it.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use member::ids::MemberId;
use tokio::task::JoinSet;

use super::frame::StreamKind;
use super::remote::Remote;
use super::transport::Transport;

/// How long a rejected connection is reported.
const REJECTION_AGE_MAX: Duration = Duration::from_secs(15 * 60);
/// The limit for resolving a peer URL. A survey waits for it.
const RESOLVE_TIMEOUT: Duration = Duration::from_millis(200);

/// See [`Peers::tls_errors`](crate::Peers::tls_errors).
pub(super) fn outgoing(transport: &Transport) -> BTreeMap<MemberId, String> {
    let remotes = transport.remotes.load();
    remotes.members.iter().filter_map(|(id, remote)| Some((*id, remote.tls_error()?))).collect()
}

/// See [`Peers::rejections`](crate::Peers::rejections).
pub(super) async fn incoming(transport: &Transport) -> BTreeMap<MemberId, String> {
    let mut lookups = JoinSet::new();
    for (&id, remote) in &transport.remotes.load().members {
        let rejected = rejections(transport, remote);
        if let Some(url) = remote.url()
            && !rejected.is_empty()
        {
            lookups.spawn(async move { Some((id, rejection_of(&url, rejected).await?)) });
        }
    }
    lookups.join_all().await.into_iter().flatten().collect()
}

/// The recent rejections of any host, since `remote` has had no stream to this member.
fn rejections(transport: &Transport, remote: &Remote) -> Vec<(IpAddr, String)> {
    if remote.has_stream(StreamKind::Message) {
        return Vec::new();
    }
    let detached = *remote.detached_at.lock();
    let since = Instant::now().checked_sub(REJECTION_AGE_MAX).map_or(detached, |oldest| oldest.max(detached));
    transport.rejections.since(since)
}

async fn rejection_of(url: &str, rejected: Vec<(IpAddr, String)>) -> Option<String> {
    let authority = syntax::endpoint::split(url).address;
    let addresses = tokio::time::timeout(RESOLVE_TIMEOUT, net::resolve(authority)).await.ok()?.ok()?;
    // Connections on loopback come from 127.0.0.1, whatever address their process listens on.
    let is_at = |host: IpAddr, own: &SocketAddr| own.ip() == host || (own.ip().is_loopback() && host.is_loopback());
    let (host, reason) = rejected.into_iter().find(|(host, _)| addresses.iter().any(|own| is_at(*host, own)))?;
    Some(format!("{host}: {reason}"))
}
