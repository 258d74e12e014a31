//! Comparing the hash chains of the members, twice a second; the rules are `member/src/corruption.rs`.
//!
//! A member that differs gets the alarm CORRUPT through the log, as etcd raises it: from then on every member refuses
//! writes, and the one that is named refuses reads as well (`rpc/answer.rs`).

use super::store_door::StoreDoor;
use super::store_loop::StoreJob;
use crate::handle::Handle;
use member::chain_driver::{ChainDriver, Effect};
use member::limits::{CHAIN_CHECK_INTERVAL_MS, CHAIN_REPORT_TIMEOUT_MS};
use std::sync::Arc;
use std::time::Duration;

/// Runs until the member stops.
pub async fn drive(handle: Handle, store: Arc<StoreDoor>) {
    let mut due = tokio::time::interval(Duration::from_millis(CHAIN_CHECK_INTERVAL_MS));
    due.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut driver = ChainDriver::new(handle.settings().member_id);
    while !handle.is_stopping() {
        due.tick().await;
        let reports = handle.peers().chains(Duration::from_millis(CHAIN_REPORT_TIMEOUT_MS)).await;
        driver.compare(&handle.view(), handle.status().leader, reports);
        while let Some(effect) = driver.next_effect(handle.view().alarms()) {
            match effect {
                Effect::Undecided(index) => tracing::warn!(
                    index,
                    "members differ in what they hold; members that are silent could tell who is right, and are waited for"
                ),
                Effect::Adopt(adoption) => {
                    if store.put(StoreJob::Adopt(adoption)).is_err() {
                        return;
                    }
                }
                Effect::Corrupt { member, index, alarm } => {
                    tracing::error!(
                        "member-id" = %format!("{member:x}"),
                        index,
                        "what this member holds differs from what the majority holds; a member id of 0 means that nobody can say which"
                    );
                    if let Some(alarm) = alarm
                        && let Err(error) = handle.propose(*alarm).await
                    {
                        tracing::warn!(error = %error, "the alarm is not raised yet; it is tried again");
                    }
                }
            }
        }
    }
}
