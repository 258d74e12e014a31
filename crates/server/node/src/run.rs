//! The threads of Core, Log, Store, Hub and Keeper, and the queues between them.
//!
//! They only execute. The crate `member` decides the effects and their order, for the simulator too.

mod auth_log;
mod combiner;
pub mod core_loop;
pub mod deferred_commits;
pub mod disk_loop;
pub mod fail;
mod file_check;
pub mod hub_loop;
pub mod hub_queue;
pub mod hub_views;
pub mod inbox;
pub mod index_loop;
pub mod keeper_loop;
pub mod log_executor;
pub mod log_reader;
pub mod progress_loop;
mod raft_log;
pub mod read_groups;
mod reclaim;
pub mod store_executor;
pub mod store_worker;
pub mod waiters;
