//! Fetches the hash chains of the peers twice a second and executes the effects of `member/src/chain_driver.rs`.
//!
//! A diverged member gets a CORRUPT alarm through the log, as in etcd. From then on all members reject writes, and the
//! corrupt member also rejects reads.

use crate::handle::Handle;
use crate::run::store_executor::StoreExecutor;
use crate::run::store_worker::StoreJob;
use member::chain_driver::{ChainDriver, Effect};
use member::limits::{CHAIN_CHECK_INTERVAL_MS, CHAIN_REPORT_TIMEOUT_MS};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Runs until the member stops.
pub async fn drive(handle: Handle, store: Arc<StoreExecutor>) {
    let mut due = tokio::time::interval(Duration::from_millis(CHAIN_CHECK_INTERVAL_MS));
    due.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut driver = ChainDriver::new(handle.settings().member_id);
    let mut logged = (Instant::now(), handle.view().compacted());
    while !handle.is_stopping() {
        due.tick().await;
        let reports = handle.peers().chains(Duration::from_millis(CHAIN_REPORT_TIMEOUT_MS)).await;
        let is_compared = !reports.is_empty() || handle.view().roster().members().len() == 1;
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
