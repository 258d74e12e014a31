//! `migrate`
//!
//! etcd writes the version of its storage format into its database, and this command changes it. Our format is the same for
//! every cluster version, so there is nothing to change.

use std::cmp::Ordering;
use std::path::PathBuf;

use clap::ArgMatches;
use cmdline::cli::Program;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::log;
use cmdline::spec::CommandSpec;
use offline::Location;

use crate::args::require;

const DATA_DIR: Flag = Flag::text("data-dir", "", "Required. The data directory of a Quorate member.");
const TARGET_VERSION: Flag = Flag::text(
    "target-version",
    "",
    "Required. An etcd version, which is only checked. Minimal value 3.5. Format \"X.Y\" for example 3.6.",
);
const FORCE: Flag = Flag::switch("force", "Has no effect.");

/// The command.
pub const COMMAND: CommandSpec = CommandSpec::new(
    "migrate",
    "Changes nothing, because Quorate has one format for all versions. To move to etcd, use `etcdutl export`",
)
.flags(&[DATA_DIR, TARGET_VERSION, FORCE])
.without_arguments();

/// The newest storage version.
const CURRENT: (i64, i64) = (3, 7);

/// Runs the command.
pub fn run(program: &Program, path: &[&'static CommandSpec], matches: &ArgMatches) -> Result<()> {
    require(program, path, matches, &[DATA_DIR, TARGET_VERSION])?;
    let target = TARGET_VERSION.value(matches);
    let version = check_version(&target).map_err(Failure::arguments)?;
    let dir = PathBuf::from(DATA_DIR.value(matches));
    if let Location::Image(path) | Location::Copy(path) = Location::of(&dir) {
        let text = match path.is_file() {
            true if path == dir => format!("{} is a file: give a data directory", path.display()),
            true => format!("{} is an etcd database: migrate it with etcd's own etcdutl", path.display()),
            false => format!("stat {}: no such file or directory", path.join("member/snap/db").display()),
        };
        return Err(Failure::new(Exit::Error, text));
    }

    let reason = match version.cmp(&CURRENT) {
        Ordering::Equal => {
            log::line("info", "storage version up-to-date", &[("storage-version", &target)]);
            return Ok(());
        }
        Ordering::Less => format!(
            "Quorate has one format for all versions, and etcd {target} cannot read it. To move to etcd, run `{}`",
            offline::advice::export(&dir, None)
        ),
        Ordering::Greater => format!("version {target} is newer than this etcdutl. Check --target-version"),
    };
    Err(Failure::new(Exit::Error, format!("nothing was changed: {reason}")))
}

fn check_version(target: &str) -> std::result::Result<(i64, i64), String> {
    let quoted = syntax::go::quote(target.as_bytes());
    let parts: Vec<&str> = target.split('.').collect();
    let [major, minor] = parts.as_slice() else {
        return Err(format!("wrong target version format, expected \"X.Y\", got {quoted}"));
    };
    let number = |text: &str| {
        let refusal = |reason| format!("failed to parse target version: {reason}");
        syntax::go::number::parse_int(text.as_bytes(), 10).map_err(refusal)
    };
    let version = (number(major)?, number(minor)?);
    match version < (3, 5) {
        true => Err(format!("target version {quoted} not supported. Minimal \"3.5\"")),
        false => Ok(version),
    }
}

#[cfg(test)]
mod tests {
    use super::check_version;

    #[test]
    fn version_errors_match_etcd() {
        assert_eq!(check_version("3.6"), Ok((3, 6)));
        assert_eq!(check_version("3.4"), Err("target version \"3.4\" not supported. Minimal \"3.5\"".to_owned()));
        let wrong = "wrong target version format, expected \"X.Y\", got \"3.6.0\"";
        assert_eq!(check_version("3.6.0"), Err(wrong.to_owned()));
    }
}
