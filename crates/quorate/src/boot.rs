//! Turns the flags and the data directory into a member that is ready to run.
//!
//! [`plan()`] determines the member's identity, and writes only if that has changed. [`boot()`] then opens or creates
//! the data. If either finds damage, [`repair()`] follows.

mod accepted_members;
mod data_dir;
mod discovery;
mod errors;
mod forced;
mod identity;
mod ignored;
mod import;
pub mod initial_restore;
mod learners;
mod old_etcd;
mod peer_ports;
mod plan;
mod refusals;
mod rejoin;
mod repair;
mod repair_log;
mod restored;
#[cfg(test)]
mod tests;
pub(crate) mod tuning;
pub mod v2_keys;
mod wal_dir;
mod wal_path;
mod writable;

pub use accepted_members::accepted_members;
pub use discovery::{Discovered, discover};
pub use errors::{lost_data, refused, undone_restore, unreadable};
pub use identity::{pending_discovery, plan};
pub use plan::Plan;
pub use refusals::{check_directory, remember_run};
pub use rejoin::{check_replaced, until_listed_elsewhere};
pub use repair::repair;
pub use repair_log::audited;
pub use restored::use_restore;

use crate::StartError;
use config::Config;
use disk::{DirectoryLock, OsDisk};
use errors::unwritable;
use learners::warn_of_many_learners;
use member::boot::{Opened, Start};
use member::first_start;
use member::ids::MemberId;
use node::Settings;
use refusals::resolve;
use store::AcceptedMembers;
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
pub fn boot(config: &Config, plan: Plan, accepted_members: AcceptedMembers, seed: u64) -> Result<Booted, StartError> {
    writable::check_file_size_limit(config)?;
    let disk = data_dir::open(config)?;
    let lock = Locks { _directories: data_dir::lock_all(config, &disk)? };
    let settings = crate::options::settings(config, plan.identity.member_id, plan.identity.cluster_id);
    import::import(config, &disk, store_settings(config, plan.identity))?;
    let role = if matches!(plan.start, Start::New(_)) { first_start::Role::Founder } else { first_start::Role::Joiner };
    // A refused start must not leave the marker of a first one.
    let joins = matches!(plan.start, member::boot::Start::Join);
    member::boot::progress::check_logs_exist(&disk, plan.identity, joins)
        .map_err(|fault| errors::lost_logs(config, fault))?;
    let marked = if plan.is_initialized { Ok(()) } else { first_start::begin(&disk, role) };
    let first_start =
        marked.and_then(|()| first_start::check(&disk, plan.identity.member_id, config.strict_first_start));
    let mut first_start = first_start.map_err(|fault| unwritable(config, fault))?;
    if let Some(check) = first_start.as_mut().filter(|_| initial_restore::is_left_to_first(config)) {
        check.expect_restore();
    }
    if plan.is_initialized {
        writable::check_directories(config, &disk, first_start.is_some())?;
    }
    let opened = member::boot::open(
        &disk,
        plan.identity,
        plan.start,
        core_config(config, plan.identity, settings.request_timeout, seed),
        store::Settings { accepted_members, ..store_settings(config, plan.identity) },
    )
    .map_err(|fault| match &fault {
        // Released programs match `Fault` exhaustively, so this case cannot have a variant or a field of its own.
        member::Fault::Incomplete { what, .. } if what.contains(member::boot::dirs::PROGRESS) => {
            errors::lost_logs(config, fault)
        }
        _ => unreadable(config, fault),
    })?;
    if opened.identity != plan.identity {
        let data_dir = config.data_dir.display();
        let message = format!("data directory {data_dir} was claimed by another member while this one was starting");
        return Err(refused(config, message));
    }
    if let Some(cause) = &opened.lost_log_end {
        tracing::warn!(cause, "this member has lost entries that it had applied");
    }
    if let Some(cause) = &opened.possible_loss {
        tracing::error!(cause, "acknowledged writes may be lost");
        node::repairs::possible_loss(&disk, cause.clone());
    }
    if let Some(cause) = &opened.lost_store_end {
        repair_log::record(config, repair_log::Kind::StoreFromLog, cause, None);
    }
    repair_log::kept_folders(&disk);
    let settings = Settings { repairs: node::repairs::read(&disk), ..settings };
    warn_of_many_learners(config, opened.store.view().roster().members());
    data_dir::claim(config, &disk)?;
    forced::record(config, &disk)?;
    Ok(Booted {
        lock,
        disk,
        opened,
        settings,
        is_initialized: plan.is_initialized,
        first_start,
        join_members: plan.join_members,
    })
}

/// Logs the flags that are ignored because they contradict the stored membership.
pub fn log_ignored_flags(config: &Config, me: MemberId, known: &store::roster::Roster) {
    let members: Vec<&Member> = known.members().collect();
    ignored::records(config, me, &members, &resolve).iter().for_each(telemetry::logging::emit);
}
