//! `refusals.txt` lists the refused cases, one per line. All other cases must succeed.
//!
//! `MALFORMED_UPDATE=1` rewrites the file with Quorate's responses. Review the diff before committing it.

use std::collections::BTreeMap;
use std::path::PathBuf;

pub type Refusals = BTreeMap<String, (String, String)>;

fn path() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/server/malformed/refusals.txt")
}

pub fn read() -> Refusals {
    let text = std::fs::read_to_string(path()).expect("the refusals can be read");
    let line = |line: &str| {
        let parts: Vec<&str> = line.split(" | ").collect();
        let [title, code, message] = parts[..] else { panic!("{line}: not title | code | message") };
        (title.to_owned(), (code.to_owned(), message.to_owned()))
    };
    text.lines().filter(|text| !text.starts_with('#')).map(line).collect()
}

/// Returns the differences from the file.
pub fn compare(actual: &Refusals) -> Vec<String> {
    if std::env::var_os("MALFORMED_UPDATE").is_some() {
        let mut lines = vec!["# Refused cases: title | code | message. All other cases succeed.".to_owned()];
        lines.extend(actual.iter().map(|(title, (code, message))| format!("{title} | {code} | {message}")));
        std::fs::write(path(), lines.join("\n") + "\n").expect("the refusals can be written");
        return Vec::new();
    }
    let written = read();
    let gone = written.iter().filter(|(title, _)| !actual.contains_key(*title));
    let gone = gone.map(|(title, refusal)| format!("{title}: recorded as {refusal:?}, answered with OK"));
    let other = actual.iter().filter(|(title, refusal)| written.get(*title) != Some(refusal));
    let other = other.map(|(title, refusal)| format!("{title}: {refusal:?}, recorded as {:?}", written.get(title)));
    gone.chain(other).collect()
}

/// The name in exclusions.md of the reason why a case is not sent to etcd 3.5.1. That version responds differently, or
/// crashes (sort targets, alarm actions).
pub fn excluded(title: &str) -> Option<&'static str> {
    // (substring of the title, name)
    const EXCLUDED: [(&str, &str); 4] = [
        ("sort_", "sort-option"),
        ("start_revision = -", "watch-negative-start"),
        ("Alarm.action", "alarm-action"),
        ("= no UTF-8", "text-no-utf8"),
    ];
    EXCLUDED.iter().find(|(part, _)| title.contains(part)).map(|(_, name)| *name)
}
