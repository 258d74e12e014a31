//! The background tasks: expiry and compaction. Without keys of version 2 they propose nothing.
//!
//! They run on every member that serves this API, because the leader may not. Followers act later than the leader, so
//! they normally find nothing to do.

use crate::compaction::History;
use crate::expiry::Deadlines;
use crate::{counts, plan, serving, stats, time, tree, write};
use futures_util::future::join_all;
use node::Handle;
use proto::etcdserverpb::{CompactionRequest, InternalRaftRequest};
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use store::Refusal;
use store::auth::Caller;
use store::keys::KeyRange;
use v2keys::Action;

/// The interval between checks for expired nodes.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(100);
/// The most removals in flight.
const EXPIRY_BATCH_MAX: usize = 512;
/// A follower removes a node this much later than the leader would.
const FOLLOWER_DELAY: u64 = time::SECOND;
/// The interval between checks for compaction, and the pause after a failed removal.
const SLOW_INTERVAL: Duration = Duration::from_secs(1);

/// Runs for as long as the member does. Without `compacts`, compaction is left to the operator.
pub async fn upkeep(handle: Handle, compacts: bool) {
    LazyLock::force(&stats::STARTED);
    if compacts {
        tokio::spawn(compact(handle.clone()));
    }
    let mut deadlines = Deadlines::default();
    loop {
        let view = handle.view();
        if !deadlines.skip_to(&view) {
            let view = view.clone();
            deadlines = net::blocking(move || {
                deadlines.follow(&view);
                deadlines
            })
            .await;
        }
        let cutoff = cutoff(&handle).filter(|_| serving::check(&handle, &view).is_ok());
        let due = deadlines.due(cutoff.unwrap_or(0)).take(EXPIRY_BATCH_MAX);
        let nodes = due.filter_map(|path| tree::node_at(&view, path, view.revision()));
        let plans: Vec<_> = nodes.map(|node| plan::expire(&view, &node)).collect();
        drop(view);
        let root = Caller::root();
        let outcomes =
            join_all(plans.into_iter().map(|plan| write::propose(&handle, &root, Action::Expire, plan))).await;
        outcomes.iter().flatten().for_each(|change| counts::of(Action::Expire).count(change.is_some()));
        if let Some(error) = outcomes.iter().find_map(|outcome| outcome.as_ref().err()) {
            tracing::warn!(%error, "failed to remove expired v2 keys; retrying");
            tokio::time::sleep(SLOW_INTERVAL).await;
        } else if outcomes.len() < EXPIRY_BATCH_MAX {
            tokio::time::sleep(EXPIRY_INTERVAL).await;
        }
    }
}

/// The time up to which this member removes nodes. As in etcd, the leader's clock decides.
fn cutoff(handle: &Handle) -> Option<u64> {
    if handle.leads() {
        return Some(time::now());
    }
    let lead = handle.peers().link_stats().get(&handle.status().leader)?.clock_lead?;
    time::now().checked_add_signed(lead)?.checked_sub(FOLLOWER_DELAY)
}

async fn compact(handle: Handle) {
    let (mut compacted, mut changed) = (handle.view().compacted(), Instant::now());
    loop {
        let revision = handle.view().revision();
        tokio::time::sleep(SLOW_INTERVAL).await;
        let view = handle.view();
        if view.compacted() != compacted {
            (compacted, changed) = (view.compacted(), Instant::now());
        }
        let keys = view.count(KeyRange::from_wire(v2keys::PREFIX.as_bytes(), v2keys::PREFIX_END.as_bytes()));
        let has_only_v2 = keys > 0 && keys == view.count(KeyRange::from_wire(&[0], &[0]));
        let is_space_short = view.quota_bytes().is_some_and(|quota| view.size_in_use_bytes() >= quota / 2);
        let (since_compaction, is_leader) = (changed.elapsed(), handle.leads());
        let history = History { revision, compacted, keys, since_compaction, is_space_short, is_leader };
        let may_compact = has_only_v2 && handle.has_leader() && serving::check(&handle, &view).is_ok();
        drop(view);
        let Some(revision) = history.due().filter(|_| may_compact) else { continue };
        let compaction = Some(CompactionRequest { revision, physical: false });
        match handle.propose_as(&Caller::root(), InternalRaftRequest { compaction, ..Default::default() }).await {
            Ok(_) | Err(node::Error::Refused(Refusal::Compacted)) => {}
            Err(error) => tracing::warn!(revision, %error, "failed to compact the history of v2 keys"),
        }
    }
}
