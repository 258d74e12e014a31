//! The progress line of a check.

use std::io::{IsTerminal, stderr};

use crate::out;

/// A progress line, shown only on a terminal and erased on drop.
pub struct Progress {
    is_terminal: bool,
    shown: Option<usize>,
}

impl Progress {
    pub fn new() -> Progress {
        Progress { is_terminal: stderr().is_terminal(), shown: None }
    }

    /// Shows a count followed by `what`, if the count has changed.
    pub fn show(&mut self, done: usize, what: &str) {
        if self.is_terminal && self.shown != Some(done) {
            self.shown = Some(done);
            out::replace_line(&format!("{done}{what}"));
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.shown.is_some() {
            out::replace_line("");
        }
    }
}
