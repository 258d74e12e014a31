//! Reads the backup of `--initial-restore-from`, which is never written. The record of the restore is in `--archive-location`.

use super::bootstrap::{check_unused, credentials};
use archive::read::{Options, Source, Target};
use archive::{Identities, Location, Time};
use config::{Config, InitialRestore};
use quorate::program::Backup;
use std::error::Error;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

const UNENCRYPTED: &str = "the new archive would have the data of an encrypted one in plain text: add --recipient to \
                           --archive-args (with Helm, set backup.recipient)";
/// A time that is left from an earlier restore lies before the new archive. Its nearest point would be the oldest state.
const OLD_TIME: &str = "A restore lacks all writes after its time. For the newest state, remove --initial-restore-time (with \
                        Helm, restore.time)";

pub(crate) async fn read(config: &Config, restore: &InitialRestore) -> Result<Backup, Box<dyn Error>> {
    check_unused(config).await?;
    if restore.identity_file.is_some() && !super::encrypts(config) {
        return Err(UNENCRYPTED.into());
    }
    let fallback_ttl = period::parse(etcdutl::FALLBACK_TTL.default).expect("the default is a period");
    let target = restore.time.as_deref().map(Time::parse).transpose()?.map_or(Target::Newest, Target::Time);
    let temp_dir = config.archive_args.iter().find_map(|word| word.strip_prefix("--temp-dir="));
    let options = Options {
        identities: restore.identity_file.as_deref().map(Identities::read).transpose()?.unwrap_or_default(),
        timeline: restore.timeline.clone(),
        temp_dir: temp_dir.map_or_else(archive::default_temp_dir, PathBuf::from),
        progress: Arc::new(drop),
        warn: Arc::new(|warning| tracing::warn!(warning, "cannot read the backup yet")),
    };
    tracing::info!(source = restore.source, "reading the backup");
    let mut source = Source::open(&restore.source, credentials(config), options).await?;
    let (state, file) = Box::pin(source.restore(target, fallback_ttl)).await.map_err(|error| match restore.time {
        Some(_) => format!("{error}. {OLD_TIME}"),
        None => error.to_string(),
    })?;
    let (revision, time) = (state.point.revision, state.point.time.map(Time::rfc_3339));
    tracing::info!(revision, time, keys = state.keys, "read the backup");
    state.point.warnings.iter().for_each(|warning| tracing::warn!(warning, "check the restored state"));
    Ok(Backup {
        file: file.map_or_else(|| File::open(&restore.source).map(Arc::new), Ok)?,
        bump_revision: provision::first_revision(state.highest_revision, SystemTime::now())?.abs_diff(revision),
    })
}

pub(crate) async fn record(config: &Config) -> Result<(), archive::Error> {
    let (location, credentials) = (config.archive_location.clone().unwrap_or_default(), credentials(config));
    net::blocking(move || Location::create(&location, credentials)).await?.mark_restored().await
}
