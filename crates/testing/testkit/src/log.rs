//! Reads the log files of processes. A missing file counts as empty.

use std::path::Path;

/// The whole log.
pub fn read(log: &Path) -> String {
    String::from_utf8_lossy(&std::fs::read(log).unwrap_or_default()).into_owned()
}

/// The last `count` lines.
pub fn tail(log: &Path, count: usize) -> String {
    let text = read(log);
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}

/// The lines that report a panic of a Rust program.
pub fn panics(log: &Path) -> Vec<String> {
    read(log).lines().filter(|line| line.contains("panicked at")).map(str::to_owned).collect()
}
