//! Fetches the hash chains of the peers twice a second and executes the effects of `member/src/chain_driver.rs`.
//!
//! Once all members agree, an idle cluster only repeats that once a minute.
//!
//! A diverged member gets a CORRUPT alarm through the log, as in etcd. From then on all members reject writes, and the
//! corrupt member also rejects reads.

use crate::handle::Handle;
use crate::run::store_executor::StoreExecutor;
use crate::run::store_worker::StoreJob;
use member::chain_driver::{ChainDriver, Effect};
use member::ids::{Index, MemberId};
use member::limits::{CHAIN_CHECK_INTERVAL_MS, CHAIN_IDLE_INTERVAL_MS, CHAIN_REPORT_TIMEOUT_MS};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use store::chain::{Link, Report};

/// Everything that a comparison and its exchange of history summaries depend on. A peer's data can only change with an
/// entry, which this member gets too, or with a restart, which replaces its connection.
#[derive(PartialEq)]
struct Situation {
    newest: Newest,
    summary: String,
    /// Since when each peer has been connected.
    peers: BTreeMap<MemberId, Option<Instant>>,
}

/// The base of a chain, and its last link.
type Newest = (u64, Option<(Index, Link)>);

fn newest(report: &Report) -> Newest {
    (report.base, report.links.first().copied())
}

impl Situation {
    fn of(handle: &Handle) -> Situation {
        let peers = handle.peers();
        Situation {
            newest: newest(&handle.view().chain()),
            summary: peers.summary().to_string(),
            peers: peers.members().into_iter().map(|id| (id, peers.active_since(id))).collect(),
        }
    }

    /// Whether all peers are connected, and have this member's chain.
    fn is_agreed(&self, reports: &BTreeMap<MemberId, Report>) -> bool {
        self.peers.iter().all(|(id, since)| since.is_some() && reports.get(id).map(newest) == Some(self.newest))
    }
}

/// Runs until the member stops.
pub async fn drive(handle: Handle, store: Arc<StoreExecutor>) {
    let mut due = tokio::time::interval(Duration::from_millis(CHAIN_CHECK_INTERVAL_MS));
    due.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut driver = ChainDriver::new(handle.settings().member_id);
    let mut logged = (Instant::now(), handle.view().compacted());
    let mut agreed: Option<(Situation, Instant)> = None;

    while !handle.is_stopping() {
        due.tick().await;

        let situation = Situation::of(&handle);
        agreed
            .take_if(|(then, at)| *then != situation || at.elapsed() >= Duration::from_millis(CHAIN_IDLE_INTERVAL_MS));
        let mut reports = BTreeMap::new();
        if agreed.is_none() {
            reports = handle.peers().chains(Duration::from_millis(CHAIN_REPORT_TIMEOUT_MS)).await;
            agreed = situation.is_agreed(&reports).then(|| (situation, Instant::now()));
        }

        let is_compared = !reports.is_empty() || agreed.is_some();
        driver.compare(&handle.view(), handle.status().leader, reports);
        while let Some(effect) = driver.next_effect(handle.view().alarms()) {
            match effect {
                Effect::Undecided(index) => tracing::warn!(
                    index = index.0,
                    "hash chains differ; waiting for unresponsive members to identify the corrupt one"
                ),
                Effect::Adopt(adoption) => {
                    if store.put(StoreJob::Adopt(adoption)).is_err() {
                        return;
                    }
                }
                Effect::Corrupt { member, index, alarm } => {
                    tracing::error!(
                        "member-id" = %format!("{member:x}"),
                        index = index.0,
                        "member data differs from the majority; member id 0 means the corrupt member is unknown"
                    );
                    if let Some(alarm) = alarm
                        && let Err(error) = handle.propose(*alarm).await
                    {
                        tracing::warn!(error = %error, "failed to raise the CORRUPT alarm; will retry");
                    }
                }
            }
        }
        let is_due = handle.settings().hash_check_log_interval.is_some_and(|interval| logged.0.elapsed() >= interval);
        if is_due && is_compared && handle.leads() {
            // The chain covers every change. As in etcd, the number is 0 unless there was a new compaction.
            let compacted = handle.view().compacted();
            let checked = u64::from(compacted != logged.1);
            tracing::info!(number_of_hashes_checked = checked, "finished compaction hash check");
            logged = (Instant::now(), compacted);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(index: u64, keys: u64) -> Report {
        Report { base: 1, links: vec![(Index(index), Link { keys, rest: 0 })] }
    }

    #[test]
    fn comparisons_pause_only_if_every_peer_is_connected_and_has_the_same_last_link() {
        let connected = Some(Instant::now());
        for (since, reported, expected) in [
            (connected, Some(report(9, 5)), true),
            (connected, Some(report(9, 6)), false),
            (connected, Some(report(8, 5)), false),
            (connected, None, false),
            (None, Some(report(9, 5)), false),
        ] {
            let peers = BTreeMap::from([(MemberId(2), connected), (MemberId(3), since)]);
            let situation = Situation { newest: newest(&report(9, 5)), summary: String::new(), peers };

            let mut reports = BTreeMap::from([(MemberId(2), report(9, 5))]);
            reports.extend(reported.map(|report| (MemberId(3), report)));
            assert_eq!(situation.is_agreed(&reports), expected, "{reports:?}");
        }
    }
}
