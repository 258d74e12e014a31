//! The command line, the environment and the configuration file, from one table.
//!
//! [`table::FLAGS`] has one row per flag: name, kind, default, help group and text, key in the configuration file, and
//! support status. Parsing, help, environment variable names and the rejection of unsupported flags all use this table,
//! so each flag is declared once.
//!
//! The syntax is that of Go's `flag` package, which etcd uses: `-x v`, `--x v`, `-x=v`, `--x=v`. A boolean takes its
//! value only after `=`. The rules fit in one small function ([`args::split`]). A general argument parser would need a
//! translation pass over the same table, and its error messages would differ from etcd's.
//!
//! [`parse_with`] is pure. It takes the arguments, the environment and a file reader, and returns an action. It never
//! reads process state, prints or exits.

mod args;
pub mod file;
mod help;
mod hint;
mod literals;
pub mod table;
mod value;
mod values;

use std::collections::BTreeMap;
use std::io::Write;

pub use file::Read;
pub(crate) use literals::{parse_bool, parse_duration};
pub use table::{FLAGS, Flag, Group, Key, Status};
pub use value::{Kind, Value};
pub use values::Values;

use crate::config::{Config, host};
use crate::logging::{Level, Note};

/// Flags that etcd reads even when a configuration file is given.
const READ_WITH_FILE: [&str; 2] = ["raft-read-timeout", "raft-write-timeout"];

/// What the process was asked to do.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Run a member. The notes belong in the log, in this order, once logging is set up.
    Run(Box<Config>, Vec<Note>),
    /// `-h`, `--help`: the short usage goes to stderr, the flags to stdout; exit 0.
    Help {
        /// Text for stderr.
        usage: String,
        /// Text for stdout.
        flags: String,
    },
    /// `--version`: the text goes to stdout; exit 0.
    Version(String),
}

/// A startup error that makes the process exit.
#[derive(Debug, Clone, PartialEq)]
pub struct Exit {
    /// The exit code: 2 for a syntax error, 1 for an invalid configuration.
    pub code: i32,
    /// The reason in one sentence.
    pub message: String,
    /// Plain text for stderr (code 2), else empty.
    pub text: String,
    /// Log records (code 1). The last one has the reason. They are written as JSON, because logging is not configured
    /// yet.
    pub notes: Vec<Note>,
}

impl Exit {
    /// Writes the error as etcd does: as plain text on stderr, or as log records. Records are followed by one plain
    /// line, like every other startup error.
    pub fn report(&self) {
        for note in &self.notes {
            crate::logging::emit(note);
        }
        let mut out = std::io::stderr().lock();
        // If stderr is closed, only the exit code reports the error.
        let _ = match self.text.as_str() {
            "" => writeln!(out, "etcd: {}", self.message),
            text => write!(out, "{text}"),
        };
    }

    /// A syntax error: etcd's message, the usage, and then the hint, which is easiest to see at the end.
    fn syntax(message: String, hint: &str) -> Self {
        let last = if hint.is_empty() { String::new() } else { format!("{hint}\n") };
        let text = format!("{message}\n{}\n{last}", help::USAGE);
        Exit { code: 2, message, text, notes: Vec::new() }
    }

    /// Reports the error and exits.
    pub fn end(&self) -> ! {
        self.report();
        std::process::exit(self.code)
    }

    /// An invalid configuration.
    pub fn refused(mut notes: Vec<Note>, message: String) -> Self {
        notes.push(Note::new(Level::Warn, "failed to verify flags").with("error", message.as_str()));
        Exit { code: 1, message, text: String::new(), notes }
    }
}

/// Like [`parse_with`], without access to files.
pub fn parse(arguments: &[String], environment: &[(String, String)]) -> Result<Action, Exit> {
    parse_with(arguments, environment, &|_| Err("no files are read here".to_owned()))
}

/// Parses the command line (without the program name). Then reads the configuration file if a flag or variable names
/// one, and the environment otherwise.
///
/// Checks run in etcd's order: flag syntax and values (exit 2), help, positional arguments, version, environment or
/// file, combinations of values (exit 1).
pub fn parse_with(arguments: &[String], environment: &[(String, String)], read: Read<'_>) -> Result<Action, Exit> {
    if let Some(first) = arguments.first()
        && matches!(first.as_str(), "gateway" | "grpc-proxy")
    {
        return Err(Exit::refused(Vec::new(), format!("etcd {first} is not supported yet")));
    }
    let split = match args::split(arguments) {
        Ok(split) => split,
        Err(args::Stop::Help) => {
            return Ok(Action::Help { usage: format!("{}\n", help::USAGE), flags: help::flags() });
        }
        Err(args::Stop::Invalid { message, hint }) => return Err(Exit::syntax(message, &hint)),
    };
    let mut notes = vec![Note::new(Level::Info, "Running: ").with("args", args::redacted(arguments))];
    if let Some(word) = split.positional {
        let switch = split.switch.map_or_else(String::new, |switch| format!(" ({})", hint::switch(&switch, &word)));
        return Err(Exit::refused(notes, format!("{word:?} is not a valid flag{switch}")));
    }
    if split.version {
        return Ok(Action::Version(crate::version::banner()));
    }
    if let Some(path) = config_file(&split.given, environment) {
        let mut before = ignored_with_file(&path, &split.given, environment);
        before.append(&mut notes);
        return from_file(&path, read, split.given, before);
    }
    let mut values = Values { given: split.given, is_from_file: false, host: None };
    let mut before = read_environment(environment, &mut values)?;
    before.append(&mut notes);
    match configure(values, read, &mut before) {
        Ok(config) => Ok(Action::Run(Box::new(config), before)),
        Err(message) => Err(Exit::refused(before, message)),
    }
}

/// Builds and validates the configuration from values of any source.
fn configure(mut values: Values, read: Read<'_>, notes: &mut Vec<Note>) -> Result<Config, String> {
    check_supported(&values, notes)?;
    if host::is_needed(&values) {
        values.host = host::find(read);
    }
    Config::new(&values, read, notes)
}

/// The path of the configuration file. An empty string means unset.
fn config_file(given: &BTreeMap<&'static str, Value>, environment: &[(String, String)]) -> Option<String> {
    let flag = given.get("config-file").map(Value::to_string).filter(|path| !path.is_empty());
    let variable = || environment.iter().find(|(name, _)| name == "ETCD_CONFIG_FILE").map(|(_, path)| path.clone());
    flag.or_else(variable).filter(|path| !path.is_empty())
}

/// Reads the configuration file. The environment and nearly all flags are ignored.
fn from_file(
    path: &str,
    read: Read<'_>,
    mut given: BTreeMap<&'static str, Value>,
    mut notes: Vec<Note>,
) -> Result<Action, Exit> {
    let content = read(path).map_err(|reason| format!("cannot read the configuration file {path}: {reason}"));
    let mut settings = match content.and_then(|content| file::Settings::new(path, &content)) {
        Ok(settings) => settings,
        Err(message) => return Err(Exit::refused(notes, message)),
    };
    for name in READ_WITH_FILE {
        if let Some(value) = given.remove(name) {
            settings.values.given.entry(name).or_insert(value);
        }
    }
    notes.append(&mut settings.notes);
    match configure(settings.values.clone(), read, &mut notes) {
        Ok(config) => Ok(Action::Run(Box::new(config), notes)),
        Err(message) => Err(Exit::refused(notes, settings.locate(&message))),
    }
}

/// Log records that name the file and the ignored flags and variables.
fn ignored_with_file(path: &str, given: &BTreeMap<&'static str, Value>, environment: &[(String, String)]) -> Vec<Note> {
    let message = "loaded server configuration, other configuration command line flags and environment variables will be \
                   ignored if provided";
    let mut notes = vec![Note::new(Level::Info, message).with("path", path)];
    let flags = given.keys().filter(|name| **name != "config-file" && !READ_WITH_FILE.contains(name));
    let mut ignored: Vec<String> = flags.map(|name| format!("--{name}")).collect();
    let variables = environment.iter().filter(|(name, text)| !text.is_empty() && name != "ETCD_CONFIG_FILE");
    let known = variables.filter(|(name, _)| FLAGS.iter().any(|flag| flag.has_variable(name)));
    ignored.extend(known.map(|(name, _)| name.clone()));
    if !ignored.is_empty() {
        let message = "flags and environment variables are ignored because of the configuration file; set them there";
        notes.push(Note::new(Level::Warn, message).with("ignored", ignored));
    }
    notes
}

/// Sets flags from `ETCD_*`. A variable whose flag is also given is fatal. An unknown one causes a warning. An empty
/// one is ignored.
fn read_environment(environment: &[(String, String)], values: &mut Values) -> Result<Vec<Note>, Exit> {
    const PREFIX: &str = "ETCD_";
    /// Variables that are read elsewhere or have no meaning here. They cause no warning.
    const SILENT: [&str; 2] = ["ETCD_UNSUPPORTED_ARCH", "ETCD_VERIFY"];

    let mut notes = Vec::new();
    let mut first_error = None;
    let from_command_line = values.given.clone();
    for (variable, text) in environment {
        if !variable.starts_with(PREFIX) || SILENT.contains(&variable.as_str()) {
            continue;
        }
        if variable == "ETCD_VERSION" {
            let note = Note::new(Level::Warn, "cannot set special environment variable");
            notes.push(note.with("key", variable.as_str()).with("value", text.as_str()));
            continue;
        }
        let Some(flag) = FLAGS.iter().find(|flag| flag.has_variable(variable)) else {
            let note = Note::new(Level::Warn, "unrecognized environment variable");
            // Helm charts pass passwords to their scripts in such variables.
            let is_secret =
                ["PASSWORD", "SECRET", "TOKEN", "CREDENTIAL", "_KEY"].iter().any(|word| variable.contains(word));
            let text = if is_secret { "<hidden>" } else { text };
            notes.push(note.with("environment-variable", format!("{variable}={text}")));
            continue;
        };
        if from_command_line.contains_key(flag.name) {
            let message = "conflicting environment variable is shadowed by corresponding command-line flag \
                           (either unset environment variable or disable flag))";
            notes.push(Note::new(Level::Fatal, message).with("environment-variable", variable.as_str()));
            return Err(Exit { code: 1, message: format!("{message}: {variable}"), text: String::new(), notes });
        }
        if text.is_empty() {
            continue;
        }
        match flag.kind.parse(text) {
            Ok(value) => {
                values.given.insert(flag.name, value);
                let note = Note::new(Level::Info, "recognized and used environment variable");
                notes.push(note.with("variable-name", variable.as_str()).with("variable-value", flag.redact(text)));
            }
            Err(reason) => {
                first_error = first_error.or(Some(format!("invalid value {text:?} for {variable}: {reason}")))
            }
        }
    }
    match first_error {
        None => Ok(notes),
        Some(message) => Err(Exit::refused(notes, message)),
    }
}

/// Rejects unsupported flags, and warns about ignored and deprecated ones.
fn check_supported(values: &Values, notes: &mut Vec<Note>) -> Result<(), String> {
    for flag in FLAGS {
        let Some(value) = values.given.get(flag.name) else { continue };
        if !flag.deprecated.is_empty() {
            notes.push(Note::new(Level::Warn, flag.deprecated));
        }
        if !flag.supports(value) {
            return Err(format!("--{} is not supported yet", flag.name));
        }
        if let Status::Ignored(reason) = flag.status
            && *value != flag.default_value()
        {
            let note = Note::new(Level::Warn, "flag has no effect");
            let value = value.to_string();
            notes.push(note.with("flag", flag.name).with("value", flag.redact(&value)).with("reason", reason));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
