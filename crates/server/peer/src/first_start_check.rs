//! During its first start, a member asks each peer whether this member has run before, and ignores the peer until it
//! responds.
//!
//! The same check before startup may have reached no peer. After a power cut all members start at once, and one may
//! find an empty directory because its volume is not mounted. It would start empty, and could vote for a candidate that
//! lacks entries which it once acknowledged.
//!
//! Raft messages from a peer are therefore dropped until the peer's member list has been fetched. If the list shows
//! that this member has run, the member exits, and does so at every later start (`member/src/first_start.rs`). The
//! check ends when there is a leader, because that leader has been checked. It must end before this member publishes
//! its client URLs, since the lists then show that it has run.
//!
//! A member that was just restored makes the same check. etcd and older builds show no summary, and those that still
//! run the old cluster would undo the restore, or append their entries to the backup.

use super::remote::Remote;
use super::transport::Transport;
use super::{hashes, headers};
use http::HeaderMap;
use member::ids::MemberId;
use std::sync::{Arc, Weak};

pub(super) fn start(transport: &Arc<Transport>, remote: &Arc<Remote>) {
    if transport.sender_filter.is_enabled() {
        transport.spawn(remote, run(Arc::downgrade(transport), remote.clone()));
    }
}

/// Notes an admitted request. Its sender may have moved since the restore, which only its entries would tell.
pub(super) fn note_request(transport: &Transport, from: MemberId, headers: &HeaderMap) {
    let filter = &transport.sender_filter;
    if filter.accepts(from) || !filter.is_restore() || transport.member(from).is_none() {
        return;
    }

    match headers::summary(headers) {
        Some(summary) => filter.record(from, transport.identity.member_id, &[], Some(&summary), false),
        None => filter.announce(from, headers::peer_urls(headers)),
    }
}

/// Asks the peer whenever it is not accepted, until the check has ended.
///
/// An acceptance is not final. Another peer that replays old entries can list voters that will never answer, and only a
/// current answer then helps.
async fn run(transport: Weak<Transport>, remote: Arc<Remote>) {
    // Whether the last answer has not sufficed, and one that a quorum stands behind would.
    let mut may_have_quorum = false;
    loop {
        let Some(transport) = transport.upgrade() else { return };
        if !transport.sender_filter.is_enabled() {
            return;
        }

        let announced = transport.sender_filter.next_announced(remote.id);
        let is_announced = announced.is_some();
        let me = transport.identity.member_id;
        if let Some(url) = announced.or_else(|| remote.url())
            && !transport.sender_filter.accepts(remote.id)
        {
            let read = tokio::time::timeout(transport.timeouts.dial, hashes::read_linearizably(&transport, &remote));
            let is_current = std::mem::take(&mut may_have_quorum) && !is_announced && read.await == Ok(true);

            match crate::membership::fetch_cluster(&transport.dialer, &url, transport.timeouts.dial).await {
                // The check has ended meanwhile, so the list may already reflect the current run.
                _ if transport.sender_filter.accepts(remote.id) => {}
                // A peer without --initial-advertise-peer-urls announces localhost, which may be this member.
                Ok(cluster) if is_announced && cluster.summary.as_ref().is_some_and(|summary| summary.id == me) => {}
                Ok(mut cluster) if cluster.id == transport.identity.cluster_id => {
                    if transport.sender_filter.is_restore() && cluster.summary.is_some() {
                        // The summaries keep the two apart, so this member can wait until that peer is restored too.
                        cluster.members.clear();
                    }

                    transport.sender_filter.record(
                        remote.id,
                        me,
                        &cluster.members,
                        cluster.summary.as_ref(),
                        is_current,
                    );
                    transport.changed.send_replace(());
                    may_have_quorum = cluster.members.iter().any(|member| member.id == me)
                        && cluster.summary.as_ref().is_none_or(|summary| summary.has_leader);

                    if let Some(me) = cluster.has_run(me) {
                        return transport.local.has_run(&url, me.clone());
                    }
                }
                // The peer belongs to another cluster, and its messages are refused anyway.
                Ok(_) => remote.mark_url_failed(&url),
                Err(error) => {
                    transport.sender_filter.record_failure(remote.id, &url, &error.to_string());
                    remote.mark_url_failed(&url);
                }
            }
        }

        let pause = transport.timeouts.redial;
        drop(transport);
        tokio::time::sleep(pause).await;
    }
}
