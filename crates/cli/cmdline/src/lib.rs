//! What the command line programs share: etcdctl, etcdutl, and the proxies of `etcd`.
//!
//! A program declares its commands with [`spec`] and [`flag`]. [`dispatch`] parses the command line against them, and
//! prints the help or runs a command. A command writes through [`out`], and returns a [`fail::Failure`] with its exit
//! code. Syntax, layout and messages are those of etcd's tools.
//!
//! This crate runs no command of its own and sends no request. It must never exit the process.

#![deny(clippy::print_stdout, clippy::print_stderr)]

pub mod cancellation;
pub mod cli;
pub mod confirm;
pub mod dispatch;
pub mod fail;
pub mod flag;
pub mod format;
pub mod help;
pub mod log;
pub mod manual;
pub mod misread;
pub mod out;
pub mod progress;
pub mod spec;
pub mod table;
pub mod text;
pub mod usage;
mod wrap;
