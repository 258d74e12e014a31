//! The directory or bucket of an archive. Only objects with valid names are ever read or deleted.

mod bucket;
mod checksum;
mod deletion;
mod dial;
mod http;
mod listing;
mod variables;

use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use object_store::local::LocalFileSystem;
use object_store::path::Path as Key;
use object_store::{ObjectStore, ObjectStoreExt};

use self::bucket::Bucket;
pub use self::bucket::{Credentials, Service};
pub(crate) use self::deletion::Undeleted;
pub(crate) use self::listing::{Entry, Indexes};
pub use self::variables::set_default_variables;
use crate::error::status;
use crate::name::{Name, RESTORED, ROOT, TimelineId};
use crate::scratch::blocking;
use crate::{Error, Report};

/// A directory or a prefix of a bucket.
#[derive(Clone)]
pub struct Location {
    objects: Arc<dyn ObjectStore>,
    /// As it was given.
    text: String,
    directory: Option<PathBuf>,
    bucket: Option<Bucket>,
}

impl Location {
    /// Opens an existing directory, or `s3://`, `gs://` or `az://` with a bucket and a prefix. Their settings are in the
    /// variables `AWS_*`, `GOOGLE_*` and `AZURE_*`.
    pub fn open(text: &str, credentials: Credentials) -> Result<Location, Error> {
        if let Some((service, path)) = Service::of(text) {
            let bucket = Bucket::open(service, path, credentials)?;
            return Ok(Location {
                objects: bucket.objects.clone(),
                text: text.to_owned(),
                directory: None,
                bucket: Some(bucket),
            });
        } else if let Some((scheme, _)) = text.split_once("://") {
            return Err(Error::Argument(format!(
                "{scheme}:// is not supported: give a directory or s3://bucket/prefix, or the same with gs:// or az://. \
                 The URL of an S3 server goes into AWS_ENDPOINT_URL"
            )));
        }
        fs::read_dir(text).map_err(Error::file("open the directory", Path::new(text)))?;
        let files = LocalFileSystem::new_with_prefix(text).map_err(|error| Error::Directory(Box::new(error)))?;
        let (objects, directory) = (Arc::new(files.with_fsync(true)), Some(PathBuf::from(text)));
        Ok(Location { objects, text: text.to_owned(), directory, bucket: None })
    }

    /// Like [`Location::open`], but creates a directory whose parent exists.
    pub fn create(text: &str, credentials: Credentials) -> Result<Location, Error> {
        if !text.contains("://") && Service::of(text).is_none() {
            create_private(Path::new(text))?;
            create_private(&Path::new(text).join(ROOT))?;
        }
        Location::open(text, credentials)
    }

    /// From now on, requests are repeated for some minutes while the store fails.
    pub fn wait_out_failures(&self, warn: Report) {
        self.bucket.iter().for_each(|bucket| bucket.http.wait_out_failures(warn.clone()));
    }

    /// Records that a restored cluster has begun, which may be long before its first snapshot is stored here.
    pub async fn mark_restored(&self) -> Result<(), Error> {
        self.write(&Key::from(RESTORED), "A restored cluster uses this location.\n".into()).await
    }

    /// Its text, which means the same in any working directory.
    pub(crate) fn absolute(&self) -> String {
        let absolute = self.directory.as_ref().and_then(|directory| std::path::absolute(directory).ok());
        absolute.map_or_else(|| self.text.clone(), |path| path.display().to_string())
    }

    pub(crate) fn is_directory(&self) -> bool {
        self.directory.is_some()
    }

    pub(crate) async fn put(&self, name: &Name, object: Bytes) -> Result<(), Error> {
        // If the directory was removed, `object_store` would create it with wider permissions, and its parents too.
        if let Some(root) = self.directory.as_ref().map(|directory| directory.join(ROOT)) {
            blocking(move || create_private(&root)).await?;
        }
        self.write(&key(name), object).await
    }

    /// A bucket may refuse to overwrite an object. If the response to an upload was lost, it then refuses each repetition.
    async fn write(&self, key: &Key, object: Bytes) -> Result<(), Error> {
        let Err(error) = self.objects.put(key, object.clone().into()).await else { return Ok(()) };

        let is_refused = matches!(status(&error), Some(400..500));
        if is_refused && self.read(key).await.is_ok_and(|stored| stored == object) {
            return Ok(());
        }
        Err(self.failed("write to", error))
    }

    async fn read(&self, key: &Key) -> object_store::Result<Bytes> {
        self.objects.get(key).await?.bytes().await
    }

    pub(crate) async fn get(&self, name: &Name) -> Result<Bytes, Error> {
        self.read(&key(name)).await.map_err(|error| match error {
            object_store::Error::NotFound { .. } => Error::Object { path: name.to_string(), what: "is missing".into() },
            // A lifecycle rule may have moved it to cold storage, or another key may have encrypted it.
            error if status(&error) == Some(403) => Error::Object {
                path: name.to_string(),
                what: format!("is refused ({})", self.failed("read from", error)),
            },
            error => self.failed("read from", error),
        })
    }

    /// Whether the store says that there is no such object.
    pub(crate) async fn lacks(&self, name: &Name) -> bool {
        matches!(self.objects.head(&key(name)).await, Err(object_store::Error::NotFound { .. }))
    }

    /// Removes the directory of a deleted timeline, with the uploads that a kill has interrupted. Listings omit those.
    pub(crate) async fn remove_directory(&self, timeline: &TimelineId) {
        let Some(directory) = self.directory.as_ref().map(|root| root.join(timeline.to_string())) else { return };
        let timeline = timeline.clone();
        // Failures leave only unused files.
        blocking(move || {
            for file in fs::read_dir(&directory).into_iter().flatten().flatten() {
                let path = format!("{timeline}/{}", file.file_name().to_string_lossy());
                if path.split_once('#').is_some_and(|(name, _)| Name::parse(name).is_some()) {
                    let _ = fs::remove_file(file.path());
                }
            }
            let _ = fs::remove_dir(&directory);
        })
        .await;
    }

    fn failed(&self, what: &'static str, source: object_store::Error) -> Error {
        Error::Store { what, location: self.text.clone(), source: Box::new(source) }
    }
}

impl std::fmt::Display for Location {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(&self.text)
    }
}

/// Whether a path is evidently the location of an archive, and nothing else.
pub fn is_location(path: &Path) -> bool {
    (path.to_str().and_then(Service::of).is_some() && !path.exists())
        || (path.join(ROOT).is_dir() && !path.join("member").exists())
}

fn key(name: &Name) -> Key {
    Key::from(name.to_string())
}

/// Refuses a directory whose file system is not mounted. An archive there would be lost together with its host.
pub fn check_mounted(directory: &Path) -> Result<(), Error> {
    offline::check_mounted(directory).map_err(Error::file("use the directory", directory))
}

/// Creates a directory that only its owner can read, unless it exists.
fn create_private(path: &Path) -> Result<(), Error> {
    check_mounted(path)?;
    let parent = || fs::File::open(path.join(".."))?.sync_all();
    match DirBuilder::new().mode(0o700).create(path) {
        Ok(()) => {
            // The parent may be unreadable. The directory is then as durable as the file system makes it.
            let _ = parent();
            Ok(())
        }
        Err(error) if error.kind() == ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
        Err(error) => Err(Error::file("create the directory", path)(error)),
    }
}
