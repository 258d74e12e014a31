//! The state of a slot in a cluster that repairs its members.

use crate::damage::File;
use crate::time::Micros;
use member::ids::{Index, MemberId, Term};
use member::rejoin::Request;

/// What has happened to the files of a slot.
#[derive(Debug, Default)]
pub(super) struct Volume {
    pub is_affected: bool,
    /// The directories with damage that has not been repaired.
    pub damaged: Vec<&'static str>,
    /// An earlier copy of all files, and their member.
    pub copy: Option<(MemberId, Vec<File>)>,
    /// Set from a rollback until the member has recorded it.
    pub witness: Option<Witness>,
}

/// The leader that holds the acknowledgements of a member that was rolled back. No other member can reveal the loss, so
/// the member is partitioned from them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Witness {
    pub id: MemberId,
    pub term: Term,
    /// The leader's last index at the rollback.
    pub last: Index,
}

/// A request, with the slot and incarnation that wait for its response.
#[derive(Clone, Debug)]
pub(super) struct Call {
    pub from: (usize, u32),
    pub request: Request,
}

/// The state of a process that answers requests.
#[derive(Debug, Default)]
pub(super) struct Responder {
    /// The call in progress, the id of the read or change that it waits for, and its deadline.
    pub call: Option<(Call, u64, Micros)>,
    /// No replacement begins before this time.
    pub next_removal: Micros,
}
