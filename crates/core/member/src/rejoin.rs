//! Replaces a member that has lost its data, without an operator (`--auto-rejoin`).
//!
//! Such a member has forgotten its votes and acknowledgements. Under its old id it could vote twice in a term, or elect
//! a leader that lacks an acknowledged write (`docs/decisions/006-lost-data.md`). The others must agree that it starts
//! from scratch, so they remove its id and add a new one.
//!
//! ```text
//!   the member    next ── Request ──▶ the leader    decide ──▶ remove the old id, add a successor as a learner
//!                 joins ◀──── id ────               promotions ──▶ promote it
//! ```
//!
//! The requester or the leader can fail between any two of these steps. Every step is therefore derived from the
//! roster, so that any leader can repeat it. The removal names the successor, which distinguishes it from a removal by
//! an operator.
//!
//! Invariants:
//!
//! - A member that has run never gets its old id back, and no step creates a cluster.
//! - A request removes only the member that it names, so a late or repeated one spares the successor.
//! - A successor begins as a learner, so it is in no quorum before it has caught up.
//! - A member that an operator has removed never returns by itself.

mod leader;
mod outgrown;
mod requester;
mod successor;

pub use leader::{Change, Decision, Leader, Refusal, addition, decide, promotions, unfinished, withdrawal};
pub(crate) use outgrown::holds_only_bootstrap;
pub use outgrown::{abandon_bootstrap, is_outgrown};
pub use requester::{Data, Objection, Report, Request, Step, is_ahead, next, objection};
pub use successor::{is_successor, learner_successor};
