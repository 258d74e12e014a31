//! A line on a terminal that shows what a long command is doing, and for how long. Formats for programs get none.

use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::out;

/// The delay of the first line, and the interval between updates.
const INTERVAL: Duration = Duration::from_millis(500);

/// The line is erased when this is dropped.
pub struct Progress {
    text: Arc<Mutex<String>>,
    /// The thread stops when the sender is dropped. The command may block its own thread.
    thread: Option<(Sender<()>, JoinHandle<()>)>,
}

impl Progress {
    /// Starts the clock.
    pub fn new(text: impl Into<String>) -> Progress {
        let text = Arc::new(Mutex::new(text.into()));
        let (shown, started, (stop, stopped)) = (text.clone(), Instant::now(), channel());
        let update = move || {
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                // The lock is held, so that no line appears after a pause has begun.
                let text = shown.lock();
                if !text.is_empty() {
                    out::show_progress(&format!("{} ({} s)", *text, started.elapsed().as_secs()));
                }
            }
            drop(out::erase_progress());
        };
        let thread = out::is_decorated().then(|| std::thread::Builder::new().spawn(update).ok());
        Progress { text, thread: thread.flatten().map(|thread| (stop, thread)) }
    }

    /// Starts the clock, and shows nothing until [`Progress::set`].
    pub fn paused() -> Progress {
        Progress::new("")
    }

    /// Erases the line until the next [`Progress::set`], as for a question.
    pub fn pause(&self) {
        self.set(String::new());
        drop(out::erase_progress());
    }

    /// A function that replaces the text, for other threads.
    pub fn setter(&self) -> Arc<dyn Fn(String) + Send + Sync> {
        let shown = self.text.clone();
        Arc::new(move |text| *shown.lock() = text)
    }

    /// Replaces the text.
    pub fn set(&self, text: String) {
        *self.text.lock() = text;
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.thread.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}
