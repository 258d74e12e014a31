//! Parses a file of settings in YAML or JSON into a tree with line numbers. It accepts what etcd accepts.
//!
//! Scalars keep their text, because their type depends on the flag. The depth of the tree and its size with all aliases
//! expanded are bounded, so code that walks, copies or drops it needs no limits of its own.

mod layout;
mod spacing;
mod surrogates;

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, Span, StrInput};
use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};
use std::ops::Range;
use std::rc::Rc;

pub use layout::{Layout, Setting};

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
pub struct Node {
    /// For an alias, that of its anchor.
    pub line: usize,
    /// With aliases and merge keys resolved.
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

/// The content of a node.
#[derive(Debug)]
pub enum Value {
    /// Text without a type.
    Scalar {
        /// With escapes decoded.
        text: String,
        /// An unquoted scalar can also be a number, a boolean or null.
        is_quoted: bool,
    },
    /// A sequence.
    List(Vec<Rc<Node>>),
    /// In file order, including duplicate keys.
    Map(Vec<Entry>),
}

/// A key with its value.
#[derive(Debug, Clone)]
pub struct Entry {
    /// The text of the key.
    pub key: String,
    /// The line of the key.
    pub line: usize,
    /// The value.
    pub node: Rc<Node>,
}

/// A parsed document.
pub struct Document {
    /// `None` if the document contains only comments.
    pub root: Option<Rc<Node>>,
    /// The line on which a second document begins. That document is not read.
    pub next: Option<usize>,
    /// The later documents, up to the first error.
    pub later: Vec<Rc<Node>>,
    /// The text that was parsed. It has the same lines as the given one, with any spaces that those lacked.
    pub text: String,
    /// The positions in that text.
    pub layout: Layout,
}

/// Why a text is refused, with the number of the line.
#[derive(Debug)]
pub enum Error {
    /// It is not YAML.
    Syntax(usize, String),
    /// It exceeds a limit.
    Limit(usize, String),
}

/// Whether a scalar with this text is null, unless it is quoted.
pub fn is_null(text: &str) -> bool {
    matches!(text, "" | "~" | "null" | "Null" | "NULL")
}

/// Reads the first document of a text.
///
/// # Errors
/// If it is not YAML, or exceeds a limit.
pub fn parse(text: &str) -> Result<Document, Error> {
    let text = surrogates::join(text);
    parse_strictly(&text).or_else(|error| parse_strictly(&spacing::add(&text).ok_or(error)?))
}

fn parse_strictly(text: &str) -> Result<Document, Error> {
    let mut events = Events::new(text);
    let root = events.root()?;
    let layout = Layout { end: events.latest, ..std::mem::take(&mut events.layout) };

    // The parser reports text behind the root only when it looks for a second document.
    let next = loop {
        match events.next()? {
            (Event::StreamEnd, _) => break None,
            (Event::DocumentStart(_), span) => break Some(span.start.line()),
            _ => {}
        }
    };
    let later = std::iter::from_fn(|| events.root().ok()?).collect();
    Ok(Document { root, next, later, text: text.to_owned(), layout })
}

/// A value, and its bytes in the text.
type Located = (Rc<Node>, Range<usize>);

struct Events<'a> {
    text: &'a str,
    parser: Parser<'a, StrInput<'a>>,
    /// The byte offset of each character, because the parser counts characters.
    offsets: Vec<usize>,
    /// Anchored nodes by the parser's anchor id. They are shared, so aliases use no extra memory.
    anchors: BTreeMap<usize, Rc<Node>>,
    /// The size of all that aliases and merge keys have repeated so far.
    repeated_bytes: usize,
    layout: Layout,
    /// The offset of the latest event.
    latest: usize,
    /// Where the latest value ends, without the comment behind it.
    value_end: usize,
}

impl<'a> Events<'a> {
    fn new(text: &'a str) -> Events<'a> {
        Events {
            text,
            parser: Parser::new_from_str(text),
            offsets: text.char_indices().map(|(at, _)| at).collect(),
            anchors: BTreeMap::new(),
            repeated_bytes: 0,
            layout: Layout::default(),
            latest: 0,
            value_end: 0,
        }
    }

    fn offset(&self, marker: Marker) -> usize {
        self.offsets.get(marker.index()).copied().unwrap_or(self.text.len())
    }

    /// The content of the next document.
    fn root(&mut self) -> Result<Option<Rc<Node>>, Error> {
        loop {
            match self.next()? {
                (Event::StreamEnd, _) => return Ok(None),
                (Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd | Event::Nothing, _) => {}
                (event, span) => return self.node(event, span, 0).map(Some),
            }
        }
    }

    fn next(&mut self) -> Result<(Event<'a>, Span), Error> {
        match self.parser.next_event() {
            Some(Ok((event, span))) => {
                self.locate(&event, span);
                Ok((event, span))
            }
            Some(Err(error)) if error.info() == FLOW_TOO_DEEP => Err(too_deep(error.marker().line())),
            Some(Err(error)) => Err(Error::Syntax(error.marker().line(), error.info().to_owned())),
            None => Ok((Event::StreamEnd, Span::default())),
        }
    }

    fn locate(&mut self, event: &Event<'_>, span: Span) {
        let start = self.offset(span.start);
        let end = self.offset(span.end).max(start);
        self.latest = start;

        match event {
            Event::Scalar(_, style, ..) => {
                let content = layout::content(&self.text[start..end], *style);
                self.layout.scalars.push(start + content.start..start + content.end);
                // An omitted value is located at its colon.
                let is_omitted = start == end && self.text[start..].starts_with(':');
                self.value_end = start + content.end + usize::from(is_omitted);
            }
            Event::SequenceEnd | Event::MappingEnd => {
                self.layout.is_flow = self.text[start..].starts_with([']', '}']);
                if self.layout.is_flow {
                    self.value_end = start + 1;
                }
            }
            Event::Alias(_) => self.value_end = end,
            _ => {}
        }
    }

    /// Parses the next value. `None` at the end of a mapping.
    fn located_node(&mut self, depth: usize) -> Result<Option<Located>, Error> {
        let (event, span) = self.next()?;
        if event == Event::MappingEnd {
            return Ok(None);
        }

        let start = self.latest;
        let node = self.node(event, span, depth)?;
        Ok(Some((node, start..self.value_end.max(start))))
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
        let mut map = Vec::new();
        let mut merged = Vec::new();
        while let Some((key, key_span)) = self.located_node(depth)? {
            let missing = || Error::Syntax(key.line, "a value is missing".to_owned());
            let (node, value_span) = self.located_node(depth)?.ok_or_else(missing)?;
            if let (1, Value::Scalar { text, .. }) = (depth, &key.value) {
                self.layout.settings.push(Setting { name: text.clone(), key: key_span, value: value_span });
            }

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

        let mut added = not_overridden(&map, &merged);
        map.append(&mut added);
        Ok(map)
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
