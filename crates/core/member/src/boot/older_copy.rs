//! Judges the logs of a single member that end before its recorded stop.
//!
//! Tools such as kubeadm copy older files over a data directory. The copy lacks `member/stopped`, so that record
//! survives and reveals the rollback. But every start appends entries, so the logs can be shorter although no client
//! has written. The record therefore has a hash of the data, and logs that lead to the same data have lost nothing.

use super::open_error::OpenError;
use super::repair::stop;
use crate::dirs::{LOG, STOPPED};
use crate::log::Recovered;
use crate::{Fault, files};
use disk::Disk;

/// Refuses a log that ends before the recorded stop, unless no data is lost. It then removes the record, and returns a
/// description for the log. `data_hash` computes the hash of the data to which `log` leads.
pub(super) fn check(
    disk: &dyn Disk,
    log: &Recovered,
    data_hash: impl FnOnce() -> Result<u64, Fault>,
) -> Result<Option<String>, OpenError> {
    let Some(stop) = stop::of(disk, log)? else { return Ok(None) };
    let Some(loss) = stop.shortfall(LOG, log.end().0) else { return Ok(None) };

    // Damage is no proof of equal data. A repair follows the refusal, and then another start.
    let hash = data_hash().ok();
    if hash.is_none() || hash != stop.data_hash {
        return Err(OpenError::lost_end(&loss));
    }

    files::remove(disk, STOPPED)?;
    Ok(Some(format!("{loss}, but the missing entries have changed no data")))
}
