//! The audit log (`--audit-log`): one JSON line for each change, login, snapshot, refusal and chosen read.
//!
//! ```text
//!   front end ── caller, keys, response ──▶ Entry ◀── outcome of the proposal ── Store
//!                                             │ dropped by the last of the two
//!                                             ▼
//!                                           Queue ──▶ thread ──▶ file
//! ```
//!
//! A proposal can outlive its call, so a cancelled write that commits is recorded with its revision. An entry must
//! never be given a value, a password or a token, and must never block its caller.

mod details;
mod entry;
mod queue;

pub use details::{Branch, Details};
pub use entry::{Applied, Entry, Name, Verdict, current, unrecorded};
pub use queue::Log;
