//! Reads the rows and metadata of an image.
//!
//! The image may come from any etcd since 3.5 or from a backup, so all of it is validated. Rows are in revision order,
//! so the last row of a key determines its lease. A compaction that was scheduled but not finished is completed here,
//! by skipping the rows that it would drop.

use std::collections::BTreeMap;
use std::sync::Arc;

use bolt::{Bucket, Image, ReadAt};
use bytes::Bytes;
use prost::Message;
use proto::{authpb, etcdserverpb, leasepb};

use super::{Metadata, name};
use crate::alarm::{AlarmKind, Alarms};
use crate::auth::{Auth, BYTES_MAX, Edit, NAME_BYTES_MAX};
use crate::fault::Fault;
use crate::hash::{ROW_KEY_LENGTH, TOMBSTONE_MARK};
use crate::ids::{Index, LeaseId, MemberId, Term};
use crate::lease::{Leases, NO_LEASE};
use crate::records::Record;
use crate::reply::key_value::KeyValueRef;
use crate::revision::{FIRST_REVISION, NEVER_COMPACTED, Revision};
use crate::roster::{Roster, conf_state_from_json, downgrade_from_json, member_from_json};

/// An open image. Its metadata has been read, and its rows can be streamed.
#[derive(Debug)]
pub struct Reader<'a> {
    image: Image<'a>,
    /// Leases without their keys, and a revision that the rows may raise.
    metadata: Metadata,
    /// The revision of the last finished compaction.
    finished: i64,
    /// The amount added to the revision after the last row.
    bump: i64,
}

impl<'a> Reader<'a> {
    /// Reads everything but the rows.
    ///
    /// # Errors
    /// [`Fault::Image`] when the bytes are not an image of etcd 3.5 or later.
    pub fn open(source: &'a dyn ReadAt) -> Result<Reader<'a>, Fault> {
        Reader::open_with(source, |term| {
            term.ok_or_else(|| {
                malformed("it has no term, so it was written by an etcd older than 3.5: upgrade it to 3.5 first")
            })
        })
    }

    /// [`Reader::open`] for a backup, which may also come from etcd 3.4. A restored cluster starts at a new position,
    /// so the image need not have a term.
    ///
    /// # Errors
    /// [`Fault::Image`] when the bytes are not an image of etcd.
    pub fn open_backup(source: &'a dyn ReadAt) -> Result<Reader<'a>, Fault> {
        Reader::open_with(source, |term| Ok(term.unwrap_or_default()))
    }

    fn open_with(source: &'a dyn ReadAt, term: fn(Option<Term>) -> Result<Term, Fault>) -> Result<Reader<'a>, Fault> {
        let image = Image::open(source).map_err(fault)?;
        let meta = bucket(&image, name::META)?;
        let term = term(number(&meta, name::TERM)?.map(Term))?;
        let finished = compaction(&meta, name::FINISHED_COMPACT)?;
        let compacted = compaction(&meta, name::SCHEDULED_COMPACT)?.max(finished);
        let metadata = Metadata {
            applied: Index(number(&meta, name::CONSISTENT_INDEX)?.unwrap_or(0)),
            term,
            revision: compacted.max(FIRST_REVISION),
            compacted,
            leases: leases(&image)?,
            roster: Arc::new(roster(&image, &meta)?),
            alarms: Arc::new(alarms(&image)?),
            auth: Arc::new(auth(&image)?),
        };
        Ok(Reader { image, metadata, finished, bump: 0 })
    }

    /// Raises the image's revision by `bump` and compacts to the new revision, like `etcdutl snapshot restore
    /// --bump-revision`. This adds one row without a key.
    pub(crate) fn raised_by(self, bump: i64) -> Reader<'a> {
        Reader { bump, ..self }
    }

    /// The metadata before the rows are read: leases have no keys yet, and the revision may still increase.
    pub fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    /// Bytes of the image.
    pub fn size_bytes(&self) -> u64 {
        self.image.size_bytes()
    }

    /// Passes every row to `each`, in revision order. Returns the complete metadata.
    ///
    /// One row may have no key: `etcdutl snapshot restore --bump-revision` adds it to raise the revision.
    pub fn rows(self, mut each: impl FnMut(Record) -> Result<(), Fault>) -> Result<Metadata, Fault> {
        self.visit_rows(&mut each)
    }

    fn visit_rows(self, each: &mut dyn FnMut(Record) -> Result<(), Fault>) -> Result<Metadata, Fault> {
        let mut metadata = self.metadata.clone();
        let mut key_leases: BTreeMap<Bytes, LeaseId> = BTreeMap::new();
        let unfinished = (self.finished < metadata.compacted).then(|| self.newest_compacted()).transpose()?;
        self.each_row(|row, lease| {
            metadata.revision = metadata.revision.max(row.revision.main);
            match lease {
                NO_LEASE => key_leases.remove(&row.key),
                lease => key_leases.insert(Bytes::copy_from_slice(&row.key), lease),
            };
            if row.revision.main <= metadata.compacted
                && let Some(newest) = &unfinished
            {
                let kept = newest.get(&row.key) == Some(&row.revision)
                    && (!row.tombstone || row.revision.main == metadata.compacted);
                if !kept {
                    return Ok(true);
                }
            }
            each(row).map(|()| true)
        })?;
        if self.bump > 0 {
            // A store without changes has no row with its revision, so etcd counts from 0.
            let from = if metadata.revision == FIRST_REVISION { 0 } else { metadata.revision };
            let raised = from.checked_add(self.bump);
            let main = raised.ok_or_else(|| malformed(format!("its revision cannot be increased by {}", self.bump)))?;
            each(Record {
                revision: Revision { main, sub: 0 },
                tombstone: false,
                key: Bytes::new(),
                kv: Bytes::new(),
            })?;
            (metadata.revision, metadata.compacted) = (main, main);
        }
        for (key, lease) in key_leases {
            // Keys with an unknown lease stay unattached, as in etcd.
            metadata.leases.attach(lease, &key);
        }
        Ok(metadata)
    }

    /// The newest row of every key at or below the compacted revision.
    fn newest_compacted(&self) -> Result<BTreeMap<Bytes, Revision>, Fault> {
        let mut newest = BTreeMap::new();
        self.each_row(|row, _| {
            if row.revision.main > self.metadata.compacted {
                return Ok(false);
            }
            newest.insert(Bytes::copy_from_slice(&row.key), row.revision);
            Ok(true)
        })?;
        Ok(newest)
    }

    /// Passes each row and its lease to `each`, until it returns false.
    fn each_row(&self, mut each: impl FnMut(Record, LeaseId) -> Result<bool, Fault>) -> Result<(), Fault> {
        let mut last = Revision::default();
        for pair in bucket(&self.image, name::KEY)?.entries() {
            let (key, value) = pair.map_err(fault)?;
            let (row, lease) = row(&key, value)?;
            // Also keeps a put and a delete from sharing a revision.
            if row.revision <= last {
                return Err(malformed(format!("two changes at revision {}.{}", last.main, last.sub)));
            }
            last = row.revision;
            if !each(row, lease)? {
                break;
            }
        }
        Ok(())
    }
}

/// The rows of an image as they are stored, in revision order. They include those that an unfinished compaction would
/// drop.
pub fn stored_rows(source: &dyn ReadAt) -> Result<impl Iterator<Item = Result<Record, Fault>>, Fault> {
    let image = &Image::open(source).map_err(fault)?;
    let rows = bucket(image, name::KEY)?.entries();
    Ok(rows.map(|pair| {
        let (key, value) = pair.map_err(fault)?;
        Ok(row(&key, value)?.0)
    }))
}

/// Decodes a row and its lease id.
fn row(key: &[u8], value: Bytes) -> Result<(Record, LeaseId), Fault> {
    let bad = |what: &str| malformed(format!("row {key:02x?} of the key bucket {what}"));
    let (revision, rest) = revision(key).ok_or_else(|| bad("is not a revision"))?;
    let tombstone = match rest {
        [] => false,
        [TOMBSTONE_MARK] => true,
        _ => return Err(bad("has an unknown suffix")),
    };
    let fields = KeyValueRef::decode(&value).map_err(|_| bad("does not hold a KeyValue"))?;
    let name = value.slice_ref(fields.key);
    if tombstone {
        return Ok((Record { revision, tombstone, key: name, kv: value }, NO_LEASE));
    }
    if !name.is_empty() {
        let created = fields.create_revision;
        if fields.mod_revision != revision.main || fields.version < 1 || !(1..=revision.main).contains(&created) {
            return Err(bad("holds a KeyValue of another revision"));
        }
    }
    let lease = fields.lease;
    Ok((Record { revision, tombstone, key: name, kv: value }, lease))
}

/// Decodes the revision at the start of `bytes`. Also returns the remaining bytes.
fn revision(bytes: &[u8]) -> Option<(Revision, &[u8])> {
    let (revision, rest) = bytes.split_at_checked(ROW_KEY_LENGTH)?;
    let main = i64::from_be_bytes(revision[..8].try_into().ok()?);
    let sub = u64::from_be_bytes(revision[9..].try_into().ok()?);
    let sub = u32::try_from(sub).ok()?;
    (main >= 0 && revision[8] == b'_').then_some((Revision { main, sub }, rest))
}

fn auth(image: &Image<'_>) -> Result<Auth, Fault> {
    let mut auth = Auth::default();
    if let Some(status) = image.bucket(name::AUTH).map_err(fault)? {
        let enabled = status.get(name::AUTH_ENABLED).map_err(fault)?.map(|value| value.as_ref() == [1]);
        auth.edit(Edit::Status { enabled, revision: number(&status, name::AUTH_REVISION)?.unwrap_or(0) });
    }
    let users = pairs(image, name::AUTH_USERS)?.map(|pair| pair.and_then(|(key, value)| user(&key, &value)));
    let roles = pairs(image, name::AUTH_ROLES)?.map(|pair| pair.and_then(|(key, value)| role(&key, &value)));
    for edit in users.chain(roles) {
        auth.edit(edit?);
        if auth.size_bytes() > BYTES_MAX {
            return Err(malformed(format!("its users and roles exceed {} MiB", BYTES_MAX >> 20)));
        }
    }
    Ok(auth)
}

fn user(key: &[u8], value: &[u8]) -> Result<Edit, Fault> {
    let user = authpb::User::decode(value).map_err(|error| malformed(format!("a user: {error}")))?;
    check_name("user", key, &user.name)?;
    if !user.roles.is_sorted() {
        return Err(malformed(format!("the roles of user \"{}\" are not sorted", key.escape_ascii())));
    }
    Ok(Edit::User(user))
}

fn role(key: &[u8], value: &[u8]) -> Result<Edit, Fault> {
    let role = authpb::Role::decode(value).map_err(|error| malformed(format!("a role: {error}")))?;
    check_name("role", key, &role.name)?;
    Ok(Edit::Role(role))
}

fn check_name(kind: &str, key: &[u8], name: &[u8]) -> Result<(), Fault> {
    let problem = if key != name || !(1..=NAME_BYTES_MAX).contains(&name.len()) {
        "has an invalid name"
    } else if str::from_utf8(name).is_err() {
        "has a name that is not UTF-8: delete it in etcd first"
    } else {
        return Ok(());
    };
    Err(malformed(format!("{kind} \"{}\" {problem}", key.escape_ascii())))
}

fn leases(image: &Image<'_>) -> Result<Leases, Fault> {
    let mut leases = Leases::default();
    for pair in pairs(image, name::LEASE)? {
        let (key, value) = pair?;
        let lease = leasepb::Lease::decode(value).map_err(|error| malformed(format!("a lease: {error}")))?;
        if key.as_ref() != lease.id.to_be_bytes() {
            return Err(malformed(format!("lease {:x} under key {key:02x?}", lease.id)));
        }
        leases.restore(lease.id, lease.ttl, lease.remaining_ttl);
    }
    Ok(leases)
}

fn alarms(image: &Image<'_>) -> Result<Alarms, Fault> {
    let mut alarms = Alarms::default();
    for pair in pairs(image, name::ALARM)? {
        let (key, _) = pair?;
        let alarm = etcdserverpb::AlarmMember::decode(key).map_err(|error| malformed(format!("an alarm: {error}")))?;
        alarms.activate(MemberId(alarm.member_id), AlarmKind(alarm.alarm));
    }
    Ok(alarms)
}

fn roster(image: &Image<'_>, meta: &Bucket<'_>) -> Result<Roster, Fault> {
    let mut members = Vec::new();
    for pair in pairs(image, name::MEMBERS)? {
        let (key, value) = pair?;
        let member = member_from_json(&value).map_err(malformed)?;
        if hexadecimal(&key)? != member.id {
            return Err(malformed(format!("member {:x} under key {key:?}", member.id)));
        }
        members.push(member);
    }
    let removed = pairs(image, name::MEMBERS_REMOVED)?.map(|pair| hexadecimal(&pair?.0));
    let removed: Vec<MemberId> = removed.collect::<Result<_, Fault>>()?;
    let cluster = image.bucket(name::CLUSTER).map_err(fault)?;
    let get = |key| cluster.as_ref().map_or(Ok(None), |bucket| bucket.get(key)).map_err(fault);
    let version = get(name::CLUSTER_VERSION)?.map(|value| text(&value)).transpose()?;
    let downgrade = get(name::DOWNGRADE)?.map(|value| downgrade_from_json(&value).map_err(malformed)).transpose()?;
    let conf_state = meta.get(name::CONF_STATE).map_err(fault)?;
    let conf_state = conf_state.map(|value| conf_state_from_json(&value).map_err(malformed)).transpose()?;
    Ok(Roster::restore(members, removed, version, downgrade, conf_state.unwrap_or_default()))
}

pub(super) fn bucket<'a>(image: &Image<'a>, bucket: &[u8]) -> Result<Bucket<'a>, Fault> {
    let found = image.bucket(bucket).map_err(fault)?;
    found.ok_or_else(|| malformed(format!("it has no bucket {}", String::from_utf8_lossy(bucket))))
}

/// All pairs of a bucket; none if there is no such bucket.
fn pairs<'a>(
    image: &Image<'a>,
    bucket: &[u8],
) -> Result<impl Iterator<Item = Result<(Bytes, Bytes), Fault>> + use<'a>, Fault> {
    let found = image.bucket(bucket).map_err(fault)?;
    Ok(found.map(|bucket| bucket.entries()).into_iter().flatten().map(|pair| pair.map_err(fault)))
}

pub(super) fn number(meta: &Bucket<'_>, key: &[u8]) -> Result<Option<u64>, Fault> {
    let Some(value) = meta.get(key).map_err(fault)? else { return Ok(None) };
    let bytes = value.as_ref().try_into();
    let bytes = bytes.map_err(|_| malformed(format!("{} is not a number", String::from_utf8_lossy(key))))?;
    Ok(Some(u64::from_be_bytes(bytes)))
}

/// Reads a compacted revision from the meta bucket.
pub(super) fn compaction(meta: &Bucket<'_>, key: &[u8]) -> Result<i64, Fault> {
    let Some(value) = meta.get(key).map_err(fault)? else { return Ok(NEVER_COMPACTED) };
    match revision(&value) {
        Some((revision, [])) => Ok(revision.main),
        _ => Err(malformed(format!("{} is not a revision", String::from_utf8_lossy(key)))),
    }
}

fn text(bytes: &[u8]) -> Result<String, Fault> {
    String::from_utf8(bytes.to_vec()).map_err(malformed)
}

fn hexadecimal(bytes: &[u8]) -> Result<MemberId, Fault> {
    u64::from_str_radix(&text(bytes)?, 16)
        .map(MemberId)
        .map_err(|_| malformed(format!("{bytes:?} is not the id of a member")))
}

fn malformed(what: impl ToString) -> Fault {
    Fault::Image(what.to_string())
}

pub(super) fn fault(error: bolt::Error) -> Fault {
    match error {
        bolt::Error::Io(source) if disk::is_unreadable(&source) => malformed(source),
        bolt::Error::Io(source) => Fault::disk("snapshot image", source),
        other => Fault::Image(other.to_string()),
    }
}
