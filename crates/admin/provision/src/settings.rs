//! Reads top-level settings of an `etcd.yaml` by the server's rules, and changes them without losing a comment.
//!
//! An edit replaces a part of the text. It is refused unless the result differs in exactly the requested setting.

use crate::error::{Error, Result};
use saphyr_parser::{Event, Marker, Parser, ScalarStyle, ScanError, StrInput};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};

/// The server's limit. The parser needs up to 50 times the size of a file.
const FILE_BYTES_MAX: usize = 1 << 20;
/// The maximum number of nested lists and mappings.
const DEPTH_MAX: usize = 100;
/// The maximum size of all that aliases repeat.
const REPEATED_BYTES_MAX: usize = 1 << 20;
/// The maximum number of missing spaces that are added to a file.
const SPACES_MAX: usize = 256;

/// The text of a file, and the settings in its first document. Methods take names in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    path: PathBuf,
    text: String,
    /// The text with all scalars overwritten, so that `#` and `,` are always syntax.
    masked: String,
    root: Node,
    /// The settings that take effect, each also as one text.
    values: BTreeMap<String, (Value, Option<String>)>,
}

impl Settings {
    /// Reads and parses a file.
    pub fn read(path: &Path) -> Result<Settings> {
        Settings::parse(path, crate::files::read(path)?)
    }

    /// Like the server, this adds the spaces that YAML requires and Go's parser does not.
    pub fn parse(path: &Path, mut text: String) -> Result<Settings> {
        if text.len() > FILE_BYTES_MAX {
            let reason = "it is larger than 1 MiB, which no member reads; remove what is not a setting".to_owned();
            return Err(Error::Yaml { path: path.to_owned(), reason });
        }

        let bytes_max = text.len() + SPACES_MAX;
        let (root, masked) = loop {
            let mut reader = Reader::new(&text);
            let error = match reader.root() {
                Ok(root) => break (root, reader.masked),
                Err(error) => error,
            };
            let (at, problem) = (reader.offset(*error.marker()), error.info());
            let missing = match problem {
                "invalid indentation" | "invalid indentation in flow construct" => Some(at),
                "invalid indentation in quoted scalar" => {
                    (at..text.len()).find(|&at| matches!(text.as_bytes()[..=at], [.., b'\n', b'!'..=u8::MAX]))
                }
                _ => problem.starts_with("comments must be separated").then_some(at),
            };
            let Some(at) = missing.filter(|_| text.len() < bytes_max) else {
                let reason = format!("line {}: {problem}; correct the YAML there or above", error.marker().line());
                return Err(Error::Yaml { path: path.to_owned(), reason });
            };
            text.insert(at, ' ');
        };
        // Among keys that differ only in case, the greatest wins.
        let sorted: BTreeMap<_, _> = root.value.as_object().into_iter().flatten().collect();
        let values = sorted.into_iter().map(|(key, it)| (key.to_ascii_lowercase(), (it.clone(), joined(it)))).collect();
        Ok(Settings { path: path.to_owned(), text, masked, root, values })
    }

    /// The whole file.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The decoded value, unless it is null or a mapping. A list is joined by commas.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name)?.1.as_deref()
    }

    /// Whether the setting has any value but null.
    pub fn has(&self, name: &str) -> bool {
        self.values.get(name).is_some_and(|(value, _)| !value.is_null())
    }

    /// The value of a setting of any type. Scalars are strings.
    pub fn value(&self, name: &str) -> Option<&Value> {
        self.values.get(name).map(|(value, _)| value)
    }

    /// The names of the settings whose values differ from those in `other`, sorted.
    pub fn differences(&self, other: &Settings) -> Vec<String> {
        let names: BTreeSet<&String> = self.values.keys().chain(other.values.keys()).collect();
        names.into_iter().filter(|name| self.value(name) != other.value(name)).cloned().collect()
    }

    /// Gives a setting the value that it has in `source`, as it is written there, or removes it.
    pub fn copy(self, name: &str, source: &Settings) -> Result<Settings> {
        let Some([key, value]) = source.entry(name) else {
            let text = self.without(name);
            return self.checked(name, source.value(name).cloned(), text);
        };

        let entry = &source.text[key.span.start..value.span.end];
        let text = match self.entry(name) {
            Some([key, old]) => [&self.text[..key.span.start], entry, &self.text[old.span.end..]].concat(),
            None if self.root.is_flow => self.with(name, &value.value.to_string()),
            None => {
                let (before, after) = self.text.split_at(self.root.span.end);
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
                let had_quotes = self.entry(name).is_some_and(|[_, old]| self.text[old.span.clone()].starts_with('"'));
                self.with(name, &scalar(value, had_quotes || self.root.is_flow))
            }
            None => self.without(name),
        };
        self.checked(name, value.map(Value::from), text)
    }

    /// Each key with this name and its value, in file order.
    fn entries(&self, name: &str) -> impl DoubleEndedIterator<Item = &[Node; 2]> {
        self.root.children.as_chunks().0.iter().filter(move |[key, _]| key.name().eq_ignore_ascii_case(name))
    }

    fn entry(&self, name: &str) -> Option<&[Node; 2]> {
        self.entries(name).max_by_key(|[key, _]| key.name())
    }

    /// The text in which a setting has this encoded value.
    fn with(&self, name: &str, yaml: &str) -> String {
        let (text, newline, first) = (&self.text, self.newline(), self.root.children.first());
        if let Some([key, old]) = self.entry(name) {
            let (Range { start, end }, gap) = (key.span.start..old.span.end, &text[key.span.end..old.span.start]);
            let colon = if gap.ends_with(' ') && !gap.contains(['\r', '\n']) { gap } else { ": " };
            let key = &text[key.span.clone()];
            return [&text[..start], &self.comments(start..end), key, colon, yaml, &text[end..]].concat();
        }
        let indent = self.indent();
        if self.root.is_flow {
            let (before, after) = text.split_at(first.map_or(self.root.span.end - 1, |key| key.span.start));
            let comma = first.map(|_| format!(",{newline}{indent}")).unwrap_or_default();
            return format!("{before}\"{name}\": {yaml}{comma}{after}");
        }
        let (before, after) = text.split_at(self.root.span.end);
        let separator = if last_line(before).is_empty() { "" } else { newline };
        format!("{before}{separator}{indent}{name}: {yaml}{newline}{after}")
    }

    /// The text without a setting and its duplicates.
    fn without(&self, name: &str) -> String {
        let mut text = self.text.clone();
        for [key, value] in self.entries(name).rev() {
            let (mut start, mut end) = (key.span.start, value.span.end);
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
        " ".repeat(self.root.children.first().map_or(0, |key| last_line(&self.text[..key.span.start]).len()))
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
        let at = self.entry(name).or_else(|| self.entry("<<")).map_or(0, |[key, _]| key.span.start);
        let reason = format!(
            "line {}: cannot change {name} on its own; write it in one line as \"{name}: VALUE\", without anchors (&) \
             or merge keys (<<)",
            self.text[..at].matches('\n').count() + 1
        );
        Error::Yaml { path: self.path.clone(), reason }
    }
}

fn last_line(text: &str) -> &str {
    text.rsplit(['\r', '\n', '\u{feff}']).next().unwrap_or_default()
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

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Node {
    /// Aliases and merge keys are resolved. A scalar is a string or null.
    value: Value,
    /// In bytes, without the comment behind it. A root without braces extends to the end of the document.
    span: Range<usize>,
    /// The items of a list, or keys and values in turn.
    children: Vec<Node>,
    is_flow: bool,
}

impl Node {
    fn name(&self) -> &str {
        self.value.as_str().unwrap_or_default()
    }
}

struct Reader<'a> {
    text: &'a str,
    parser: Parser<'a, StrInput<'a>>,
    /// The byte offset of each character, because the parser counts characters.
    offsets: Vec<usize>,
    masked: String,
    /// Anchored values as JSON, whose parser bounds their depth.
    anchors: BTreeMap<usize, String>,
    repeated_bytes: usize,
    /// The start of the latest event.
    marker: Marker,
}

impl<'a> Reader<'a> {
    fn new(text: &'a str) -> Reader<'a> {
        let body = text.trim_start_matches('\u{feff}');
        Reader {
            text,
            parser: Parser::new_from_str(body),
            offsets: body.char_indices().map(|(at, _)| text.len() - body.len() + at).collect(),
            masked: text.to_owned(),
            anchors: BTreeMap::new(),
            repeated_bytes: 0,
            marker: Marker::default(),
        }
    }

    fn offset(&self, marker: Marker) -> usize {
        self.offsets.get(marker.index()).copied().unwrap_or(self.text.len())
    }

    fn root(&mut self) -> std::result::Result<Node, ScanError> {
        let mut root = self.node(0)?.unwrap_or_default();
        if !root.value.is_object() && !root.value.is_null() {
            return Err(ScanError::new_str(self.marker, "settings must have the form \"key: value\""));
        }
        if !root.is_flow {
            root.span.end = self.offset(self.marker);
        }
        // The parser reports text behind the root only when it looks for a second document.
        self.parser.by_ref().take(2).try_for_each(|event| event.map(drop))?;
        Ok(root)
    }

    /// The next node, or `None` at the end of a list, a mapping or the text.
    fn node(&mut self, depth: usize) -> std::result::Result<Option<Node>, ScanError> {
        let next = self.parser.find(|it| !matches!(it, Ok((Event::StreamStart | Event::DocumentStart(_), _))));
        let Some((event, span)) = next.transpose()? else { return Ok(None) };
        self.marker = span.start;
        let too_large = || ScanError::new_str(span.start, "the value has too many levels or aliases (*)");
        let start = self.offset(span.start);
        let mut node = Node { span: start..self.offset(span.end).max(start), ..Node::default() };
        let source = &self.text[node.span.clone()];
        let anchor = match event {
            Event::Scalar(text, style, anchor, tag) => {
                let content = content(source, style);
                self.masked.replace_range(start + content.start..start + content.end, &"x".repeat(content.len()));
                node.span.end = start + content.end;
                // An omitted value is located at its colon.
                node.span.end += usize::from(source.is_empty() && self.text[start..].starts_with(':'));
                let is_text = style != ScalarStyle::Plain || tag.is_some_and(|tag| tag.suffix == "str");
                if is_text || !matches!(&*text, "" | "~" | "null" | "Null" | "NULL") {
                    node.value = text.into();
                }
                anchor
            }
            Event::Alias(anchor) => {
                let json = self.anchors.get(&anchor).filter(|it| self.repeated_bytes + it.len() <= REPEATED_BYTES_MAX);
                self.repeated_bytes += json.map_or(0, String::len);
                node.value = json.and_then(|json| serde_json::from_str(json).ok()).ok_or_else(too_large)?;
                0
            }
            Event::SequenceStart(..) | Event::MappingStart(..) if depth == DEPTH_MAX => return Err(too_large()),
            Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => {
                while let Some(child) = self.node(depth + 1)? {
                    node.span.end = child.span.end.max(start);
                    node.children.push(child);
                }
                let end = self.offset(self.marker);
                if self.text[end..].starts_with([']', '}']) {
                    (node.is_flow, node.span.end) = (true, end + 1);
                }
                node.value = match event {
                    Event::MappingStart(..) => mapping(&node.children).into(),
                    _ => node.children.iter().map(|item| item.value.clone()).collect(),
                };
                anchor
            }
            _ => return Ok(None),
        };
        self.anchors.extend((anchor > 0).then(|| (anchor, node.value.to_string())));
        Ok(Some(node))
    }
}

/// The part of a scalar's span that has no comments. The span includes those behind a quote or a block's header.
fn content(source: &str, style: ScalarStyle) -> Range<usize> {
    let end = source.trim_ascii_end().len();
    let (quote, escapes) = match style {
        ScalarStyle::SingleQuoted => ('\'', &["''"][..]),
        ScalarStyle::DoubleQuoted => ('"', &["\\\\", "\\\""][..]),
        ScalarStyle::Plain if source.starts_with([',', ']', '}']) => return 0..0,
        ScalarStyle::Plain => return source.rfind(" #").map_or(0, |_| end)..end,
        _ => return source[..end].find(['\r', '\n']).map_or(end, |at| at + 1)..end,
    };
    let start = source.find(quote).map_or(0, |at| at + 1);
    let rest = escapes.iter().fold(source[start..].to_owned(), |rest, escape| rest.replace(escape, "xx"));
    start..rest.find(quote).map_or(end, |at| start + at + 1)
}

/// The last of a mapping's own keys wins, then the first of the merged ones.
fn mapping(children: &[Node]) -> Map<String, Value> {
    let mut map = Map::new();
    for [key, Node { value, .. }] in children.as_chunks().0 {
        if key.name() == "<<" {
            let merged = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
            for (key, value) in merged.iter().filter_map(Value::as_object).flatten() {
                map.entry(key).or_insert_with(|| value.clone());
            }
        } else {
            map.insert(key.name().to_owned(), value.clone());
        }
    }
    map
}

#[cfg(test)]
mod tests;
