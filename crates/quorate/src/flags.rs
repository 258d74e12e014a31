//! The configuration of an embedded member.

use crate::StartError;
use config::{Action, Config};
use telemetry::logging::{self, Level, Record};

/// Parses flags of the program `etcd`, such as `--data-dir=data`. The environment is ignored, and warnings are logged.
///
/// # Errors
/// [`StartError::Config`], if the flags are invalid or do not describe a member.
pub fn parse_flags(flags: impl IntoIterator<Item: AsRef<str>>) -> Result<Config, StartError> {
    let (config, records) = parse(flags)?;
    records.iter().filter(|record| record.level >= Level::Warn).for_each(logging::emit);
    Ok(config)
}

/// Like [`parse_flags`], but returns the log records.
pub fn parse(flags: impl IntoIterator<Item: AsRef<str>>) -> Result<(Config, Vec<Record>), StartError> {
    let flags: Vec<String> = flags.into_iter().map(|flag| flag.as_ref().to_owned()).collect();
    match config::parse_with(&flags, &[], &config::read) {
        Ok(Action::Run(config, records)) => Ok((*config, records)),
        Ok(_) => Err(StartError::Config("--help and --version do not describe a member; remove them".to_owned())),
        Err(exit) => Err(StartError::Config(exit.message)),
    }
}
