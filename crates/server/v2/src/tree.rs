//! Reads nodes from a View.

use crate::error::{Code, Error};
use bytes::Bytes;
use node::{Handle, View};
use proto::etcdserverpb::RangeRequest;
use store::reply::key_value::KeyValueRef;
use store::{Fault, ReadError};
use v2keys::{Action, Path, Record};

/// A key or a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    pub path: Path,
    pub record: Record,
    /// The revision that wrote the record.
    pub written: i64,
    /// The create revision of the record's key.
    pub key_created: i64,
    /// Whether a client of version 3 has written a value that is no record. It is read as the value of a key.
    pub is_foreign: bool,
}

impl Node {
    /// The node at `path` with this encoded `KeyValue`.
    pub fn decode(path: Path, encoded: &Bytes) -> Node {
        let kv = fields(encoded);
        let value = encoded.slice_ref(kv.value);
        let decoded = Record::decode(&value);
        let is_foreign = decoded.is_none();
        let record = decoded.unwrap_or(Record { is_dir: false, created: 0, action: Action::Set, expires: None, value });
        Node { path, record, written: kv.mod_revision, key_created: kv.create_revision, is_foreign }
    }

    pub fn is_dir(&self) -> bool {
        self.record.is_dir
    }

    /// `createdIndex`
    pub fn created(&self) -> u64 {
        if self.record.created == 0 { self.written.cast_unsigned() } else { self.record.created }
    }

    /// `modifiedIndex`. As in etcd, a new TTL does not change that of a directory.
    pub fn modified(&self) -> u64 {
        if self.is_dir() { self.created() } else { self.written.cast_unsigned() }
    }
}

/// The record of a directory that is created for its children.
pub(crate) fn plain_directory() -> Record {
    Record { is_dir: true, created: 0, action: Action::Create, expires: None, value: Bytes::new() }
}

/// The fields of an encoded `KeyValue` from Store.
pub(crate) fn fields(encoded: &[u8]) -> KeyValueRef<'_> {
    KeyValueRef::decode(encoded).expect("Store holds valid key-values")
}

/// The node at `path` as it was at a revision that is not compacted.
pub(crate) fn node_at(view: &View, path: &Path, revision: i64) -> Result<Option<Node>, Fault> {
    if path.is_root() {
        let record = plain_directory();
        return Ok(Some(Node { path: path.clone(), record, written: 0, key_created: 0, is_foreign: false }));
    }
    Ok(view.kv_at(path.key(), revision)?.map(|encoded| Node::decode(path.clone(), &encoded)))
}

/// The number in a key's value, if the key exists. Any other value counts as 0.
pub(crate) fn number(view: &View, key: &[u8]) -> Result<Option<u64>, Fault> {
    let Some(encoded) = view.kv_at(key, view.revision())? else { return Ok(None) };
    let parsed = std::str::from_utf8(fields(&encoded).value).ok().and_then(|text| text.parse::<i64>().ok());
    Ok(Some(parsed.map_or(0, |number| number.max(0).cast_unsigned())))
}

/// The encoded `KeyValue`s of up to `keys_max` keys in a range, and the key at which more may follow.
pub(crate) fn scan(
    view: &View,
    range: &RangeRequest,
    from: &[u8],
    keys_max: usize,
) -> Result<(Vec<Bytes>, Option<Bytes>), Fault> {
    const BYTES_MAX: usize = 1 << 20;
    match view.range_part(range, from, keys_max, BYTES_MAX) {
        Ok(part) => Ok((part.kvs, part.rest)),
        Err(ReadError::Fault(fault)) => Err(fault),
        Err(ReadError::Refusal(refusal)) => unreachable!("the latest revision is readable: {refusal:?}"),
    }
}

/// What a path leads to.
pub(crate) enum Lookup {
    Found(Node),
    /// `paths` do not exist: the requested one and then its ancestors, up to the child of the directory `parent`.
    Missing {
        parent: Node,
        paths: Vec<Path>,
    },
}

impl Lookup {
    /// # Errors
    /// If an ancestor is not a directory, or the store cannot be read.
    pub fn new(handle: &Handle, view: &View, path: &Path) -> Result<Lookup, Error> {
        let (mut paths, mut next) = (Vec::new(), path.clone());
        loop {
            match node_at(view, &next, view.revision()).map_err(|fault| handle.fail(fault))? {
                Some(node) if paths.is_empty() => return Ok(Lookup::Found(node)),
                Some(parent) if parent.is_dir() => return Ok(Lookup::Missing { parent, paths }),
                Some(_) => return Err(Error::new(Code::NotDir, next.text())),
                None => {
                    let parent = next.parent().expect("the root exists");
                    paths.push(std::mem::replace(&mut next, parent));
                }
            }
        }
    }

    /// The node, or the error that names the first missing part of its path.
    pub fn found(self) -> Result<Node, Error> {
        match self {
            Lookup::Found(node) => Ok(node),
            Lookup::Missing { paths, .. } => Err(Error::new(Code::KeyNotFound, paths[paths.len() - 1].text())),
        }
    }
}
