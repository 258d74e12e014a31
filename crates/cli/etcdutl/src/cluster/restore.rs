//! `cluster restore`: reads a backup, shows what it has, and writes the folders of a cluster with that data.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use archive::read::{Point, Restored, Source};
use archive::{Credentials, Retain, Time};
use clap::ArgMatches;
use cmdline::archive_flags::{self, CLOUD_CREDENTIALS, IDENTITY, TEMP_DIR, TIMELINE};
use cmdline::confirm::{DRY_RUN, YES, ask};
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::CommandSpec;
use inspect::words::{count, duration, list};
use provision::{Admin, Backup, Layout};

use super::flags::{self, ADMIN, ARCHIVE, OUTPUT, non_empty};
use super::report::{self, failure, warn};
use crate::archive::{FALLBACK_TTL, REV, TIME, restore_flags};

pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Writes the folders of a new cluster with the data of an archive or a snapshot file. It shows what it will restore, and
asks first. The cluster gets a new token, and a revision above all that clients can have seen. No host is contacted.

With the old admin folder, the cluster keeps its authorities and settings, and the members default to the old ones.
Without it, the cluster gets new authorities, as from `cluster init`.

Examples:
  etcdutl cluster restore s3://backups/etcd --admin prod/admin --output restored --time '10m ago'
  etcdutl cluster restore backup.db --output restored m1=10.0.1.1 m2=10.0.1.2 m3=10.0.1.3
",
    ..CommandSpec::new(
        "restore <backup> --output <dir> [<name>=<host>[:port]]... [options]",
        "Writes the files of a cluster from a backup",
    )
    .flags(&[
        Flag { help: "Required. The directory for the folders. It must be new or empty.", ..OUTPUT },
        ADMIN,
        TIME,
        REV,
        Flag { help: "Back up the restored cluster to this location (default: as before)", ..ARCHIVE },
        DRY_RUN,
        YES,
        FALLBACK_TTL,
        IDENTITY,
        TIMELINE,
        TEMP_DIR,
        CLOUD_CREDENTIALS,
    ])
};

pub async fn run(matches: &ArgMatches) -> Result<()> {
    let (output, words) = (flags::new_directory(matches)?, flags::words(matches)?);
    let Some((source, hosts)) = words.split_first().filter(|(first, _)| !first.contains('=') || first.contains('/'))
    else {
        return Err(Failure::arguments("give the backup first: the location of an archive, or a snapshot file"));
    };
    let admin =
        flags::admin_path(matches)?.map(|path| Admin::open(&path)).transpose().map_err(|error| match error {
            provision::Error::File { .. } => Failure::new(
                Exit::Error,
                format!("{error}. If the folder is lost, omit --admin and unset ETCDUTL_ADMIN"),
            ),
            other => failure(other),
        })?;
    let layout = Layout::new(admin.as_ref(), hosts, &output, &warn).map_err(failure)?;
    let is_file = Path::new(source).is_file();
    let archive = non_empty(&ARCHIVE, matches)?.or((!is_file && admin.is_none()).then(|| source.clone()));
    let archive = archive.as_deref().map(provision::archive_location).transpose().map_err(failure)?;

    let (Restored { point, parent, keys, highest_revision, retain, recipients, .. }, file) =
        read(source, matches).await?;
    let target = archive.clone().or_else(|| layout.archive());
    preview(&point, keys, &layout, admin.as_ref(), target.as_deref())?;
    let is_cloud = archive_flags::credentials(matches) == Credentials::Cloud && admin.is_none();
    let mut archive_args: Vec<String> = recipients.iter().map(|key| format!("--recipient={key}")).collect();
    archive_args.extend((retain != Retain::Unknown && retain != Retain::DEFAULT).then(|| format!("--retain={retain}")));
    archive_args.extend(is_cloud.then(|| "--cloud-credentials".to_owned()));
    if !recipients.is_empty() && !layout.has_setting("--recipient") {
        out::warning("new backups are encrypted only for --identity. Add any other --recipient to archive-args again");
    }
    if retain != Retain::Unknown && layout.has_setting("--retain") && !layout.has_setting(&format!("--retain={retain}"))
    {
        out::warning(&format!("the archive has the retention {retain}, but --retain in the old folders will apply"));
    }
    let own = provision::archive_location(source).ok().filter(|_| !is_file);
    if let Some((former, _)) = layout.archive().zip(own).filter(|(former, own)| Path::new(former) != Path::new(own)) {
        out::warning(&format!(
            "the old folders name another archive, {former}. Check that they are those of this cluster"
        ));
    }
    if DRY_RUN.is_on(matches) {
        return Ok(());
    }
    ask(matches, Some(&format!("Write the folders to {}?", output.display())))?;

    let revision = provision::first_revision(highest_revision, SystemTime::now()).map_err(failure)?;
    let snapshot = file.as_ref().map_or_else(|| source.clone(), |file| format!("/dev/fd/{}", file.as_raw_fd()));
    let backup = Backup {
        snapshot: Path::new(&snapshot),
        bump_revision: revision.abs_diff(point.revision),
        token: parent.new_token(),
        archive,
        archive_args,
    };
    let progress = Progress::new("writing the folders");
    let folders = layout.write(&backup).map_err(failure)?;
    drop(progress);
    report::restored(&output, &layout.hosts, &folders, revision, target.as_deref(), admin.as_ref())
}

/// The snapshot from an archive is not encrypted. Without a name, it ends with this process, also at a signal.
async fn read(source: &str, matches: &ArgMatches) -> Result<(Restored, Option<Arc<File>>)> {
    let ((target, fallback_ttl), progress) = (restore_flags(matches)?, Progress::new("listing the archive"));
    let mut source =
        Source::open(source, archive_flags::credentials(matches), archive_flags::options(matches, &progress)?).await?;
    Ok(Box::pin(source.restore(target, fallback_ttl)).await?)
}

fn preview(point: &Point, keys: u64, layout: &Layout<'_>, admin: Option<&Admin>, archive: Option<&str>) -> Result<()> {
    let cluster = point.origin.as_ref().map(|(cluster, _)| format!(" of the cluster {cluster:x}")).unwrap_or_default();
    let age = point.time.map(|time| format!(" It is {} old.", duration(Time::now().since(time).as_secs_f64())));
    let members: Vec<String> =
        layout.hosts.iter().map(|host| format!("{} at {}", host.name, host.client_url())).collect();
    let authorities = match admin {
        Some(admin) => format!("those of {}, so all certificates stay valid", admin.path().display()),
        None => "new ones, so every application needs a new certificate".to_owned(),
    };
    out::line(&format!(
        "This restores revision {}{cluster}, with {}.{}\n\
         Later changes are left out, also those of users and roles.\n  \
         Members:      {}\n  Authorities:  {authorities}\n  Backup to:    {}",
        past::describe(point),
        count(keys, "key"),
        age.unwrap_or_default(),
        list(&members),
        archive.unwrap_or("nowhere; add --archive"),
    ))?;
    point.warnings.iter().for_each(|warning| out::warning(warning));
    Ok(())
}
