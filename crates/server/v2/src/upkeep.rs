//! The background tasks: expiry and compaction. Without keys of version 2 they propose nothing.
//!
//! Expiry runs on every member that serves this API, because the leader may not. A follower acts only if the leader
//! makes no progress.

use crate::compaction::History;
use crate::counts::Counts;
use crate::expiry::Deadlines;
use crate::{plan, serving, stats, time, tree, write};
use futures_util::future::join_all;
use node::Handle;
use proto::etcdserverpb::{CompactionRequest, InternalRaftRequest};
use std::convert::Infallible;
use std::time::{Duration, Instant};
use store::auth::Caller;
use store::keys::KeyRange;
use store::{Fault, Refusal};
use v2keys::{Action, PREFIX, PREFIX_END, Path};

/// The interval between checks for expired nodes.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(100);
/// The most removals in flight.
const EXPIRY_BATCH_MAX: usize = 512;
/// A follower begins to remove nodes when the same one has been due for this long.
const FOLLOWER_DELAY: Duration = Duration::from_secs(1);
/// The interval between checks for compaction, and the pause after a failed removal.
const SLOW_INTERVAL: Duration = Duration::from_secs(1);
/// How much of a key is logged.
const LOGGED_KEY_BYTES_MAX: usize = 128;

/// Runs for as long as the member does. Without `compacts`, compaction is left to the operator.
pub async fn upkeep(handle: Handle, compacts: bool) {
    handle.extension::<stats::Started>();
    if compacts {
        tokio::spawn(os::threads::guarded(compact(handle.clone())));
    }
    let Err(fault) = expire(handle.clone()).await;
    handle.fail(fault);
}

async fn expire(handle: Handle) -> Result<Infallible, Fault> {
    let (mut deadlines, mut backlog) = (Deadlines::default(), Backlog::Empty);
    loop {
        let view = handle.view();
        if !deadlines.skip_to(&view) {
            let view = view.clone();
            deadlines = net::blocking(move || deadlines.follow(&view).map(|()| deadlines)).await?;
        }
        let now = leader_time(&handle).filter(|_| serving::check(&handle, &view).is_ok()).unwrap_or(0);
        let is_stalled = backlog.is_stalled(deadlines.due(now).next(), Instant::now());
        let due = deadlines.due(now).take(if handle.leads() || is_stalled { EXPIRY_BATCH_MAX } else { 0 });
        let nodes = due.filter_map(|path| tree::node_at(&view, path, view.revision()).transpose());
        let nodes = nodes.collect::<Result<Vec<_>, _>>()?.into_iter();
        let (plans, paths): (Vec<_>, Vec<_>) = nodes.map(|node| (plan::expire(&view, &node), node.path)).unzip();
        drop(view);
        let root = node::Origin { caller: &Caller::root(), flow: &fair::Flow::default().in_group("expiry") };
        let outcomes =
            join_all(plans.into_iter().map(|plan| write::propose(&handle, root, Action::Expire, plan))).await;
        outcomes
            .iter()
            .flatten()
            .for_each(|change| handle.extension::<Counts>().of(Action::Expire).count(change.is_some()));
        let mut failure = None;
        for (path, outcome) in paths.iter().zip(&outcomes) {
            match outcome {
                // A client of version 3 can store such a key. Retries would delay the expiry of all others.
                Err(node::Error::Refused(Refusal::RequestTooLarge)) => {
                    let start = &path.key()[..path.key().len().min(LOGGED_KEY_BYTES_MAX)];
                    tracing::warn!(
                        prefix = %start.escape_ascii(),
                        "the removal of an expired v2 key exceeds --max-request-bytes; delete it through API version 3"
                    );
                    deadlines.forget(path);
                }
                Err(error) => failure = Some(error),
                Ok(_) => {}
            }
        }
        if let Some(error) = failure {
            tracing::warn!(%error, "failed to remove expired v2 keys; retrying");
            tokio::time::sleep(SLOW_INTERVAL).await;
        } else if outcomes.len() < EXPIRY_BATCH_MAX {
            tokio::time::sleep(EXPIRY_INTERVAL).await;
        }
    }
}

/// As in etcd, the leader's clock decides when a TTL ends.
fn leader_time(handle: &Handle) -> Option<u64> {
    if handle.leads() {
        return Some(time::now());
    }
    handle.peers().link_stats().get(&handle.status().leader)?.clock.map(time::of)
}

/// The progress of the leader with the nodes that are due.
enum Backlog {
    Empty,
    /// This node has been the first since then.
    Waiting(Path, Instant),
    /// Lasts until no node is due.
    Stalled,
}

impl Backlog {
    fn is_stalled(&mut self, first: Option<&Path>, now: Instant) -> bool {
        match (&*self, first) {
            (_, None) => *self = Backlog::Empty,
            (Backlog::Stalled, _) => {}
            (Backlog::Waiting(path, since), Some(first)) if path == first => {
                if now.duration_since(*since) >= FOLLOWER_DELAY {
                    *self = Backlog::Stalled;
                }
            }
            (_, Some(first)) => *self = Backlog::Waiting(first.clone(), now),
        }
        matches!(self, Backlog::Stalled)
    }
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
        let count = |key: &[u8], end: &[u8]| view.count(KeyRange::from_wire(key, end));
        let (start, end) = Path::root().descendants();
        let keys = count(&start, &end);
        let has_only_v2 = keys > 0 && count(PREFIX.as_bytes(), PREFIX_END.as_bytes()) == count(&[0], &[0]);
        let is_space_short = view.quota_bytes().is_some_and(|quota| view.size_in_use_bytes() >= quota / 2);
        let history = History { revision, compacted, keys, since_compaction: changed.elapsed(), is_space_short };
        let may_compact = has_only_v2 && handle.leads() && serving::check(&handle, &view).is_ok();
        drop(view);
        let Some(revision) = history.due() else { continue };
        if !may_compact {
            continue;
        }
        let compaction = Some(CompactionRequest { revision, physical: false });
        match handle
            .propose(InternalRaftRequest { header: Some(Caller::root().header()), compaction, ..Default::default() })
            .await
        {
            Ok(_) | Err(node::Error::Refused(Refusal::Compacted)) => {}
            Err(error) => tracing::warn!(revision, %error, "failed to compact the history of v2 keys"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_acts_only_while_the_leader_makes_no_progress() {
        let (mut backlog, start) = (Backlog::Empty, Instant::now());
        let firsts = [Some("a"), Some("b"), Some("c"), Some("c"), Some("d"), None, Some("e")];
        let observe = |(first, step): (Option<&str>, u32)| {
            backlog.is_stalled(first.map(|name| Path::new(name.as_bytes())).as_ref(), start + step * FOLLOWER_DELAY)
        };
        let stalled: Vec<bool> = firsts.into_iter().zip(0..).map(observe).collect();
        assert_eq!(stalled, [false, false, false, true, true, false, false]);
    }
}
