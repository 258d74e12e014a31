//! Names and passwords. Unlike keys, they must be UTF-8.

use clap::ArgMatches;

use crate::fail::{Exit, Failure, Result};
use crate::spec::arguments;

/// Refuses invalid UTF-8 with etcdctl's message. Replacing the bytes would make different passwords equal.
pub fn utf8(bytes: Vec<u8>) -> Result<String> {
    let text = "rpc error: code = Internal desc = grpc: error while marshaling: string field contains invalid UTF-8";
    String::from_utf8(bytes).map_err(|_| Failure::new(Exit::Error, text))
}

/// The arguments of a command that takes exactly `N` names. `otherwise` is the error for any other number.
pub fn names<const N: usize>(matches: &ArgMatches, otherwise: &str) -> Result<[String; N]> {
    let names: Vec<String> = arguments(matches).into_iter().map(utf8).collect::<Result<_>>()?;
    names.try_into().map_err(|_| Failure::arguments(otherwise))
}
