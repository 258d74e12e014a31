//! Makes hosts match the folders of `provision`.
//!
//! ```text
//!   folders ──┐
//!             ├─▶ Situation ──plan()──▶ Plan ──execute()──▶ requests to the hosts
//!   hosts ────┘
//! ```
//!
//! The facts come from the hosts in each run, so an interrupted run is continued by the next. This program itself runs
//! on each host for the time of one SSH connection, and answers requests on its standard input. No text of a user is
//! ever part of a remote command line.
//!
//! This crate must never print, delete a member's data, or put a secret into a message.

mod adopt;
mod client;
mod destinations;
mod error;
mod execute;
mod files;
mod gather;
mod health;
mod link;
mod machine;
mod mixed;
mod payload;
mod plan;
mod situation;
mod status;
mod survivors;
mod wanted;
mod wire;

pub use adopt::{AdoptedHost, adopt};
pub use destinations::record_destinations;
pub use error::Error;
pub use gather::{Options, Rollout};
pub use machine::host_main;
pub use plan::Plan;
pub use situation::Decisions;
pub use status::{Application, HostStatus, Status};
pub use survivors::{Survivor, Survivors};

/// Receives a sentence about each step.
pub type Report<'a> = &'a dyn Fn(&str);
