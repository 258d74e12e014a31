//! The bounded queue of one log output, and the thread that writes it.
//!
//! Any output can block indefinitely: a disk, a pipe, a terminal or the journal. Threads that log must not block with
//! it, because one of them runs raft. A full queue drops its oldest line, so that it keeps the reason for an exit. The
//! number of dropped lines is logged after the next successful write.

use super::file::{LineFile, Partial};
use super::journal::Journal;
use super::level::Level;
use super::record::{Line, Record, line_of};
use super::rotating::Rotating;
use crate::metrics::REGISTRY;
use parking_lot::{Condvar, Mutex, MutexGuard};
use prometheus::IntCounter;
use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

/// The capacity of a queue.
const LINES_MAX: usize = 8 << 10;
const BYTES_MAX: usize = 8 << 20;
/// Callers wait for a standard stream at most this long in each [`WAIT_PERIOD`]. Their lines then survive an exit that
/// cannot flush, such as SIGKILL or an abort.
const WAIT_MAX: Duration = Duration::from_millis(50);
const WAIT_PERIOD: Duration = Duration::from_secs(1);

pub(super) static DROPPED: LazyLock<IntCounter> = LazyLock::new(|| {
    let help = "The number of log lines that were dropped because an output failed or was too slow.";
    REGISTRY.counter("quorate_log_lines_dropped_total", help)
});

/// One output.
pub(super) enum Sink {
    Stream(Box<dyn Write + Send>),
    File(LineFile),
    Rotating(Rotating),
    Journal(Journal),
}

impl Sink {
    fn write(&mut self, line: &Line) -> io::Result<()> {
        let text = line.text.as_bytes();
        match self {
            Sink::Stream(stream) => stream.write_all(text),
            Sink::File(file) => file.write(text, Partial::Keep),
            Sink::Rotating(file) => file.write(text),
            // As in etcd, fall back to stderr if the journal is unavailable.
            Sink::Journal(journal) => journal.send(line).or_else(|_| io::stderr().write_all(text)),
        }
    }
}

/// The lines that wait for one sink.
#[derive(Default)]
pub(super) struct Queue {
    state: Mutex<State>,
    pushed: Condvar,
    written: Condvar,
    is_stream: bool,
}

#[derive(Default)]
struct State {
    lines: VecDeque<Line>,
    bytes: usize,
    /// The sequence number of the newest line.
    newest: u64,
    /// All lines up to this number are written or dropped.
    finished: u64,
    period_start: Option<Instant>,
    /// The rest of [`WAIT_MAX`] in this period.
    wait_budget: Duration,
}

impl State {
    fn keep_last(&mut self, count: usize) {
        while self.lines.len() > count || (self.bytes > BYTES_MAX && self.lines.len() > 1) {
            self.pop();
            DROPPED.inc();
        }
    }

    fn pop(&mut self) -> Option<Line> {
        self.lines.pop_front().inspect(|line| self.bytes -= line.text.len())
    }
}

impl Queue {
    /// Starts the thread, which runs until the process exits.
    pub fn start(sink: Sink) -> io::Result<Arc<Queue>> {
        let queue = Arc::new(Queue { is_stream: matches!(sink, Sink::Stream(_)), ..Queue::default() });
        let shared = queue.clone();
        std::thread::Builder::new().name("log-output".to_owned()).spawn(move || shared.drive(sink))?;
        Ok(queue)
    }

    /// Queues a line. Waits briefly until it is written, if the sink is a stream that keeps up.
    pub fn push(&self, line: Line) {
        let (now, mut state) = (Instant::now(), self.state());
        // A blocked stream gets no new budget, so it delays callers only once.
        let is_idle = state.finished == state.newest;
        if self.is_stream && is_idle && state.period_start.is_none_or(|start| now >= start + WAIT_PERIOD) {
            (state.period_start, state.wait_budget) = (Some(now), WAIT_MAX);
        }
        state.bytes += line.text.len();
        state.lines.push_back(line);
        state.newest += 1;
        state.keep_last(LINES_MAX);
        self.pushed.notify_one();
        let budget = state.wait_budget;
        if !budget.is_zero() {
            self.wait(&mut state, budget);
            state.wait_budget = state.wait_budget.saturating_sub(now.elapsed());
        }
    }

    /// Waits until the lines queued so far are written, or until the deadline.
    pub fn flush(&self, deadline: Instant) {
        self.wait(&mut self.state(), deadline.saturating_duration_since(Instant::now()));
    }

    /// Drops all but the newest `count` lines.
    pub fn keep_last(&self, count: usize) {
        self.state().keep_last(count);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn wait(&self, state: &mut MutexGuard<'_, State>, timeout: Duration) {
        let newest = state.newest;
        self.written.wait_while_for(state, |state| state.finished < newest, timeout);
    }

    fn drive(&self, mut sink: Sink) {
        let mut missing = 0;
        loop {
            let mut state = self.state();
            self.pushed.wait_while(&mut state, |state| state.lines.is_empty());
            let line = state.pop().expect("the queue is not empty");
            let number = state.newest - state.lines.len() as u64;
            missing += number - state.finished - 1;
            drop(state);
            if sink.write(&line).is_err() {
                missing += 1;
                DROPPED.inc();
            } else if missing > 0 && sink.write(&dropped_warning(missing)).is_ok() {
                missing = 0;
            }
            self.state().finished = number;
            self.written.notify_all();
        }
    }
}

fn dropped_warning(missing: u64) -> Line {
    let message = "log lines were dropped because writing them failed or took too long";
    line_of(&Record::new(Level::Warn, message).with("count", missing))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logging::rotation::Rotation;
    use std::io::{BufRead, BufReader};

    const TIMEOUT: Duration = Duration::from_secs(60);

    fn line(text: String) -> Line {
        Line { level: Level::Info, caller: "a/b.rs:1".to_owned(), text }
    }

    #[test]
    fn a_blocked_output_keeps_the_newest_lines_and_counts_the_others() {
        for kept in [LINES_MAX, 2] {
            let (reader, writer) = io::pipe().unwrap();
            let queue = Queue::start(Sink::Stream(Box::new(writer))).unwrap();
            let (text, before) = ("x".repeat(99), DROPPED.get());
            // More than the pipe and the queue hold.
            for _ in 0..3 * LINES_MAX {
                queue.push(line(format!("{text}\n")));
            }
            queue.push(line("last\n".to_owned()));
            assert_eq!(queue.state().wait_budget, Duration::ZERO, "callers no longer wait");
            queue.keep_last(kept);
            let lines = BufReader::new(reader).lines().map(Result::unwrap).take_while(|line| line != "last");
            let (written, warnings): (Vec<_>, Vec<_>) = lines.partition(|line| *line == text);
            let count = |warning: &String| {
                let warning: serde_json::Value = serde_json::from_str(warning).unwrap();
                warning["count"].as_u64().unwrap()
            };
            let dropped: u64 = warnings.iter().map(count).sum();
            assert!((kept - 1..kept + LINES_MAX).contains(&written.len()));
            assert_eq!(written.len() + dropped as usize, 3 * LINES_MAX, "each line is written or counted");
            assert!(DROPPED.get() >= before + dropped);
        }
    }

    #[test]
    fn failed_writes_are_counted_and_logging_continues() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log/etcd.log");
        let rotation = Rotation { max_bytes: 3, ..Rotation::read("{}").unwrap() };
        let queue = Queue::start(Sink::Rotating(Rotating::open(&path, &rotation, Partial::Keep).unwrap())).unwrap();
        let flush = || queue.flush(Instant::now() + TIMEOUT);
        queue.push(line("1\n".to_owned()));
        flush();
        std::fs::remove_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path.parent().unwrap(), "in the way").unwrap();
        queue.push(line("2\n".to_owned()));
        queue.push(line("3\n".to_owned()));
        flush();
        std::fs::remove_file(path.parent().unwrap()).unwrap();
        queue.push(line("4\n".to_owned()));
        flush();
        let written = std::fs::read_dir(path.parent().unwrap()).unwrap();
        let mut written: Vec<String> =
            written.map(|entry| std::fs::read_to_string(entry.unwrap().path()).unwrap()).collect();
        written.sort();
        assert_eq!(written[0], "4\n");
        assert!(written[1].contains(r#""count":2}"#), "{written:?}");
    }
}
