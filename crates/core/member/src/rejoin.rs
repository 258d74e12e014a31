//! Replaces a member that has lost its data, without an operator (`--auto-rejoin`).
//!
//! ```text
//!   the member    next ── Request ──▶ the leader    decide ──▶ remove the old id, add a successor as a learner
//!                 joins ◀──── id ────               promotions ──▶ promote it
//! ```
//!
//! Every step is derived from the roster, so any of them can be repeated by any leader. The removal names the successor.
//! That distinguishes it from a removal by an operator, after which a member never returns by itself.
//!
//! A member that has run never gets its old id back (docs/decisions/006-lost-data.md), and no step creates a cluster.

mod leader;
mod requester;
mod successor;

pub use leader::{Change, Decision, Leader, Refusal, addition, decide, promotions, unfinished, withdrawal};
pub use requester::{Data, Objection, Report, Request, Step, is_ahead, next, objection};
pub use successor::is_successor;
