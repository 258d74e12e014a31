//! Decides how a member starts (`docs/decisions/022-one-start-path.md`).
//!
//! The flags of a member describe its first start, and stay the same when its disk is lost, copied or restored. Its
//! files may be old, damaged or those of another member. Its peers may be down, or belong to another cluster. None of
//! the three can be trusted alone, and a wrong start can split a cluster or replace the last copy of a write.
//!
//! A start therefore has three steps:
//!
//! 1. [`LocalState::read`] reads the data directory.
//! 2. The runtime asks the peers the [`questions()`], and collects their answers in a [`Survey`].
//! 3. [`decide`] returns an [`Action`], a [`Wait`] or a [`Refusal`]. `cases.rs` has the table of all cases.
//!
//! The runtime carries the action out, and decides again until it has opened the data. A wait repeats the survey.
//!
//! Invariants:
//!
//! - [`decide`] reads and changes nothing. Production and the simulator therefore run the same decision.
//! - A member that has data is never refused because of a peer alone.
//! - Files are set aside only after their id is removed, or if they hold a mere bootstrap.
//! - A member that has learned that its data is lost never starts under its old id.

mod cases;
mod decision;
mod flags;
mod join;
mod local;
mod place;
mod plan;
mod questions;
mod running;
mod situation;
mod survey;
mod wait;

pub use cases::{Guard, decide, decide_without};
pub use decision::{Action, Decision, Mismatch, Refusal};
pub use flags::{Flags, InitialCluster, InitialRestore};
pub use local::{Damage, LocalState, Stage};
pub use place::next_round;
pub use plan::{Plan, Replacement};
pub use questions::{Questions, questions};
pub use running::{Elsewhere, Return, listed_elsewhere, may_return};
pub use survey::{Peer, Reply, Survey, Versions};
pub use wait::{Obstacle, Wait};
