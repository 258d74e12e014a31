//! Values that are parsed from files and reloaded when the files change.
//!
//! The files are checked on every access, which is once per handshake. A failed reload keeps the previous value. For
//! example, the old pair stays in use while the certificate has been replaced and its key has not.

use crate::setup_error::SetupError;
use parking_lot::{Mutex, MutexGuard};
use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

/// The maximum size of a file with certificates or a key. The bundle of all public CAs has less than 1 MiB.
pub(crate) const PEM_BYTES_MAX: u64 = 32 << 20;

/// The maximum size of a revocation list, enough for millions of certificates.
pub(crate) const CRL_BYTES_MAX: u64 = 250 << 20;

/// A more recently modified file may change again without getting a new time stamp.
const SETTLED_AFTER: Duration = Duration::from_secs(2);

/// The minimum interval between identical warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// Parses the files' contents.
type Parse<T> = dyn Fn(&[Vec<u8>]) -> Result<T, SetupError> + Send + Sync;

/// A value parsed from files.
pub(crate) struct FromFiles<T> {
    paths: Vec<PathBuf>,
    bytes_max: u64,
    parse: Box<Parse<T>>,
    state: Mutex<State<T>>,
}

struct State<T> {
    value: Arc<T>,
    /// `None` if a file was missing or modified too recently.
    seen: Option<Vec<Fingerprint>>,
    /// The last reload error, and when it was logged.
    last_error: Option<(String, Instant)>,
}

/// The metadata that identifies a version of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Fingerprint {
    device: u64,
    inode: u64,
    bytes: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl Fingerprint {
    fn of(found: &Metadata) -> Fingerprint {
        Fingerprint {
            device: found.dev(),
            inode: found.ino(),
            bytes: found.len(),
            modified: (found.mtime(), found.mtime_nsec()),
            changed: (found.ctime(), found.ctime_nsec()),
        }
    }
}

impl<T> FromFiles<T> {
    /// Reads the files for the first time. Each may have up to `bytes_max` bytes.
    ///
    /// # Errors
    /// If a file is unreadable or invalid.
    pub fn read(
        paths: Vec<PathBuf>,
        bytes_max: u64,
        parse: impl Fn(&[Vec<u8>]) -> Result<T, SetupError> + Send + Sync + 'static,
    ) -> Result<FromFiles<T>, SetupError> {
        let seen = fingerprints(&paths);
        let value = Arc::new(parse(&contents(&paths, bytes_max)?)?);
        let state = Mutex::new(State { value, seen, last_error: None });
        Ok(FromFiles { paths, bytes_max, parse: Box::new(parse), state })
    }

    /// The current value, or the last valid one if reloading fails.
    pub fn get(&self) -> Arc<T> {
        let mut state = self.state();
        let seen = fingerprints(&self.paths);
        let is_unchanged = seen.is_some() && seen == state.seen;
        if is_unchanged && state.last_error.as_ref().is_none_or(|(_, logged_at)| logged_at.elapsed() < WARNING_INTERVAL)
        {
            return state.value.clone();
        }
        state.seen = seen;
        match contents(&self.paths, self.bytes_max).and_then(|read| (self.parse)(&read)) {
            Ok(value) => {
                state.value = Arc::new(value);
                state.last_error = None;
            }
            Err(error) => {
                let reason = error.to_string();
                let is_logged =
                    |(known, logged_at): &(String, Instant)| *known == reason && logged_at.elapsed() < WARNING_INTERVAL;
                if !state.last_error.as_ref().is_some_and(is_logged) {
                    tracing::warn!(error = reason, "changed TLS files cannot be used; keeping the previous contents");
                    state.last_error = Some((reason, Instant::now()));
                }
            }
        }
        state.value.clone()
    }

    fn state(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock()
    }
}

/// The files' fingerprints. `None` if a file is missing or was modified too recently.
fn fingerprints(paths: &[PathBuf]) -> Option<Vec<Fingerprint>> {
    let now = SystemTime::now();
    let fingerprint = |path: &PathBuf| {
        let found = fs::metadata(path).ok()?;
        let age = now.duration_since(found.modified().ok()?).ok()?;
        (age >= SETTLED_AFTER).then(|| Fingerprint::of(&found))
    };
    paths.iter().map(fingerprint).collect()
}

fn contents(paths: &[PathBuf], bytes_max: u64) -> Result<Vec<Vec<u8>>, SetupError> {
    paths.iter().map(|path| read(path, bytes_max)).collect()
}

pub(crate) fn read(path: &Path, bytes_max: u64) -> Result<Vec<u8>, SetupError> {
    let unreadable = |error| SetupError::io("read", path, error);
    let file = File::open(path).map_err(unreadable)?;
    let mut content = Vec::new();
    // A device or a pipe reports no size.
    if file.metadata().map_err(unreadable)?.len() > bytes_max
        || file.take(bytes_max + 1).read_to_end(&mut content).map_err(unreadable)? as u64 > bytes_max
    {
        let reason = format!("it is larger than {bytes_max} bytes; check the path");
        return Err(unreadable(io::Error::new(io::ErrorKind::FileTooLarge, reason)));
    }
    Ok(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(read: &[Vec<u8>]) -> Result<String, SetupError> {
        let text = String::from_utf8_lossy(&read.concat()).into_owned();
        if text.contains("bad") { Err(SetupError::invalid(Path::new("file"), "it is bad")) } else { Ok(text) }
    }

    fn put(path: &Path, text: &str, age: Duration) {
        fs::write(path, text).unwrap();
        File::options().write(true).open(path).unwrap().set_modified(SystemTime::now() - age).unwrap();
    }

    #[test]
    fn valid_changes_are_loaded_and_invalid_ones_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let (one, two) = (directory.path().join("one"), directory.path().join("two"));
        put(&one, "a", 3 * SETTLED_AFTER);
        put(&two, "b", 3 * SETTLED_AFTER);
        let both = FromFiles::read(vec![one.clone(), two.clone()], 9, text).unwrap();
        assert_eq!(*both.get(), "ab");
        let same = both.get();
        assert!(Arc::ptr_eq(&same, &both.get()), "files that did not change are not read again");

        put(&two, "c", 2 * SETTLED_AFTER);
        assert_eq!(*both.get(), "ac");
        put(&two, "bad", 2 * SETTLED_AFTER);
        assert_eq!(*both.get(), "ac");
        fs::remove_file(&two).unwrap();
        assert_eq!(*both.get(), "ac");
        put(&two, "d", 2 * SETTLED_AFTER);
        assert_eq!(*both.get(), "ad");
    }

    #[test]
    fn a_file_that_has_just_changed_is_read_again() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("file");
        put(&file, "a", Duration::ZERO);
        let value = FromFiles::read(vec![file.clone()], 9, text).unwrap();
        let before = fs::metadata(&file).unwrap().modified().unwrap();
        fs::write(&file, "b").unwrap();
        File::options().write(true).open(&file).unwrap().set_modified(before).unwrap();
        assert_eq!(*value.get(), "b");
    }

    #[test]
    fn a_large_or_endless_file_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("file");
        put(&file, "123456789", Duration::ZERO);
        let value = FromFiles::read(vec![file.clone()], 9, text).unwrap();
        put(&file, "1234567890", Duration::ZERO);
        assert_eq!(*value.get(), "123456789");
        let endless = FromFiles::read(vec!["/dev/zero".into()], 9, text).err().unwrap().to_string();
        assert_eq!(endless, "cannot read /dev/zero: it is larger than 9 bytes; check the path");
    }

    #[test]
    fn an_error_names_the_file() {
        let missing = FromFiles::read(vec!["/none/such".into()], 9, text).err().unwrap().to_string();
        assert!(missing.starts_with("cannot read /none/such: "), "{missing}");
    }
}
