//! Keeps the rehearsal of a restore away from the hosts and the archive of its original.

use std::fs;
use std::path::{Path, PathBuf};

use crate::error::{Error, Result};
use crate::host::Host;
use crate::settings::Settings;

/// The settings that only work with an archive.
const ARCHIVING: [&str; 9] = [
    "archive-location",
    "archive-args",
    "archive-exclusive",
    "archive-recipient",
    "archive-retain",
    "initial-restore-from",
    "initial-restore-identity-file",
    "initial-restore-time",
    "initial-restore-timeline",
];

/// Refuses a host that has one of the original's `urls`.
pub fn check_hosts(hosts: &[Host], urls: &[String]) -> Result<()> {
    for host in hosts {
        if let Some(url) = urls.iter().find(|url| host.displaces(url)) {
            return Err(Error::Argument(format!(
                "the original cluster has the address {url}, so a rehearsal cannot use it for {}. Give spare hosts, such \
                 as m1=10.0.1.1 m2=10.0.1.2 m3=10.0.1.3",
                host.name
            )));
        }
    }
    Ok(())
}

/// Refuses an archive for the copy that is the `original` one, or inside it.
pub fn check_archive(new: &str, original: &str) -> Result<()> {
    let resolved = |path: &Path| fs::canonicalize(path).unwrap_or_else(|_| PathBuf::from(path));
    if Path::new(new).ancestors().any(|it| resolved(it) == resolved(Path::new(original))) {
        let text = format!("a rehearsal must not write to {original}; omit --archive, or give another location");
        return Err(Error::Argument(text));
    }
    Ok(())
}

pub fn without_archive(settings: Settings) -> Result<Settings> {
    ARCHIVING.into_iter().try_fold(settings, |settings, name| settings.set(name, None))
}
