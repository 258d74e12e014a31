//! `version`

use cmdline::fail::Result;
use cmdline::out;
use cmdline::spec::CommandSpec;
use syntax::version::SERVER;

/// The command.
pub const COMMAND: CommandSpec = CommandSpec::new("version", "Prints the version of etcdutl").without_arguments();

/// Runs the command.
pub fn run() -> Result<()> {
    out::line(&format!("etcdutl version: {SERVER}\nAPI version: {}", quorate_client::API_VERSION))
}
