//! Turns flags, the environment and the configuration file into one validated [`Config`].
//!
//! [`parse_with`] takes the arguments, the environment and a file reader, and returns an [`Action`]. This crate never
//! prints or exits. The crates below `quorate` take small settings of their own.

#![deny(clippy::print_stdout, clippy::print_stderr)]

mod banner;
mod flags;
mod gates;
mod parse;
mod settings;
mod value_error;

pub use banner::banner;
pub use flags::arguments::values as argument_values;
pub use flags::file::{UNKNOWN_KEY, read};
pub use flags::help::{FlagHelp, flag_help};
pub use parse::{Action, Exit, parse, parse_with};
pub use settings::{
    ClusterError, ClusterState, Config, DataDirError, Discovery, DiscoveryService, InitialCluster, InitialRestore,
    Login, Resolve, Retention, Security, Side, password_in_file,
};
