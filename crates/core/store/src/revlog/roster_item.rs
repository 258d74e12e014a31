//! The encoding of the roster and the lineage in the revision log.

use bytes::BytesMut;

use super::item::{put_bytes, put_varint, take_bytes, take_varint};
use crate::ids::MemberId;
use crate::lineage::Lineage;
use crate::roster::{self, Roster};

/// The field of raft's configuration that holds the lineage.
const LINEAGE: &str = "QuorateLineage";
/// The field that holds the notes about refused changes, if there are any.
const NOTES: &str = "QuorateNotes";

/// The body of [`ItemKind::Roster`](super::item::ItemKind::Roster): length-prefixed lists, with structures in etcd's
/// JSON. The lineage, the notes and the successors are in places where older versions ignore them.
pub(crate) fn put_roster(out: &mut BytesMut, roster: &Roster, lineage: &Lineage) {
    put_cluster(out, roster);
    let conf_state = roster::conf_state_to_json(roster.conf_state());
    let mut own = format!("{{\"{LINEAGE}\":\"{lineage}\",");
    if roster.notes != Default::default() {
        own += &format!("\"{NOTES}\":{},", serde_json::json!(roster.notes));
    }
    put_bytes(out, &[own.as_bytes(), &conf_state[1..]].concat());
    for successor in roster.successors() {
        put_bytes(out, &roster::member_to_json(successor));
    }
}

/// The part that is the same on all members. The hash chain hashes these bytes.
pub(crate) fn put_replicated(out: &mut BytesMut, roster: &Roster) {
    put_cluster(out, roster);
    put_bytes(out, &roster::conf_state_to_json(roster.conf_state()));
}

fn put_cluster(out: &mut BytesMut, roster: &Roster) {
    put_varint(out, roster.members().len() as u64);
    for member in roster.members() {
        put_bytes(out, &roster::member_to_json(member));
    }
    put_varint(out, roster.removed().count() as u64);
    for id in roster.removed() {
        put_varint(out, id.0);
    }
    put_bytes(out, roster.cluster_version().unwrap_or_default().as_bytes());
    put_bytes(out, &roster.downgrade().map(roster::downgrade_to_json).unwrap_or_default());
}

/// The lineage is that of an empty store if the item has none.
pub(crate) fn take_roster(mut body: &[u8]) -> Result<(Roster, Lineage), String> {
    let truncated = || "truncated roster".to_owned();
    let message = |malformed: roster::Malformed| malformed.to_string();
    let mut members = Vec::new();
    for _ in 0..take_varint(&mut body).ok_or_else(truncated)? {
        members.push(roster::member_from_json(take_bytes(&mut body).ok_or_else(truncated)?).map_err(message)?);
    }
    let mut removed = Vec::new();
    for _ in 0..take_varint(&mut body).ok_or_else(truncated)? {
        removed.push(MemberId(take_varint(&mut body).ok_or_else(truncated)?));
    }
    let version = take_bytes(&mut body).ok_or_else(truncated)?;
    let version = std::str::from_utf8(version).map_err(|error| error.to_string())?;
    let version = (!version.is_empty()).then(|| version.to_owned());
    let downgrade = take_bytes(&mut body).ok_or_else(truncated)?;
    let downgrade = match downgrade {
        [] => None,
        json => Some(roster::downgrade_from_json(json).map_err(message)?),
    };
    let conf_state = take_bytes(&mut body).ok_or_else(truncated)?;
    let fields: serde_json::Value = serde_json::from_slice(conf_state).unwrap_or_default();
    let lineage = fields[LINEAGE].as_str().and_then(|text| text.parse().ok()).unwrap_or_default();
    let conf_state = roster::conf_state_from_json(conf_state).map_err(message)?;
    let mut roster = Roster::restore(members, removed, version, downgrade, conf_state);
    roster.notes = serde_json::from_value(fields[NOTES].clone()).unwrap_or_default();
    while !body.is_empty() {
        let json = take_bytes(&mut body).ok_or_else(truncated)?;
        roster.successors.push(roster::member_from_json(json).map_err(message)?);
    }
    Ok((roster, lineage))
}
