//! `version`

use crate::fail::Result;
use crate::out;
use crate::verb::Verb;

/// The command.
pub const VERB: Verb = Verb::new("version", "Prints the version of etcdctl");

/// The etcdctl version that this program is compatible with.
const VERSION: &str = "3.7.1";

/// Runs the command. Environment variables are ignored.
pub fn run() -> Result<()> {
    out::write(format!("etcdctl version: {VERSION}\nAPI version: {}\n", client::API_VERSION).as_bytes())
}
