//! Command failures and exit codes.

use std::fmt::Display;

use quorate_client::{ErrorKind, Trouble};

/// etcdctl's exit codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Anything that has no code of its own.
    Error,
    /// The client could not be created, or a lease request failed.
    BadConnection,
    /// With `--exit-code`: changes are pending.
    Pending,
    /// Invalid interactive input.
    InvalidInput,
    /// A value, or an output format, that is not supported.
    BadFeature,
    /// A watch or download was interrupted.
    Interrupted,
    /// A local I/O error.
    Io,
    /// Invalid arguments.
    BadArguments,
    /// Standard output was closed. The code is what a shell reports for SIGPIPE.
    BrokenPipe,
    /// Stopped by this signal. The code is what a shell reports for it.
    Stopped(u8),
    /// The exit code of the child process.
    Program(u8),
}

impl Exit {
    /// The numeric exit code.
    pub fn code(self) -> u8 {
        match self {
            Exit::Error => 1,
            Exit::BadConnection | Exit::Pending => 2,
            Exit::InvalidInput => 3,
            Exit::BadFeature => 4,
            Exit::Interrupted => 5,
            Exit::Io => 6,
            Exit::BadArguments => 128,
            Exit::BrokenPipe => 128 + 13,
            Exit::Stopped(signal) => 128 + signal,
            Exit::Program(code) => code,
        }
    }
}

/// The exit code and message of a failed command.
#[derive(Debug, PartialEq, Eq)]
pub struct Failure {
    /// The exit code.
    pub exit: Exit,
    /// Printed after `Error: `. `None` if there is nothing more to print.
    pub text: Option<String>,
    /// The endpoints that failed, for the log.
    pub troubles: Vec<Trouble>,
    /// Why a request to the cluster has failed, if that is the cause.
    pub kind: Option<ErrorKind>,
}

/// The result of a command.
pub type Result<T> = std::result::Result<T, Failure>;

impl Failure {
    /// A failure that prints `Error: text`.
    pub fn new(exit: Exit, text: impl Display) -> Self {
        Self { exit, text: Some(text.to_string()), troubles: Vec::new(), kind: None }
    }

    /// A failure for invalid arguments.
    pub fn arguments(text: impl Display) -> Self {
        Self::new(Exit::BadArguments, text)
    }

    /// A failure that prints no message.
    pub fn silent(exit: Exit) -> Self {
        Self { exit, text: None, troubles: Vec::new(), kind: None }
    }

    /// Sets the exit code.
    pub fn exiting(mut self, exit: Exit) -> Self {
        self.exit = exit;
        self
    }

    /// Sets the kind of the request's error.
    pub fn of_kind(mut self, kind: ErrorKind) -> Self {
        self.kind = Some(kind);
        self
    }

    /// Attaches the kind and the failed endpoints of the error.
    pub fn caused_by(mut self, error: &quorate_client::Error) -> Self {
        self.troubles = troubles(error).to_vec();
        self.of_kind(error.kind())
    }

    /// Changes the message to `what (text)`.
    pub fn because(mut self, what: &str) -> Self {
        self.text = self.text.map(|text| format!("{what} ({text})"));
        self
    }
}

/// The failed endpoints of a deadline error.
pub fn troubles(error: &quorate_client::Error) -> &[Trouble] {
    match error {
        quorate_client::Error::Deadline { troubles, .. } => troubles,
        _ => &[],
    }
}

/// Whether no endpoint has an address.
pub fn are_unresolved(troubles: &[Trouble]) -> bool {
    !troubles.is_empty() && troubles.iter().all(|it| !it.answered && it.reason.contains("failed to lookup address"))
}

impl From<quorate_client::Error> for Failure {
    fn from(error: quorate_client::Error) -> Self {
        Failure::new(Exit::Error, &error).caused_by(&error)
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Failure::new(Exit::Io, error)
    }
}
