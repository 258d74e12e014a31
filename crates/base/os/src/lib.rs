//! What differs between operating systems. A port starts here: no other crate of the product makes a call that only
//! Linux has.
//!
//! This crate has the only `unsafe` code of the shipped programs.

mod heap;
#[cfg(target_os = "linux")]
mod linux;
mod names;
#[cfg_attr(target_os = "linux", expect(dead_code, reason = "compiled so that it is checked"))]
mod portable;
pub mod threads;
mod usage;

#[cfg(target_os = "linux")]
use linux as system;
#[cfg(not(target_os = "linux"))]
use portable as system;

pub use heap::trim_heap_periodically;
pub use names::{hosts, is_unknown_host, resolve};
pub use system::{
    abstract_address, allocate, deallocate, default_address, ignores_hangup, is_on_local_disk, is_open_elsewhere,
    is_routing_table, lock_memory, lower_thread_priority, may_exceed_lock_limit, memory_limit, open_files,
    overwrites_in_place, path_of, prefetch, read_cached, read_to_vec, send_as_sealed_file, set_thread_user,
    terminate_with_parent, unacknowledged_bytes, usage,
};
pub use usage::{Usage, open_files_limit, processor_time};
