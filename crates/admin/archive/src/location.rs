//! The directory or bucket of an archive. Only objects with valid names are ever read or deleted.

use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt, future};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::local::LocalFileSystem;
use object_store::path::Path as Key;
use object_store::prefix::PrefixStore;
use object_store::{ObjectStore, ObjectStoreExt, RetryConfig};

use crate::Error;
use crate::http::Http;
use crate::name::{Name, ROOT, TimelineId, VERSION};
use crate::scratch::blocking;

/// Retries of one request. The archiver repeats an upload without a limit.
const RETRIES_MAX: usize = 5;
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// Where the keys for S3 may come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Credentials {
    /// Only from `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`.
    Environment,
    /// Also from the services of a cloud instance, a container or a web identity.
    Cloud,
}

/// A directory or a prefix of a bucket.
#[derive(Clone, Debug)]
pub struct Location {
    objects: Arc<dyn ObjectStore>,
    /// As it was given.
    text: String,
    directory: Option<PathBuf>,
}

/// An entry of a listing.
pub(crate) enum Entry {
    /// An object and its size.
    Object(Name, u64),
    /// An object of another version of the format.
    OtherVersion,
}

impl Location {
    /// Opens an existing directory, or `s3://bucket/prefix` with the settings in the variables `AWS_*`.
    pub fn open(text: &str, credentials: Credentials) -> Result<Location, Error> {
        let (objects, directory): (Arc<dyn ObjectStore>, _) = match text.split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("s3") => (bucket(rest, credentials)?, None),
            Some((scheme, _)) => {
                return Err(Error::Argument(format!(
                    "{scheme}:// is not supported: give a directory or s3://bucket/prefix, and the URL of an S3 server \
                     in AWS_ENDPOINT_URL"
                )));
            }
            None if text.starts_with("s3:") => {
                return Err(Error::Argument(format!("{text} is not a location: give a bucket as s3://bucket/prefix")));
            }
            None => {
                fs::read_dir(text).map_err(Error::file("open the directory", Path::new(text)))?;
                let files =
                    LocalFileSystem::new_with_prefix(text).map_err(|error| Error::Directory(Box::new(error)))?;
                (Arc::new(files.with_fsync(true)), Some(PathBuf::from(text)))
            }
        };
        Ok(Location { objects, text: text.to_owned(), directory })
    }

    /// Like [`Location::open`], but creates a directory whose parent exists.
    pub fn create(text: &str, credentials: Credentials) -> Result<Location, Error> {
        if !text.contains("://") && !text.starts_with("s3:") {
            create_private(Path::new(text))?;
            create_private(&Path::new(text).join(ROOT))?;
        }
        Location::open(text, credentials)
    }

    /// Checks that the location can be listed.
    pub(crate) async fn check(&self) -> Result<(), Error> {
        self.list(None).try_next().await.map(drop)
    }

    /// Whether any object is encrypted. If none is, this lists all.
    pub(crate) async fn has_encrypted(&self) -> Result<bool, Error> {
        let is_encrypted = |entry| future::ready(matches!(entry, Entry::Object(name, _) if name.suffix.is_encrypted));
        self.list(None).try_any(is_encrypted).await
    }

    pub(crate) fn is_directory(&self) -> bool {
        self.directory.is_some()
    }

    pub(crate) async fn put(&self, name: &Name, object: Bytes) -> Result<(), Error> {
        // If the directory was removed, `object_store` would create it with wider permissions, and its parents too.
        if let Some(root) = self.directory.as_ref().map(|directory| directory.join(ROOT)) {
            blocking(move || create_private(&root)).await?;
        }
        self.objects.put(&key(name), object.into()).await.map(drop).map_err(|error| self.failed("write to", error))
    }

    pub(crate) async fn get(&self, name: &Name) -> Result<Bytes, Error> {
        let object = async { self.objects.get(&key(name)).await?.bytes().await };
        object.await.map_err(|error| match error {
            object_store::Error::NotFound { .. } => Error::Object { path: name.to_string(), what: "is missing".into() },
            error => self.failed("read from", error),
        })
    }

    /// Whether the store says that there is no such object.
    pub(crate) async fn lacks(&self, name: &Name) -> bool {
        matches!(self.objects.head(&key(name)).await, Err(object_store::Error::NotFound { .. }))
    }

    /// The objects of one cluster or of all, in any order.
    pub(crate) fn list(&self, cluster: Option<u64>) -> BoxStream<'_, Result<Entry, Error>> {
        let prefix = Key::from(cluster.map_or_else(|| ROOT.to_owned(), TimelineId::parent));
        let entry = |found: object_store::Result<object_store::ObjectMeta>| match found {
            Ok(object) => {
                let path: &str = object.location.as_ref();
                let version = path.split('/').nth(1).filter(|version| *version != VERSION);
                match version.and_then(|version| version.strip_prefix('v')?.parse::<u32>().ok()) {
                    Some(_) => Some(Ok(Entry::OtherVersion)),
                    None => Name::parse(path).map(|name| Ok(Entry::Object(name, object.size))),
                }
            }
            // A file of another program.
            Err(object_store::Error::InvalidPath { .. }) if self.directory.is_some() => None,
            Err(error) => Some(Err(self.failed("list", error))),
        };
        self.objects.list(Some(&prefix)).filter_map(move |found| future::ready(entry(found))).boxed()
    }

    /// Deletes objects. Another archiver may have done so already.
    pub(crate) async fn delete(&self, names: &[Name]) -> Result<(), Error> {
        let keys: Vec<_> = names.iter().map(|name| Ok(key(name))).collect();
        let mut results = self.objects.delete_stream(stream::iter(keys).boxed());
        while let Some(result) = results.next().await {
            match result {
                Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(self.failed("delete from", error)),
            }
        }
        Ok(())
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
    (path.starts_with("s3://") && !path.exists()) || (path.join(ROOT).is_dir() && !path.join("member").exists())
}

fn key(name: &Name) -> Key {
    Key::from(name.to_string())
}

/// Creates a directory that only its owner can read, unless it exists.
fn create_private(path: &Path) -> Result<(), Error> {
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

fn bucket(path: &str, credentials: Credentials) -> Result<Arc<dyn ObjectStore>, Error> {
    let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
    if bucket.is_empty() || !bucket.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)) {
        return Err(Error::Argument(
            "the location has no valid name of a bucket: give s3://bucket/prefix, and the URL of an S3 server in \
             AWS_ENDPOINT_URL"
                .to_owned(),
        ));
    }
    let prefix = Key::parse(prefix).map_err(|error| Error::Argument(format!("the prefix is invalid: {error}")))?;
    // Files of variables have empty values, and white space around others.
    let variable = |name: &str| Some(std::env::var(name).ok()?.trim().to_owned()).filter(|value| !value.is_empty());
    let mut builder = AmazonS3Builder::new();
    for name in std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
        if let (true, Ok(key), Some(value)) = (name.starts_with("AWS_"), name.to_lowercase().parse(), variable(&name)) {
            // `object_store` puts these into headers and URLs, and panics on other characters.
            if !value.bytes().all(|byte| byte.is_ascii_graphic()) && !name.ends_with("_FILE") {
                return Err(Error::Argument(format!("{name} has a space or a special character")));
            }
            builder = builder.with_config(key, value);
        }
    }
    let keys = [AmazonS3ConfigKey::AccessKeyId, AmazonS3ConfigKey::SecretAccessKey];
    if credentials == Credentials::Environment && keys.iter().any(|key| builder.get_config_value(key).is_none()) {
        return Err(Error::Argument(
            "S3 needs keys: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add --cloud-credentials to use those of \
             this instance or pod"
                .to_owned(),
        ));
    }
    for key in [AmazonS3ConfigKey::Endpoint, AmazonS3ConfigKey::S3Endpoint] {
        let is_url = |url: String| {
            let url =
                url.parse::<hyper::Uri>().ok().filter(|url| url.authority().is_some_and(|it| !it.host().is_empty()));
            url.is_some_and(|url| matches!(url.scheme_str(), Some("http" | "https")))
        };
        if !builder.get_config_value(&key).is_none_or(is_url) {
            return Err(Error::Argument("AWS_ENDPOINT_URL must be a URL that begins with https:// or http://".into()));
        }
    }
    let mut tls = quorate_client::Tls::default();
    tls.authorities = variable("AWS_CA_BUNDLE").map(PathBuf::from);
    let retry = RetryConfig { max_retries: RETRIES_MAX, retry_timeout: RETRY_TIMEOUT, ..RetryConfig::default() };
    let bucket = builder.with_bucket_name(bucket).with_retry(retry).with_http_connector(Http::new(tls)).build();
    let bucket = bucket.map_err(|error| Error::Argument(format!("the variables AWS_* are invalid: {error}")))?;
    Ok(Arc::new(PrefixStore::new(bucket, prefix)))
}
