//! Where the log goes: to standard error, to standard output, to files, to the journal, or to several of them.

use super::file::{LineFile, Partial};
use super::journal::{self, Journal};
use super::queue::{Queue, Sink};
use super::recent;
use super::record::Line;
use super::rotating::Rotating;
use super::rotation::Rotation;
use super::settings::Outputs;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// How long an exiting process waits for all queued lines, and then again for the [`LAST_LINES`].
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
const LAST_LINES: usize = 16;

/// The queue of a standard stream is created for its first line. It is `None` if its thread cannot be started.
type StreamQueue = OnceLock<Option<Arc<Queue>>>;

static STDERR: StreamQueue = OnceLock::new();
static STDOUT: StreamQueue = OnceLock::new();
static TARGETS: OnceLock<Vec<Arc<Queue>>> = OnceLock::new();
/// Held while a line is queued for the [`TARGETS`], so that all files have the same order. Their queues never wait.
static ORDER: Mutex<()> = Mutex::new(());

/// The outputs that have to be opened.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Targets {
    /// File paths, without duplicates.
    pub files: Vec<PathBuf>,
    /// The rotation settings, if rotation is enabled.
    pub rotation: Option<Rotation>,
    /// The systemd journal.
    pub journal: bool,
}

/// The outputs or their rotation settings are invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidOutputs(String);

/// Why an output cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// This log file cannot be opened.
    #[error("--log-outputs: open sink {0:?}: {1}")]
    File(PathBuf, #[source] io::Error),
    /// The journal does not listen on this socket.
    #[error("can't find journal ({0}: {1})")]
    Journal(PathBuf, #[source] io::Error),
    /// The thread that writes an output cannot be started.
    #[error("--log-outputs: cannot start a thread: {0}")]
    Thread(#[source] io::Error),
}

/// This output disables all others.
const DEV_NULL: &str = "/dev/null";
const JOURNAL: &str = "systemd/journal";

/// Parses `--log-outputs` into standard streams and other targets. `rotation` is the value of
/// `--log-rotation-config-json`, if rotation is enabled.
///
/// # Errors
/// etcd's message for an invalid combination.
pub fn read(names: &[String], rotation: Option<&str>) -> Result<(Outputs, Targets), InvalidOutputs> {
    if names.iter().any(|name| name == "default")
        && names.iter().any(|name| !matches!(name.as_str(), "default" | "stderr"))
    {
        return Err(InvalidOutputs("multi logoutput for \"default\" is not supported yet".to_owned()));
    }
    let distinct: BTreeSet<&str> = names.iter().map(String::as_str).collect();
    let rotation = rotation.map(|text| rotation_of(&distinct, text)).transpose()?;
    if distinct.contains(JOURNAL) && distinct.len() > 1 {
        let shown: Vec<String> = distinct.iter().map(|name| format!("{name:?}")).collect();
        return Err(InvalidOutputs(format!(
            "running with systemd/journal but other '--log-outputs' values ([{}]) are configured with 'default'; override \
             'default' value with something else",
            shown.join(" ")
        )));
    }
    let mut outputs = Outputs { stderr: names.is_empty(), stdout: false };
    let mut targets = Targets { rotation, ..Targets::default() };
    for name in distinct {
        match name {
            "default" | "stderr" => outputs.stderr = true,
            "stdout" => outputs.stdout = true,
            JOURNAL => targets.journal = true,
            DEV_NULL => return Ok((Outputs { stderr: false, stdout: false }, Targets::default())),
            path => targets.files.push(PathBuf::from(path)),
        }
    }
    Ok((outputs, targets))
}

/// Parses the rotation settings. Rejects several files, and a standard stream as the only output.
fn rotation_of(names: &BTreeSet<&str>, text: &str) -> Result<Rotation, InvalidOutputs> {
    let files = names.iter().filter(|name| !matches!(**name, "default" | "stderr" | "stdout")).count();
    if files > 1 || (files == 0 && names.len() <= 1) {
        return Err(InvalidOutputs(
            "--log-outputs requires a single file path when --log-rotate-config-json is defined".to_owned(),
        ));
    }
    Rotation::read(text).map_err(InvalidOutputs)
}

/// Opens the log files for appending, and the journal. Only the first call has an effect.
///
/// # Errors
/// The output that cannot be opened, and the reason.
pub fn open(targets: &Targets) -> Result<(), OpenError> {
    let mut sinks = Vec::new();
    for path in &targets.files {
        let opened = match &targets.rotation {
            Some(rotation) => Rotating::open(path, rotation, Partial::Keep).map(Sink::Rotating),
            None => {
                File::options().create(true).append(true).open(path).map(|file| Sink::File(LineFile::new(file, path)))
            }
        };
        sinks.push(opened.map_err(|error| OpenError::File(path.clone(), error))?);
    }
    if targets.journal {
        let path = journal::socket_path();
        let opened = Journal::open(&path);
        sinks.push(Sink::Journal(opened.map_err(|error| OpenError::Journal(path, error))?));
    }
    let queues = sinks.into_iter().map(Queue::start).collect::<io::Result<_>>();
    let _ = TARGETS.set(queues.map_err(OpenError::Thread)?);
    Ok(())
}

/// Queues a line for every output.
pub(super) fn write(outputs: Outputs, line: Line) {
    recent::record(&line);

    if let Some(queues) = TARGETS.get() {
        let _order = ORDER.lock();
        queues.iter().for_each(|queue| queue.push(line.clone()));
    }
    if outputs.stderr {
        write_stderr(&line);
    }
    if outputs.stdout {
        write_stream(&STDOUT, || Box::new(io::stdout()), &line);
    }
}

/// Queues a line for stderr only.
pub(super) fn write_stderr(line: &Line) {
    write_stream(&STDERR, || Box::new(io::stderr()), line);
}

fn write_stream(queue: &StreamQueue, stream: fn() -> Box<dyn Write + Send>, line: &Line) {
    match queue.get_or_init(|| Queue::start(Sink::Stream(stream())).ok()) {
        Some(queue) => queue.push(line.clone()),
        // A process that cannot start threads must still report that.
        None => drop(stream().write_all(line.text.as_bytes())),
    }
}

/// Waits for the queued lines. A slow output skips to the last ones, which give the reason for the exit.
pub(super) fn flush() {
    let streams = [&STDERR, &STDOUT].into_iter().filter_map(|queue| queue.get()?.as_ref());
    let queues: Vec<_> = streams.chain(TARGETS.get().into_iter().flatten()).collect();
    let deadline = Instant::now() + FLUSH_TIMEOUT;
    for queue in &queues {
        queue.flush(deadline);
        if Instant::now() >= deadline {
            queue.keep_last(LAST_LINES);
        }
    }
    queues.iter().for_each(|queue| queue.flush(deadline + FLUSH_TIMEOUT));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> Vec<String> {
        text.split(',').map(str::to_owned).collect()
    }

    #[test]
    fn streams_and_files_are_distinguished() {
        let read = |text: &str| read(&names(text), None).map(|(outputs, targets)| (outputs, targets.files));
        let outputs = |stderr, stdout| Outputs { stderr, stdout };
        for text in ["default", "default,stderr"] {
            assert_eq!(read(text), Ok((outputs(true, false), vec![])));
        }
        assert_eq!(read("stdout,stderr,a.log,a.log"), Ok((outputs(true, true), vec!["a.log".into()])));
        assert_eq!(read("a.log,/b"), Ok((outputs(false, false), vec!["/b".into(), "a.log".into()])));
        assert_eq!(read("stderr,a.log,/dev/null"), Ok((outputs(false, false), vec![])));
        assert_eq!(
            read("default,a.log"),
            Err(InvalidOutputs("multi logoutput for \"default\" is not supported yet".to_owned()))
        );
        assert_eq!(super::read(&[], None), Ok((outputs(true, false), Targets::default())));
    }

    #[test]
    fn the_journal_excludes_other_outputs() {
        let (outputs, targets) = read(&names("systemd/journal"), None).unwrap();
        assert_eq!(outputs, Outputs { stderr: false, stdout: false });
        assert_eq!(targets, Targets { journal: true, ..Targets::default() });
        assert_eq!(
            read(&names("systemd/journal,stderr"), None).unwrap_err().to_string(),
            "running with systemd/journal but other '--log-outputs' values ([\"stderr\" \"systemd/journal\"]) are \
             configured with 'default'; override 'default' value with something else"
        );
    }

    #[test]
    fn one_file_can_be_rotated() {
        let refused = "--log-outputs requires a single file path when --log-rotate-config-json is defined";
        for text in ["default", "stderr", "a.log,b.log"] {
            assert_eq!(read(&names(text), Some("{}")).unwrap_err().to_string(), refused, "{text}");
        }
        for text in ["a.log", "stderr,a.log"] {
            let (_, targets) = read(&names(text), Some("{\"maxsize\": 1}")).unwrap();
            assert_eq!(targets.rotation.map(|rotation| rotation.max_bytes), Some(1 << 20), "{text}");
        }
        assert!(read(&names("a.log"), Some("{")).unwrap_err().to_string().starts_with("improperly formatted"));
    }
}
