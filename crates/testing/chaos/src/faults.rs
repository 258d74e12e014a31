//! The table of fault kinds. The submodules implement them, grouped by target.

mod disk;
mod fault;
mod members;
mod network;
mod operator;
mod process;

pub use fault::{Fault, FollowUps};

use crate::setup::Setup;

/// One kind of fault.
pub struct Kind {
    /// The name in the summary and on the command line.
    pub name: &'static str,
    /// Whether it changes the membership. `--same-members` disables such kinds.
    pub changes_members: bool,
    /// Whether the fault may last up to a minute.
    pub may_be_long: bool,
    /// Chooses the targets and starts the fault.
    pub begin: fn(&mut Setup, &mut Fault) -> FollowUps,
}

const fn kind(name: &'static str, begin: fn(&mut Setup, &mut Fault) -> FollowUps) -> Kind {
    Kind { name, changes_members: false, may_be_long: false, begin }
}

const fn long(name: &'static str, begin: fn(&mut Setup, &mut Fault) -> FollowUps) -> Kind {
    Kind { name, changes_members: false, may_be_long: true, begin }
}

const fn membership(name: &'static str, begin: fn(&mut Setup, &mut Fault) -> FollowUps) -> Kind {
    Kind { name, changes_members: true, may_be_long: false, begin }
}

/// All kinds.
pub const KINDS: [Kind; 35] = [
    long("one killed", process::kill_one),
    long("leader killed", process::kill_leader),
    kind("majority killed", process::kill_majority),
    kind("all killed", process::kill_all),
    kind("crash loop", process::crash_loop),
    long("one stopped (SIGSTOP)", process::stop_one),
    long("leader stopped (SIGSTOP)", process::stop_leader),
    kind("all but one stopped (SIGSTOP)", process::stop_all_but_one),
    long("one isolated", network::isolate_one),
    long("leader isolated", network::isolate_leader),
    long("majority and minority split", network::split),
    kind("all isolated", network::isolate_all),
    kind("ring: each reaches only its neighbours", network::ring),
    long("leader cannot send", network::leader_cannot_send),
    long("leader cannot receive", network::leader_cannot_receive),
    kind("one link, one way", network::one_way),
    kind("one link flaps", network::flapping),
    kind("delay and jitter", network::slow),
    kind("loss", network::loss),
    kind("packets duplicated and reordered", network::duplicated),
    kind("connections reset within a message", network::resets),
    kind("clients cut off from one", network::clients_cut),
    kind("clients cannot receive", network::clients_cannot_receive),
    long("one disk full", disk::full_one),
    kind("leader's disk full", disk::full_leader),
    kind("all disks full", disk::full_all),
    kind("power of one lost", disk::power_loss_one),
    kind("power of all lost", disk::power_loss_all),
    kind("wall clock jumps forward", disk::clock_forward),
    kind("wall clock jumps back", disk::clock_back),
    kind("leadership moved", operator::move_leader),
    membership("one replaced by a new member", members::replace),
    membership("one member added temporarily", members::grow),
    membership("peer URL updated", members::move_port),
    membership("two members updated at once", members::two_at_once),
];
