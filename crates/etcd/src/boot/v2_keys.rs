//! Refuses to join a cluster whose etcd members have keys of API version 2. Quorate does not keep those keys, and its
//! snapshots erase them on the members that receive one.
//!
//! The keys are known only once the leader has sent its data. Store counts them in memory, so a file keeps their number
//! for the next start.

use config::Config;
use disk::OsDisk;
use member::boot::dirs::V2_KEYS;
use member::migration::v2_keys_refusal;
use node::{Handle, tasks};
use std::fs;
use std::time::Duration;

/// The intervals at which the keys are counted, during the first start and after it.
const FIRST_START_INTERVAL: Duration = Duration::from_millis(20);
const INTERVAL: Duration = Duration::from_secs(5);

/// Repeats the refusal of an earlier start. Writes nothing.
pub fn check(config: &Config) -> Result<(), String> {
    match fs::read_to_string(config.data_dir.join(V2_KEYS)) {
        Ok(count) if !config.discard_v2_keys => Err(refusal(count.trim().parse().unwrap_or(1))),
        _ => Ok(()),
    }
}

/// Runs [`tasks::complete_first_start`], and refuses the cluster if the data that has arrived has v2 keys.
///
/// # Errors
/// One line that names the cause and the flag.
pub async fn complete_first_start(config: &Config, handle: &Handle, disk: &OsDisk) -> Result<(), String> {
    let marker = config.data_dir.join(V2_KEYS);
    let mut completed = std::pin::pin!(tasks::complete_first_start(handle, disk));
    let must_count = handle.peers().is_checking_first_start() && !config.discard_v2_keys;
    let mut recorded = 0;
    loop {
        let outcome = tokio::time::timeout(FIRST_START_INTERVAL, &mut completed).await.ok().transpose()?;
        let count = if must_count { handle.view().etcd_v2_keys() } else { 0 };
        if count > 0 && count != recorded {
            fs::write(&marker, format!("{count}\n")).map_err(|error| format!("{}: {error}", marker.display()))?;
            recorded = count;
        }
        match outcome {
            Some(()) if count > 0 => return Err(refusal(count)),
            Some(()) => break,
            None => {}
        }
    }
    // The file is usually absent. If it cannot be removed, the next start names the flag.
    let _ = fs::remove_file(marker);
    Ok(())
}

fn refusal(count: usize) -> String {
    format!(
        "{}. This member is already in the member list. If the cluster has no quorum without it, give the flag first: \
         the etcd members keep their keys, so they can be copied afterwards",
        v2_keys_refusal(count)
    )
}

/// Warns once if clients write v2 keys through an etcd member.
pub async fn warn_of_new_keys(handle: Handle) {
    let known = handle.view().etcd_v2_keys();
    while handle.view().etcd_v2_keys() <= known {
        tokio::time::sleep(INTERVAL).await;
    }
    tracing::warn!(
        "etcd members have keys of API version 2 that this member does not keep: copy them with `etcdctl copy-v2` \
         before the last of those members is replaced"
    );
}
