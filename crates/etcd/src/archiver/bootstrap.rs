//! Refuses to begin a cluster a second time, beside the backup of the first.
//!
//! After the loss of a site, the folders of `etcdutl cluster init` are often all that is left. Started as they are, they
//! would serve an empty store with the old certificates, and clients would take that for the truth. Those of
//! `cluster restore` would likewise return to the state of that restore.

use archive::{Credentials, Location};
use config::{ClusterState, Config, InitialRestore};
use std::path::Path;
use std::time::Duration;
use syntax::shell_word;

const TIMEOUT: Duration = Duration::from_secs(30);

/// A store that cannot be read stops only a cluster that would begin empty. It does not hold up a restored one.
pub(crate) async fn check(config: &Config, cluster_id: u64, known: i64) -> Result<(), String> {
    let Some(location) = config.archive_location.as_ref() else { return Ok(()) };
    if config.begin_anew {
        return Ok(());
    }
    // A higher revision is that of running peers.
    if config.archive_exclusive && known <= 1 {
        return check_unused(config)
            .await
            .map_err(|reason| format!("{reason}. To begin all the same, set ETCD_BEGIN_ANEW=true for this start"));
    }
    // Other configurations keep etcd's behaviour.
    if config.security.clients.issuer.is_none() {
        return Ok(());
    }
    let error = match tokio::time::timeout(TIMEOUT, last_revision(config, cluster_id)).await {
        Ok(Ok(revision)) if revision <= known => return Ok(()),
        Ok(Ok(revision)) => {
            return Err(format!(
                "the archive has this cluster up to revision {revision}. If other members still have their data, start them \
                 first. Otherwise run `etcdutl cluster restore {} --admin ADMIN --output DIR`, with --identity if the \
                 archive is encrypted. To begin all the same, set `begin-anew: true` for this start",
                shell_word(location)
            ));
        }
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("it has not answered within {} s", TIMEOUT.as_secs()),
    };
    if known <= 1 && config.initial_cluster_state == ClusterState::New {
        return Err(format!(
            "the archive {location} may have data of this cluster, and cannot be read: {error}. Mend that. To begin an \
             empty cluster all the same, set `begin-anew: true` for this start"
        ));
    }
    tracing::warn!(location, error, "cannot check whether the archive has data of this cluster; starting all the same");
    Ok(())
}

/// Succeeds only if no cluster has used `--archive-location`. Ids are not compared, because the flags derive another one
/// after a change of the size.
pub(super) async fn check_unused(config: &Config) -> Result<(), String> {
    let location = config.archive_location.as_deref().unwrap_or_default();
    let is_used = async {
        let Some(location) = open(config).await? else { return Ok(false) };
        location.is_used().await
    };
    let reason = match tokio::time::timeout(TIMEOUT, is_used).await {
        Ok(Ok(false)) => return Ok(()),
        Ok(Ok(true)) => format!(
            "shows that this cluster has run before. If other members still have their data, start them first. Otherwise \
             set both --initial-restore-from={} and a new --archive-location (with Helm, restore.location and \
             backup.location)",
            shell_word(location)
        ),
        Ok(Err(error)) => format!(
            "may have data of this cluster, and cannot be read: {error}. Mount or create it, or correct its name"
        ),
        Err(_) => "may have data of this cluster, and has not answered in time".to_owned(),
    };
    Err(match config.initial_restore.as_ref().filter(|restore| restore.source != location) {
        Some(InitialRestore { source, .. }) => format!(
            "{location} {reason}. If the cluster has served, do not only empty or change that location: {source} would be \
             restored again, without the later writes. The time and the timeline of that restore are out of date too"
        ),
        None => format!("{location} {reason}"),
    })
}

async fn last_revision(config: &Config, cluster_id: u64) -> Result<i64, archive::Error> {
    let Some(location) = open(config).await? else { return Ok(0) };
    archive::read::last_revision(&location, cluster_id).await
}

/// Those of the archiver.
pub(super) fn credentials(config: &Config) -> Credentials {
    if config.archives_with_cloud_credentials() { Credentials::Cloud } else { Credentials::Environment }
}

/// Opens `--archive-location`, unless it is a directory that does not exist yet.
async fn open(config: &Config) -> Result<Option<Location>, archive::Error> {
    let (location, credentials) = (config.archive_location.clone().unwrap_or_default(), credentials(config));
    // A mount can hang.
    let opened = net::blocking(move || {
        let path = Path::new(&location);
        if !location.contains("://") {
            archive::check_mounted(path)?;
        }
        // The first archiver creates the last part of the path.
        let is_new = path.try_exists().is_ok_and(|exists| !exists)
            && !path.is_symlink()
            && path.parent().is_some_and(Path::is_dir);
        (!is_new).then(|| Location::open(&location, credentials)).transpose()
    });
    opened.await
}
