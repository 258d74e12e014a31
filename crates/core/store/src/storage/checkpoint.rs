//! Encodes and replays the items other than key changes: leases, roster, alarms, users, roles and the hash chain.
//!
//! A segment starts with a checkpoint of all of them, so replay needs older segments only for their keys. After that, a
//! lease, user or role is written when it changes. The roster and the alarms are small and rarely change, so they are
//! written in full.

use bytes::{Buf, BufMut, BytesMut};

use crate::alarm::{AlarmKind, Alarms};
use crate::auth::Edit;
use crate::chain::{self, Chain};
use crate::ids::{LeaseId, MemberId};
use crate::lease::Leases;
use crate::revlog::item::{Item, ItemKind, encode_item, put_varint, take_varint};
use crate::revlog::roster_item::{put_roster, take_roster};
use crate::state::State;
use std::sync::Arc;

/// Writes all state except the keys. `base` is the first valid segment of the log.
pub(crate) fn encode_state(out: &mut BytesMut, state: &State, base: u64) {
    encode_item(out, ItemKind::Base, |out| put_varint(out, base));
    encode_item(out, ItemKind::Chain, |out| put_chain(out, &state.chain));
    for (id, lease) in state.leases.iter() {
        encode_item(out, ItemKind::Lease, |out| {
            put_lease(out, id, lease.ttl_seconds(), lease.remaining_seconds());
        });
    }
    encode_item(out, ItemKind::Roster, |out| put_roster(out, &state.roster, &state.lineage));
    encode_item(out, ItemKind::Alarms, |out| put_alarms(out, &state.alarms));
    for edit in state.auth.edits() {
        encode_item(out, ItemKind::Auth, |out| edit.encode(out));
    }
}

/// The body of [`ItemKind::Lease`].
pub(crate) fn put_lease(out: &mut BytesMut, id: LeaseId, ttl_seconds: i64, remaining_seconds: i64) {
    out.put_i64_le(id);
    put_varint(out, ttl_seconds as u64);
    put_varint(out, remaining_seconds as u64);
}

/// The body of [`ItemKind::Chain`]: version, base, offset.
pub(crate) fn put_chain(out: &mut BytesMut, chain: &Chain) {
    out.put_u8(chain::VERSION);
    out.put_u64_le(chain.base);
    out.put_u64_le(chain.offset);
}

/// Decodes base and offset. `None` for another chain version.
pub(super) fn take_chain(mut body: &[u8]) -> Option<(u64, u64)> {
    let is_valid = body.len() == 17 && body.get_u8() == chain::VERSION;
    is_valid.then(|| (body.get_u64_le(), body.get_u64_le()))
}

/// The body of [`ItemKind::LeaseRevoked`].
pub(crate) fn put_lease_revoked(out: &mut BytesMut, id: LeaseId) {
    out.put_i64_le(id);
}

/// The body of [`ItemKind::Alarms`].
pub(crate) fn put_alarms(out: &mut BytesMut, alarms: &Alarms) {
    for alarm in alarms.iter() {
        put_varint(out, alarm.member.0);
        put_varint(out, alarm.kind.0 as u64);
    }
}

/// Applies an item other than a key change to `state`. The error describes a malformed item.
pub(crate) fn replay_item(state: &mut State, item: &Item<'_>) -> Result<(), String> {
    let replayed = match item.kind {
        ItemKind::Lease => replay_lease(&mut state.leases, item.body),
        ItemKind::LeaseRevoked => replay_lease_revoked(&mut state.leases, item.body),
        ItemKind::Alarms => take_alarms(item.body).map(|alarms| state.alarms = Arc::new(alarms)),
        ItemKind::Auth => Edit::decode(item.body).map(|edit| Arc::make_mut(&mut state.auth).edit(edit)),
        ItemKind::Roster => {
            let (roster, lineage) = take_roster(item.body)?;
            (state.roster, state.lineage) = (Arc::new(roster), lineage);
            Some(())
        }
        ItemKind::Base | ItemKind::Origin | ItemKind::Put | ItemKind::Delete | ItemKind::Dropped | ItemKind::Chain => {
            Some(())
        }
    };
    replayed.ok_or_else(|| format!("an item of kind {:?} cannot be read", item.kind))
}

fn replay_lease(leases: &mut Leases, mut body: &[u8]) -> Option<()> {
    let id = take_id(&mut body)?;
    let ttl_seconds = take_varint(&mut body)? as i64;
    let remaining_seconds = take_varint(&mut body)? as i64;
    // A checkpoint of an existing lease keeps its keys.
    if leases.checkpoint(id, remaining_seconds).is_none() {
        leases.restore(id, ttl_seconds, remaining_seconds);
    }
    body.is_empty().then_some(())
}

fn replay_lease_revoked(leases: &mut Leases, mut body: &[u8]) -> Option<()> {
    let id = take_id(&mut body)?;
    leases.revoke(id).ok()?;
    body.is_empty().then_some(())
}

fn take_id(body: &mut &[u8]) -> Option<LeaseId> {
    let (id, rest) = body.split_first_chunk()?;
    *body = rest;
    Some(i64::from_le_bytes(*id))
}

fn take_alarms(mut body: &[u8]) -> Option<Alarms> {
    let mut alarms = Alarms::default();
    while !body.is_empty() {
        let member = take_varint(&mut body)?;
        let kind = AlarmKind(take_varint(&mut body)? as i32);
        alarms.activate(MemberId(member), kind);
    }
    Some(alarms)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::roster::{Downgrade, Member, Roster};
    use proto::raftpb::ConfState;

    #[test]
    fn a_checkpoint_round_trips() {
        let mut state = State::new();
        state.leases.restore(7, 60, 0);
        state.leases.restore(-9, 9_000_000_000, 31);
        let member = |id: u64| Member {
            id: MemberId(id),
            peer_urls: vec![format!("http://m{id}:2380"), "http://\u{e9}:1".into()],
            is_learner: id == 2,
            name: format!("m{id}"),
            client_urls: Vec::new(),
        };
        let downgrade = Downgrade { target_version: "3.6.0".into(), enabled: true };
        let conf_state = ConfState { voters: vec![1], learners: vec![2], ..ConfState::default() };
        let version = Some("3.7.0".to_owned());
        let roster =
            Roster::restore([member(1), member(2)], [MemberId(u64::MAX)], version, Some(downgrade), conf_state);
        state.roster = Arc::new(roster);
        Arc::make_mut(&mut state.alarms).activate(MemberId(1), AlarmKind::NO_SPACE);
        Arc::make_mut(&mut state.alarms).activate(MemberId::NONE, AlarmKind(9));

        let mut out = BytesMut::new();
        encode_state(&mut out, &state, 5);
        let mut decoded = State::new();
        let mut rest = &out[..];
        while let Some(item) = Item::decode_unchecked(rest) {
            replay_item(&mut decoded, &item).expect("an item that can be read");
            rest = &rest[item.size..];
        }
        assert!(rest.is_empty());
        assert_eq!(decoded.roster, state.roster);
        assert_eq!(decoded.alarms, state.alarms);
        let leases = |state: &State| -> Vec<(i64, i64, i64)> {
            state.leases.iter().map(|(id, lease)| (id, lease.ttl_seconds(), lease.remaining_seconds())).collect()
        };
        assert_eq!(leases(&decoded), leases(&state));
        assert_eq!(leases(&decoded).len(), 2);
    }
}
