//! The progress line of a check.

use std::io::{IsTerminal, stderr};

use crate::out;

/// A line on a terminal that says how far a check is. It is removed in the end.
pub struct Progress {
    is_terminal: bool,
    shown: Option<usize>,
}

impl Progress {
    pub fn new() -> Progress {
        Progress { is_terminal: stderr().is_terminal(), shown: None }
    }

    /// Shows a number and what it counts, if it is another one than before.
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
