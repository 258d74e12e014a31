//! The rows of a database, from a snapshot and the chunks after it. They can be read repeatedly.
//!
//! An event determines its row: the sub revision is its position in the revision, and a deletion has only its key.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use offline::Backup;
use prost::Message;
use proto::mvccpb::KeyValue;
use store::reply::key_value::KeyValueRef;
use store::snapshot::{Metadata, Reader, stored_rows};
use store::{Record, Revision};

use super::read_ahead::ReadAhead;
use crate::messages::{Events, Fingerprint, RawEvent};
use crate::name::Name;
use crate::{Error, scratch};

/// A key, and the end of a range as in a `RangeRequest`.
pub type KeyRange = (Bytes, Bytes);

pub struct Rows {
    image: ReadAhead,
    metadata: Metadata,
    /// The revision of the snapshot.
    pub revision: i64,
    /// The contents of the chunks, one after the other, with their sizes.
    changes: Option<(File, Vec<(Name, usize)>)>,
    dir: PathBuf,
}

impl Rows {
    /// Without a `revision`, the snapshot is read to find it.
    pub fn new(
        image: Backup,
        revision: Option<i64>,
        changes: Option<(File, Vec<(Name, usize)>)>,
        dir: &Path,
    ) -> Result<Rows, Error> {
        let image = ReadAhead::new(image);
        let metadata = Reader::open_backup(&image)?.metadata().clone();
        let revision = match revision {
            Some(revision) => revision,
            None => stored_rows(&image)?
                .try_fold(metadata.revision, |last, row| row.map(|row| last.max(row.revision.main)))?,
        };
        Ok(Rows { image, metadata, revision, changes, dir: dir.to_owned() })
    }

    /// The peer and client URLs of the members.
    pub fn urls(&self) -> Vec<String> {
        self.metadata().roster.members().flat_map(|it| it.peer_urls.iter().chain(&it.client_urls)).cloned().collect()
    }

    /// The id of one of the members.
    pub fn member_id(&self) -> Option<u64> {
        self.metadata().roster.members().next().map(|member| member.id.0)
    }

    /// The metadata of the snapshot.
    pub fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    /// The rows up to a revision, in order. It is an error if a revision is missing.
    pub fn until(&self, revision: i64) -> Result<impl Iterator<Item = Result<Record, Error>>, Error> {
        let stored = stored_rows(&self.image)?.map(|row| Ok(row?));
        let stored = stored.take_while(move |row| !row.as_ref().is_ok_and(|row: &Record| row.revision.main > revision));
        let last = Revision { main: self.revision, sub: 0 };
        let mut changes = Changes { rows: self, chunks: 0, offset: 0, events: Vec::new().into_iter(), last, revision };
        let changes = std::iter::from_fn(move || changes.next().transpose());
        Ok(stored.chain(changes.take(if revision > self.revision { usize::MAX } else { 0 })))
    }

    /// The fingerprint of a revision. A watch does not report the row without a key that `--bump-revision` adds.
    pub fn fingerprint(&self, revision: i64) -> Result<Fingerprint, Error> {
        let mut fingerprint = Fingerprint::default();
        for row in self.until(revision)? {
            let row = row?;
            if row.revision.main == revision && !row.key.is_empty() {
                fingerprint.add(row.tombstone, &fields(&row));
            }
        }
        Ok(fingerprint)
    }

    /// The selected keys at a revision, in order.
    pub fn keys(&self, selects: &dyn Fn(&[u8]) -> bool, revision: i64) -> Result<Vec<KeyValue>, Error> {
        let mut keys = BTreeMap::new();
        for row in self.until(revision)? {
            match row? {
                row if !selects(&row.key) => None,
                row if row.tombstone => keys.remove(&row.key),
                row => {
                    let kv = owned(&fields(&row));
                    keys.insert(kv.key.clone(), kv)
                }
            };
        }
        Ok(keys.into_values().collect())
    }
}

/// Reads the rows of the chunks.
struct Changes<'a> {
    rows: &'a Rows,
    /// How many chunks were begun, and their size.
    chunks: usize,
    offset: u64,
    events: std::vec::IntoIter<RawEvent>,
    last: Revision,
    /// The last revision to read.
    revision: i64,
}

impl Changes<'_> {
    fn next(&mut self) -> Result<Option<Record>, Error> {
        let Some((file, chunks)) = &self.rows.changes else { return Ok(None) };
        loop {
            let Some(RawEvent { is_deletion: tombstone, kv }) = self.events.next() else {
                let Some((name, bytes)) = chunks.get(self.chunks) else { break };
                let mut content = vec![0; *bytes];
                file.read_exact_at(&mut content, self.offset).map_err(scratch::failed(&self.rows.dir))?;
                let events = Events::decode(Bytes::from(content)).map_err(|error| invalid(name, error))?.events;
                (self.chunks, self.offset, self.events) =
                    (self.chunks + 1, self.offset + *bytes as u64, events.into_iter());
                continue;
            };
            let name = &chunks[self.chunks - 1].0;
            let fields = KeyValueRef::decode(&kv).map_err(|error| invalid(name, error))?;
            self.last = match fields.mod_revision {
                main if main <= self.rows.revision && self.last.main == self.rows.revision => continue,
                main if main == self.last.main => Revision { main, sub: self.last.sub + 1 },
                main if main == self.last.main + 1 && main > self.revision => break,
                main if main == self.last.main + 1 => Revision { main, sub: 0 },
                main => return Err(invalid(name, format!("revision {main} follows {}", self.last.main))),
            };
            let key = kv.slice_ref(fields.key);
            let kv = if tombstone { KeyValueRef { key: &key, ..KeyValueRef::default() }.encode() } else { kv };
            return Ok(Some(Record { revision: self.last, tombstone, key, kv }));
        }
        match self.last.main == self.revision {
            true => Ok(None),
            false => Err(Error::Data(format!("the changes end at revision {}, not {}", self.last.main, self.revision))),
        }
    }
}

/// The fields of a row. A deletion has its revision, as in an event.
pub fn fields(row: &Record) -> KeyValueRef<'_> {
    let fields = KeyValueRef::decode(&row.kv).expect("a row is decoded when it is read");
    KeyValueRef { mod_revision: row.revision.main, ..fields }
}

/// A copy, which does not keep the row's page or chunk in memory.
pub fn owned(&KeyValueRef { key, create_revision, mod_revision, version, value, lease }: &KeyValueRef<'_>) -> KeyValue {
    let (key, value) = (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
    KeyValue { key, create_revision, mod_revision, version, value, lease }
}

pub fn contains((first, end): &KeyRange, key: &[u8]) -> bool {
    match &end[..] {
        [] => key == first && !key.is_empty(),
        end => key >= first && (end == [0] || key < end),
    }
}

/// The error for an object whose hash is right, but whose content is not.
pub fn invalid(name: &Name, why: impl Display) -> Error {
    Error::Object { path: name.to_string(), what: format!("is invalid: {why}") }
}
