//! Recognises the clients' folders of `etcdutl cluster`. That selects defaults and advice, and must never grant access.

use std::path::{Path, PathBuf};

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
