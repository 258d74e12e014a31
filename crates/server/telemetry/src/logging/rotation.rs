//! `--log-rotation-config-json`, and the rotated files: the rules and the file names are those of lumberjack, the library that
//! etcd uses.

use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Map, Value};
use std::fs::{self, File, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

const MEGABYTE: u64 = 1024 * 1024;
/// Applies if `maxsize` is missing or 0.
const MEGABYTES_DEFAULT: u64 = 100;
/// A larger `maxage` means no limit.
const DAYS_MAX: i64 = 100_000;
/// The format of the time in a rotated file's name, with milliseconds.
const TIME_FORMAT: &str = "%Y-%m-%dT%H-%M-%S%.3f";
const COMPRESSED: &str = ".gz";

/// Settings for the rotation and retention of log files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rotation {
    /// The size at which a file is rotated.
    pub max_bytes: u64,
    /// The maximum age of rotated files. `None` means no limit.
    pub max_days: Option<i64>,
    /// The maximum number of rotated files. `None` means no limit.
    pub max_files: Option<usize>,
    /// File names use local time instead of UTC.
    pub is_local_time: bool,
    /// Rotated files are compressed.
    pub compresses: bool,
}

impl Rotation {
    /// Parses the flag. As in etcd, names are case-insensitive and unknown names are ignored.
    ///
    /// # Errors
    /// etcd's message for invalid JSON or a value of the wrong type.
    pub fn read(text: &str) -> Result<Rotation, String> {
        let value: Value =
            serde_json::from_str(text).map_err(|error| format!("improperly formatted log rotation config: {error}"))?;
        let fields = match value {
            Value::Object(fields) => fields,
            Value::Null => Map::new(),
            other => {
                let kind = kind(&other);
                return Err(format!(
                    "invalid log rotation config: json: cannot unmarshal {kind} into Go value of type \
                     embed.logRotationConfig"
                ));
            }
        };
        let positive =
            |name| field(&fields, name, "int", Value::as_i64).map(|number| number.filter(|number| *number > 0));
        let is_set = |name| field(&fields, name, "bool", Value::as_bool).map(|value| value == Some(true));
        let megabytes = positive("maxsize")?.map_or(MEGABYTES_DEFAULT, i64::unsigned_abs);
        Ok(Rotation {
            max_bytes: megabytes.saturating_mul(MEGABYTE),
            max_days: positive("maxage")?.filter(|days| *days <= DAYS_MAX),
            max_files: positive("maxbackups")?.map(|count| usize::try_from(count).unwrap_or(usize::MAX)),
            is_local_time: is_set("localtime")?,
            compresses: is_set("compress")?,
        })
    }

    fn zone(&self) -> TimeZone {
        if self.is_local_time { TimeZone::system() } else { TimeZone::UTC }
    }

    fn removes_or_compresses(&self) -> bool {
        self.max_days.is_some() || self.max_files.is_some() || self.compresses
    }
}

/// Reads an optional field of the given type.
fn field<T>(
    fields: &Map<String, Value>,
    name: &str,
    wanted: &str,
    read: fn(&Value) -> Option<T>,
) -> Result<Option<T>, String> {
    let found = fields.iter().find(|(found, value)| found.eq_ignore_ascii_case(name) && !value.is_null());
    let Some((_, value)) = found else { return Ok(None) };
    read(value).map(Some).ok_or_else(|| {
        let kind = match value {
            Value::Number(number) if wanted == "int" => format!("number {number}"),
            other => kind(other).to_owned(),
        };
        format!(
            "invalid log rotation config: json: cannot unmarshal {kind} into Go struct field \
             logRotationConfig.Logger.{name} of type {wanted}"
        )
    })
}

fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// The rotated files: `etcd-2026-01-02T15-04-05.000.log` next to `etcd.log`.
pub(super) struct Backups {
    folder: PathBuf,
    /// The parts of their names before and after the time.
    prefix: String,
    extension: String,
    rotation: Rotation,
}

impl Backups {
    /// The backups of the file at `path`.
    pub fn new(path: &Path, rotation: Rotation) -> Backups {
        let name = path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        // As in Go, a name whose only dot is at the start consists entirely of the extension.
        let (stem, extension) = name.split_at(name.rfind('.').unwrap_or(name.len()));
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
        Backups { folder: folder.to_owned(), prefix: format!("{stem}-"), extension: extension.to_owned(), rotation }
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The path of a file that is rotated at `now`.
    pub fn path_at(&self, now: Timestamp) -> PathBuf {
        let rotated_at = now.to_zoned_datetime(self.rotation.zone()).strftime(TIME_FORMAT).to_string();
        self.folder.join(format!("{}{rotated_at}{}", self.prefix, self.extension))
    }

    /// Parses the rotation time from a file name. Returns `None` for unrelated files.
    fn rotated_at(&self, name: &str) -> Option<Timestamp> {
        let read = |name: &str| {
            let rotated_at = name.strip_prefix(&self.prefix)?.strip_suffix(&self.extension)?;
            let rotated_at = DateTime::strptime(TIME_FORMAT, rotated_at).ok()?;
            Some(rotated_at.to_zoned_datetime(self.rotation.zone()).ok()?.timestamp())
        };
        read(name).or_else(|| read(name.strip_suffix(COMPRESSED)?))
    }

    /// Deletes files beyond the age and count limits, and compresses the rest if configured.
    ///
    /// # Errors
    /// The first error. The remaining files are still processed.
    pub fn clean_up(&self, now: Timestamp) -> io::Result<()> {
        if !self.rotation.removes_or_compresses() {
            return Ok(());
        }
        let mut found = Vec::new();
        for entry in fs::read_dir(&self.folder)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if let Some(rotated_at) =
                self.rotated_at(&name).filter(|_| entry.file_type().is_ok_and(|kind| kind.is_file()))
            {
                found.push((rotated_at, name));
            }
        }
        found.sort_by(|a, b| b.cmp(a));
        let oldest = self.rotation.max_days.map(|days| now.saturating_sub(SignedDuration::from_hours(24 * days)));
        let mut outcome = Ok(());
        // A file may exist in both compressed and uncompressed form. It counts once.
        let mut kept: Vec<Timestamp> = Vec::new();
        for (rotated_at, name) in found {
            if kept.last() != Some(&rotated_at) {
                kept.push(rotated_at);
            }
            let is_excess = self.rotation.max_files.is_some_and(|max| kept.len() > max);
            let is_too_old = matches!(&oldest, Some(Ok(oldest)) if rotated_at < *oldest);
            let path = self.folder.join(&name);
            let done = if is_excess || is_too_old {
                fs::remove_file(&path)
            } else if self.rotation.compresses && !name.ends_with(COMPRESSED) {
                compress(&path)
            } else {
                Ok(())
            };
            outcome = outcome.and(done);
        }
        outcome
    }
}

/// Replaces a file with its compressed version.
fn compress(path: &Path) -> io::Result<()> {
    let mut source = File::open(path)?;
    let mut target = path.as_os_str().to_owned();
    target.push(COMPRESSED);
    let target = PathBuf::from(target);
    let written = (|| {
        let mut encoder = GzEncoder::new(new_file(&target, Some(&source.metadata()?))?, Compression::default());
        io::copy(&mut source, &mut encoder)?;
        encoder.finish()
    })();
    match written {
        Ok(_) => fs::remove_file(path),
        Err(error) => {
            // The partial file could obstruct the next attempt.
            let _ = fs::remove_file(&target);
            Err(error)
        }
    }
}

/// Creates an empty file with the owner and permissions of `template`, or with mode 0600.
pub(super) fn new_file(path: &Path, template: Option<&fs::Metadata>) -> io::Result<File> {
    let mode = template.map_or(0o600, |template| template.mode() & 0o7777);
    let file = OpenOptions::new().create(true).append(true).mode(mode).open(path)?;
    file.set_len(0)?;
    if let Some(template) = template {
        file.set_permissions(Permissions::from_mode(mode))?;
        chown(path, Some(template.uid()), Some(template.gid()))?;
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::read::GzDecoder;
    use std::io::Read;

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    #[test]
    fn missing_fields_have_etcds_defaults() {
        let default = "{\"maxsize\": 100, \"maxage\": 0, \"maxbackups\": 0, \"localtime\": false, \"compress\": false}";
        let rotation = Rotation::read(default).unwrap();
        assert_eq!(rotation.max_bytes, 100 << 20);
        assert!(!rotation.removes_or_compresses() && !rotation.is_local_time);
        for text in ["{}", "null", "{\"maxsize\": null, \"filename\": \"x\"}"] {
            assert_eq!(Rotation::read(text).as_ref(), Ok(&rotation), "{text}");
        }
        let given = Rotation::read("{\"MaxSize\": 2, \"maxAge\": 3, \"maxbackups\": 4, \"localtime\": true}").unwrap();
        assert_eq!((given.max_bytes, given.max_days, given.max_files), (2 << 20, Some(3), Some(4)));
        assert!(given.is_local_time);
    }

    #[test]
    fn errors_match_etcd() {
        for (text, message) in [
            ("{", "improperly formatted log rotation config: "),
            (
                "[]",
                "invalid log rotation config: json: cannot unmarshal array into Go value of type \
                 embed.logRotationConfig",
            ),
            (
                "{\"maxsize\":\"x\"}",
                "invalid log rotation config: json: cannot unmarshal string into Go struct field \
                 logRotationConfig.Logger.maxsize of type int",
            ),
            ("{\"maxage\":1.5}", "cannot unmarshal number 1.5 into Go struct field logRotationConfig.Logger.maxage"),
            ("{\"compress\":1}", "cannot unmarshal number into Go struct field logRotationConfig.Logger.compress"),
        ] {
            let refused = Rotation::read(text).unwrap_err();
            assert!(refused.contains(message), "{text}: {refused}");
        }
    }

    #[test]
    fn names_are_lumberjacks() {
        let rotation = Rotation::read("{}").unwrap();
        let now = at("2026-01-02T15:04:05.0069Z");
        for (path, backup) in [
            ("/var/log/etcd.log", "/var/log/etcd-2026-01-02T15-04-05.006.log"),
            ("etcd", "./etcd-2026-01-02T15-04-05.006"),
            ("a/.log", "a/-2026-01-02T15-04-05.006.log"),
        ] {
            let backups = Backups::new(Path::new(path), rotation.clone());
            assert_eq!(backups.path_at(now), Path::new(backup));
            let name = Path::new(backup).file_name().unwrap().to_str().unwrap();
            assert_eq!(backups.rotated_at(name), Some(at("2026-01-02T15:04:05.006Z")));
            assert_eq!(backups.rotated_at(&format!("{name}.gz")), Some(at("2026-01-02T15:04:05.006Z")));
            assert_eq!(backups.rotated_at("etcd-old.log"), None);
        }
    }

    #[test]
    fn expired_and_excess_files_are_deleted_and_the_rest_compressed() {
        let directory = tempfile::tempdir().unwrap();
        let names = [
            "etcd-2026-01-01T00-00-00.000.log.gz",
            "etcd-2026-01-08T00-00-00.000.log",
            "etcd-2026-01-09T00-00-00.000.log",
            "etcd-2026-01-10T00-00-00.000.log",
            "etcd-notes.log",
            "etcd.log",
        ];
        for name in names {
            fs::write(directory.path().join(name), name).unwrap();
        }
        let clean_up = |text: &str| {
            let backups = Backups::new(&directory.path().join("etcd.log"), Rotation::read(text).unwrap());
            backups.clean_up(at("2026-01-10T12:00:00Z")).unwrap();
            let mut names: Vec<_> =
                fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
            names.sort();
            names.into_iter().map(|name| name.into_string().unwrap()).collect::<Vec<_>>()
        };
        assert_eq!(clean_up("{}").len(), names.len());
        assert_eq!(clean_up("{\"maxage\": 5}"), names[1..]);
        let left = ["etcd-2026-01-09T00-00-00.000.log.gz", "etcd-2026-01-10T00-00-00.000.log.gz", names[4], names[5]];
        assert_eq!(clean_up("{\"maxbackups\": 2, \"compress\": true}"), left);
        let mut text = String::new();
        let compressed = File::open(directory.path().join(left[0])).unwrap();
        GzDecoder::new(compressed).read_to_string(&mut text).unwrap();
        assert_eq!(text, names[2]);
    }
}
