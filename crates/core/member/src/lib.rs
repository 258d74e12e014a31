//! The components of one cluster member.
//!
//! Core runs consensus, Log is the write-ahead log, Store holds the replicated state, Hub serves watches, and Keeper
//! expires leases.
//!
//! No component uses threads, sockets, clocks or random sources. Time is an argument, randomness comes from a seed, and
//! the disk is a [`disk::Disk`]. The same code therefore runs on the threads of crate `node` and in the seeded loop of
//! crate `sim`. Both execute effects in the order that [`store_driver`], [`keeper::driver`], [`chain_driver`] and
//! [`core::Outputs`] define.
//!
//! ```text
//!  messages, proposals, reads, ticks
//!        │
//!        ▼
//!   ┌────────┐ Append ┌───────┐
//!   │  CORE  ├───────▶│  LOG  │   reports the durable position
//!   │        │◀───────┤       │
//!   │        │        └───────┘
//!   │        │ Apply  ┌───────┐ events ┌───────┐
//!   │        ├───────▶│ STORE ├───────▶│  HUB  ├──▶ watch streams
//!   │        │◀───────┤       │        └───────┘
//!   └────────┘ applied└───┬───┘ views  ┌────────┐
//!                         └───────────▶│ KEEPER ├──▶ proposals
//!                                      └────────┘
//! ```
//!
//! Data flows in one direction. What returns is mostly positions, and the changes of the membership that Store has applied.

pub mod boot;
pub mod chain_driver;
pub mod core;
pub mod corruption;
pub mod dirs;
pub mod fault;
mod files;
pub mod first_start;
pub mod history;
pub mod hub;
pub mod ids;
pub mod keeper;
pub mod limits;
pub mod log;
pub mod migration;
pub mod rejoin;
pub mod replica_lag;
pub mod safe_stop;
pub mod salvage;
pub mod start;
pub mod store_driver;

pub use fault::Fault;
