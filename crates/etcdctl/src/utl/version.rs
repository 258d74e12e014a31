//! `version`

use crate::fail::Result;
use crate::out;
use crate::verb::Verb;

/// The command.
pub const VERB: Verb = Verb::new("version", "Prints the version of etcdutl");

/// The etcdutl version that this program is compatible with.
const VERSION: &str = "3.7.4";

/// Runs the command.
pub fn run() -> Result<()> {
    out::line(&format!("etcdutl version: {VERSION}\nAPI version: {}", client::API_VERSION))
}
