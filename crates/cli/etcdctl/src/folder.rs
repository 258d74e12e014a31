//! Recognises the clients' folders of `etcdutl cluster`. That selects defaults and advice, and must never grant access.

use std::error::Error;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};

use quorate_client::Client;
use tls::{LEDGER_FILE, Ledger};

/// The folder whose certificate is this file.
pub fn of(certificate: &Path) -> Option<PathBuf> {
    let folder = std::path::absolute(certificate).ok()?.parent()?.to_owned();
    (certificate.ends_with("cert.pem") && folder.join("endpoints").is_file()).then_some(folder)
}

/// Whether the folder is the operator's.
pub fn is_admin(folder: &Path) -> bool {
    folder.join("common.yaml").is_file()
}

/// Whether the environment comes from the file `env` of a folder. Its endpoints are then members of one cluster.
pub fn is_loaded() -> bool {
    std::env::var_os("ETCDCTL_CERT").is_some_and(|file| of(Path::new(&file)).is_some())
}

/// If this is the operator's certificate, copies the cluster's revocations to the admin folder. `etcdutl cluster restore`
/// takes them from there.
pub async fn record_revocations(certificate: &Path, client: &Client) -> Result<(), Box<dyn Error + Send + Sync>> {
    let Some(folder) = of(certificate).filter(|folder| is_admin(folder)) else { return Ok(()) };
    let mut merged = Ledger::of_roles(client.role_list().await?.roles);
    let (lock, file) = (File::open(&folder)?, folder.join("authority").join(LEDGER_FILE));
    if let Err(TryLockError::WouldBlock) = lock.try_lock() {
        return Err("another command is using the admin folder".into());
    }
    let known = Ledger::read(&file)?;
    merged.merge(&known);
    if merged != known {
        tls::replace_files(&[(&file, &merged.to_string(), 0o644)])?;
    }
    Ok(())
}
