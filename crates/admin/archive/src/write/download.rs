//! Downloads a snapshot into a temporary file, as fast as the member sends it.
//!
//! A member keeps old data for a snapshot until it is read, so the download never waits for the store.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use offline::Backup;
use quorate_client::Client;
use store::reply::key_value::KeyValueRef;
use store::snapshot::Reader;
use tokio::time::timeout;

use super::context::{Context, Event};
use super::digests::{States, Update};
use crate::messages::{AuthState, Fingerprint, Summary};
use crate::scratch::{self, blocking};
use crate::{Error, Time};

/// How long a member may send nothing.
const SILENCE_MAX: Duration = Duration::from_secs(60);
const WRITE_BYTES: usize = 1 << 20;

/// A verified snapshot.
pub struct Image {
    pub file: Arc<File>,
    /// It has no later write.
    pub time: Time,
    /// The compacted revision, or 1.
    pub oldest: i64,
    /// The revision of the data. The headers of the responses may have a later one.
    pub revision: i64,
    pub summary: Summary,
    /// Only if the timeline waits for them.
    pub states: Option<Box<States>>,
}

/// Why a download has failed.
pub enum Failed {
    Cluster(quorate_client::Error),
    Local(Error),
}

impl From<Error> for Failed {
    fn from(error: Error) -> Failed {
        Failed::Local(error)
    }
}

/// Erases the progress when a download ends or is cancelled.
struct Shown<'a>(&'a Context);

impl Drop for Shown<'_> {
    fn drop(&mut self) {
        self.0.report(Event::Progress(None));
    }
}

pub async fn download(context: &Context, client: &Client) -> Result<Image, Failed> {
    let (dir, shown) = (&context.settings.temp_dir, Shown(context));
    let file = Arc::new(scratch::file(dir)?);
    let mut snapshot = in_time(client.snapshot()).await?;
    let (time, mut buffer, mut bytes) = (context.now(), Vec::new(), 0);
    loop {
        let piece = in_time(snapshot.recv()).await?;
        if let Some(piece) = &piece {
            if bytes == 0 {
                check_space(&file, piece.remaining_bytes + piece.blob.len() as u64, dir)?;
            }
            bytes += piece.blob.len() as u64;
            buffer.extend_from_slice(&piece.blob);
            shown.0.report(Event::Progress(Some(("downloading", bytes, bytes + piece.remaining_bytes))));
        }
        if buffer.len() >= WRITE_BYTES || piece.is_none() {
            let file = file.clone();
            buffer =
                blocking(move || (&*file).write_all(&buffer).map(|()| buffer)).await.map_err(scratch::failed(dir))?;
            buffer.clear();
        }
        if piece.is_none() {
            let dir = dir.clone();
            let needs_states = context.digests.lock().is_waiting();
            return Ok(blocking(move || examine(file, time, bytes, &dir, needs_states)).await?);
        }
    }
}

async fn in_time<T>(call: impl Future<Output = quorate_client::Result<T>>) -> Result<T, Failed> {
    let result = timeout(SILENCE_MAX, call).await.unwrap_or(Err(quorate_client::Error::timed_out(Vec::new())));
    result.map_err(Failed::Cluster)
}

/// The file system may be that of a member, so a snapshot takes at most half of its free space.
fn check_space(file: &File, bytes: u64, dir: &Path) -> Result<(), Error> {
    let (needed, free) = (bytes.saturating_mul(2), scratch::free_bytes(file));
    if needed <= free {
        return Ok(());
    }
    let (needed, free) = (needed.div_ceil(1 << 20), free >> 20);
    Err(Error::Argument(format!("{} has {free} MiB free, but needs {needed}: give another --temp-dir", dir.display())))
}

fn examine(file: Arc<File>, time: Time, bytes: u64, dir: &Path, needs_states: bool) -> Result<Image, Error> {
    let backup = Backup::new(file.try_clone().map_err(scratch::failed(dir))?, dir)?;
    if !backup.has_hash() {
        return Err(Error::Data("the snapshot is truncated".to_owned()));
    }
    backup.check_hash(dir)?;

    let reader = Reader::open_backup(&backup)?;
    let metadata = reader.metadata();
    let oldest = metadata.compacted.max(1);
    let mut revision = metadata.revision;
    let mut fingerprint = Fingerprint::default();
    let mut states = needs_states.then(|| Box::new(States::new(oldest)));
    for row in store::snapshot::stored_rows(&backup)? {
        let row = row?;
        if row.revision.main > revision {
            revision = row.revision.main;
            fingerprint = Fingerprint::default();
        }
        // A watch does not report the row without a key that `--bump-revision` adds.
        if row.key.is_empty() {
            continue;
        }

        let kv = KeyValueRef::decode(&row.kv).expect("the reader has decoded it");
        if row.revision.main == revision {
            fingerprint.add(row.tombstone, &kv);
        }
        if let Some(states) = &mut states {
            states.apply(Update::new(row.revision.main, row.tombstone, &kv));
        }
    }

    let auth = AuthState { revision: metadata.auth.revision(), is_enabled: metadata.auth.is_enabled() };
    Ok(Image { file, time, oldest, revision, summary: Summary { bytes, fingerprint, auth }, states })
}
