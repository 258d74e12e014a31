//! Completes advised commands with the connection flags of this command line, so that they run as printed.
//!
//! Variables are not repeated: the next command inherits them. Passwords and tokens are never printed.

use syntax::shell_word;

use crate::global::{connection, variable};

/// Completes a command line. One that starts another program is unchanged.
pub fn command(line: &str) -> String {
    let assigned = line.split_once('=').map(|(name, _)| name).filter(|name| name.starts_with("ETCDCTL_"));
    let flags = if assigned.is_some() || line.starts_with("etcdctl ") { connection() } else { &[] };
    let mut line = line.to_owned();
    for (flag, value) in flags {
        // Discovered endpoints take precedence over given ones.
        let overrides = assigned == Some("ETCDCTL_ENDPOINTS") && flag.name.contains("discovery");
        if !overrides && assigned != Some(&variable(flag)) {
            line += &format!(" --{}={}", flag.name, shell_word(value));
        }
    }
    line
}

/// The start of a command line of API version 2, which has other flags but reads the same variables.
pub fn version_2() -> String {
    let settings = connection().iter().map(|(flag, value)| format!("{}={} ", variable(flag), shell_word(value)));
    format!("{}ETCDCTL_API=2 etcdctl", settings.collect::<String>())
}

/// Completes each command between backticks.
pub fn text(text: &str) -> String {
    let part = |(at, part): (usize, &str)| if at % 2 == 1 { command(part) } else { part.to_owned() };
    text.split('`').enumerate().map(part).collect::<Vec<_>>().join("`")
}
