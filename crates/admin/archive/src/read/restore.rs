//! Writes a state of an archive as an ordinary snapshot file.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use futures_util::future::OptionFuture;

use super::archive::Archive;
use super::merge::{Layout, Purpose};
use super::rows::Rows;
use super::select::{Point, Target, uncertain_users};
use crate::catalog::Span;
use crate::messages::{AuthState, Header, LeaseTtl};
use crate::scratch::{self, blocking};
use crate::{Error, Parent, Retain, Time};

/// A lookup can end after the chunk with the lease's key. This many later chunks are searched for it.
const LOOKAHEAD_CHUNKS: usize = 100;
/// The same for the auth revision.
const CONFIRMING_CHUNKS: usize = 5;

/// The result of [`Archive::restore`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The state in the file.
    pub point: Point,
    /// The same, for the token of the restored cluster.
    pub parent: Parent,
    /// The number of keys.
    pub keys: u64,
    /// The number of leases.
    pub leases: u64,
    /// A `--bump-revision` that leads far beyond every revision in the archive.
    pub bump_revision: u64,
    /// The highest revision in the archive.
    pub highest_revision: i64,
    /// The retention of the history.
    pub retain: Retain,
    /// The public keys of the given identities for which the history is encrypted.
    pub recipients: Vec<String>,
    /// The URLs of the members that the cluster had.
    pub urls: Vec<String>,
    /// The id of one of them. It identifies the cluster also in a snapshot file, which lacks the cluster's id.
    pub member_id: Option<u64>,
    /// The revision of the users and roles.
    pub auth_revision: u64,
}

impl Archive {
    /// Writes `output`, which must not exist. It appears when it is complete and durable. The file is compacted at its
    /// revision, because the changes since the snapshot could exceed the quota.
    ///
    /// A lease gets `fallback_ttl` if its own is unknown.
    pub fn restore<'a>(
        &'a mut self,
        target: Target,
        output: &'a Path,
        fallback_ttl: Duration,
    ) -> LocalBoxFuture<'a, Result<Restored, Error>> {
        Box::pin(async move {
            let exists =
                || Error::Unavailable(format!("{} exists: give another --output, or remove it", output.display()));
            if output.symlink_metadata().is_ok() {
                return Err(exists());
            }
            let dir = output.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
            File::open(dir).map_err(Error::file("open the directory", dir))?;
            let partial = tempfile::Builder::new().prefix("archive-restore-").suffix(".part").tempfile_in(dir);
            let partial = partial.map_err(Error::file("create a file in", dir))?;
            let file = Arc::new(partial.as_file().try_clone().map_err(Error::file("write", output))?);
            let restored = self.restore_into(target, (&file, output), fallback_ttl).await?;
            (self.fetcher.progress)("syncing the snapshot".to_owned());
            blocking(move || file.sync_all()).await.map_err(Error::file("write", output))?;
            partial.persist_noclobber(output).map_err(|failed| match failed.error.kind() {
                ErrorKind::AlreadyExists => exists(),
                _ => Error::file("write", output)(failed.error),
            })?;
            File::open(dir).and_then(|dir| dir.sync_all()).map_err(Error::file("sync", dir))?;
            Ok(restored)
        })
    }

    /// Like [`Archive::restore`], into a temporary file without a name.
    pub(super) async fn restore_unnamed(
        &mut self,
        target: Target,
        fallback_ttl: Duration,
    ) -> Result<(Restored, Arc<File>), Error> {
        let dir = self.fetcher.temp_dir.clone();
        let file = Arc::new(scratch::file(&dir)?);
        Ok((self.restore_into(target, (&file, &dir), fallback_ttl).await?, file))
    }

    async fn restore_into(
        &mut self,
        target: Target,
        (file, path): (&Arc<File>, &Path),
        fallback_ttl: Duration,
    ) -> Result<Restored, Error> {
        let write = async |archive: &Archive, span: Span<'_>, point: &mut Point| {
            let settings = archive.settings(span).await?;
            Ok((archive.write(span, point, (file.clone(), path), fallback_ttl).await?, settings))
        };
        let (((keys, leases, rows), (retain, recipients)), point) = self.with(target, write).await?;
        let bump_revision = (self.highest_revision - point.revision) as u64 + offline::BUMP_MARGIN;
        let cluster = point.origin.as_ref().map_or(0, |(cluster, _)| *cluster);
        let parent = Parent { cluster, revision: point.revision, founder: self.catalog.founder(cluster) };
        Ok(Restored {
            point,
            parent,
            keys,
            leases,
            bump_revision,
            highest_revision: self.highest_revision,
            retain,
            recipients,
            urls: rows.urls(),
            member_id: rows.member_id(),
            auth_revision: rows.metadata().auth.revision(),
        })
    }

    /// The retention and the recipients with which a restored cluster can continue the archive of a span. The keys are
    /// those of the newest snapshot, if one of them is given, because older ones may have been retired.
    async fn settings(&self, span: Span<'_>) -> Result<(Retain, Vec<String>), Error> {
        let retain = self.catalog.heads().iter().filter(|it| it.includes(span.timeline)).map(|it| it.retain()).max();
        let newest =
            self.catalog.spans().filter(|it| it.timeline.id.cluster == span.timeline.id.cluster).max_by_key(Span::end);
        let mut recipients = Vec::new();
        for span in [newest.unwrap_or(span), span] {
            if recipients.is_empty() && span.manifest.suffix.is_encrypted {
                let name = span.name();
                recipients = self.fetcher.identities.recipients_of(&name, &self.fetcher.location.get(&name).await?);
            }
        }
        Ok((retain.unwrap_or(Retain::Unknown), recipients))
    }

    /// Whether the archiver has seen these users after a revision of the span. The site may have been lost before that.
    async fn has_confirmed(&self, span: Span<'_>, revision: i64, users: AuthState) -> bool {
        let later = &span.chunks[span.chunks_until(revision).saturating_sub(1)..];
        for chunk in later.iter().take(CONFIRMING_CHUNKS).chain(later.last()) {
            if let Ok(chunk) = self.fetcher.chunk(span.timeline, chunk).await
                && chunk.header.auth_covers >= revision
            {
                return chunk.header.auth == Some(users);
            }
        }
        let Some(next) = span.timeline.spans().find(|next| next.snapshot().revision >= revision) else { return false };
        self.fetcher.summary(next).await.is_ok_and(|summary| summary.auth == users)
    }

    /// Returns the numbers of keys and leases, and their source. No object is read after the first byte is written.
    async fn write(
        &self,
        span: Span<'_>,
        point: &mut Point,
        (file, path): (Arc<File>, &Path),
        fallback_ttl: Duration,
    ) -> Result<(u64, u64, Arc<Rows>), Error> {
        let (revision, snapshot) = (point.revision, span.snapshot());
        let chunks = span.chunks_until(revision);
        let (mut looked_up, mut auth, mut arrived) = (Vec::new(), None, None);
        let each = |header: Header| {
            looked_up.extend(header.leases);
            auth = header.auth;
            arrived = header.marks.iter().find(|mark| mark.revision >= revision).map(|mark| Time(mark.arrived));
        };
        let rows = Arc::new(self.fetcher.rows(span, chunks, each).await?);
        if let Some(time) = point.time {
            // Users may have changed between the last write and the time.
            let at = span.chunks.partition_point(|chunk| chunk.label.confirmed < time);
            let chunk = span.chunks.get(at).filter(|_| at >= chunks && time > snapshot.time);
            let chunk = if time == span.end() { span.chunks[chunks..].last() } else { chunk };
            if let Some(Ok(chunk)) = OptionFuture::from(chunk.map(|it| self.fetcher.chunk(span.timeline, it))).await {
                auth = chunk.header.auth;
            }
        }
        point.time = point.time.or(arrived).or((revision == snapshot.revision).then_some(snapshot.time));

        (self.fetcher.progress)("merging the changes".to_owned());
        let (shared, compacted) = (rows.clone(), if revision > 1 { revision } else { rows.metadata().compacted });
        let layout = blocking(move || Layout::of(&shared, revision, compacted)).await?;
        let metadata = rows.metadata();
        let mut ttls: BTreeMap<_, _> = metadata.leases.iter().map(|(id, lease)| (id, lease.ttl_seconds())).collect();
        for LeaseTtl { id, seconds } in looked_up {
            ttls.entry(id).and_modify(|known| *known = if seconds > 0 { seconds } else { *known }).or_insert(seconds);
        }
        for chunk in span.chunks[chunks..].iter().take(if revision < snapshot.revision { 0 } else { LOOKAHEAD_CHUNKS })
        {
            if layout.leases.iter().all(|id| ttls.contains_key(id)) {
                break;
            }
            // The state does not depend on these chunks.
            let Ok(chunk) = self.fetcher.chunk(span.timeline, chunk).await else { break };
            for LeaseTtl { id, seconds } in chunk.header.leases {
                ttls.entry(id).or_insert(seconds);
            }
        }

        let fallback_seconds = fallback_ttl.as_secs().max(1) as i64;
        match layout.leases.iter().filter(|id| ttls.get(id).is_none_or(|seconds| *seconds <= 0)).count() {
            0 => {}
            count => point.warnings.push(format!(
                "the TTLs of {count} of the leases are unknown, and were set to {fallback_seconds} s (--fallback-ttl)"
            )),
        }
        let restored = AuthState { revision: metadata.auth.revision(), is_enabled: metadata.auth.is_enabled() };
        let has_users = restored.revision > 1;
        if auth.is_some_and(|auth| auth > restored) {
            let time = snapshot.time.floor();
            point.warnings.push(format!("users and roles are those of {time}, and have changed since"));
        } else if revision < snapshot.revision && has_users {
            let (later, time) = (snapshot.revision, snapshot.time.floor());
            point.warnings.push(format!("users and roles are those of the later revision {later}, at {time}"));
        } else if revision > snapshot.revision && has_users && !self.has_confirmed(span, revision, restored).await {
            point.warnings.push(uncertain_users(span));
        }
        point.warnings.dedup();

        let leases = layout.leases(&ttls, &metadata.leases, fallback_seconds);
        let (written, path, progress) =
            ((layout.keys, leases.len() as u64, rows.clone()), path.to_owned(), self.fetcher.progress.clone());
        let progress = move |percent| progress(format!("writing the snapshot: {percent} %"));
        blocking(move || layout.write(&rows, leases, (&file, &path), Purpose::Keep, &progress)).await?;
        Ok(written)
    }
}
