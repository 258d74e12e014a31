//! `cluster restore`: reads a backup, shows what it has, and writes the folders of a cluster with that data.

use std::collections::BTreeSet;
use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::Arc;

use crate::archive_flags::{self, CLOUD_CREDENTIALS, IDENTITY, RECIPIENT, TEMP_DIR, TIMELINE};
use crate::failure;
use archive::read::{Archive, Options, Point, Restored, Target};
use archive::{Location, Parent, Time};
use clap::ArgMatches;
use cmdline::confirm::{DRY_RUN, YES, ask};
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::CommandSpec;
use inspect::words::{count, duration, list};
use provision::{Admin, Layout, Shared};

use super::flags::{self, ADMIN, ARCHIVE, COPY_CREDENTIALS, OUTPUT, REHEARSAL, UNENCRYPTED};
use super::report::{self, failure, warn};
use crate::archive::{FALLBACK_TTL, REV, TIME, fallback_ttl, restore_flags};

pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Writes the folders of a new cluster with the data of an archive or a snapshot file. It shows what it will restore, and
asks first. The cluster gets a new token, and a revision above all that clients can have seen. No host is contacted
before apply.

With the old admin folder, the cluster keeps its settings and the clients' authority, and the members default to the old
ones. Without it, clients need new certificates. The authority between members is always new.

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
        Flag { help: "Encrypt the new archive of a snapshot file for these public keys of age", ..RECIPIENT },
        UNENCRYPTED,
        COPY_CREDENTIALS,
        REHEARSAL,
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
    admin.iter().for_each(use_variables);
    let mut layout = Layout::new(admin.as_ref(), hosts, &output, &warn).map_err(failure)?;
    layout.is_rehearsal = REHEARSAL.is_on(matches);
    layout.check_addresses(&[]).map_err(failure)?;
    if !layout.is_rehearsal {
        layout.keep_replicas(&BTreeSet::new()).map_err(failure)?;
    }
    let new_archive = layout.new_archive(source, flags::single(&ARCHIVE, matches)?.as_deref()).map_err(failure)?;
    let (recipients, is_unencrypted) = (archive_flags::recipients(matches)?, UNENCRYPTED.is_on(matches));
    layout.choose_encryption(source, new_archive.is_some(), recipients, is_unencrypted).map_err(failure)?;
    let written = new_archive.clone().or_else(|| layout.archive()).filter(|_| !layout.is_rehearsal);
    layout.variables = flags::variables(written.as_deref(), matches)?;

    let source = Source { location: source.clone(), target: restore_flags(matches)?.0, cluster_id: None };
    Restore { admin: admin.as_ref(), layout, output: &output, source, new_archive }
        .run(matches)
        .await?
        .map_or(Ok(()), Err)
}

/// Lets this command read the archive with the members' variables, unless the operator has set others.
pub fn use_variables(admin: &Admin) {
    // The command reports a file that is not valid when it writes the folders.
    if let Ok(shared) = Shared::read(admin) {
        archive::set_default_variables(shared.variables());
    }
}

/// The backup to restore.
pub struct Source {
    /// An archive or a snapshot file.
    pub location: String,
    pub target: Target,
    /// The cluster whose backup it must be, if that is known.
    pub cluster_id: Option<u64>,
}

/// A restore whose backup and members are chosen.
pub struct Restore<'a> {
    pub admin: Option<&'a Admin>,
    pub layout: Layout<'a>,
    pub output: &'a Path,
    pub source: Source,
    /// From [`Layout::new_archive`].
    pub new_archive: Option<String>,
}

impl Restore<'_> {
    /// Reads the backup, shows it, asks, and writes the folders. Returns the failure with which the command must end if
    /// they may lack a revocation.
    pub async fn run(self, matches: &ArgMatches) -> Result<Option<Failure>> {
        let Restore { admin, layout, output, source, new_archive } = self;
        let location = &source.location;

        let progress = Progress::new("listing the archive");
        let options = archive_flags::options(matches, &progress)?;
        let (state, file) = read(&source, options.clone(), matches).await?;
        let (roles, unread) =
            if file.is_some() { later_roles(location, options, &state, matches).await? } else { Default::default() };
        drop(progress);
        let doubt = unread.filter(|_| !layout.is_rehearsal).map(|error| {
            Failure::new(
                Exit::Error,
                format!("the folders may lack recent removals of applications, so repeat those: {error}"),
            )
        });

        layout.check_addresses(&state.urls).map_err(failure)?;
        let target = new_archive.clone().or_else(|| layout.archive().filter(|_| !layout.is_rehearsal));
        preview(&state.point, state.keys, &layout, admin, target.as_deref())?;
        let mut backup = layout.backup(location, &state, new_archive, archive_flags::credentials(matches), &warn);
        backup.revoke(&roles);
        if DRY_RUN.is_on(matches) {
            return Ok(doubt);
        }
        ask(matches, Some(&format!("Write the folders to {}?", output.display())))?;

        let snapshot = file.as_ref().map_or_else(|| location.clone(), |file| format!("/dev/fd/{}", file.as_raw_fd()));
        let progress = Progress::new("writing the folders");
        let (folders, revision) = layout.write(&backup, Path::new(&snapshot), &warn).map_err(failure)?;
        drop(progress);
        if layout.is_rehearsal {
            return report::rehearsal(output, &layout.hosts, &folders).map(|()| doubt);
        }
        report::restored(output, &layout, &folders, revision, target.as_deref(), admin).map(|()| doubt)
    }
}

/// The snapshot from an archive is not encrypted. Without a name, it ends with this process, also at a signal.
async fn read(source: &Source, mut options: Options, matches: &ArgMatches) -> Result<(Restored, Option<Arc<File>>)> {
    options.timeline = options.timeline.or(source.cluster_id.map(syntax::hex));
    let mut opened = archive::read::Source::open(&source.location, archive_flags::credentials(matches), options)
        .await
        .map_err(failure::of_archive)?;
    let (mut state, file) =
        Box::pin(opened.restore(source.target, fallback_ttl(matches)?)).await.map_err(failure::of_archive)?;

    // A snapshot only lets the id be guessed.
    if let Some(cluster) = source.cluster_id
        && file.is_none()
    {
        state.parent = Parent { cluster, founder: cluster, ..state.parent };
    }
    Ok((state, file))
}

/// A removal can be in any history of the cluster, so `--timeline` does not apply. Also returns why one is unread.
async fn later_roles(
    source: &str,
    options: Options,
    state: &Restored,
    matches: &ArgMatches,
) -> Result<(Vec<Vec<u8>>, Option<archive::Error>)> {
    let options = Options { timeline: None, ..options };
    let archive = Archive::open(
        Location::open(source, archive_flags::credentials(matches)).map_err(failure::of_archive)?,
        options,
    )
    .await
    .map_err(failure::of_archive)?;

    let (mut all, mut unread) = (Vec::new(), None);
    for roles in archive.later_roles(state).await {
        match roles {
            Ok(roles) => all.extend(roles),
            Err(error) => unread = Some(error),
        }
    }
    Ok((all, unread))
}

fn preview(point: &Point, keys: u64, layout: &Layout<'_>, admin: Option<&Admin>, archive: Option<&str>) -> Result<()> {
    let cluster = point.origin.as_ref().map(|(cluster, _)| format!(" of the cluster {cluster:x}")).unwrap_or_default();
    let age = point.time.map(|time| format!(" It is {} old.", duration(Time::now().since(time).as_secs_f64())));
    let members: Vec<String> =
        layout.hosts.iter().map(|host| format!("{} at {}", host.name, host.client_url())).collect();
    let replicas = Vec::from_iter(layout.replicas.iter().map(|host| &host.name));
    let replicas = if replicas.is_empty() { String::new() } else { format!("\n  Replicas:     {}", list(&replicas)) };
    let authorities = match admin.filter(|_| !layout.is_rehearsal) {
        Some(admin) => {
            format!("those of {}, so applications keep their certificates", admin.path().display())
        }
        None => "new ones, so every application needs a new certificate".to_owned(),
    };
    out::prose(&format!(
        "This restores revision {}{cluster}, with {}.{}\n\
         Later changes are left out, also those of users and roles.\n  \
         Members:      {}{replicas}\n  Authorities:  {authorities}\n  Backup to:    {}",
        past::describe(point),
        count(keys, "key"),
        age.unwrap_or_default(),
        list(&members),
        archive.unwrap_or(if layout.is_rehearsal { "nowhere" } else { "nowhere; add --archive" }),
    ))?;
    if point.origin.is_some() {
        out::prose(
            "Applications stay removed if the archive or the admin folder has their removal. Repeat any other removal.",
        )?;
    } else if admin.is_some() {
        out::prose("Applications that were removed with this admin folder stay removed. Repeat any other removal.")?;
    }
    point.warnings.iter().chain(&report::size_advice(members.len() as u64)).for_each(|warning| out::warning(warning));
    Ok(())
}
