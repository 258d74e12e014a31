//! `--audit-log`. `permissions::matrix` checks that every RPC records its refusals.

mod calls;
mod fixture;
mod front_ends;
pub mod log;
mod output;
mod own_actions;
mod reads;
mod revisions;
