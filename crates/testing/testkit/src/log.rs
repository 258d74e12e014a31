//! The log files of processes. A missing file counts as empty.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Ends a line that the previous process left incomplete. SIGKILL can interrupt even a single write.
const CUT: &str = " [cut off]\n";

/// Opens the log for a new process, whose output then begins on a new line.
pub(crate) fn append(log: &Path) -> io::Result<File> {
    let mut file = File::options().create(true).append(true).open(log)?;
    if let Some(offset) = file.metadata()?.len().checked_sub(1) {
        let mut last = [0];
        File::open(log)?.read_exact_at(&mut last, offset)?;
        if last != *b"\n" {
            file.write_all(CUT.as_bytes())?;
        }
    }
    Ok(file)
}

/// The lines of a log, without one that is still being written and those that the end of a process cut off.
pub fn complete_lines(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive('\n').filter(|line| !line.ends_with(CUT)).filter_map(|line| line.strip_suffix('\n'))
}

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
