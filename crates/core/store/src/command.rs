//! Decodes the `InternalRaftRequest` of an entry, field by field.
//!
//! The message has a field for every kind of request, and exactly one is set. Only that one is decoded, and it shares
//! the entry's bytes. An unknown request is an error and is never skipped, because a member that skipped it would
//! diverge.

use bytes::Bytes;
use prost::Message;
use prost::encoding::{WireType, decode_key, decode_varint, skip_field, uint32};
use proto::etcdserverpb as pb;
use proto::membershippb as mb;

use crate::auth::{self, CallerRef, Operation};
use crate::ids::{LeaseId, MemberId, RequestId};
use crate::legacy::{self, LegacyChange};
use crate::nested;

/// A decoded request from the log.
#[derive(Debug)]
pub(crate) enum Command {
    Range(pb::RangeRequest),
    Put(pb::PutRequest),
    DeleteRange(pb::DeleteRangeRequest),
    Txn(pb::TxnRequest),
    Compaction(pb::CompactionRequest),
    LeaseGrant {
        request: pb::LeaseGrantRequest,
        /// Whether the proposer has already raised the TTL to its minimum.
        has_final_ttl: bool,
    },
    LeaseRevoke(pb::LeaseRevokeRequest),
    LeaseCheckpoint(pb::LeaseCheckpointRequest),
    Alarm(pb::AlarmRequest),
    ClusterVersion(mb::ClusterVersionSetRequest),
    Attributes {
        request: mb::ClusterMemberAttrSetRequest,
        /// Whether the lineage of that member is native.
        is_native: bool,
    },
    Downgrade(mb::DowngradeInfoSetRequest),
    Legacy(LegacyChange),
    Auth(Box<auth::Request>),
    /// A request without effect: etcd's own test of unknown requests.
    Nothing,
}

impl Command {
    /// Fails with the reason if this version can only refuse the command, but not execute it.
    pub(crate) fn check_supported(&self) -> Result<(), String> {
        if let Command::Auth(request) = self
            && let auth::Request::Unsupported(reason) = &**request
        {
            return Err(reason.clone());
        }
        Ok(())
    }

    /// What the caller needs permission for when the command is applied. The member that proposes it may require more.
    pub(crate) fn operation(&self) -> Operation<'_> {
        match self {
            Command::Range(request) => Operation::Read { key: &request.key, range_end: &request.range_end },
            Command::Put(request) => Operation::Put(request),
            Command::DeleteRange(request) => Operation::DeleteRange(request),
            Command::Txn(request) => Operation::Txn(request),
            Command::LeaseRevoke(request) => Operation::WriteLease(request.id),
            Command::Auth(request) => request.operation(),
            Command::Compaction(_)
            | Command::LeaseGrant { .. }
            | Command::LeaseCheckpoint(_)
            | Command::Alarm(_)
            | Command::ClusterVersion(_)
            | Command::Attributes { .. }
            | Command::Downgrade(_)
            | Command::Legacy(_)
            | Command::Nothing => Operation::Open,
        }
    }
}

/// Field numbers that are handled separately from the requests.
const LEGACY_ID: u32 = 1;
const LEGACY_V2: u32 = 2;
const HEADER: u32 = 100;
const DOWNGRADE_VERSION_TEST: u32 = 9900;
/// Quorate's own field, which etcd and older builds skip: see [`with_flag`].
const FLAG: u32 = 20_001;
/// The field numbers of a grant, a revocation and a checkpoint.
const LEASE_CHANGES: [u32; 3] = [8, 9, 11];

/// Decodes a non-empty normal entry into its request id, caller and command. The error describes the problem.
pub(crate) fn decode(data: &Bytes) -> Result<(RequestId, CallerRef<'_>, Command), String> {
    let mut rest = &data[..];
    let (mut id, mut legacy_id) = (0, 0);
    let mut caller = CallerRef::default();
    let (mut request, mut has_flag) = (None, false);
    while !rest.is_empty() {
        let (field, wire_type) = decode_key(&mut rest).map_err(|_| malformed())?;
        match (field, wire_type) {
            (LEGACY_ID, WireType::Varint) => legacy_id = decode_varint(&mut rest).map_err(|_| malformed())?,
            (FLAG, WireType::Varint) => has_flag = decode_varint(&mut rest).map_err(|_| malformed())? != 0,
            (_, WireType::LengthDelimited) => {
                let length = decode_varint(&mut rest).map_err(|_| malformed())?;
                let length = usize::try_from(length).map_err(|_| malformed())?;
                let (body, tail) = rest.split_at_checked(length).ok_or_else(malformed)?;
                rest = tail;
                match field {
                    // In a bare v2 request this field is the method, and the whole entry is the request. In an embedded
                    // v2 request this field is the request.
                    LEGACY_V2 if body.first().is_some_and(u8::is_ascii_uppercase) => return decode_legacy(data),
                    LEGACY_V2 => return decode_legacy(body),
                    HEADER => (id, caller) = header(body).ok_or_else(malformed)?,
                    _ if request.is_some() => return Err("two requests at once".into()),
                    _ => request = Some((field, data.slice_ref(body))),
                }
            }
            _ => skip_field(wire_type, field, &mut rest, Default::default()).map_err(|_| malformed())?,
        }
    }
    let Some((field, body)) = request else { return Err("no request".into()) };
    let id = if id == 0 { legacy_id } else { id };
    let mut command = command(field, body)?;
    if let Command::LeaseGrant { has_final_ttl: flag, .. } | Command::Attributes { is_native: flag, .. } = &mut command
    {
        *flag = has_flag;
    }
    Ok((id, caller, command))
}

/// Adds Quorate's own flag to an encoded request.
///
/// A grant has it if its TTL is at least its proposer's minimum. No member raises it again, so the lease is the same
/// with any `--election-timeout`. A member's attributes have it if its lineage [is native](crate::Lineage::is_native).
pub fn with_flag(request: &[u8]) -> Bytes {
    let mut data = request.to_vec();
    uint32::encode(FLAG, &1, &mut data);
    data.into()
}

/// The member whose name and client URLs a normal entry publishes, if any.
pub(crate) fn published_by(data: &Bytes) -> Option<MemberId> {
    match decode(data).ok()?.2 {
        Command::Attributes { request, .. } => Some(MemberId(request.member_id)),
        Command::Legacy(LegacyChange::Attributes { id, .. }) => Some(id),
        _ => None,
    }
}

/// The leases that an entry changes, unless it is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangedLeases {
    /// It grants this lease.
    Granted(LeaseId),
    /// It revokes or checkpoints these leases.
    Altered(Vec<LeaseId>),
}

/// The leases that a normal entry changes, if any. Other requests are not decoded.
pub fn leases_changed_by(data: &Bytes) -> Option<ChangedLeases> {
    let mut rest = &data[..];
    while !rest.is_empty() {
        let (field, wire_type) = decode_key(&mut rest).ok()?;
        if LEASE_CHANGES.contains(&field) {
            return Some(match decode(data).ok()?.2 {
                Command::LeaseGrant { request, .. } => ChangedLeases::Granted(request.id),
                Command::LeaseRevoke(request) => ChangedLeases::Altered(vec![request.id]),
                Command::LeaseCheckpoint(all) => {
                    ChangedLeases::Altered(all.checkpoints.iter().map(|it| it.id).collect())
                }
                _ => return None,
            });
        }
        skip_field(wire_type, field, &mut rest, Default::default()).ok()?;
    }
    None
}

/// Whether applying a normal entry with this data may take away a permission or invalidate a password.
pub fn may_restrict_access(data: &Bytes) -> bool {
    use auth::Request as R;
    let Ok((_, _, Command::Auth(request))) = decode(data) else { return false };
    // A grant replaces an earlier permission for the same range.
    matches!(
        *request,
        R::Enable
            | R::UserDelete(_)
            | R::UserChangePassword(_)
            | R::UserRevokeRole(_)
            | R::RoleDelete(_)
            | R::RoleGrantPermission(_)
            | R::RoleRevokePermission(_)
    )
}

fn malformed() -> String {
    "a malformed InternalRaftRequest".into()
}

fn decode_legacy(data: &[u8]) -> Result<(RequestId, CallerRef<'_>, Command), String> {
    let (id, change) = legacy::decode(data).map_err(|error| error.to_string())?;
    Ok((id, CallerRef::default(), Command::Legacy(change)))
}

/// Decodes a `RequestHeader` without allocating.
fn header(mut header: &[u8]) -> Option<(RequestId, CallerRef<'_>)> {
    let (mut id, mut caller) = (0, CallerRef::default());
    while !header.is_empty() {
        let (field, wire_type) = decode_key(&mut header).ok()?;
        match (field, wire_type) {
            (1, WireType::Varint) => id = decode_varint(&mut header).ok()?,
            (2, WireType::LengthDelimited) => {
                let length = usize::try_from(decode_varint(&mut header).ok()?).ok()?;
                (caller.user, header) = header.split_at_checked(length)?;
            }
            (3, WireType::Varint) => caller.revision = decode_varint(&mut header).ok()?,
            _ => skip_field(wire_type, field, &mut header, Default::default()).ok()?,
        }
    }
    Some((id, caller))
}

fn command(field: u32, body: Bytes) -> Result<Command, String> {
    fn read<T: Message + Default>(name: &str, body: Bytes) -> Result<T, String> {
        T::decode(body).map_err(|error| format!("a malformed {name} ({error})"))
    }
    Ok(match field {
        3 => Command::Range(read("range", body)?),
        4 => Command::Put(read("put", body)?),
        5 => Command::DeleteRange(read("delete_range", body)?),
        6 => Command::Txn(nested::decode(body).map_err(|error| format!("a malformed txn ({error})"))?),
        7 => Command::Compaction(read("compaction", body)?),
        8 => Command::LeaseGrant { request: read("lease_grant", body)?, has_final_ttl: false },
        9 => Command::LeaseRevoke(read("lease_revoke", body)?),
        10 => Command::Alarm(read("alarm", body)?),
        11 => Command::LeaseCheckpoint(read("lease_checkpoint", body)?),
        1300 => Command::ClusterVersion(read("cluster_version_set", body)?),
        1301 => Command::Attributes { request: read("cluster_member_attr_set", body)?, is_native: false },
        1302 => Command::Downgrade(read("downgrade_info_set", body)?),
        DOWNGRADE_VERSION_TEST => Command::Nothing,
        _ => match auth::Request::decode(field, &body) {
            Some(request) => Command::Auth(Box::new(request)),
            None => return Err(format!("a request of an unknown kind (field {field})")),
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_header(request: pb::InternalRaftRequest) -> Bytes {
        let header = Some(pb::RequestHeader { id: 77, ..Default::default() });
        pb::InternalRaftRequest { header, ..request }.encode_to_vec().into()
    }

    #[test]
    fn a_request_shares_the_bytes_of_its_entry() {
        let value = Bytes::from(vec![7; 1000]);
        let put = pb::PutRequest { key: Bytes::from_static(b"k"), value, ..Default::default() };
        let data = with_header(pb::InternalRaftRequest { put: Some(put.clone()), ..Default::default() });
        let (id, _, command) = decode(&data).unwrap();
        let Command::Put(decoded) = command else { panic!("{command:?}") };
        assert_eq!((id, &decoded), (77, &put));
        assert!(data.as_ptr_range().contains(&decoded.value.as_ptr()));
    }

    #[test]
    fn the_legacy_id_is_used_without_a_header() {
        let request =
            pb::InternalRaftRequest { id: 5, compaction: Some(pb::CompactionRequest::default()), ..Default::default() };
        let data: Bytes = request.encode_to_vec().into();
        assert!(matches!(decode(&data), Ok((5, _, Command::Compaction(_)))));
    }

    #[test]
    fn an_entry_of_etcd_3_5_is_decoded() {
        // From the write-ahead log of an etcd 3.5.1 that was started without flags.
        let mut data =
            b"\x08\x84\x86\x91\x91\xc6\xc0\xa8\xf7\xbc\x01\x12\x03PUT\x1a\n/0/version\"\x053.5.0(\x002\x00".to_vec();
        data.extend_from_slice(b"8\x00H\x00P\x00X\x00`\x00h\x00p\x00x\x00\x80\x01\x00");
        let data = data.into();
        let (id, _, command) = decode(&data).unwrap();
        assert_eq!(id, 0xbcee_a204_6224_4304);
        assert!(matches!(command, Command::Legacy(LegacyChange::ClusterVersion(version)) if version == "3.5.0"));
    }

    /// etcd 3.5 logs this whenever a client sends it, so it must not stop any member.
    #[test]
    fn a_request_for_a_name_that_is_not_utf_8_is_decoded() {
        let get_user = Bytes::from_static(b"\xf2\x44\x03\x0a\x01\xff");
        assert!(matches!(decode(&get_user), Ok((_, _, Command::Auth(_)))));
    }

    #[test]
    fn unknown_requests_are_errors() {
        let header_only = with_header(Default::default());
        assert_eq!(decode(&header_only).unwrap_err(), "no request");
        let two = pb::InternalRaftRequest {
            put: Some(Default::default()),
            txn: Some(Default::default()),
            ..Default::default()
        };
        assert_eq!(decode(&with_header(two)).unwrap_err(), "two requests at once");
        let future = Bytes::from_static(b"\xa2\x7d\x00");
        assert!(decode(&future).unwrap_err().contains("unknown kind (field 2004)"));
        for garbage in [&b"\xff"[..], b"\x22\x7f\x00", b"\x22\x02\xff\xff"] {
            assert!(decode(&Bytes::copy_from_slice(garbage)).is_err(), "{garbage:?}");
        }
    }
}
