//! A second record of the term and the vote, in a file outside the log.
//!
//! One block of the log holds several synced writes. A member that loses it could otherwise forget a vote, and follow a
//! leader that it has helped to replace. The record is written after the log is synced, and before anything is
//! acknowledged. One that is ahead of the log therefore proves a loss. One that is behind proves nothing: a build
//! without the record may have run since.
//!
//! The file has four little-endian u64 and their CRC-32C: member id, cluster id, term and vote. It is overwritten in
//! place, within one sector.

use super::Identity;
use crate::dirs::VOTE;
use crate::ids::{MemberId, Term};
use crate::{Fault, files};
use disk::Disk;
use raft::HardState;

/// What the record shows about the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VoteRecord {
    /// Nothing. It is missing, damaged, older, or another member's.
    Unknown,
    /// The log has the last term and vote.
    Equal,
    /// The log has lost them.
    Ahead,
}

/// Compares the record with the hard state of the log, and moves that to the later of the two.
pub(crate) fn recover(disk: &dyn Disk, own: Identity, state: &mut HardState) -> Result<VoteRecord, Fault> {
    let Some([member_id, cluster_id, term, vote]) = files::read_record(disk, VOTE)? else {
        return Ok(VoteRecord::Unknown);
    };
    let identity = Identity { member_id: MemberId(member_id), cluster_id };
    let term = Term(term);
    let vote = MemberId(vote);

    Ok(if identity != own {
        VoteRecord::Unknown
    } else if (term, vote) == (state.term, state.vote) {
        VoteRecord::Equal
    } else if term > state.term || term == state.term && state.vote == MemberId::NONE {
        (state.term, state.vote) = (term, vote);
        VoteRecord::Ahead
    } else {
        VoteRecord::Unknown
    })
}

/// Replaces the record durably. A full disk must not prevent a vote, so the record is then removed.
pub(super) fn write(disk: &dyn Disk, identity: Identity, state: HardState) -> Result<(), Fault> {
    let fields = [identity.member_id.0, identity.cluster_id, state.term.0, state.vote.0];
    match files::write_record(disk, VOTE, &fields) {
        Err(fault) if fault.is_full() => files::remove(disk, VOTE),
        written => written,
    }
}
