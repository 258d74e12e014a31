//! The tokens of YAML. Scalars have no types. Syntax that silently drops a part of what was typed is refused.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use saphyr_parser::{BufferedInput, Event, Parser, ScalarStyle, Span, Tag};

use crate::error::{Error, Result};
use crate::text::{Position, Text};
use crate::token::{BINARY, Token, Tokens, base64};
use crate::unparsed::{COLLECTION_BYTES_MAX, OLD_LINE_BREAKS, Unparsed};

pub(crate) struct Yaml<'a> {
    parser: Parser<'a, BufferedInput<Characters<'a>>>,
    source: Rc<RefCell<Source<'a>>>,
    has_document: bool,
    has_root: bool,
    has_binary: bool,
}

/// The text, and what the parser does not report about it.
struct Source<'a> {
    text: Text<'a>,
    unparsed: Unparsed,
    /// The end of the last event.
    parsed: Position,
    /// The line of a collection that is too long. The characters end there.
    long_collection: Option<usize>,
    /// Where the current run of blanks begins.
    blanks: Option<Position>,
    /// The beginnings of the runs of blanks that are followed by `#` and a word.
    attached_comments: VecDeque<Position>,
    /// The last line whose indentation has a tab.
    tab_line: usize,
    /// What the current line has had so far.
    line: Line,
    /// The lines after the last scalar that have text, but no key. The parser notices them only in a later line.
    keyless_lines: VecDeque<usize>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Line {
    #[default]
    Blank,
    Text,
    /// The last character was a colon.
    Colon,
    /// It has a key, or is a comment.
    Valid,
}

impl Source<'_> {
    fn classify(&mut self, character: char, line: usize) {
        self.line = match (self.line, character) {
            (Line::Text, '\n') => {
                self.keyless_lines.push_back(line);
                Line::Blank
            }
            (_, '\n') | (Line::Blank, ' ' | '\t') => Line::Blank,
            (Line::Valid, _) | (Line::Blank, '#') | (Line::Colon, ' ' | '\t') => Line::Valid,
            (_, ':') => Line::Colon,
            _ => Line::Text,
        };
    }
}

struct Characters<'a>(Rc<RefCell<Source<'a>>>);

impl Iterator for Characters<'_> {
    type Item = char;

    fn next(&mut self) -> Option<char> {
        let source = &mut *self.0.borrow_mut();
        let position = source.text.position();
        let character = source.text.take()?;
        source.long_collection = source.long_collection.or_else(|| source.unparsed.push(character).err());
        if source.long_collection.is_some() {
            return None;
        }

        source.classify(character, position.0);
        if character == ' ' || character == '\t' {
            let (line, column) = *source.blanks.get_or_insert(position);
            if character == '\t' && column == 0 {
                source.tab_line = line;
            }
        } else if let Some(blanks) = source.blanks.take()
            && character == '#'
            && source.text.peek().is_some_and(|next| !next.is_whitespace())
        {
            source.attached_comments.push_back(blanks);
        }
        Some(character)
    }
}

impl<'a> Yaml<'a> {
    pub fn new(text: Text<'a>) -> Yaml<'a> {
        let source = Source {
            text,
            unparsed: Unparsed::new(),
            parsed: (1, 0),
            long_collection: None,
            blanks: None,
            attached_comments: VecDeque::new(),
            tab_line: 0,
            line: Line::Blank,
            keyless_lines: VecDeque::new(),
        };
        let source = Rc::new(RefCell::new(source));
        let parser = Parser::new_from_iter(Characters(source.clone()));
        Yaml { parser, source, has_document: false, has_root: false, has_binary: false }
    }

    fn event(&mut self) -> Result<(Event<'a>, Span)> {
        let parsed = self.source.borrow().parsed;
        self.source.borrow_mut().unparsed.drop_before(parsed);

        let event = self.parser.next_event().unwrap_or(Ok((Event::StreamEnd, Span::default())));
        let source = &mut *self.source.borrow_mut();
        source.text.check()?;
        source.text.end_token();
        if let Some(line) = source.long_collection {
            let problem = format!(
                "a mapping or a list of more than {} KiB begins here. Put a value in quotes, and write each key on a \
                 line of its own",
                COLLECTION_BYTES_MAX >> 10
            );
            return Err(Error::new(line, problem));
        }

        if let Ok((_, span)) = &event {
            source.parsed = (span.end.line(), span.end.col());
        }
        if let Ok((parsed @ (Event::Scalar(..) | Event::DocumentStart(true)), span)) = &event {
            // A block ends at the beginning of the next line.
            let is_block = matches!(parsed, Event::Scalar(_, ScalarStyle::Literal | ScalarStyle::Folded, ..));
            let next_line = span.end.line() + usize::from(!is_block);
            source.keyless_lines.drain(..source.keyless_lines.partition_point(|line| *line < next_line));
        }

        event.map_err(|error| match error.marker().line() {
            line if source.tab_line == line || source.tab_line == line + 1 => {
                Error::new(source.tab_line, "the line is indented with a tab; YAML needs spaces")
            }
            line if source.keyless_lines.front().is_some_and(|keyless| *keyless < line) => Error::new(
                source.keyless_lines[0],
                "the line is not `KEY: VALUE`. Check the space after its colon and its indentation, or remove it if it \
                 marks a conflict of Git",
            ),
            line => Error::new(
                line,
                format!("{}. Check the indentation, and put values with special characters in quotes", error.info()),
            ),
        })
    }

    fn scalar(&mut self, text: &str, style: ScalarStyle, tag: Option<&Tag>, span: Span) -> Result<Token> {
        let line = span.start.line();
        let end = (span.end.line(), span.end.col());
        let Source { attached_comments: comments, unparsed, .. } = &mut *self.source.borrow_mut();
        comments.drain(..comments.partition_point(|blanks| *blanks < end));

        let is_plain = style == ScalarStyle::Plain;
        let is_block = matches!(style, ScalarStyle::Literal | ScalarStyle::Folded);
        let is_tag = |suffix| tag.is_some_and(|tag| tag.is_yaml_core_schema() && tag.suffix == suffix);
        let problem = if tag.is_some() && !is_tag("binary") && !is_tag("str") {
            "a word that begins with ! is a tag in YAML, and only !!binary and !!str are known; put the value in quotes"
        } else if is_plain && text.is_empty() {
            return Ok(Token::Missing);
        } else if is_tag("binary") {
            self.has_binary = true;
            return base64(text.as_bytes(), line).map(Token::Scalar);
        } else if is_block && text.is_empty() {
            "no indented lines follow | or >; put the value in quotes, or write \"\" for an empty one"
        } else if !is_block
            && span.end.line() > line
            && !unparsed.is_folded((line, span.start.col()), span.end.line(), !is_plain)
        {
            "the value continues on the next line, and YAML would join the lines. Check its quotes and the next line's \
             indentation, or write | and the lines below it"
        } else if !is_block && text.contains(OLD_LINE_BREAKS) && unparsed.has_old_line_break() {
            "tools differ in whether U+0085, U+2028 and U+2029 end a line; write them as \\u2028 in double quotes"
        } else if is_plain && comments.front() == Some(&end) {
            "# begins a comment here. Put the value in quotes if # belongs to it, or else write a space after #"
        } else if is_plain && has_invisible_edge(text) {
            "a key or value begins or ends with an invisible character; remove it, or use quotes"
        } else if tag.is_none() && text.starts_with(BINARY) {
            "!!binary is within a string. Remove the quotes for base64, or write !!str before them for this text"
        } else {
            return Ok(Token::Scalar(text.into()));
        };
        Err(Error::new(line, problem))
    }
}

impl Tokens for Yaml<'_> {
    fn next(&mut self) -> Result<(Token, usize)> {
        loop {
            let (event, span) = self.event()?;
            let line = span.start.line().max(1);
            let token = match event {
                Event::DocumentStart(_) if self.has_document => {
                    return Err(Error::new(line, "a second document begins; load each one from a file of its own"));
                }
                Event::DocumentStart(_) => {
                    self.has_document = true;
                    continue;
                }
                Event::Nothing | Event::StreamStart | Event::DocumentEnd => continue,
                Event::StreamEnd => Token::End,
                // Any text is YAML. Advice about its quotes would mislead.
                Event::Scalar(text, ..) if !self.has_root && !text.is_empty() => Token::Scalar(Vec::new()),
                Event::Scalar(text, style, 0, tag) => self.scalar(&text, style, tag.as_deref(), span)?,
                Event::MappingStart(0, None) => Token::Mapping,
                Event::SequenceStart(0, None) => Token::List,
                Event::MappingEnd | Event::SequenceEnd => Token::Close,
                Event::Alias(_) | Event::Scalar(..) | Event::MappingStart(..) | Event::SequenceStart(..) => {
                    let problem =
                        "anchors (&), aliases (*) and tags (!) are not supported here; put the value in quotes";
                    return Err(Error::new(line, problem));
                }
            };
            self.has_root = true;
            return Ok((token, line));
        }
    }

    fn has_binary(&self) -> bool {
        self.has_binary
    }
}

/// Whether the text begins or ends with a character such as the no-break space that a web page indents with.
pub(crate) fn has_invisible_edge(text: &str) -> bool {
    let is_invisible = |character: char| character.is_whitespace() || matches!(character, '\u{200b}' | '\u{feff}');
    text.starts_with(is_invisible) || text.ends_with(is_invisible)
}
