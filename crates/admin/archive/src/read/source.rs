//! Old keys and versions, from an archive or from a snapshot file.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use offline::Backup;
use proto::mvccpb::KeyValue;

use super::archive::{Archive, Options};
use super::merge::Layout;
use super::restore::Restored;
use super::rows::{KeyRange, Rows, contains};
use super::select::{Point, Target};
use super::versions::{Collector, Versions};
use crate::catalog::Span;
use crate::scratch::{self, blocking};
use crate::{Credentials, Error, Location, Parent, Retain};

/// Whether a key is wanted.
type Selection = Arc<dyn Fn(&[u8]) -> bool + Send + Sync>;

/// An archive or a snapshot file.
pub struct Source(Kind);

enum Kind {
    Archive(Box<Archive>),
    File(Arc<Rows>),
}

impl Source {
    /// Opens a location, a copy of `member/snap/db`, or a snapshot file, whose hash is checked.
    pub fn open(text: &str, credentials: Credentials, options: Options) -> LocalBoxFuture<'_, Result<Source, Error>> {
        Box::pin(async move {
            let path = Path::new(text).to_owned();
            if !text.contains(':') && path.try_exists().is_ok_and(|exists| !exists) {
                crate::check_mounted(&path)?;
                return Err(Error::Unavailable(format!("there is no file or directory {text}")));
            } else if !offline::is_snapshot(&path) {
                return Ok(Source(Kind::Archive(
                    Archive::open(Location::open(text, credentials)?, options).await?.into(),
                )));
            }
            (options.progress)("reading the snapshot".to_owned());
            let temp_dir = options.temp_dir;
            let rows = blocking(move || {
                let backup = if path.is_file() {
                    Backup::new(File::open(&path).map_err(Error::file("open", &path))?, &path)?
                } else {
                    offline::image_of_copy(&path, scratch::file(&temp_dir)?, &temp_dir)?
                };
                backup.check_hash(&path)?;
                Rows::new(backup, None, None, &path)
            });
            let rows = rows.await.map_err(|error| match error {
                Error::Data(why) => Error::Data(format!("{text} is not an intact snapshot file: {why}")),
                other => other,
            })?;
            Ok(Source(Kind::File(Arc::new(rows))))
        })
    }

    /// Whether it is a snapshot file.
    pub fn is_file(&self) -> bool {
        matches!(self.0, Kind::File(_))
    }

    /// A state as a snapshot file without a name. A source that is such a file is only examined.
    pub async fn restore(
        &mut self,
        target: Target,
        fallback_ttl: Duration,
    ) -> Result<(Restored, Option<Arc<File>>), Error> {
        let rows = match &mut self.0 {
            Kind::Archive(archive) => {
                return archive.restore_unnamed(target, fallback_ttl).await.map(|(state, file)| (state, Some(file)));
            }
            Kind::File(rows) if target == Target::Newest => rows.clone(),
            Kind::File(_) => {
                return Err(Error::Argument(
                    "--time and --rev need an archive; a snapshot file is restored as it is".to_owned(),
                ));
            }
        };
        // A snapshot lacks the cluster id. This is the right one as long as the members are the initial ones.
        let cluster =
            store::roster::identity::cluster_id(&rows.metadata().roster.members().map(|it| it.id).collect::<Vec<_>>());
        let (revision, leases) = (rows.revision, rows.metadata().leases.len() as u64);
        let (urls, auth_revision) = (rows.urls(), rows.metadata().auth.revision());
        let member_id = rows.member_id();
        let keys = blocking(move || Layout::of(&rows, revision, revision)).await?.keys;
        let (point, bump_revision) = (Point { revision, ..Point::default() }, offline::BUMP_MARGIN);
        let (parent, retain, recipients) =
            (Parent { cluster, revision, founder: cluster }, Retain::Unknown, Vec::new());
        Ok((
            Restored {
                point,
                parent,
                keys,
                leases,
                bump_revision,
                highest_revision: revision,
                retain,
                recipients,
                urls,
                member_id,
                auth_revision,
            },
            None,
        ))
    }

    /// The keys of a range, which is given as in a `RangeRequest`. All are held in memory.
    pub async fn keys(&mut self, range: &KeyRange, target: Target) -> Result<(Vec<KeyValue>, Point), Error> {
        let range = range.clone();
        self.selected_keys(Arc::new(move |key| contains(&range, key)), target).await
    }

    /// The keys that a function selects, in order. Only these are held in memory.
    pub fn selected_keys(
        &mut self,
        selects: Selection,
        target: Target,
    ) -> LocalBoxFuture<'_, Result<(Vec<KeyValue>, Point), Error>> {
        Box::pin(async move {
            let read = async |rows: Arc<Rows>, revision| {
                let selects = selects.clone();
                blocking(move || rows.keys(&*selects, revision)).await
            };
            match &mut self.0 {
                Kind::File(rows) => {
                    let point = point_in(rows, target)?;
                    Ok((read(rows.clone(), point.revision).await?, point))
                }
                Kind::Archive(archive) => {
                    let fetch = async |archive: &Archive, span: Span<'_>, point: &mut Point| {
                        let rows = archive.fetcher.rows(span, span.chunks_until(point.revision), drop).await?;
                        (archive.fetcher.progress)(format!("reading revision {}", point.revision));
                        read(Arc::new(rows), point.revision).await
                    };
                    archive.with(target, fetch).await
                }
            }
        })
    }

    /// The newest `limit` versions of a range, up to the target.
    pub fn versions<'a>(
        &'a mut self,
        range: &'a KeyRange,
        to: Target,
        limit: usize,
    ) -> LocalBoxFuture<'a, Result<(Versions, Point), Error>> {
        Box::pin(async move {
            match &mut self.0 {
                Kind::File(rows) => {
                    let point = point_in(rows, to)?;
                    let rows = rows.clone();
                    let mut collector = Collector::new(range.clone(), point.revision, limit);
                    Ok((blocking(move || collector.add_snapshot(&rows).map(|()| collector.finish())).await?, point))
                }
                Kind::Archive(archive) => {
                    let collect = async |archive: &Archive, span: Span<'_>, point: &mut Point| {
                        let collector = Collector::new(range.clone(), point.revision, limit);
                        archive.versions(span, point, collector).await
                    };
                    archive.with(to, collect).await
                }
            }
        })
    }
}

fn point_in(file: &Rows, target: Target) -> Result<Point, Error> {
    let (oldest, newest) = (file.metadata().compacted.max(1), file.revision);
    let problem = match target {
        Target::Newest => return Ok(Point { revision: newest, ..Point::default() }),
        Target::Revision(revision) if (oldest..=newest).contains(&revision) => {
            return Ok(Point { revision, ..Point::default() });
        }
        Target::Revision(revision) => format!("the snapshot file does not have revision {revision}"),
        Target::Time(_) => "a snapshot file has no times".to_owned(),
    };
    Err(Error::Unavailable(format!("{problem}: give a revision from {oldest} to {newest}")))
}
