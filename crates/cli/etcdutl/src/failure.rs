//! The exit codes for the errors of the libraries that both programs use.

use cmdline::fail::{Exit, Failure};

/// For `map_err`.
pub fn of_archive(error: archive::Error) -> Failure {
    Failure::new(if matches!(error, archive::Error::Argument(_)) { Exit::BadArguments } else { Exit::Error }, error)
}

/// For `map_err`.
pub fn of_offline(error: offline::Error) -> Failure {
    Failure::new(Exit::Error, error)
}

/// For `map_err`.
pub fn of_past(error: past::Error) -> Failure {
    match error {
        past::Error::Client(error) => error.into(),
        past::Error::Archive(error) => of_archive(error),
        past::Error::Reading(error) => of_changes(error),
        _ => Failure::new(Exit::Error, error),
    }
}

/// For `map_err`.
pub fn of_changes(error: changes::Error) -> Failure {
    match error {
        changes::Error::Client(error) => error.into(),
        changes::Error::WatchEnded => Failure::new(Exit::Interrupted, error),
        _ => Failure::new(Exit::Error, error),
    }
}
