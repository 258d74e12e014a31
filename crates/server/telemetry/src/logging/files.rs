//! Writes the files of `--log-outputs` and the journal on a dedicated thread.
//!
//! A disk can hang indefinitely. Threads that log must not block on it: one of them runs raft, and leases expire if it
//! stalls. Lines therefore wait in a bounded queue. A line is dropped if the queue or the disk is full. The number of
//! dropped lines is logged after the next successful write.

use super::journal::Journal;
use super::level::Level;
use super::record::{Line, Record, line_of};
use super::rotating::Rotating;
use std::fs::File;
use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The capacity of the queue.
const LINES_MAX: usize = 8 << 10;
/// How long an exiting process waits for its last lines.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

static FILES: OnceLock<Files> = OnceLock::new();

/// One output.
pub(super) enum Sink {
    File(File),
    Rotating(Rotating),
    Journal(Journal),
}

impl Sink {
    fn write(&mut self, line: &Line) -> io::Result<()> {
        match self {
            Sink::File(file) => file.write_all(line.text.as_bytes()),
            Sink::Rotating(file) => file.write(line.text.as_bytes()),
            // As in etcd, fall back to stderr if the journal is unavailable.
            Sink::Journal(journal) => {
                journal.send(line).or_else(|_| io::stderr().lock().write_all(line.text.as_bytes()))
            }
        }
    }
}

enum Entry {
    Line(Line),
    /// Acknowledged when all earlier lines have been written.
    Flush(SyncSender<()>),
}

/// Sinks that all get the same lines.
struct Files {
    queue: SyncSender<Entry>,
    dropped: Arc<AtomicU64>,
}

impl Files {
    fn new(sinks: Vec<Sink>) -> io::Result<Files> {
        let (queue, entries) = sync_channel(LINES_MAX);
        let dropped = Arc::<AtomicU64>::default();
        let count = dropped.clone();
        std::thread::Builder::new().name("log-files".to_owned()).spawn(move || drive(sinks, &entries, &count))?;
        Ok(Files { queue, dropped })
    }

    fn write(&self, line: Line) {
        if self.queue.try_send(Entry::Line(line)).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Waits until all queued lines are written, or until the timeout.
    fn flush(&self) {
        let (written, wait) = sync_channel(1);
        let queue = self.queue.clone();
        // The queue may stay full while the disk hangs, so a separate thread does the blocking send.
        std::thread::spawn(move || queue.send(Entry::Flush(written)));
        let _ = wait.recv_timeout(FLUSH_TIMEOUT);
    }
}

fn drive(sinks: Vec<Sink>, entries: &Receiver<Entry>, dropped: &AtomicU64) {
    let mut sinks: Vec<(Sink, u64)> = sinks.into_iter().map(|sink| (sink, 0)).collect();
    for entry in entries {
        let line = match entry {
            Entry::Line(line) => line,
            Entry::Flush(written) => {
                let _ = written.send(());
                continue;
            }
        };
        let dropped = dropped.swap(0, Ordering::Relaxed);
        for (sink, missing) in &mut sinks {
            let is_written = sink.write(&line).is_ok();
            *missing += dropped + u64::from(!is_written);
            if is_written && *missing > 0 && sink.write(&dropped_warning(*missing)).is_ok() {
                *missing = 0;
            }
        }
    }
}

fn dropped_warning(missing: u64) -> Line {
    let message = "log lines were dropped because writing them failed or took too long";
    line_of(&Record::new(Level::Warn, message).with("count", missing))
}

/// Starts writing to these sinks. Only the first call has an effect.
pub(super) fn open(sinks: Vec<Sink>) -> io::Result<()> {
    if !sinks.is_empty() {
        let _ = FILES.set(Files::new(sinks)?);
    }
    Ok(())
}

/// Queues a line.
pub(super) fn write(line: Line) {
    if let Some(files) = FILES.get() {
        files.write(line);
    }
}

/// Waits briefly for queued lines. Call this before the process exits.
pub(super) fn flush() {
    if let Some(files) = FILES.get() {
        files.flush();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logging::rotation::Rotation;
    use std::io::{BufRead, BufReader};
    use std::os::fd::OwnedFd;

    fn line(text: String) -> Line {
        Line { level: Level::Info, caller: "a/b.rs:1".to_owned(), text }
    }

    #[test]
    fn a_file_that_hangs_delays_no_thread() {
        let (reader, writer) = io::pipe().unwrap();
        let files = Files::new(vec![Sink::File(File::from(OwnedFd::from(writer)))]).unwrap();
        let text = format!("{}\n", "x".repeat(99));
        // More than the pipe and the queue hold.
        for _ in 0..3 * LINES_MAX {
            files.write(line(text.clone()));
        }
        let reading = std::thread::spawn(move || BufReader::new(reader).lines().map(Result::unwrap).collect());
        files.flush();
        drop(files);
        let lines: Vec<String> = reading.join().unwrap();
        let (written, warnings): (Vec<_>, Vec<_>) = lines.iter().partition(|line| *line == text.trim_end());
        let count = |warning: &&String| {
            let warning: serde_json::Value = serde_json::from_str(warning).unwrap();
            warning["count"].as_u64().unwrap() as usize
        };
        let dropped: usize = warnings.iter().map(count).sum();
        assert!(dropped > 0);
        assert!(written.len() >= LINES_MAX);
        assert_eq!(written.len() + dropped, 3 * LINES_MAX, "each line is written or counted");
    }

    #[test]
    fn failed_writes_are_counted_and_logging_continues() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log/etcd.log");
        let rotation = Rotation { max_bytes: 3, ..Rotation::read("{}").unwrap() };
        let files = Files::new(vec![
            // Every write to this device fails with ENOSPC.
            Sink::File(File::options().write(true).open("/dev/full").unwrap()),
            Sink::Rotating(Rotating::open(&path, &rotation).unwrap()),
        ])
        .unwrap();
        // Flushes without a timeout.
        let flush = || {
            let (written, wait) = sync_channel(1);
            files.queue.send(Entry::Flush(written)).unwrap();
            wait.recv().unwrap();
        };
        files.write(line("1\n".to_owned()));
        flush();
        std::fs::remove_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path.parent().unwrap(), "in the way").unwrap();
        files.write(line("2\n".to_owned()));
        files.write(line("3\n".to_owned()));
        flush();
        std::fs::remove_file(path.parent().unwrap()).unwrap();
        files.write(line("4\n".to_owned()));
        flush();
        let written = std::fs::read_dir(path.parent().unwrap()).unwrap();
        let mut written: Vec<String> =
            written.map(|entry| std::fs::read_to_string(entry.unwrap().path()).unwrap()).collect();
        written.sort();
        assert_eq!(written[0], "4\n");
        assert!(written[1].contains(r#""count":2}"#), "{written:?}");
    }
}
