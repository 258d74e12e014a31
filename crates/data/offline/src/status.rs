//! The statistics that `etcdutl snapshot status` prints.

use std::collections::HashSet;
use std::path::Path;

use bolt::Image;
use prost::Message;
use proto::mvccpb::KeyValue;
use store::View;

use crate::copy::{self, TornEnd};
use crate::location::{Location, LockTimeout, open_image, read_member};
use crate::{Error, foreign};

/// The length of a row's key without the tombstone marker.
const REVISION_BYTES: usize = 17;

/// Statistics of a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// CRC-32C over the names of all buckets and everything in them.
    pub hash: u32,
    /// The main revision of the newest row.
    pub revision: i64,
    /// The number of live keys.
    pub keys: u64,
    /// Pairs in all buckets, which etcdctl 3.5 reports as the number of keys.
    pub pairs: u64,
    /// The size of the image, excluding the trailing hash.
    pub size_bytes: u64,
    /// The version of the storage format; empty before 3.6.
    pub version: String,
}

/// Reads a backup, a database file or a data directory from end to end.
///
/// Unlike etcd's `etcdutl`, this also verifies the trailing SHA-256. No other check detects a flipped bit in a value.
///
/// # Errors
/// [`Error::Damaged`] if the data is truncated or corrupt.
pub fn status(path: &Path, lock_timeout: LockTimeout) -> Result<Status, Error> {
    read(path, lock_timeout).map_err(|error| foreign::explain(path, error))
}

fn read(path: &Path, lock_timeout: LockTimeout) -> Result<Status, Error> {
    let mut tally = Tally::default();
    let size_bytes = match Location::of(path) {
        Location::Member(dir) => {
            let view = read_member(&dir, lock_timeout)?.store.view();
            tally.add_view(&view)?
        }
        Location::Copy(path) => tally.add_view(&copy::open(&path, TornEnd::Refused)?.view())?,
        Location::Image(file) => each_pair(&file, lock_timeout, |bucket, pair| tally.add(bucket, pair))?,
    };
    let Tally { hash, revision, live, pairs, version } = tally;
    Ok(Status { hash, revision, keys: live.len() as u64, pairs, size_bytes, version })
}

/// Verifies a backup, and visits the name of each bucket and then its pairs. Returns the size of the image.
pub(crate) fn each_pair(
    file: &Path,
    lock_timeout: LockTimeout,
    mut visit: impl FnMut(&[u8], Option<(&[u8], &[u8])>) -> Result<(), Error>,
) -> Result<u64, Error> {
    let backup = open_image(file, lock_timeout)?;
    backup.check_hash(file).map_err(|error| match error {
        Error::Refused(what) => Error::Damaged(what),
        other => other,
    })?;
    let image = Image::open(&backup).map_err(damaged)?;
    for name in image.bucket_names().map_err(damaged)? {
        visit(&name, None)?;
        let bucket = image.bucket(&name).map_err(damaged)?;
        for pair in bucket.iter().flat_map(|bucket| bucket.entries()) {
            let (key, value) = pair.map_err(damaged)?;
            visit(&name, Some((&key, &value)))?;
        }
    }
    Ok(image.size_bytes())
}

/// A pair of the bucket `key`.
pub(crate) struct Row {
    /// The main revision.
    pub revision: i64,
    pub is_tombstone: bool,
    pub kv: KeyValue,
}

impl Row {
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Row, Error> {
        let bad = |what: &str| Error::Damaged(format!("row {key:02x?} of the bucket \"key\" {what}"));
        let (revision, mark) = key.split_at_checked(REVISION_BYTES).ok_or_else(|| bad("is not a revision"))?;
        Ok(Row {
            revision: revision.first_chunk().map_or(0, |main| i64::from_be_bytes(*main)),
            is_tombstone: !mark.is_empty(),
            kv: KeyValue::decode(value).map_err(|_| bad("does not hold a KeyValue"))?,
        })
    }
}

fn damaged(error: bolt::Error) -> Error {
    Error::Damaged(error.to_string())
}

/// Accumulates the statistics.
#[derive(Default)]
struct Tally {
    hash: u32,
    revision: i64,
    live: HashSet<Vec<u8>>,
    pairs: u64,
    version: String,
}

impl Tally {
    /// Adds the image of a View. Returns its size.
    fn add_view(&mut self, view: &View) -> Result<u64, Error> {
        let mut result = Ok(());
        view.pairs(&mut |pair| {
            if result.is_ok() {
                result = self.add(pair.bucket, pair.pair);
            }
        })?;
        result?;
        Ok(view.image()?.size_bytes())
    }

    /// Adds a bucket name, or a pair of that bucket.
    fn add(&mut self, bucket: &[u8], pair: Option<(&[u8], &[u8])>) -> Result<(), Error> {
        let Some((key, value)) = pair else {
            self.hash = crc32c::crc32c_append(self.hash, bucket);
            return Ok(());
        };
        self.pairs += 1;
        self.hash = crc32c::crc32c_append(crc32c::crc32c_append(self.hash, key), value);
        match (bucket, key) {
            (b"key", _) => self.row(key, value),
            (b"meta", b"storageVersion") => {
                self.version = String::from_utf8_lossy(value).into_owned();
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn row(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        let Row { revision, is_tombstone, kv } = Row::decode(key, value)?;
        self.revision = revision;
        if is_tombstone {
            self.live.remove(&kv.key[..]);
        } else {
            self.live.insert(kv.key.into());
        }
        Ok(())
    }
}
