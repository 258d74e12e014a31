//! Turns the flags and the data directory into a member that is ready to run.
//!
//! `member::start` decides, and takes the steps. [`Starter`] runs it until there is a plan, and [`boot()`] then opens or
//! creates the data. If that finds damage, the starter continues.

mod data_dir;
mod discovery;
mod errors;
mod first_switch;
mod flags;
mod ignored;
mod import;
pub mod initial_restore;
mod learners;
mod local;
mod peer_ports;
mod refusals;
mod rejoin;
mod repair;
mod repair_log;
mod running;
mod starter;
mod steps;
mod strict_import;
mod survey;
#[cfg(test)]
mod tests;
pub(crate) mod tuning;
pub mod v2_keys;
mod waiting;
mod wal_dir;
mod wal_path;
mod writable;

pub use discovery::{Discovered, discover};
pub use errors::{lost_data, undone_restore, unreadable};
pub use first_switch::{check_import, check_join};
pub use local::{check_directory, pending_discovery, remember_run};
pub use refusals::behind_archive;
pub use repair_log::audited;
pub use running::{check_replaced, until_listed_elsewhere, use_restore};
pub use starter::Starter;
pub use survey::Surveyor;

use crate::StartError;
use config::Config;
use disk::{DirectoryLock, OsDisk};
use errors::{refused, unopened, unwritable};
use learners::warn_of_many_learners;
use member::boot::{OpenError, Opened};
use member::first_start;
use member::ids::MemberId;
use member::limits::LOG_SEGMENT_BYTES;
use member::start::{Flags, Plan};
use node::Settings;
use node::repairs::Repairs;
use std::sync::Arc;
use store::roster::Member;
use tuning::{core_config, store_settings};

/// A member that can be started.
pub struct Booted {
    /// Must be held while the member runs.
    pub lock: Locks,
    /// The data directory.
    pub disk: OsDisk,
    /// The recovered Core, Log and Store.
    pub opened: Opened,
    /// The settings for the edge.
    pub settings: Settings,
    /// Whether the data directory already contained this member.
    pub is_initialized: bool,
    /// Whether it has the marker that [`use_restore`] removes.
    pub is_restored: bool,
    /// Present if the first start is incomplete. The member may have lost its data while no peer was reachable to
    /// detect that.
    pub first_start: Option<first_start::Check>,
    /// The members of the cluster being joined, as fetched from a peer. Empty if the member is not joining.
    pub join_members: Vec<Member>,
}

/// Locks a member's files against other processes.
pub struct Locks {
    _directories: Vec<DirectoryLock>,
}

/// Opens this member's data, or creates it.
///
/// # Errors
/// One line that names the cause and the flag.
pub fn boot(config: &Config, flags: &Flags, plan: Plan, seed: u64) -> Result<Booted, StartError> {
    let identity = plan.identity;
    writable::check_file_size_limit(config)?;
    let disk = data_dir::open(config)?;
    let lock = Locks { _directories: data_dir::lock_all(config, &disk)? };

    import::import(config, &disk, store_settings(config, identity))?;
    let first_start = plan.prepare(&disk, flags).map_err(|error| match error {
        OpenError::Fault(fault) => unwritable(config, fault),
        lost => unopened(config, lost),
    })?;
    if plan.is_initialized {
        writable::check_directories(config, &disk, first_start.is_some())?;
    }

    let settings = crate::options::settings(config, identity.member_id, identity.cluster_id);
    let core = core_config(config, identity, settings.request_timeout, seed);
    let store = store::Settings { accepted_members: plan.accepted_members, ..store_settings(config, identity) };
    let opened = member::boot::try_open(&disk, identity, plan.start, core, store, LOG_SEGMENT_BYTES);
    let opened = opened.map_err(|error| unopened(config, error))?;

    // The directory was not locked between the decision and this step.
    if opened.identity != identity {
        let data_dir = config.data_dir.display();
        let message = format!("data directory {data_dir} was claimed by another member while this one was starting");
        return Err(refused(config, message));
    }

    let repairs = Arc::new(report_losses(config, &disk, &opened));
    repair_log::kept_folders(&disk);
    warn_of_many_learners(config, opened.store.view().roster().members());

    data_dir::claim(config, &disk)?;
    // This follows the effect of the flag, so that an interrupted start can be repeated.
    member::boot::record_forced(&disk, flags.is_forced).map_err(|fault| unwritable(config, fault))?;

    Ok(Booted {
        lock,
        disk,
        opened,
        settings: Settings { repairs, ..settings },
        is_initialized: plan.is_initialized,
        is_restored: plan.is_restored,
        first_start,
        join_members: plan.join_members,
    })
}

/// Reports what the logs have lost, and returns the record of all repairs.
fn report_losses(config: &Config, disk: &OsDisk, opened: &Opened) -> Repairs {
    if let Some(cause) = &opened.lost_log_end {
        tracing::warn!(cause, "this member has lost entries that it had applied");
    }
    if let Some(cause) = &opened.lost_store_end {
        repair_log::record(config, repair_log::Kind::StoreFromLog, cause, true, None);
    }

    let repairs = Repairs::read(disk);
    if let Some(cause) = &opened.possible_loss {
        tracing::error!(cause, "acknowledged writes may be lost");
        repairs.add_loss(disk, cause.clone());
    }
    repairs
}

/// Logs the flags that are ignored because they contradict the stored membership.
pub fn log_ignored_flags(config: &Config, me: MemberId, known: &store::roster::Roster) {
    let members: Vec<&Member> = known.members().collect();
    ignored::records(config, me, &members, &flags::resolve).iter().for_each(telemetry::logging::emit);
}
