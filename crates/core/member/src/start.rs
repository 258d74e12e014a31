//! Decides how a member starts (`docs/decisions/022-one-start-path.md`).
//!
//! The flags of a member describe its first start, and stay the same when its disk is lost, copied or restored. Its
//! files may be old, damaged or those of another member. Its peers may be down, or belong to another cluster. None of
//! the three can be trusted alone, and a wrong start can split a cluster or replace the last copy of a write.
//!
//! A start therefore has three steps:
//!
//! 1. [`LocalState::read`] reads the data directory.
//! 2. The peers are asked some [`Questions`], and their answers form a [`Survey`].
//! 3. The table in `cases.rs` chooses an action, such as a repair, or an [`Outcome`]: a [`Plan`], a [`Wait`] or a
//!    [`Refusal`].
//!
//! The [`Driver`] takes these steps through a [`Runtime`], and decides again after each action. A wait repeats the
//! survey.
//!
//! Invariants:
//!
//! - The table reads and changes nothing, and only the driver consults it. Production and the simulator therefore run
//!   the same start.
//! - A member that has data is never refused because of a peer alone.
//! - Files are set aside only after their id is removed, or if they hold a mere bootstrap.
//! - A member that has learned that its data is lost votes under its old id only in a cluster that has begun anew.

mod cases;
mod decision;
mod driver;
mod flags;
mod join;
mod local;
mod place;
mod plan;
mod questions;
mod running;
mod situation;
mod survey;
#[cfg(test)]
mod tests;
mod wait;

pub use cases::Guard;
pub use decision::{Mismatch, Outcome, Refusal, RejoinCall};
pub use driver::{Driver, GRACE_MAX, Runtime};
pub use flags::{Flags, InitialCluster, InitialRestore};
pub use local::{Damage, LocalState, Stage};
pub use plan::{Plan, Replacement};
pub use questions::Questions;
pub use running::{Elsewhere, Return, listed_elsewhere, may_return};
pub use survey::{Peer, Reply, Survey, Versions};
pub use wait::{Obstacle, Wait};
