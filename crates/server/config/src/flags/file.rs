//! The configuration file: its keys become values of the flag table, as arguments of the command line do.
//!
//! etcd converts YAML to JSON and unmarshals it into a Go struct. Keys are therefore case-insensitive, and unknown keys
//! are ignored. Among duplicate keys the lower-case one wins, then the last one. Some unambiguous values that etcd
//! rejects are accepted: a duration with a unit, a quoted number, an unquoted string that looks like a number, a list
//! of URLs.

pub(crate) mod paths;
mod read;
mod scalar;

use super::ignored::{Ignored, intended};
use super::table::{FILE_ONLY, FLAGS, Flag, keys};
use super::value::{Kind, Value};
use super::{Values, arguments, hint};
use crate::value_error::ValueError;
pub use read::{Read, read};

/// The message of the warning about a key that is no setting. Its field `key` has that key.
pub const UNKNOWN_KEY: &str = "unknown key in the configuration file is ignored";
use std::collections::BTreeMap;
use syntax::go::number::Invalid;
use telemetry::logging::{Level, Record};
use yaml::{Document, Entry, Node, Value as Tree};

/// Keys that etcd reads but that have no effect here.
const WITHOUT_FLAG: [&str; 2] = ["discovery-fallback", "grpc-additional-server-options"];
/// A duration without a unit is in nanoseconds. A value below this was probably meant as seconds or milliseconds.
const NANOSECONDS_PLAUSIBLE: i64 = 1_000_000;
/// The maximum number of warnings about a file.
const WARNINGS_MAX: usize = 1_000;

/// A line number and an error message.
type Problem = (usize, String);

/// The parsed configuration file.
pub(crate) struct Settings {
    path: String,
    /// For [`crate::Config`].
    pub values: Values,
    /// Warnings for the log.
    pub records: Vec<Record>,
    /// The guards among the keys that are not read.
    pub ignored: Vec<Ignored>,
    /// The key and the line of each flag that the file sets.
    locations: BTreeMap<&'static str, (String, usize)>,
}

impl Settings {
    /// Reads the content of a file.
    ///
    /// # Errors
    /// A message with the file, the line, the key and a suggested fix.
    pub fn new(path: &str, content: &[u8]) -> Result<Settings, String> {
        let values = Values { given: BTreeMap::new(), is_from_file: true, host: None };
        let mut settings = Settings {
            path: path.to_owned(),
            values,
            records: Vec::new(),
            ignored: Vec::new(),
            locations: BTreeMap::new(),
        };
        let at = |(line, reason): (usize, String)| format!("{path}:{line}: {reason}");
        let text = syntax::text::decode(content).map_err(|error| at((error.line(), error.to_string())))?;
        let document = yaml::parse(&text).map_err(|error| match error {
            yaml::Error::Syntax(line, reason) => at(explain(&text, line, &reason)),
            yaml::Error::Limit(line, reason) => at((line, reason)),
        })?;
        settings.fill(&document, &text).map_err(at)?;
        paths::resolve(&mut settings.values, path).map_err(|reason| format!("{path}: {reason}"))?;
        Ok(settings)
    }

    fn fill(&mut self, document: &Document, text: &str) -> Result<(), Problem> {
        if let Some(line) = document.next {
            self.warn("only the part of the configuration file before the second --- is read", line, "---", "");
        }
        for node in &document.later {
            if let Tree::Map(entries) = &node.value {
                entries.iter().for_each(|entry| self.note_ignored("", entry));
            }
        }

        match document.root.as_deref() {
            None => self.warn_empty(),
            Some(Node { value: Tree::Scalar { text, is_quoted: false }, .. }) if yaml::is_null(text) => {
                self.warn_empty();
            }
            Some(Node { value: Tree::Map(entries), .. }) => self.section("", entries)?,
            Some(node) => return Err((node.line, no_keys(text))),
        }
        Ok(())
    }

    fn warn_empty(&mut self) {
        let record = Record::new(Level::Warn, "the configuration file is empty: every setting has its default");
        self.records.push(record.with("path", self.path.as_str()));
    }

    /// Reads the keys of a section. `section` ends with a dot, or is empty for the top level.
    fn section(&mut self, section: &str, entries: &[Entry]) -> Result<(), Problem> {
        let mut winners = BTreeMap::new();
        for (number, entry) in entries.iter().enumerate() {
            let winner = winners.entry(entry.key.to_ascii_lowercase()).or_insert(number);
            if entry.key >= entries[*winner].key {
                *winner = number;
            }
        }

        let mut replaced = Vec::new();
        for (number, entry) in entries.iter().enumerate() {
            let key = format!("{section}{}", entry.key);
            let winner = winners[&entry.key.to_ascii_lowercase()];
            if winner != number {
                let advice = format!("the value in line {} is used", entries[winner].line);
                if let Some(flag) =
                    FLAGS.iter().find(|it| it.kind == Kind::Arguments && it.name.eq_ignore_ascii_case(&key))
                {
                    replaced.extend(value(flag, &entry.node).ok().flatten().map(|value| (flag, value)));
                }
                self.note_ignored(section, entry);
                if !key.eq_ignore_ascii_case("archive-recipient") {
                    self.warn("duplicate key in the configuration file", entry.line, &key, &advice);
                }
                continue;
            }
            let inner = format!("{}.", key.to_ascii_lowercase());
            if FLAGS.iter().flat_map(keys).any(|known| known.starts_with(&inner)) {
                match &entry.node.value {
                    Tree::Map(entries) => self.section(&inner, entries)?,
                    Tree::Scalar { text, .. } if yaml::is_null(text) => {}
                    _ => return Err((entry.line, format!("{key}: it is a section; {}", section_hint(&inner)))),
                }
                continue;
            }
            match FLAGS.iter().chain(FILE_ONLY).find(|flag| keys(flag).any(|known| known.eq_ignore_ascii_case(&key))) {
                Some(flag) => self.set(flag, key, entry)?,
                None => {
                    if let ("proxy", Tree::Scalar { text, .. }) = (key.as_str(), &entry.node.value)
                        && let Some(refusal) = hint::refuse_proxy(text)
                    {
                        return Err((entry.line, format!("{key}: {refusal}")));
                    }
                    self.note_ignored(section, entry);
                    self.warn_unknown(&key, entry);
                }
            }
        }

        for (flag, earlier) in replaced.into_iter().rev() {
            self.values.given.insert(flag.name, flag.kind.merge(earlier, self.values.get(flag.name)));
        }
        Ok(())
    }

    fn set(&mut self, flag: &'static Flag, key: String, entry: &Entry) -> Result<(), Problem> {
        let value = value(flag, &entry.node);
        let value = value.map_err(|reason| (entry.line, format!("{key}: {reason}{}", hint::in_file(flag))))?;
        let Some(value) = value else { return Ok(()) };
        let is_alias = keys(flag).next().is_some_and(|own| !own.eq_ignore_ascii_case(&key));
        if is_alias && self.locations.contains_key(flag.name) {
            return Ok(());
        }
        if let (Value::Duration(nanoseconds @ 1..NANOSECONDS_PLAUSIBLE), Tree::Scalar { text, .. }) =
            (&value, &entry.node.value)
            && scalar::integer(text).is_some()
        {
            let advice = format!("it is {value}; write the unit, such as {nanoseconds}s or {nanoseconds}ms");
            self.warn("a duration without a unit is in nanoseconds", entry.line, &key, &advice);
        }
        self.locations.insert(flag.name, (key, entry.line));
        self.values.given.insert(flag.name, value);
        Ok(())
    }

    /// Looks for guards in an entry that is not read. `section` may be misspelt.
    fn note_ignored(&mut self, section: &str, entry: &Entry) {
        if let Tree::Map(entries) = &entry.node.value {
            let inner = format!("{section}{}.", entry.key.to_ascii_lowercase());
            return entries.iter().for_each(|entry| self.note_ignored(&inner, entry));
        }

        let mut flags = intended(&entry.key);
        if flags.len() > 1 && (section.starts_with("peer") || section.starts_with("client")) {
            flags.retain(|flag| flag.name.starts_with("peer") == section.starts_with("peer"));
        }

        self.ignored.extend(flags.into_iter().filter_map(|flag| {
            let value = value(flag, &entry.node).ok()??.to_string();
            let place = match keys(flag).next()?.split_once('.') {
                Some((section, key)) => format!("{key} once, indented in the section {section}"),
                None => format!("{} once, without indentation", flag.name),
            };
            Ignored::new(flag, &value, format!("remove line {}, and write {place}", entry.line))
        }));
    }

    fn warn_unknown(&mut self, key: &str, entry: &Entry) {
        let is_empty = matches!(&entry.node.value, Tree::Scalar { text, .. } if yaml::is_null(text));
        // A hint is costly to compute.
        let is_logged = self.records.len() <= WARNINGS_MAX;
        if is_logged && !is_empty && WITHOUT_FLAG.iter().all(|known| !known.eq_ignore_ascii_case(key)) {
            self.warn(UNKNOWN_KEY, entry.line, key, &hint::unknown_key(key));
        }
    }

    fn warn(&mut self, message: &str, line: usize, key: &str, advice: &str) {
        let location = format!("{}:{line}", self.path);
        if self.records.len() >= WARNINGS_MAX {
            let last = Record::new(Level::Warn, "further warnings about the configuration file are omitted");
            self.records.extend((self.records.len() == WARNINGS_MAX).then(|| last.with("place", location)));
            return;
        }
        let record = Record::new(Level::Warn, message).with("key", key).with("place", location);
        self.records.push(if advice.is_empty() { record } else { record.with("advice", advice) });
    }

    /// Adds the file's path to an error, and the lines of the flags that the error mentions.
    pub fn locate(&self, reason: &str) -> String {
        let locations = self.locations.iter().filter(|(flag, _)| mentions_flag(reason, flag));
        let locations: Vec<String> = locations.map(|(_, (key, line))| format!("{key} in line {line}")).collect();
        match locations.as_slice() {
            [] => format!("{}: {reason}", self.path),
            locations => format!("{}: {reason} ({})", self.path, locations.join(", ")),
        }
    }
}

/// Whether `text` contains `--flag` as a whole name, not as a prefix of a longer one.
fn mentions_flag(text: &str, flag: &str) -> bool {
    let flag = format!("--{flag}");
    let ends = |rest: &str| !rest.starts_with(|letter: char| letter == '-' || letter.is_ascii_alphanumeric());
    text.match_indices(&flag).any(|(at, _)| ends(&text[at + flag.len()..]))
}

fn section_hint(section: &str) -> String {
    let keys = FLAGS.iter().flat_map(keys).filter_map(|key| key.strip_prefix(section));
    format!("write its keys below it, indented: {}", keys.collect::<Vec<_>>().join(", "))
}

/// Converts a node to the flag's value. `None` selects the default.
fn value(flag: &Flag, node: &Node) -> Result<Option<Value>, String> {
    let text = match &node.value {
        // A template with an unset variable must not turn encryption off.
        Tree::Scalar { text, .. } if yaml::is_null(text) && flag.name == "archive-recipient" => "",
        Tree::Scalar { text, is_quoted: false } if yaml::is_null(text) => return Ok(None),
        Tree::Scalar { text, .. } => text.as_str(),
        Tree::List(nodes) => return list(flag, nodes).map(Some),
        Tree::Map(_) => return Err("it takes one value, not keys with values".to_owned()),
    };
    // Only free text keeps its surrounding whitespace.
    let text = if flag.kind == Kind::Text { text } else { text.trim() };
    let invalid = |reason: ValueError| {
        let shown = flag.redact(text);
        match reason {
            ValueError::Unexpected(expected) => format!("invalid value {shown:?} {expected}"),
            ValueError::Syntax => format!("invalid value {shown:?}"),
            ValueError::Other(reason) => format!("invalid value {shown:?}: {reason}"),
        }
    };
    let number = || scalar::integer(text).map_or_else(|| text.to_owned(), |number| number.to_string());
    let value = match flag.kind {
        // etcd validates these values only on the command line.
        Kind::SomeOf(_) => Ok(Value::Text(text.to_owned())),
        Kind::OneOf(_) if text.is_empty() => return Ok(None),
        Kind::OneOf(words) => {
            let word = words.iter().find(|word| word.eq_ignore_ascii_case(text));
            flag.kind.parse(word.copied().unwrap_or(text))
        }
        Kind::Bool => scalar::boolean(text).map_or_else(|| flag.kind.parse(text), |value| Ok(Value::Bool(value))),
        Kind::Int | Kind::Uint | Kind::Uint32 => flag.kind.parse(&number()),
        Kind::Duration | Kind::Period | Kind::Timeout => match scalar::integer(text) {
            Some(nanoseconds) => i64::try_from(nanoseconds).map(Value::Duration).map_err(|_| Invalid::Range.into()),
            None => flag.kind.parse(text),
        },
        _ => flag.kind.parse(text),
    };
    value.map(Some).map_err(invalid)
}

/// Converts a YAML list, for a flag that accepts comma-separated values.
fn list(flag: &Flag, nodes: &[std::rc::Rc<Node>]) -> Result<Value, String> {
    if !matches!(flag.kind, Kind::List | Kind::Arguments | Kind::Urls | Kind::Origins | Kind::Gates) {
        return Err("it takes one value, not a list".to_owned());
    }
    let word = |node: &std::rc::Rc<Node>| match &node.value {
        Tree::Scalar { text, .. } => Ok(text.clone()),
        _ => Err(format!("line {} is not a single value", node.line)),
    };
    let words = nodes.iter().map(word).collect::<Result<Vec<String>, String>>()?;
    match flag.kind {
        Kind::List => Ok(Value::List(words)),
        Kind::Arguments => Ok(Value::List(arguments::split(words.iter().map(String::as_str)))),
        kind => kind.parse(&words.join(",")).map_err(|reason| format!("invalid value: {reason}")),
    }
}

/// Explains a YAML syntax error, with specific advice for common mistakes.
fn explain(text: &str, line: usize, reason: &str) -> Problem {
    let lines: Vec<&str> = text.lines().collect();
    if let Some(at) = lines.iter().position(|line| line.trim_start().starts_with("//")) {
        return (at + 1, "a comment begins with #, not with //".to_owned());
    }
    // The parser may notice a mistake a line late.
    let near = || (line.saturating_sub(2)..=line).filter_map(|at| Some((at + 1, *lines.get(at)?)));
    // JSON may be indented with tabs.
    let is_json = text.trim_start().starts_with('{');
    let is_tabbed = |line: &str| line.trim_start_matches(' ').starts_with('\t') && !line.trim().is_empty();
    if let Some((at, _)) = near().find(|(_, line)| !is_json && is_tabbed(line)) {
        return (at, "the line is indented with a tab; YAML takes only spaces".to_owned());
    }
    if let Some((at, _)) = near().find(|(_, line)| line.contains('\u{A0}')) {
        return (at, "the line has a no-break space (U+00A0); type an ordinary space in its place".to_owned());
    }
    // The parser treats a line without a key as a continuation, and reports the error on a later line.
    let has_key = |line: &str| line.contains(": ") || line.ends_with([':', '[', '{', ',', '|', '>', '\'', '"']);
    let before = lines.iter().enumerate().take(line.saturating_sub(1)).rev().map(|(at, line)| (at + 1, line.trim()));
    let mut before = before.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    let line = before.next().filter(|(_, text)| !has_key(text) && !text.starts_with('-')).map_or(line, |(at, _)| at);
    let advice = "write each setting as \"key: value\", indent the keys of a section by the same number of spaces, and put \
                  values with \": \" or \" #\" in quotes";
    (line, format!("this is not YAML: {reason}; {advice}"))
}

/// The error message for a file without keys.
fn no_keys(text: &str) -> String {
    let is_variable = |line: &str| line.trim_start().starts_with("ETCD_") && line.contains('=');
    if text.lines().any(is_variable) {
        return "this file sets environment variables, not keys; load it with EnvironmentFile= in the systemd unit, or \
                with --env-file in Docker, instead of --config-file"
            .to_owned();
    }
    "no keys found; write each setting as \"key: value\", with a space after the colon, for example: name: m1"
        .to_owned()
}
