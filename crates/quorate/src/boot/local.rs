//! Reads the data directory for the decision, after the checks that only real paths need.

use super::errors::{advice, inaccessible, refused, unreadable, unwritable};
use super::tuning::store_settings;
use super::{data_dir, import, v2_keys, wal_dir, wal_path};
use crate::StartError;
use config::{ClusterState, Config, Discovery};
use member::boot::dirs;
use member::ids::MemberId;
use member::log::Identity;
use member::migration;
use member::start::LocalState;
use std::path::Path;

/// Reads the identity and the markers. Writes nothing, and does not create the directory.
pub fn read(config: &Config) -> Result<LocalState, StartError> {
    check_directory(config)?;
    if !config.data_dir.exists() && !wal_path::log(config).is_dir() {
        return Ok(LocalState::default());
    }

    let imported = import::identity(config)?;
    // Another process may be writing these files.
    let _lock = data_dir::lock(config)?;
    LocalState::read(&data_dir::open(config)?, imported).map_err(|fault| unreadable(config, fault))
}

/// The settings with which the logs are read before the identity is certain.
pub fn read_settings(config: &Config) -> store::Settings {
    store_settings(config, Identity { member_id: MemberId::NONE, cluster_id: 0 })
}

/// The discovery that must precede the start, if any. A member with data needs neither DNS nor the discovery service.
///
/// # Errors
/// If the data directory cannot be read.
pub fn pending_discovery(config: &Config) -> Result<Option<&Discovery>, StartError> {
    let Some(discovery) = &config.discovery else { return Ok(None) };
    let mut local = read(config)?;
    if !local.has_member() {
        return Ok(Some(discovery));
    }

    // A first start may have crashed before it wrote its first entries.
    if config.initial_cluster_state == ClusterState::New && local.is_first_start() {
        let _lock = data_dir::lock(config)?;
        local.read_logs(&data_dir::open(config)?, read_settings(config)).map_err(|fault| unreadable(config, fault))?;
        if local.roster().is_some_and(|roster| roster.members().len() == 0) {
            return Ok(Some(discovery));
        }
    }

    if matches!(discovery, Discovery::Service(_)) {
        tracing::warn!("discovery token is ignored since cluster already initialized; valid logs are found");
    }
    Ok(None)
}

/// Refuses a data directory that is unusable or has unexpected contents. Writes nothing.
///
/// # Errors
/// One line that names the cause and the flag.
pub fn check_directory(config: &Config) -> Result<(), StartError> {
    let remedy = || config.data_dir.read_dir().err().map(|error| advice(config, &error)).unwrap_or_default();
    config.check_data_dir().map_err(|error| inaccessible(config, error.to_string() + &remedy(), error.source))?;
    refuse_missing_mount(config)?;
    refuse_foreign_directory(config)?;
    refuse_replaced(config)
}

/// With its former peers, such a member would accept writes that the new cluster never sees.
fn refuse_replaced(config: &Config) -> Result<(), StartError> {
    let marker = config.data_dir.join(dirs::REPLACED);
    if !marker.exists() {
        return Ok(());
    }

    let message = format!(
        "a restored cluster has replaced that of this member. `etcdutl cluster add-member` adds this host to the new \
         one. To continue the old one instead, stop all members of the new one, and delete {}",
        marker.display()
    );
    Err(StartError::Replaced { message })
}

/// Refuses an empty directory whose volume is not mounted. The member would count as lost, and its peers would stop
/// waiting for the writes on that volume. A member that has its data there keeps starting.
fn refuse_missing_mount(config: &Config) -> Result<(), StartError> {
    let check = |flag: &str, dir: &Path, part: &str| {
        let refusal = |error| refused(config, format!("cannot use {flag} {}: {error}", dir.display()));
        offline::check_mounted(&dir.join(part)).map_err(refusal)
    };

    let data_dir = &config.data_dir;
    if !wal_dir::holds_files(&data_dir.join(dirs::STORE)) && !data_dir.join(migration::DATABASE).is_file() {
        check("--data-dir", data_dir, dirs::STORE)?;
    }
    match wal_path::dir(config) {
        Some(dir) if !wal_dir::has_log(config) && !offline::has_etcd_log(&dir) => check("--wal-dir", &dir, "log"),
        _ => Ok(()),
    }
}

/// Refuses a subdirectory of a data directory, where the member would start empty. Also refuses an interrupted restore,
/// etcd data that cannot be imported, and a misplaced write-ahead log.
fn refuse_foreign_directory(config: &Config) -> Result<(), StartError> {
    let data_dir = config.data_dir.display();

    for inside in [["log", "store"], ["wal", "snap"]] {
        if inside.iter().all(|name| config.data_dir.join(name).is_dir()) && !config.data_dir.join("member").exists() {
            let message = format!(
                "--data-dir {data_dir} is a subdirectory of a data directory ({}): give the directory above it",
                inside.join(", ")
            );
            return Err(refused(config, message));
        }
    }

    // The unit's data directory is /var/lib/etcd/default, but a backup is often restored to /var/lib/etcd.
    let has_member = |directory: &Path| directory.join("member").is_dir();
    if config.data_dir.ends_with("default")
        && !has_member(&config.data_dir)
        && let Some(parent) = config.data_dir.parent().filter(|parent| has_member(parent))
    {
        let message = format!(
            "--data-dir {data_dir} is a subdirectory of a data directory (member): give the directory above it, or \
             move {} into it",
            parent.join("member").display()
        );
        return Err(refused(config, message));
    }

    let is_interrupted = config.data_dir.join("restore.partial").exists() && !config.data_dir.join("member").exists();
    if is_interrupted && config.initial_restore.is_none() {
        let message = format!(
            "--data-dir {data_dir} holds a restore that was interrupted (restore.partial): restore the backup again"
        );
        return Err(refused(config, message));
    }

    import::check(config)?;
    v2_keys::check(config)?;
    wal_dir::check(config)
}

/// Records that the member `id` has run before, although this directory lacks its data. The reason for the refusal
/// matters more than an error here.
pub fn remember_run(config: &Config, id: MemberId) {
    let remembered = data_dir::open(config)
        .and_then(|disk| member::first_start::remember_run(&disk, id).map_err(|fault| unwritable(config, fault)));
    if let Err(error) = remembered {
        tracing::warn!(%error, "cannot record that this member has run before; do not start it while its peers are down");
    }
}
