//! Parses YAML, and therefore JSON, into a tree with line numbers.
//!
//! Scalars keep their text, because their type depends on the flag. The depth of the tree and its size with all aliases
//! expanded are bounded, so code that walks, copies or drops it needs no limits of its own.

use saphyr_parser::{Event, Parser, ScalarStyle, Span, StrInput};
use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};
use std::rc::Rc;

/// The maximum number of nested lists and mappings, including those that aliases refer to.
const DEPTH_MAX: usize = 255;
/// The parser applies the same limit to `[` and `{` when it reads ahead, with this message.
const FLOW_TOO_DEEP: &str = "recursion limit exceeded";
/// The maximum size of all that aliases and merge keys repeat.
const REPEATED_BYTES_MAX: usize = 16 << 20;
/// The size that a key or value counts for, besides its text.
const NODE_BYTES: usize = 16;

/// A value and the 1-based number of its first line.
#[derive(Debug)]
pub(crate) struct Node {
    pub line: usize,
    pub value: Value,
    /// The number of nested lists and mappings, including this one.
    depth: usize,
    /// The size with all aliases expanded.
    size_bytes: usize,
}

impl Node {
    fn new(line: usize, value: Value) -> Node {
        let add = |(depth, bytes): (usize, usize), node: &Node| (depth.max(node.depth + 1), bytes + node.size_bytes);
        let (depth, bytes) = match &value {
            Value::Scalar { text, .. } => (0, text.len()),
            Value::List(nodes) => nodes.iter().fold((1, 0), |sum, node| add(sum, node)),
            Value::Map(entries) => {
                entries.iter().fold((1, 0), |(depth, bytes), entry| add((depth, bytes + entry.key.len()), &entry.node))
            }
        };
        Node { line, value, depth, size_bytes: NODE_BYTES + bytes }
    }
}

#[derive(Debug)]
pub(crate) enum Value {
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
pub(crate) struct Entry {
    pub key: String,
    pub line: usize,
    pub node: Rc<Node>,
}

/// A parsed document.
pub(crate) struct Document {
    /// `None` if the document contains only comments.
    pub root: Option<Rc<Node>>,
    /// The line on which a second document begins. That document is not read.
    pub next: Option<usize>,
    /// The later documents, up to the first error.
    pub later: Vec<Rc<Node>>,
}

/// A line number and an error message.
pub(crate) type Problem = (usize, String);

/// Why a text is refused.
pub(crate) enum Error {
    /// It is not YAML.
    Syntax(usize, String),
    /// It exceeds a limit.
    Limit(usize, String),
}

/// Reads the first document of a text.
pub(crate) fn parse(text: &str) -> Result<Document, Error> {
    let mut events = Events { parser: Parser::new_from_str(text), anchors: BTreeMap::new(), repeated_bytes: 0 };
    let mut document = Document { root: None, next: None, later: Vec::new() };
    loop {
        match events.next()? {
            (Event::StreamEnd, _) => return Ok(document),
            (Event::DocumentStart(_), span) if document.root.is_some() => {
                document.next = Some(span.start.line());
                document.later = std::iter::from_fn(|| events.root().ok()?).collect();
                return Ok(document);
            }
            (Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd | Event::Nothing, _) => {}
            (event, span) => document.root = Some(events.node(event, span, 0)?),
        }
    }
}

struct Events<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// Anchored nodes by the parser's anchor id. They are shared, so aliases use no extra memory.
    anchors: BTreeMap<usize, Rc<Node>>,
    /// The size of all that aliases and merge keys have repeated so far.
    repeated_bytes: usize,
}

impl<'a> Events<'a> {
    /// The content of the next document.
    fn root(&mut self) -> Result<Option<Rc<Node>>, Error> {
        loop {
            match self.next()? {
                (Event::StreamEnd, _) => return Ok(None),
                (Event::DocumentStart(_) | Event::DocumentEnd | Event::Nothing, _) => {}
                (event, span) => return self.node(event, span, 0).map(Some),
            }
        }
    }

    fn next(&mut self) -> Result<(Event<'a>, Span), Error> {
        match self.parser.next_event() {
            Some(Ok(event)) => Ok(event),
            Some(Err(error)) if error.info() == FLOW_TOO_DEEP => Err(too_deep(error.marker().line())),
            Some(Err(error)) => Err(Error::Syntax(error.marker().line(), error.info().to_owned())),
            None => Ok((Event::StreamEnd, Span::default())),
        }
    }

    /// Parses the value that begins with this event, inside `depth` lists and mappings.
    fn node(&mut self, event: Event<'a>, span: Span, depth: usize) -> Result<Rc<Node>, Error> {
        let line = span.start.line();
        let (anchor, value) = match event {
            Event::Alias(anchor) => {
                let known = self.anchors.get(&anchor).cloned();
                let node = known.ok_or_else(|| Error::Syntax(line, "a value cannot contain itself".to_owned()))?;
                self.repeat(line, node.size_bytes)?;
                return if depth + node.depth > DEPTH_MAX { Err(too_deep(line)) } else { Ok(node) };
            }
            Event::SequenceStart(..) | Event::MappingStart(..) if depth == DEPTH_MAX => {
                return Err(too_deep(line));
            }
            Event::Scalar(text, style, anchor, tag) => {
                let is_text = tag.is_some_and(|tag| tag.is_yaml_core_schema() && tag.suffix == "str");
                let is_quoted = is_text || style != ScalarStyle::Plain;
                (anchor, Value::Scalar { text: Cow::into_owned(text), is_quoted })
            }
            Event::SequenceStart(anchor, _) => (anchor, Value::List(self.list(depth + 1)?)),
            Event::MappingStart(anchor, _) => (anchor, Value::Map(self.map(depth + 1)?)),
            _ => return Err(Error::Syntax(line, "a value is missing".to_owned())),
        };
        let node = Rc::new(Node::new(line, value));
        if anchor > 0 {
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    fn list(&mut self, depth: usize) -> Result<Vec<Rc<Node>>, Error> {
        let mut list = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(list),
                (event, span) => list.push(self.node(event, span, depth)?),
            }
        }
    }

    fn map(&mut self, depth: usize) -> Result<Vec<Entry>, Error> {
        let (mut map, mut merged) = (Vec::new(), Vec::new());
        loop {
            let (event, span) = self.next()?;
            if event == Event::MappingEnd {
                let mut added = not_overridden(&map, &merged);
                map.append(&mut added);
                return Ok(map);
            }
            let key = self.node(event, span, depth)?;
            let (event, span) = self.next()?;
            let node = self.node(event, span, depth)?;
            match (&key.value, &node.value) {
                (Value::Scalar { text, is_quoted: false }, Value::Map(entries)) if text == "<<" => {
                    self.merge(key.line, &mut merged, entries)?;
                }
                (Value::Scalar { text, is_quoted: false }, Value::List(nodes)) if text == "<<" => {
                    for node in nodes {
                        let Value::Map(entries) = &node.value else {
                            return Err(Error::Syntax(
                                node.line,
                                "<< takes mappings or aliases of mappings".to_owned(),
                            ));
                        };
                        self.merge(key.line, &mut merged, entries)?;
                    }
                }
                (Value::Scalar { text, .. }, _) => map.push(Entry { key: text.clone(), line: key.line, node }),
                _ => return Err(Error::Syntax(key.line, "a key must be a scalar".to_owned())),
            }
        }
    }

    /// Copies the entries that a merge key in this line refers to.
    fn merge(&mut self, line: usize, merged: &mut Vec<Entry>, entries: &[Entry]) -> Result<(), Error> {
        self.repeat(line, entries.iter().map(|entry| NODE_BYTES + entry.key.len()).sum())?;
        merged.extend_from_slice(entries);
        Ok(())
    }

    /// Counts what an alias or a merge key in this line repeats.
    fn repeat(&mut self, line: usize, bytes: usize) -> Result<(), Error> {
        self.repeated_bytes += bytes;
        if self.repeated_bytes <= REPEATED_BYTES_MAX {
            return Ok(());
        }
        let problem = format!("aliases (*) and merge keys (<<) repeat more than {REPEATED_BYTES_MAX} bytes");
        Err(Error::Limit(line, format!("{problem}; use fewer of them, or shorter values")))
    }
}

fn too_deep(line: usize) -> Error {
    let problem = format!("lists and mappings are nested more than {DEPTH_MAX} levels deep");
    Error::Limit(line, format!("{problem}; no setting needs that, so remove the value"))
}

/// The merged entries that take effect. The mapping's own keys come first, then the first occurrence of a key.
fn not_overridden(own: &[Entry], merged: &[Entry]) -> Vec<Entry> {
    let mut keys: HashSet<&str> = own.iter().map(|entry| entry.key.as_str()).collect();
    merged.iter().filter(|entry| keys.insert(&entry.key)).cloned().collect()
}
