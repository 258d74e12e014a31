//! The text that the YAML parser has read since its last event. It shows what the events hide.

use saphyr_parser::Parser;

use crate::text::Position;

/// The parser holds all tokens between `[` or `{` and its end, which takes about 50 times their size. Longer text must
/// therefore be one scalar.
pub(crate) const COLLECTION_BYTES_MAX: usize = 256 << 10;
/// A scalar follows fewer events than this at the beginning of a document.
const EVENTS_MAX: usize = 16;
/// Tools fold lines near column 80. A shorter line was ended by a person.
const FOLDED_COLUMNS_MIN: usize = 70;

pub(crate) struct Unparsed {
    text: String,
    start: Position,
    /// The length at which the text is examined again.
    examined_at: usize,
}

impl Unparsed {
    pub fn new() -> Unparsed {
        Unparsed { text: String::new(), start: (1, 0), examined_at: COLLECTION_BYTES_MAX }
    }

    /// Fails with the line in which a collection begins that is too long.
    pub fn push(&mut self, character: char) -> Result<(), usize> {
        self.text.push(character);
        if self.text.len() < self.examined_at {
            return Ok(());
        }
        self.examined_at *= 2;
        self.check_scalar()
    }

    /// Parses the text with `@` for each opening character. That is valid within a scalar, and cannot begin a token.
    fn check_scalar(&self) -> Result<(), usize> {
        let mut characters = self.text.chars().map(|it| if matches!(it, '[' | '{') { '@' } else { it });
        let error = Parser::new_from_iter(&mut characters).take(EVENTS_MAX).find_map(Result::err);
        match characters.next() {
            None => Ok(()),
            Some(_) => Err(self.start.0 + error.map_or(0, |error| error.marker().line().saturating_sub(1))),
        }
    }

    /// Whether the scalar in these lines is folded as tools do it, so that its writer wants the lines to be joined.
    pub fn is_folded(&self, first_line: usize, last_line: usize, is_quoted: bool) -> bool {
        let first = " ".repeat(self.start.1) + &self.text;
        let lines: Vec<&str> = first.split('\n').take(last_line + 1 - self.start.0).collect();

        lines[first_line.saturating_sub(self.start.0)..].array_windows().all(|[line, next]| {
            let is_written_out = line.trim().is_empty() || next.trim().is_empty() || line.ends_with('\\');
            (is_quoted && is_written_out) || line.chars().count() >= FOLDED_COLUMNS_MIN
        })
    }

    /// Drops the text before this position.
    pub fn drop_before(&mut self, end: Position) {
        let mut characters = self.text.chars();
        while self.start < end
            && let Some(character) = characters.next()
        {
            let (line, column) = self.start;
            self.start = if character == '\n' { (line + 1, 0) } else { (line, column + 1) };
        }
        self.text.drain(..self.text.len() - characters.as_str().len());
        self.examined_at = COLLECTION_BYTES_MAX;
    }
}
