//! The keys that permissions cover, as merged ranges.
//!
//! Each role has its own ranges, so a change of a role costs the same however many users have it. A range is permitted
//! if the ranges of all roles of a user cover it together, without a gap.

use bytes::Bytes;
use proto::authpb::Permission;
use proto::authpb::permission::Type;

/// The `range_end` of a range without an end.
pub(super) const OPEN_END: &[u8] = b"\0";

/// What is done with a key.
#[derive(Clone, Copy, Debug)]
pub(super) enum Access {
    Read,
    Write,
}

/// A position in the order of keys.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Bound {
    Key(Bytes),
    /// After all keys.
    Infinite,
}

impl Bound {
    pub(super) fn is_above(&self, key: &[u8]) -> bool {
        match self {
            Bound::Key(bound) => &bound[..] > key,
            Bound::Infinite => true,
        }
    }
}

/// The keys from `start` up to `end`, exclusive.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Span {
    pub(super) start: Bound,
    pub(super) end: Bound,
}

impl Span {
    /// The keys of a permission, if it grants this access. A permission of an unknown type grants nothing.
    pub(super) fn of(permission: &Permission, access: Access) -> Option<Span> {
        let Permission { perm_type, key, range_end } = permission;
        match (Type::try_from(*perm_type).ok()?, access) {
            (Type::Read, Access::Write) | (Type::Write, Access::Read) => return None,
            _ => {}
        }
        // Old versions of etcd stored permissions without a key. They cover nothing.
        let start = if key.is_empty() { Bound::Infinite } else { Bound::Key(key.clone()) };
        let end = match &range_end[..] {
            [] => Bound::Key([&key[..], &[0]].concat().into()),
            OPEN_END => Bound::Infinite,
            _ => Bound::Key(range_end.clone()),
        };
        Some(Span { start, end })
    }
}

/// Sorted spans that neither overlap nor touch.
#[derive(Debug)]
pub(super) struct Coverage(Vec<Span>);

impl Coverage {
    pub(super) fn new(permissions: &[Permission], access: Access) -> Coverage {
        let mut spans: Vec<Span> = permissions.iter().filter_map(|permission| Span::of(permission, access)).collect();
        spans.retain(|span| span.start < span.end);
        spans.sort();
        spans.dedup_by(|next, kept| {
            let touches = next.start <= kept.end;
            if touches && next.end > kept.end {
                kept.end = next.end.clone();
            }
            touches
        });
        Coverage(spans)
    }

    /// The end of the span that contains `key`.
    pub(super) fn reach(&self, key: &[u8]) -> Option<&Bound> {
        let at = self.0.partition_point(|span| !span.start.is_above(key)).checked_sub(1)?;
        Some(&self.0[at].end).filter(|end| end.is_above(key))
    }
}

/// Whether the roles together cover `key` and all keys from there up to `range_end`, which is as on the wire.
pub(super) fn covers<'a>(roles: impl Iterator<Item = &'a Coverage> + Clone, key: &'a [u8], range_end: &[u8]) -> bool {
    let mut uncovered = key;
    // Each round but the last passes at least one span.
    loop {
        let before = uncovered;
        for role in roles.clone() {
            match role.reach(uncovered) {
                Some(Bound::Key(end)) if range_end == OPEN_END || &end[..] < range_end => uncovered = end,
                Some(_) => return true,
                None => {}
            }
        }
        if uncovered == before {
            return false;
        }
    }
}
