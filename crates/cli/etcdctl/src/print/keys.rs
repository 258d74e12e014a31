//! Keys, values and their changes as text, for the commands that etcd's etcdctl does not have.
//!
//! Control characters are always escaped, also in a pipe. JSON has the exact bytes.

use std::ops::Range;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
pub use changes::guards::text;
use inspect::words::{count, grouped};
use k8s::{Decoded, View};
use past::Change;
use proto::mvccpb::KeyValue;
use serde_json::{Value, json};
use similar::DiffTag;
use similar::algorithms::{Capture, Compact, Replace, myers};
use syntax::go::quote::{escape_controls, escape_invisible, quote};

use super::outline::Outline;

/// How much of a binary value is shown.
const BINARY_BYTES_MAX: usize = 48;
/// After this time, the lines of a value that remain to be compared count as changed.
const DIFF_TIMEOUT: Duration = Duration::from_secs(1);

/// A key on one line.
pub fn name(key: &[u8]) -> String {
    escape_controls(key, &[])
}

/// Bytes in JSON.
pub fn base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

/// A key with its value in JSON, with the fields of `get`.
pub fn json(kv: &KeyValue) -> Value {
    let KeyValue { key, create_revision, mod_revision, version, value, lease } = kv;
    json!({
        "key": base64(key), "create_revision": create_revision, "mod_revision": mod_revision, "version": version,
        "value": base64(value), "lease": lease,
    })
}

/// The size and the beginning of a binary value.
pub fn binary(value: &[u8]) -> String {
    let more = if value.len() > BINARY_BYTES_MAX { "…" } else { "" };
    format!(
        "(binary, {}) {}{more}",
        count(value.len() as u64, "byte"),
        name(&value[..value.len().min(BINARY_BYTES_MAX)])
    )
}

/// `created`, `deleted` or `changed`.
pub fn kind(change: &Change) -> &'static str {
    match (&change.before, &change.after) {
        (None, _) => "created",
        (_, None) => "deleted",
        _ => "changed",
    }
}

/// A change in JSON.
pub fn change_json(change: &Change) -> Value {
    let [before, after] = [&change.before, &change.after].map(|kv| kv.as_ref().map(json));
    json!({ "key": base64(change.key()), "change": kind(change), "before": before, "after": after })
}

/// The key, and with a view the lines that differ.
pub fn change_text(change: &Change, view: Option<View>) -> String {
    let lines = view.map(|view| changed_lines(change, view)).unwrap_or_default();
    format!("{} {}\n{lines}", kind(change), name(change.key()))
}

/// The lines that differ. In a Kubernetes object, each place has its path. In other values, it has its number in
/// the old value, if there are several.
pub fn changed_lines(change: &Change, view: View) -> String {
    let [earlier, later] = [&change.before, &change.after].map(|kv| kv.as_ref().map(|kv| k8s::decode(&kv.value)));
    let before = Side::new(change.before.as_ref(), earlier.as_ref().and_then(|it| it.text(view, None)));
    let after = Side::new(change.after.as_ref(), later.as_ref().and_then(|it| it.text(view, earlier.as_ref())));
    let are_objects = matches!((earlier, later), (Some(Decoded::Object(_)), Some(Decoded::Object(_))));
    // Two binary values can have the same description.
    let places = if before.is_binary || after.is_binary {
        vec![(0..before.lines.len(), 0..after.lines.len())]
    } else {
        places(&before.lines, &after.lines)
    };
    if places.is_empty() && change.before.as_ref().map(|kv| &kv.value) != change.after.as_ref().map(|kv| &kv.value) {
        return match are_objects {
            true => "  (only managedFields or the encoding differ)\n".to_owned(),
            false => after.lines.iter().map(|line| format!("    {}\n", visible(line))).collect(),
        };
    }
    let (has_numbers, mut text) = (places.len() > 1, String::new());
    let (mut outline, mut read, mut last_path) = (Outline::default(), 0, String::new());
    for (old, new) in places {
        let (removed, added) = (&before.lines[old.clone()], &after.lines[new]);
        if are_objects {
            before.lines[read..old.start].iter().for_each(|line| outline.read(line));
            let path = outline.path(removed.first().or(added.first()).map_or("", String::as_str));
            text.extend((path != last_path).then(|| format!("  @ .{path}\n")));
            (read, last_path) = (old.start, path);
        } else if has_numbers {
            text += &format!("  @ line {}\n", old.start + 1);
        }
        text += &place_text(removed, added);
    }
    if let (true, Change { before: Some(old), after: Some(new) }) = (before.is_binary || after.is_binary, change) {
        text.extend(hidden_bytes(&old.value, &new.value));
    }

    // Otherwise only an empty line would show it.
    text += match (before.has_final_break, after.has_final_break) {
        (Some(false), Some(true)) => "  (a line break is added at the end)\n",
        (Some(true), Some(false)) => "  (the line break at the end is removed)\n",
        _ => "",
    };
    text
}

/// The old and the new lines of one place. If they would look the same, they are quoted.
fn place_text(removed: &[String], added: &[String]) -> String {
    let shown = |lines: &[String], show: fn(&str) -> String| Vec::from_iter(lines.iter().map(|line| show(line)));
    let is_ambiguous = removed != added && shown(removed, visible) == shown(added, visible);
    let show: fn(&str) -> String = if is_ambiguous { |line| quote(line.as_bytes()) } else { visible };

    let signed = |sign, lines| shown(lines, show).into_iter().map(move |line| format!("  {sign} {line}\n"));
    signed('-', removed).chain(signed('+', added)).collect()
}

/// A line with escapes for all that cannot be seen, also for the blanks at its end.
fn visible(line: &str) -> String {
    let (body, blanks) = line.split_at(line.trim_end_matches([' ', '\t']).len());
    escape_invisible(body) + &blanks.replace(' ', "\\x20").replace('\t', "\\t")
}

/// Says which bytes differ, unless the beginnings that [`binary`] shows have all of them.
fn hidden_bytes(old: &[u8], new: &[u8]) -> Option<String> {
    if old.get(BINARY_BYTES_MAX..).unwrap_or_default() == new.get(BINARY_BYTES_MAX..).unwrap_or_default() {
        return None;
    }
    let first = old.iter().zip(new).take_while(|(a, b)| a == b).count();
    let same_end = old[first..].iter().rev().zip(new[first..].iter().rev()).take_while(|(a, b)| a == b).count();
    let [from, to] = [first + 1, old.len().max(new.len()) - same_end].map(|number| grouped(number as u64));
    Some(format!("  (they differ from byte {from} to byte {to})\n"))
}

/// One side of a change.
#[derive(Default)]
struct Side {
    lines: Vec<String>,
    is_binary: bool,
    /// Whether the value ends with a line break, if it is text.
    has_final_break: Option<bool>,
}

impl Side {
    /// `decoded` is shown instead of the value.
    fn new(kv: Option<&KeyValue>, decoded: Option<String>) -> Side {
        let Some(kv) = kv else { return Side::default() };
        let text = decoded.as_deref().map(|yaml| yaml.trim_end_matches('\n')).or(text(&kv.value));
        let mut lines = match text {
            Some(text) => text.split('\n').map(str::to_owned).collect(),
            None => vec![binary(&kv.value)],
        };
        lines.extend((kv.lease != 0).then(|| format!("(lease {:016x})", kv.lease)));
        Side { lines, is_binary: text.is_none(), has_final_break: text.map(|text| text.ends_with('\n')) }
    }
}

/// The old and the new lines of each place that differs.
fn places(before: &[String], after: &[String]) -> Vec<(Range<usize>, Range<usize>)> {
    // `capture_diff_slices` would compile all other algorithms too.
    let mut edits = Compact::new(Replace::new(Capture::new()), before, after);
    let deadline = Some(Instant::now() + DIFF_TIMEOUT);
    let Ok(()) = myers::diff_deadline(&mut edits, before, 0..before.len(), after, 0..after.len(), deadline);
    let edits = edits.into_inner().into_inner().into_ops();
    let differing = edits.iter().filter(|edit| edit.tag() != DiffTag::Equal);
    differing.map(|edit| (edit.old_range(), edit.new_range())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distant_edits_are_shown_without_the_lines_between_them() {
        let old: String = (1..=5000).map(|number| format!("<{number}>\n")).collect();
        let new = old.replace("<2>", "two").replace("<4999>\n", "");
        let [before, after] =
            [old, new].map(|value| Some(KeyValue { key: "k".into(), value: value.into(), ..KeyValue::default() }));
        let expected = "changed k\n  @ line 2\n  - <2>\n  + two\n  @ line 4999\n  - <4999>\n";
        assert_eq!(change_text(&Change { before, after }, Some(View::default())), expected);
    }

    #[test]
    fn a_change_shows_only_the_lines_that_differ_and_no_control_characters() {
        let kv =
            |value: &'static [u8]| Some(KeyValue { key: "k\n".into(), value: value.into(), ..KeyValue::default() });
        let text = |before, after| change_text(&Change { before, after }, Some(View::default()));
        assert_eq!(text(kv(b"a\nb\nc"), kv(b"a\n\x1b[2J\nc")), "changed k\\n\n  - b\n  + \\x1b[2J\n");
        assert_eq!(text(kv(b"a"), kv(b"a\na")), "changed k\\n\n  + a\n");
        assert_eq!(
            text(kv(b"\xff"), kv(b"\xfe")),
            "changed k\\n\n  - (binary, 1 byte) \\xff\n  + (binary, 1 byte) \\xfe\n"
        );
        assert_eq!(text(kv(b"a"), None), "deleted k\\n\n  - a\n");
    }

    #[test]
    fn no_difference_is_invisible() {
        let kv = |value: &[u8]| Some(KeyValue { value: value.to_vec().into(), ..KeyValue::default() });
        let lines = |before, after| changed_lines(&Change { before: kv(before), after: kv(after) }, View::default());

        assert_eq!(lines(b"\ta b", b"\ta b \t"), "  - \ta b\n  + \ta b\\x20\\t\n");
        assert_eq!(lines(b"a b", "a\u{a0}b\u{200b}".as_bytes()), "  - a b\n  + a\\u00a0b\\u200b\n");
        assert_eq!(lines(b"a\r", b"a\\r"), "  - \"a\\r\"\n  + \"a\\\\r\"\n");

        let mut changed = [0; 100];
        [changed[60], changed[70]] = [1, 1];
        assert!(lines(&[0; 100], &changed).ends_with("  (they differ from byte 61 to byte 71)\n"));
    }

    #[test]
    fn a_changed_final_line_break_is_named() {
        let kv = |value: &'static str| Some(KeyValue { value: value.into(), ..KeyValue::default() });
        let lines = |before, after| changed_lines(&Change { before, after }, View::default());

        assert_eq!(lines(kv("a"), kv("a\n")), "  + \n  (a line break is added at the end)\n");
        assert_eq!(lines(kv("a\n"), kv("a")), "  - \n  (the line break at the end is removed)\n");
        assert_eq!(lines(kv("a\n"), kv("b\n")), "  - a\n  + b\n");
        assert_eq!(lines(None, kv("a\n")), "  + a\n  + \n");
    }
}
