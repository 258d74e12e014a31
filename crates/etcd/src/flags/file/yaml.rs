//! Parses YAML, and therefore JSON, into a tree with line numbers.
//!
//! Scalars keep their text, because their type depends on the flag.

use saphyr_parser::{Event, Parser, ScalarStyle, Span, StrInput};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::rc::Rc;

/// A value and the 1-based number of its first line.
#[derive(Debug)]
pub(super) struct Node {
    pub line: usize,
    pub value: Value,
}

#[derive(Debug)]
pub(super) enum Value {
    /// An unquoted scalar can also be a number, a boolean or null.
    Scalar {
        text: String,
        is_quoted: bool,
    },
    List(Vec<Rc<Node>>),
    /// In file order, including duplicate keys.
    Map(Vec<Entry>),
}

/// A key with its value.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub key: String,
    pub line: usize,
    pub node: Rc<Node>,
}

/// A parsed document.
pub(super) struct Document {
    /// `None` if the document contains only comments.
    pub root: Option<Rc<Node>>,
    /// The line on which a second document begins. That document is not read.
    pub next: Option<usize>,
}

/// A line number and an error message.
pub(super) type Problem = (usize, String);

/// Reads the first document of a text.
pub(super) fn parse(text: &str) -> Result<Document, Problem> {
    let mut events = Events { parser: Parser::new_from_str(text), anchors: BTreeMap::new() };
    let mut document = Document { root: None, next: None };
    loop {
        match events.next()? {
            (Event::StreamEnd, _) => return Ok(document),
            (Event::DocumentStart(_), span) if document.root.is_some() => {
                document.next = Some(span.start.line());
                return Ok(document);
            }
            (Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd | Event::Nothing, _) => {}
            (event, span) => document.root = Some(events.node(event, span)?),
        }
    }
}

struct Events<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// Anchored nodes by the parser's anchor id. They are shared, so aliases use no extra memory.
    anchors: BTreeMap<usize, Rc<Node>>,
}

impl<'a> Events<'a> {
    fn next(&mut self) -> Result<(Event<'a>, Span), Problem> {
        match self.parser.next_event() {
            Some(Ok(event)) => Ok(event),
            Some(Err(error)) => Err((error.marker().line(), error.info().to_owned())),
            None => Ok((Event::StreamEnd, Span::default())),
        }
    }

    /// Parses the value that begins with this event. The parser limits the nesting depth.
    fn node(&mut self, event: Event<'a>, span: Span) -> Result<Rc<Node>, Problem> {
        let line = span.start.line();
        let (anchor, value) = match event {
            Event::Alias(anchor) => {
                let known = self.anchors.get(&anchor).cloned();
                return known.ok_or_else(|| (line, "a value cannot contain itself".to_owned()));
            }
            Event::Scalar(text, style, anchor, tag) => {
                let is_text = tag.is_some_and(|tag| tag.is_yaml_core_schema() && tag.suffix == "str");
                let is_quoted = is_text || style != ScalarStyle::Plain;
                (anchor, Value::Scalar { text: Cow::into_owned(text), is_quoted })
            }
            Event::SequenceStart(anchor, _) => (anchor, Value::List(self.list()?)),
            Event::MappingStart(anchor, _) => (anchor, Value::Map(self.map()?)),
            _ => return Err((line, "a value is missing".to_owned())),
        };
        let node = Rc::new(Node { line, value });
        if anchor > 0 {
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    fn list(&mut self) -> Result<Vec<Rc<Node>>, Problem> {
        let mut list = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(list),
                (event, span) => list.push(self.node(event, span)?),
            }
        }
    }

    fn map(&mut self) -> Result<Vec<Entry>, Problem> {
        let (mut map, mut merged) = (Vec::new(), Vec::new());
        loop {
            let (event, span) = self.next()?;
            if event == Event::MappingEnd {
                // The map's own keys override those merged with `<<`.
                merged.retain(|entry: &Entry| map.iter().all(|own: &Entry| own.key != entry.key));
                map.append(&mut merged);
                return Ok(map);
            }
            let key = self.node(event, span)?;
            let (event, span) = self.next()?;
            let node = self.node(event, span)?;
            match (&key.value, &node.value) {
                (Value::Scalar { text, is_quoted: false }, Value::Map(entries)) if text == "<<" => {
                    merge(&mut merged, entries);
                }
                (Value::Scalar { text, is_quoted: false }, Value::List(nodes)) if text == "<<" => {
                    for node in nodes {
                        let Value::Map(entries) = &node.value else {
                            return Err((node.line, "<< takes mappings or aliases of mappings".to_owned()));
                        };
                        merge(&mut merged, entries);
                    }
                }
                (Value::Scalar { text, .. }, _) => map.push(Entry { key: text.clone(), line: key.line, node }),
                _ => return Err((key.line, "a key must be a scalar".to_owned())),
            }
        }
    }
}

/// Merges the keys of another map. The first occurrence of a key wins.
fn merge(merged: &mut Vec<Entry>, entries: &[Entry]) {
    for entry in entries {
        if merged.iter().all(|known| known.key != entry.key) {
            merged.push(entry.clone());
        }
    }
}
