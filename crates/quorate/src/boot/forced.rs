//! Refuses a `--force-new-cluster` that was left in the configuration.
//!
//! The flag is meant for one start. If it stays while the cluster grows again, the next restart removes the other members
//! on this member alone, and both sides then take writes.

use super::data_dir;
use super::errors::{refused, unwritable};
use super::tuning::store_settings;
use crate::StartError;
use config::Config;
use disk::{OsDisk, Overlay};
use member::boot::dirs;
use member::log::Identity;

/// Records whether this start has the flag. Call this once it has taken effect, so that an interrupted start can be
/// repeated.
pub fn record(config: &Config, disk: &OsDisk) -> Result<(), StartError> {
    member::boot::record_forced(disk, config.force_new_cluster).map_err(|fault| unwritable(config, fault))
}

/// Refuses the flag if the last start had it too, unless this member is known to be the only voter.
pub fn refuse_leftover(config: &Config, identity: Identity) -> Result<(), StartError> {
    let marker = config.data_dir.join(dirs::FORCED);
    if !marker.exists() {
        return Ok(());
    }
    let roster = member::boot::roster(&Overlay::new(&data_dir::open(config)?), store_settings(config, identity));
    if roster.is_ok_and(|roster| roster.members().filter(|it| !it.is_learner).map(|it| it.id).eq([identity.member_id]))
    {
        return Ok(());
    }
    let message = format!(
        "--force-new-cluster is still set from the last start, and would separate this member from any other voters: \
         remove the flag. If there are none, or they are lost for good, delete {} and keep the flag",
        marker.display()
    );
    Err(refused(config, message))
}
