//! The frames of the write-ahead log, byte by byte.
//!
//! | kind | body (little endian) |
//! |---|---|
//! | 1 identity | member id u64, cluster id u64 |
//! | 2 position | index u64, term u64: the next entry follows this position |
//! | 3 entry | index u64, term u64, entry kind u8, data |
//! | 4 hard state | term u64, vote u64, commit u64 |

use crate::Fault;
use crate::ids::{Index, MemberId, Term};
use bytes::{Buf, Bytes};
use disk::SegmentWriter;
use raft::{Entry, EntryKind, HardState};

pub(super) const IDENTITY: u8 = 1;
const POSITION: u8 = 2;
pub(super) const ENTRY: u8 = 3;
pub(super) const HARD_STATE: u8 = 4;
/// The part of an entry's body before its data.
pub(super) const ENTRY_HEAD_BYTES: usize = 17;

/// The member and cluster that a log belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The member that writes it.
    pub member_id: MemberId,
    /// The cluster it is a member of.
    pub cluster_id: u64,
}

/// A frame to write.
pub(super) enum Frame<'a> {
    Identity(Identity),
    Position { index: Index, term: Term },
    Entry(&'a Entry),
    HardState(HardState),
}

/// A decoded frame.
#[derive(Clone, Debug)]
pub enum Record {
    /// The owner of the log.
    Identity(Identity),
    /// The next entry follows this position. Later entries are removed.
    Position {
        /// Its index.
        index: Index,
        /// Its term.
        term: Term,
    },
    /// The next entry.
    Entry(Entry),
    /// The term, the vote and the commit index.
    HardState(HardState),
}

/// Appends all frames with one write.
pub(super) fn write(writer: &mut SegmentWriter, frames: &[Frame<'_>]) -> std::io::Result<()> {
    // Fixed-size parts first, so that the slices below can borrow them.
    let heads: Vec<[u8; 25]> = frames.iter().map(head).collect();
    let parts: Vec<(u8, [&[u8]; 2])> = frames
        .iter()
        .zip(&heads)
        .map(|(frame, head)| match frame {
            Frame::Identity(_) => (IDENTITY, [&head[..16], &[][..]]),
            Frame::Position { .. } => (POSITION, [&head[..16], &[][..]]),
            Frame::Entry(entry) => (ENTRY, [&head[..ENTRY_HEAD_BYTES], &entry.data[..]]),
            Frame::HardState(_) => (HARD_STATE, [&head[..24], &[][..]]),
        })
        .collect();
    let bodies: Vec<(u8, &[&[u8]])> = parts.iter().map(|(kind, body)| (*kind, &body[..])).collect();
    writer.append(&bodies)?;
    Ok(())
}

pub(super) fn head(frame: &Frame<'_>) -> [u8; 25] {
    let mut bytes = [0; 25];
    let mut put = |slot: usize, value: u64| bytes[slot * 8..slot * 8 + 8].copy_from_slice(&value.to_le_bytes());
    match frame {
        Frame::Identity(identity) => {
            put(0, identity.member_id.0);
            put(1, identity.cluster_id);
        }
        Frame::Position { index, term } => {
            put(0, index.0);
            put(1, term.0);
        }
        Frame::Entry(entry) => {
            put(0, entry.index.0);
            put(1, entry.term.0);
            bytes[16] = entry.kind as u8;
        }
        Frame::HardState(state) => {
            put(0, state.term.0);
            put(1, state.vote.0);
            put(2, state.commit.0);
        }
    }
    bytes
}

/// Decodes the body of a frame. The checksum was valid, so a body that does not parse was written by another program or
/// version.
pub(super) fn read(path: &str, kind: u8, mut body: Bytes) -> Result<Record, Fault> {
    let length = body.len();
    let wrong =
        || Fault::corrupt(path, format!("frame of kind {kind} with {length} bytes is not one this version writes"));
    let fixed = match kind {
        IDENTITY | POSITION => 16,
        ENTRY => ENTRY_HEAD_BYTES,
        HARD_STATE => 24,
        _ => return Err(wrong()),
    };
    if length < fixed || (kind != ENTRY && length != fixed) {
        return Err(wrong());
    }
    Ok(match kind {
        IDENTITY => {
            Record::Identity(Identity { member_id: MemberId(body.get_u64_le()), cluster_id: body.get_u64_le() })
        }
        POSITION => Record::Position { index: Index(body.get_u64_le()), term: Term(body.get_u64_le()) },
        ENTRY => {
            let (index, term) = (body.get_u64_le(), body.get_u64_le());
            let kind = match body.get_u8() {
                0 => EntryKind::Normal,
                1 => EntryKind::ConfChange,
                2 => EntryKind::ConfChangeV2,
                _ => return Err(wrong()),
            };
            Record::Entry(Entry { kind, term: Term(term), index: Index(index), data: body })
        }
        _ => Record::HardState(HardState {
            term: Term(body.get_u64_le()),
            vote: MemberId(body.get_u64_le()),
            commit: Index(body.get_u64_le()),
        }),
    })
}
