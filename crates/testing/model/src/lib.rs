//! Checks every state that a few members of the real `raft` crate can reach within small [`Bounds`].
//!
//! The simulator draws schedules at random, and rarely meets a corner that needs ten steps in one order. This crate gives
//! the steps to stateright, which tries them all. It must never contain a copy of raft's logic: it stands in only for
//! the network, the disk, Store and the clients.
//!
//! `docs/internals/model.md` states the bounds and the assumptions.

mod bounds;
mod check;
mod conditions;
mod disk;
mod member;
mod rules;
mod step;
mod world;

pub use bounds::{Bounds, Budget, LONG, SHORT};
pub use check::{Report, check, find};
pub use conditions::{CONDITIONS, Condition};
pub use rules::Violation;
