//! The program `etcd`. It adds to the library [`quorate`] what a whole process needs: [`serve`] has the signals, the
//! limits and the exit code.
//!
//! This crate has no stable API. Programs that embed a member depend on `quorate`.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod archiver;
pub mod embed;
mod exit;
mod limits;
mod overlooked;
pub mod playground;
pub mod proxies;
pub mod serve;
mod signals;

pub use archiver::exit_with_member;

/// Compiles the code in the guide.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/rust.md")]
struct Guide;
