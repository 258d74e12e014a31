//! Refuses to join a cluster whose etcd members have keys of API version 2. Quorate does not keep those keys, and its
//! snapshots erase them on the members that receive one.
//!
//! The keys are known only once the leader has sent its data. Store counts them in memory, so a file keeps their number
//! for the next start.

use super::errors::{inaccessible, unreadable};
use crate::StartError;
use config::Config;
use disk::OsDisk;
use member::boot::dirs::V2_KEYS;
use member::migration::v2_keys_refusal;
use node::{Handle, tasks};
use std::fs;

/// Repeats the refusal of an earlier start. Writes nothing.
pub fn check(config: &Config) -> Result<(), StartError> {
    match fs::read_to_string(config.data_dir.join(V2_KEYS)) {
        Ok(count) if !config.discard_v2_keys => Err(refusal(count.trim().parse().unwrap_or(1))),
        _ => Ok(()),
    }
}

/// Runs [`tasks::complete_first_start`], and refuses the cluster if the data that has arrived has v2 keys.
///
/// # Errors
/// One line that names the cause and the flag.
pub async fn complete_first_start(config: &Config, handle: &Handle, disk: &OsDisk) -> Result<(), StartError> {
    let marker = config.data_dir.join(V2_KEYS);
    let must_count = handle.peers().is_checking_first_start() && !config.discard_v2_keys;
    // Returns the number of keys, and records it if there are any.
    let record = || match handle.view().etcd_v2_keys() {
        0 => Ok(0),
        count => fs::write(&marker, format!("{count}\n"))
            .map(|()| count)
            .map_err(|error| inaccessible(config, format!("{}: {error}", marker.display()), error)),
    };
    let unremoved = |fault| match fault {
        member::Fault::File { path, source } => {
            inaccessible(config, format!("cannot remove {path} in --data-dir: {source}"), source)
        }
        other => unreadable(config, other),
    };
    let mut completed = std::pin::pin!(tasks::complete_first_start(handle, disk));
    tokio::select! {
        outcome = &mut completed => outcome.map_err(unremoved)?,
        // The member may be stopped before it has caught up.
        () = first_key(handle), if must_count => {
            record()?;
            completed.await.map_err(unremoved)?;
        }
    }
    if must_count && let count @ 1.. = record()? {
        return Err(refusal(count));
    }
    // The file is usually absent. If it cannot be removed, the next start names the flag.
    let _ = fs::remove_file(marker);
    Ok(())
}

fn refusal(count: usize) -> StartError {
    StartError::Join(format!(
        "{}. This member is already in the member list. If the cluster has no quorum without it, give the flag first: \
         the etcd members keep their keys, so they can be copied afterwards",
        v2_keys_refusal(count, None)
    ))
}

/// Resolves when the etcd members have a v2 key.
async fn first_key(handle: &Handle) {
    if handle.roster_changes().wait_for(|_| handle.view().etcd_v2_keys() > 0).await.is_err() {
        std::future::pending().await
    }
}

/// Warns once if the etcd members have v2 keys, which clients may still write through them.
pub async fn warn_of_keys(handle: Handle) {
    first_key(&handle).await;
    tracing::warn!(
        "etcd members have keys of API version 2 that this member does not keep: copy them with `etcdctl copy-v2` \
         before the last of those members is replaced"
    );
}
