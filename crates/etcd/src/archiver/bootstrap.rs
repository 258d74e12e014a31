//! Refuses to begin a cluster a second time, beside the backup of the first.
//!
//! After the loss of a site, the folders of `etcdutl cluster init` are often all that is left. Started as they are, they
//! would serve an empty store with the old certificates, and clients would take that for the truth. Those of
//! `cluster restore` would likewise return to the state of that restore.

use archive::{Credentials, Location};
use config::Config;
use std::path::Path;
use std::time::Duration;
use syntax::shell_word;

const TIMEOUT: Duration = Duration::from_secs(30);

/// A store that cannot be read only causes a warning. A new cluster must not depend on its backup.
pub(crate) async fn check(config: &Config, cluster_id: u64, known: i64) -> Result<(), String> {
    // Other configurations keep etcd's behaviour.
    let applies = config.security.clients.issuer.is_some() && !config.begin_anew;
    let Some(location) = config.archive_location.as_ref().filter(|_| applies) else { return Ok(()) };
    let error = match tokio::time::timeout(TIMEOUT, last_revision(config, location.clone(), cluster_id)).await {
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
    tracing::warn!(location, error, "cannot check whether the archive has data of this cluster; starting all the same");
    Ok(())
}

async fn last_revision(config: &Config, location: String, cluster_id: u64) -> Result<i64, archive::Error> {
    let is_cloud =
        config.archive_args.iter().any(|it| matches!(&**it, "--cloud-credentials" | "--cloud-credentials=true"));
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
        (!is_new)
            .then(|| Location::open(&location, if is_cloud { Credentials::Cloud } else { Credentials::Environment }))
            .transpose()
    });
    match opened.await? {
        Some(location) => archive::read::last_revision(&location, cluster_id).await,
        None => Ok(0),
    }
}
