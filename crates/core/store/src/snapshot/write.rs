//! Writes metadata and rows as an image, or computes the hash of that image.
//!
//! One function walks the buckets in order, and a visitor plans pages, writes them or hashes them. So the image and the
//! hash cannot diverge.

use std::collections::BTreeMap;
use std::io;

use prost::Message;
use proto::{etcdserverpb, leasepb};

use super::{Metadata, name};
use crate::auth::Auth;
use crate::fault::Fault;
use crate::hash::{ROW_KEY_LENGTH, append_pair, revision_key, row_key};
use crate::ids::MemberId;
use crate::records::{Record, RowSize};
use crate::revision::{NEVER_COMPACTED, Revision};
use crate::roster::{conf_state_to_json, downgrade_to_json, member_to_json, storage_version};

/// Why writing an image failed.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// The sink failed. This is not a fault of this member.
    #[error("cannot write the image: {0}")]
    Sink(io::Error),
    /// The rows could not be read.
    #[error(transparent)]
    Fault(#[from] Fault),
}

impl From<bolt::Error> for WriteError {
    fn from(error: bolt::Error) -> WriteError {
        match error {
            bolt::Error::Io(error) => WriteError::Sink(error),
            other => WriteError::Fault(Fault::Image(other.to_string())),
        }
    }
}

/// The layout of an image, which determines its size.
#[derive(Clone, Debug)]
pub struct Plan {
    metadata: Metadata,
    pages: bolt::Plan,
}

impl Plan {
    /// Lays out the pages. The rows must be in revision order, without compacted ones.
    pub fn new(metadata: Metadata, rows: impl IntoIterator<Item = RowSize>) -> Result<Plan, Fault> {
        let mut planner = bolt::Planner::new();
        let plan_rows = |planner: &mut bolt::Planner| {
            let mut rows = rows.into_iter();
            Ok(rows.try_for_each(|row| planner.entry(ROW_KEY_LENGTH + usize::from(row.is_deletion), row.kv_bytes))?)
        };
        match walk_with(&metadata, plan_rows, &mut planner) {
            Ok(()) => Ok(Plan { metadata, pages: planner.finish() }),
            Err(WriteError::Fault(fault)) => Err(fault),
            Err(WriteError::Sink(error)) => unreachable!("planning has no sink: {error}"),
        }
    }

    /// Bytes of the whole image.
    pub fn size_bytes(&self) -> u64 {
        self.pages.size_bytes()
    }

    /// Writes the image, from its first byte to its last, given the rows that were planned.
    pub fn write(
        &self,
        rows: impl IntoIterator<Item = Result<Record, Fault>>,
        sink: &mut dyn FnMut(&[u8]) -> io::Result<()>,
    ) -> Result<(), WriteError> {
        let mut writer = self.pages.write(sink)?;
        walk(&self.metadata, rows, &mut writer)?;
        Ok(writer.finish()?)
    }
}

/// `Maintenance.Hash`: CRC32C over all buckets, excluding the applied index and its term (etcd `backend.Hash`). It
/// differs between members if one has compacted less than the other.
pub fn hash(metadata: &Metadata, rows: impl IntoIterator<Item = Result<Record, Fault>>) -> Result<u32, Fault> {
    let mut hash = Hash { value: 0, skips_positions: false };
    match walk(metadata, rows, &mut hash) {
        Ok(()) => Ok(hash.value),
        Err(WriteError::Fault(fault)) => Err(fault),
        Err(WriteError::Sink(error)) => unreachable!("hashing has no sink: {error}"),
    }
}

/// A pair of an image, with the bucket that it is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pair<'a> {
    /// Name of the bucket.
    pub bucket: &'a [u8],
    /// Key and value; none for the bucket itself, which comes before its pairs.
    pub pair: Option<(&'a [u8], &'a [u8])>,
}

/// Calls `each` for every bucket and pair that the image would contain, in order.
pub fn pairs(
    metadata: &Metadata,
    rows: impl IntoIterator<Item = Result<Record, Fault>>,
    each: &mut dyn FnMut(Pair<'_>),
) -> Result<(), Fault> {
    let mut callback = Callback { bucket: Vec::new(), each };
    match walk(metadata, rows, &mut callback) {
        Ok(()) => Ok(()),
        Err(WriteError::Fault(fault)) => Err(fault),
        Err(WriteError::Sink(error)) => unreachable!("listing has no sink: {error}"),
    }
}

/// Receives the buckets and pairs of a walk.
trait Visitor {
    fn bucket(&mut self, name: &[u8]) -> Result<(), bolt::Error>;
    fn pair(&mut self, key: &[u8], value: &[u8]) -> Result<(), bolt::Error>;
}

impl Visitor for bolt::Planner {
    fn bucket(&mut self, name: &[u8]) -> Result<(), bolt::Error> {
        self.bucket(name)
    }

    fn pair(&mut self, key: &[u8], value: &[u8]) -> Result<(), bolt::Error> {
        self.entry(key.len(), value.len())
    }
}

impl<W: FnMut(&[u8]) -> io::Result<()>> Visitor for bolt::Writer<W> {
    fn bucket(&mut self, name: &[u8]) -> Result<(), bolt::Error> {
        self.bucket(name)
    }

    fn pair(&mut self, key: &[u8], value: &[u8]) -> Result<(), bolt::Error> {
        self.entry(key, value)
    }
}

struct Callback<'a> {
    bucket: Vec<u8>,
    each: &'a mut dyn FnMut(Pair<'_>),
}

impl Visitor for Callback<'_> {
    fn bucket(&mut self, name: &[u8]) -> Result<(), bolt::Error> {
        self.bucket = name.to_vec();
        (self.each)(Pair { bucket: name, pair: None });
        Ok(())
    }

    fn pair(&mut self, key: &[u8], value: &[u8]) -> Result<(), bolt::Error> {
        (self.each)(Pair { bucket: &self.bucket, pair: Some((key, value)) });
        Ok(())
    }
}

struct Hash {
    value: u32,
    /// True while hashing the bucket that holds the applied index and its term.
    skips_positions: bool,
}

impl Visitor for Hash {
    fn bucket(&mut self, bucket: &[u8]) -> Result<(), bolt::Error> {
        self.value = crc32c::crc32c_append(self.value, bucket);
        self.skips_positions = bucket == name::META;
        Ok(())
    }

    fn pair(&mut self, key: &[u8], value: &[u8]) -> Result<(), bolt::Error> {
        let is_position = key == name::CONSISTENT_INDEX || key == name::TERM;
        if !(self.skips_positions && is_position) {
            self.value = append_pair(self.value, key, value);
        }
        Ok(())
    }
}

/// Visits all buckets and their pairs, both in byte order.
fn walk(
    metadata: &Metadata,
    rows: impl IntoIterator<Item = Result<Record, Fault>>,
    visitor: &mut impl Visitor,
) -> Result<(), WriteError> {
    let visit_rows = |visitor: &mut _| {
        for row in rows {
            let Record { revision, tombstone, kv, .. } = row?;
            let (row, length) = row_key(revision, tombstone);
            Visitor::pair(visitor, &row[..length], &kv)?;
        }
        Ok(())
    };
    walk_with(metadata, visit_rows, visitor)
}

/// Like [`walk`], with a function that visits the pairs of the key bucket.
fn walk_with<V: Visitor>(
    metadata: &Metadata,
    visit_rows: impl FnOnce(&mut V) -> Result<(), WriteError>,
    visitor: &mut V,
) -> Result<(), WriteError> {
    let small = |bucket: &[u8], pairs: Pairs, visitor: &mut dyn Visitor| -> Result<(), bolt::Error> {
        visitor.bucket(bucket)?;
        pairs.iter().try_for_each(|(key, value)| visitor.pair(key, value))
    };
    small(name::ALARM, alarms(metadata), visitor)?;
    auth(&metadata.auth, visitor)?;
    small(name::CLUSTER, cluster(metadata), visitor)?;
    visitor.bucket(name::KEY)?;
    visit_rows(visitor)?;
    visitor.bucket(name::LEASE)?;
    leases(metadata, visitor)?;
    small(name::MEMBERS, members(metadata), visitor)?;
    small(name::MEMBERS_REMOVED, removed(metadata), visitor)?;
    small(name::META, meta(metadata), visitor)?;
    Ok(())
}

/// The sorted pairs of a bucket that is small enough to build in memory.
type Pairs = BTreeMap<Vec<u8>, Vec<u8>>;

fn alarms(metadata: &Metadata) -> Pairs {
    let encode = |alarm: crate::alarm::Alarm| {
        let message = etcdserverpb::AlarmMember { member_id: alarm.member.0, alarm: alarm.kind.0 };
        (message.encode_to_vec(), Vec::new())
    };
    metadata.alarms.iter().map(encode).collect()
}

fn auth(auth: &Auth, visitor: &mut impl Visitor) -> Result<(), bolt::Error> {
    visitor.bucket(name::AUTH)?;
    if let Some(enabled) = auth.enabled() {
        visitor.pair(name::AUTH_ENABLED, &[enabled.into()])?;
    }
    visitor.pair(name::AUTH_REVISION, &auth.revision().to_be_bytes())?;
    visitor.bucket(name::AUTH_ROLES)?;
    auth.roles().try_for_each(|role| visitor.pair(&role.name, &role.encode_to_vec()))?;
    visitor.bucket(name::AUTH_USERS)?;
    auth.users().try_for_each(|user| visitor.pair(&user.name, &user.encode_to_vec()))
}

fn cluster(metadata: &Metadata) -> Pairs {
    let mut pairs = Pairs::new();
    if let Some(version) = metadata.roster.cluster_version() {
        pairs.insert(name::CLUSTER_VERSION.to_vec(), version.into());
    }
    if let Some(downgrade) = metadata.roster.downgrade() {
        pairs.insert(name::DOWNGRADE.to_vec(), downgrade_to_json(downgrade));
    }
    pairs
}

/// Lease ids sort as big-endian bytes, so negative ones come last.
fn leases(metadata: &Metadata, visitor: &mut impl Visitor) -> Result<(), bolt::Error> {
    for negative in [false, true] {
        for (id, lease) in metadata.leases.iter().filter(|(id, _)| (*id < 0) == negative) {
            let message = leasepb::Lease { id, ttl: lease.ttl_seconds(), remaining_ttl: lease.remaining_seconds() };
            visitor.pair(&id.to_be_bytes(), &message.encode_to_vec())?;
        }
    }
    Ok(())
}

fn members(metadata: &Metadata) -> Pairs {
    metadata.roster.members().map(|member| (hexadecimal(member.id), member_to_json(member))).collect()
}

fn removed(metadata: &Metadata) -> Pairs {
    metadata.roster.removed().map(|id| (hexadecimal(id), name::REMOVED.to_vec())).collect()
}

fn hexadecimal(id: MemberId) -> Vec<u8> {
    format!("{id:x}").into_bytes()
}

fn meta(metadata: &Metadata) -> Pairs {
    let mut pairs = Pairs::new();
    let mut put = |key: &[u8], value: &[u8]| pairs.insert(key.to_vec(), value.to_vec());
    put(name::CONSISTENT_INDEX, &metadata.applied.0.to_be_bytes());
    put(name::TERM, &metadata.term.0.to_be_bytes());
    put(name::CONF_STATE, &conf_state_to_json(metadata.roster.conf_state()));
    if metadata.compacted > NEVER_COMPACTED {
        let compacted = revision_key(Revision { main: metadata.compacted, sub: 0 });
        put(name::SCHEDULED_COMPACT, &compacted);
        put(name::FINISHED_COMPACT, &compacted);
    }
    if let Some(version) = storage_version(metadata.roster.cluster_version()) {
        put(name::STORAGE_VERSION, version.as_bytes());
    }
    pairs
}
