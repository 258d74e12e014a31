//! Users, roles and permissions: their replicated state, and who may do what.
//!
//! ```text
//!   entry ──▶ request ──▶ decide: may the caller? ──▶ plan: checks ──▶ edits ──▶ state, revision log
//!   read ───────────────▶ decide
//! ```
//!
//! Every decision equals that of etcd 3.7 (`server/auth`, `server/etcdserver/apply/auth.go`), including its quirks.
//! Otherwise the members of a mixed cluster would diverge. The exceptions are [`NAME_BYTES_MAX`] and [`BYTES_MAX`].
//!
//! This module never hashes or verifies a password, and keeps no tokens.

mod caller;
mod change;
mod coverage;
mod decide;
mod edit;
mod order;
mod plan;
mod request;
mod reversed;
mod state;

pub use caller::{Caller, ROOT};
pub use change::AuthChange;
pub use decide::Operation;
pub use state::{Auth, BYTES_MAX, NAME_BYTES_MAX, PROPOSED_BYTES_MAX};

pub(crate) use caller::CallerRef;
pub(crate) use decide::may;
pub(crate) use edit::Edit;
pub(crate) use plan::{Planned, plan};
pub(crate) use request::Request;
