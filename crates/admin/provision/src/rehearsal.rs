//! Keeps the rehearsal of a restore away from the hosts and the archive of its original.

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

pub fn without_archive(settings: Settings) -> Result<Settings> {
    ARCHIVING.into_iter().try_fold(settings, |settings, name| settings.set(name, None))
}
