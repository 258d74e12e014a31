//! `version`

use cmdline::fail::Result;
use cmdline::out;
use cmdline::spec::CommandSpec;
use syntax::version::SERVER;

/// The command.
pub const COMMAND: CommandSpec = CommandSpec::new("version", "Prints the version of etcdctl").without_arguments();

/// Runs the command. Environment variables are ignored.
pub fn run() -> Result<()> {
    out::write(format!("etcdctl version: {SERVER}\nAPI version: {}\n", quorate_client::API_VERSION).as_bytes())
}
