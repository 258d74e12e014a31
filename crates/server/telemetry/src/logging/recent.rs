//! The last warnings and errors of the log, for `/debug/events`.

use super::level::Level;
use super::record::Line;
use parking_lot::Mutex;
use std::collections::VecDeque;

/// The number of lines kept.
const LINES_MAX: usize = 100;
/// Longer lines are truncated.
const LINE_BYTES_MAX: usize = 1024;

static RECENT: Mutex<VecDeque<String>> = Mutex::new(VecDeque::new());

/// Keeps a line if it is a warning or more severe.
pub(super) fn record(line: &Line) {
    if line.level >= Level::Warn {
        keep(&mut RECENT.lock(), &line.text);
    }
}

/// Forgets all lines.
pub fn clear() {
    RECENT.lock().clear();
}

/// The kept lines, newest first.
pub fn page() -> String {
    let lines = RECENT.lock();
    match lines.len() {
        0 => "There was no warning.\n".to_owned(),
        _ => lines.iter().map(String::as_str).collect(),
    }
}

fn keep(lines: &mut VecDeque<String>, text: &str) {
    lines.truncate(LINES_MAX - 1);
    let text = text.trim_end();
    lines.push_front(format!("{}\n", &text[..text.floor_char_boundary(LINE_BYTES_MAX)]));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_lines_are_kept_and_truncated() {
        let mut lines = VecDeque::new();
        for number in 0..LINES_MAX + 5 {
            keep(&mut lines, &format!("{number}\n"));
        }
        assert_eq!((lines.len(), lines[0].as_str(), lines[99].as_str()), (LINES_MAX, "104\n", "5\n"));
        keep(&mut lines, &"ä".repeat(LINE_BYTES_MAX));
        assert_eq!(lines[0].len(), LINE_BYTES_MAX + 1);
    }
}
