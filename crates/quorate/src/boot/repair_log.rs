//! Reports a repair in the log, in the audit log, and in the record from which the metrics and `doctor` know of it.

use config::Config;
use disk::OsDisk;
use node::repairs::{self, Repair};
use std::time::SystemTime;
use telemetry::audit;

pub use node::repairs::Kind;

tokio::task_local! {
    static AUDIT: Option<audit::Log>;
}

/// Runs a step of the start. Each of its repairs gets a line in `log`.
pub fn audited<F: Future>(log: Option<audit::Log>, step: F) -> impl Future<Output = F::Output> {
    AUDIT.scope(log, step)
}

/// Reports one repair. `files` is the folder with the damaged files, relative to the data directory. Only
/// `has_damage` casts suspicion on the disk.
pub fn record(config: &Config, kind: Kind, cause: &str, has_damage: bool, files: Option<&str>) {
    let data_dir = std::path::absolute(&config.data_dir).unwrap_or_else(|_| config.data_dir.clone());
    let files = files.map(|files| data_dir.join(files).display().to_string());
    if kind == Kind::PossibleLoss {
        tracing::info!(cause, files, "kept the incomplete files");
    } else if !has_damage {
        tracing::warn!(
            kind = kind.label(),
            cause,
            "old-files" = files,
            "repaired the data of this member; it was missing or outdated, and no file was damaged"
        );
    } else {
        tracing::warn!(
            kind = kind.label(),
            cause,
            "damaged-files" = files,
            "repaired the data of this member; its disk may be failing"
        );
    }

    let time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    // A possible loss calls for an alert, whatever has caused it.
    let has_damage = has_damage || kind == Kind::PossibleLoss;
    let repair = Repair { time, kind, files: files.unwrap_or_default(), cause: cause.to_owned(), has_damage };
    if let Ok(Some(log)) = AUDIT.try_with(Clone::clone) {
        // The cause is omitted, because it may quote damaged data.
        log.own_action("Data.Repair", &[("kind", kind.label()), ("files", &repair.files)]);
        // The start may still fail, and the next one does not repeat the repair.
        log.flush();
    }
    if let Err(error) = OsDisk::new(data_dir).and_then(|disk| repairs::append(&disk, repair)) {
        tracing::warn!(%error, "cannot write {}; the metrics and `etcdctl doctor` will omit this repair", repairs::PATH);
    }
}

/// Lists the copies of earlier data, which take space until an operator deletes them.
pub fn kept_folders(disk: &OsDisk) {
    let folders = member::boot::repair::kept_folders(disk).unwrap_or_default();
    if !folders.is_empty() {
        tracing::info!(?folders, "the data directory has copies of earlier data");
    }
}

/// The cause of the last recorded repair.
pub fn last_cause(config: &Config) -> Option<String> {
    Some(repairs::read(&OsDisk::new(&config.data_dir).ok()?).pop()?.cause)
}
