//! Reads top-level settings of an `etcd.yaml` by the server's rules, and changes them without losing a comment.
//!
//! An edit replaces a part of the text. It is refused unless the result differs in exactly the requested setting.

use crate::error::{Error, Result};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};
use yaml::{Document, Layout, Setting};

/// The server's limit. The parser needs up to 50 times the size of a file.
const FILE_BYTES_MAX: usize = 1 << 20;

/// The text of a file, and the settings in its first document. Methods take names in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    path: PathBuf,
    text: String,
    /// The text with all scalars overwritten, so that `#` and `,` are always syntax.
    masked: String,
    layout: Layout,
    /// The settings that take effect, each also as one text.
    values: BTreeMap<String, (Value, Option<String>)>,
}

impl Settings {
    /// Reads and parses a file.
    pub fn read(path: &Path) -> Result<Settings> {
        Settings::parse(path, crate::files::read(path)?)
    }

    /// Like the server, this adds the spaces that YAML requires and Go's parser does not.
    pub fn parse(path: &Path, text: String) -> Result<Settings> {
        let invalid = |reason: String| Error::Yaml { path: path.to_owned(), reason };
        if text.len() > FILE_BYTES_MAX {
            return Err(invalid(
                "it is larger than 1 MiB, which no member reads; remove what is not a setting".to_owned(),
            ));
        }

        let Document { root, text, layout, .. } = yaml::parse(&text).map_err(|error| match error {
            yaml::Error::Syntax(line, problem) => {
                invalid(format!("line {line}: {problem}; correct the YAML there or above"))
            }
            yaml::Error::Limit(line, problem) => invalid(format!("line {line}: {problem}")),
        })?;
        let sorted: BTreeMap<String, Value> = match root.map(|root| (root.line, to_json(&root))) {
            None | Some((_, Value::Null)) => BTreeMap::new(),
            Some((_, Value::Object(settings))) => settings.into_iter().collect(),
            Some((line, _)) => return Err(invalid(format!("line {line}: settings must have the form \"key: value\""))),
        };

        // Among keys that differ only in case, the greatest wins.
        let values = sorted.iter().map(|(key, it)| (key.to_ascii_lowercase(), (it.clone(), joined(it)))).collect();
        let mut masked = text.clone();
        for scalar in &layout.scalars {
            masked.replace_range(scalar.clone(), &"x".repeat(scalar.len()));
        }
        Ok(Settings { path: path.to_owned(), text, masked, layout, values })
    }

    /// Another text for the same file.
    pub(crate) fn with_text(&self, text: String) -> Result<Settings> {
        Settings::parse(&self.path, text)
    }

    /// All settings, by name.
    pub(crate) fn values(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.values.iter().map(|(name, (value, _))| (name.as_str(), value))
    }

    /// The whole file.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The decoded value, unless it is null or a mapping. A list is joined by commas.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name)?.1.as_deref()
    }

    /// A member of each cluster that the one with these settings has replaced.
    pub(crate) fn replaced_members(&self) -> Vec<u64> {
        syntax::token::replaced_members(self.get("initial-cluster-token").unwrap_or_default())
    }

    /// Whether the setting has any value but null.
    pub fn has(&self, name: &str) -> bool {
        self.values.get(name).is_some_and(|(value, _)| !value.is_null())
    }

    /// The value of a setting of any type. Scalars are strings.
    pub fn value(&self, name: &str) -> Option<&Value> {
        self.values.get(name).map(|(value, _)| value)
    }

    /// Whether the file has this key more than once.
    pub(crate) fn is_repeated(&self, name: &str) -> bool {
        self.entries(name).count() > 1
    }

    /// The names of the settings whose values differ from those in `other`, sorted.
    pub fn differences(&self, other: &Settings) -> Vec<String> {
        let names: BTreeSet<&String> = self.values.keys().chain(other.values.keys()).collect();
        names.into_iter().filter(|name| self.value(name) != other.value(name)).cloned().collect()
    }

    /// Gives a setting the value that it has in `source`, as it is written there, or removes it.
    pub fn copy(self, name: &str, source: &Settings) -> Result<Settings> {
        let Some(Setting { key, value, .. }) = source.entry(name) else {
            let text = self.without(name);
            return self.checked(name, source.value(name).cloned(), text);
        };

        let entry = &source.text[key.start..value.end];
        let text = match self.entry(name) {
            Some(Setting { key, value: old, .. }) => [&self.text[..key.start], entry, &self.text[old.end..]].concat(),
            None if self.layout.is_flow => self.with(name, &source.value(name).unwrap_or_default().to_string()),
            None => {
                let (before, after) = self.text.split_at(self.layout.end);
                let separator = if last_line(before).is_empty() { "" } else { self.newline() };
                [before, separator, &self.indent(), entry, self.newline(), after].concat()
            }
        };

        let is_copied = |new: &Settings| {
            new.value(name) == source.value(name) && new.differences(&self).iter().all(|other| other == name)
        };
        Settings::parse(&self.path, text).ok().filter(is_copied).ok_or_else(|| self.refusal(name))
    }

    /// Replaces, adds or removes a setting. Comments inside the old value move above the key.
    pub fn set(self, name: &str, value: Option<&str>) -> Result<Settings> {
        let text = match value {
            Some(_) if self.get(name) == value => return Ok(self),
            Some(value) => {
                let had_quotes = self.entry(name).is_some_and(|old| self.text[old.value.clone()].starts_with('"'));
                self.with(name, &scalar(value, had_quotes || self.layout.is_flow))
            }
            None => self.without(name),
        };
        self.checked(name, value.map(Value::from), text)
    }

    /// Each key with this name and its value, in file order.
    fn entries(&self, name: &str) -> impl DoubleEndedIterator<Item = &Setting> {
        self.layout.settings.iter().filter(move |setting| setting.name.eq_ignore_ascii_case(name))
    }

    fn entry(&self, name: &str) -> Option<&Setting> {
        self.entries(name).max_by_key(|setting| &setting.name)
    }

    /// The text in which a setting has this encoded value.
    fn with(&self, name: &str, yaml: &str) -> String {
        let text = &self.text;
        let newline = self.newline();
        let first = self.layout.settings.first();

        if let Some(Setting { key, value: old, .. }) = self.entry(name) {
            let (Range { start, end }, gap) = (key.start..old.end, &text[key.end..old.start]);
            let colon = if gap.ends_with(' ') && !gap.contains(['\r', '\n']) { gap } else { ": " };
            let key = &text[key.clone()];
            return [&text[..start], &self.comments(start..end), key, colon, yaml, &text[end..]].concat();
        }
        let indent = self.indent();
        if self.layout.is_flow {
            let (before, after) = text.split_at(first.map_or(self.layout.end, |setting| setting.key.start));
            let comma = first.map(|_| format!(",{newline}{indent}")).unwrap_or_default();
            return format!("{before}\"{name}\": {yaml}{comma}{after}");
        }
        let (before, after) = text.split_at(self.layout.end);
        let separator = if last_line(before).is_empty() { "" } else { newline };
        format!("{before}{separator}{indent}{name}: {yaml}{newline}{after}")
    }

    /// The text without a setting and its duplicates.
    fn without(&self, name: &str) -> String {
        let mut text = self.text.clone();
        for Setting { key, value, .. } in self.entries(name).rev() {
            let mut start = key.start;
            let mut end = value.end;
            let after = text[end..].trim_start().strip_prefix(',');
            let before = self.masked[..start].trim_end().strip_suffix(',').filter(|it| !last_line(it).contains('#'));
            let comments = self.comments(start..end);
            if let (Some(before), None) = (before, after) {
                start = before.len();
            } else {
                end = text.len() - after.unwrap_or(&text[end..]).trim_start_matches([' ', '\t']).len();
            }
            text.replace_range(start..end, &comments);
            let at = start + comments.len();
            let (left, right) = (last_line(&text[..at]), text[at..].split_inclusive('\n').next().unwrap_or_default());
            if left.trim().is_empty() && right.trim().is_empty() {
                text.replace_range(at - left.len()..at + right.len(), "");
            }
        }
        text
    }

    /// The comments in a span, as lines to insert before a key.
    fn comments(&self, span: Range<usize>) -> String {
        let comments = self.masked[span].split(['\r', '\n']).filter_map(|line| Some(&line[line.find('#')?..]));
        comments.map(|comment| [comment, self.newline(), &self.indent()].concat()).collect()
    }

    fn indent(&self) -> String {
        " ".repeat(self.layout.settings.first().map_or(0, |first| last_line(&self.text[..first.key.start]).len()))
    }

    fn newline(&self) -> &'static str {
        if self.text.contains("\r\n") { "\r\n" } else { "\n" }
    }

    /// Accepts an edited text if the setting has this value, all others are unchanged and no comment is lost.
    fn checked(mut self, name: &str, value: Option<Value>, text: String) -> Result<Settings> {
        self.values.remove(name);
        self.values.extend(value.map(|value| (name.to_owned(), (value.clone(), joined(&value)))));
        let comments = |settings: &Settings| settings.masked.matches('#').count();
        let new = Settings::parse(&self.path, text).ok();
        new.filter(|new| new.values == self.values && comments(new) == comments(&self))
            .ok_or_else(|| self.refusal(name))
    }

    fn refusal(&self, name: &str) -> Error {
        let at = self.entry(name).or_else(|| self.entry("<<")).map_or(0, |setting| setting.key.start);
        let reason = format!(
            "line {}: cannot change {name} on its own; write it in one line as \"{name}: VALUE\", without anchors (&) \
             or merge keys (<<)",
            self.text[..at].matches('\n').count() + 1
        );
        Error::Yaml { path: self.path.clone(), reason }
    }
}

fn last_line(text: &str) -> &str {
    text.rsplit(['\r', '\n']).next().unwrap_or_default()
}

fn joined(value: &Value) -> Option<String> {
    let Value::Array(items) = value else { return value.as_str().map(str::to_owned) };
    Some(items.iter().map(|item| item.as_str().unwrap_or_default()).collect::<Vec<_>>().join(","))
}

/// Encodes a string, with quotes if YAML 1.1 could read it as something else.
fn scalar(text: &str, must_quote: bool) -> String {
    let is_word = ["-", "null", "true", "false", "yes", "no", "y", "n", "on", "off"].contains(&&*text.to_lowercase());
    let is_plain = text.starts_with(|it: char| it.is_alphanumeric() || "-_./".contains(it))
        && text.chars().all(|it| it.is_alphanumeric() || "-_./:=,+@%?&[]".contains(it))
        && !text.ends_with(':')
        && text.replace(['_', 'x', 'o'], "").parse::<f64>().is_err();
    if is_plain && !is_word && !must_quote { text.to_owned() } else { Value::from(text).to_string() }
}

/// A scalar becomes a string or null. The last of several equal keys wins.
fn to_json(node: &yaml::Node) -> Value {
    match &node.value {
        yaml::Value::Scalar { text, is_quoted: false } if yaml::is_null(text) => Value::Null,
        yaml::Value::Scalar { text, .. } => text.as_str().into(),
        yaml::Value::List(nodes) => nodes.iter().map(|node| to_json(node)).collect(),
        yaml::Value::Map(entries) => entries.iter().map(|entry| (entry.key.clone(), to_json(&entry.node))).collect(),
    }
}

#[cfg(test)]
mod tests;
