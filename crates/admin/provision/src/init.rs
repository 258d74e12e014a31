//! The folders of a new cluster.

use std::path::{Path, PathBuf};

use archive::Retain;

use crate::admin::{Admin, read_authority};
use crate::choices::Choices;
use crate::error::{Error, Result, Warn, Warning};
use crate::files::SECRET;
use crate::host::Host;
use crate::issue::{self, Names};
use crate::shared::{Shared, VARIABLES_FILE};
use crate::{files, texts};

/// Writes the folder `admin` and one for each host into `output`, which must be new or empty. Contacts no host.
/// Returns the folders of the hosts, in their order.
pub fn init(output: &Path, hosts: &[Host], choices: &Choices, warn: Warn<'_>) -> Result<Vec<PathBuf>> {
    choices.check()?;
    if let Some(period) =
        choices.retain.and_then(Retain::period).filter(|it| it.as_secs() < inspect::RETAIN_SECONDS_MIN)
    {
        warn(Warning::ShortRetention(period));
    }

    let authority = choices.authority.as_deref().map(read_authority).transpose()?;
    let token = format!("cluster-{:016x}", fastrand::u64(..));
    let common = texts::common(&token, choices);
    let initial: Vec<String> = hosts.iter().map(|host| format!("{}={}", host.name, host.peer_url())).collect();
    let folders: Vec<PathBuf> = hosts.iter().map(|host| output.join(&host.name)).collect();
    files::create_folder(output, || {
        let endpoints: Vec<String> = hosts.iter().map(Host::client_url).collect();
        let mut admin = Admin::create(output.join("admin"), &common, authority)?;
        admin.is_plain = choices.is_plain || (choices.lifetime.is_none() && choices.authority.is_none());
        issue::write_client(&admin, &admin.path, &issue::operator(), &endpoints, None)?;
        if let Some(variables) = &choices.variables {
            files::write(&admin.path.join(VARIABLES_FILE), variables, SECRET)?;
        }

        admin.record(|ledger| hosts.iter().for_each(|host| ledger.issue(issue::host(ledger, &host.name))))?;
        hosts.iter().zip(&folders).try_for_each(|(host, folder)| {
            let settings = texts::configuration(host, &initial.join(","), "new", &common)?;
            issue::write_member(&admin, folder, &host.name, &settings, &Names::new(), warn)?;
            Shared::read(&admin)?.begin(folder)
        })?;
        admin.warn_of_limits(warn)
    })?;
    Ok(folders)
}

/// The location of the archive for the members. Only they can check it, and it must not hold a secret.
pub fn archive_location(text: &str) -> Result<String> {
    let bucket = archive::Service::of(text).map(|(_, rest)| rest);
    match bucket.and_then(|rest| rest.strip_prefix("//")) {
        Some(rest) if rest.split('/').next().is_some_and(|it| !it.is_empty() && !it.contains(['@', ':'])) => {
            Ok(text.to_owned())
        }
        _ if text.contains("://") || bucket.is_some() => Err(Error::Argument(
            "--archive must be a directory or s3://bucket/prefix, or the same with gs:// or az://. The server and \
             the keys go into variables, such as AWS_*"
                .to_owned(),
        )),
        None if text.contains('=') && !text.contains('/') => {
            Err(Error::Argument(format!("--archive has no location: {text:?} looks like a member")))
        }
        _ => Ok(std::path::absolute(text).map_err(files::failed("use", Path::new(text)))?.display().to_string()),
    }
}
