//! The text that the YAML parser has read since its last event. It shows what the events hide.

use saphyr_parser::Parser;

use crate::text::Position;

/// The parser holds all tokens between `[` or `{` and its end, which takes about 50 times their size. Longer text must
/// therefore be one scalar.
pub(crate) const COLLECTION_BYTES_MAX: usize = 256 << 10;
/// A scalar follows fewer events than this at the beginning of a document.
const EVENTS_MAX: usize = 16;
/// A collection after long text may have this part of its size. Examining more often would take quadratic time.
const COLLECTION_DIVISOR: usize = 16;
/// NEL, LS and PS.
pub(crate) const OLD_LINE_BREAKS: [char; 3] = ['\u{85}', '\u{2028}', '\u{2029}'];
/// The width at which tools fold lines.
const COLUMNS: usize = 80;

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
        let length = self.text.len();
        if is_opening(character) {
            self.examined_at = self.examined_at.min(length + COLLECTION_BYTES_MAX.max(length / COLLECTION_DIVISOR));
        }
        if length < self.examined_at {
            return Ok(());
        }

        self.examined_at = 2 * length;
        self.check_scalar()
    }

    /// Parses the text with `@` for each opening character. That is valid within a scalar, and cannot begin a token.
    fn check_scalar(&self) -> Result<(), usize> {
        let mut characters = self.text.chars().map(|it| if is_opening(it) { '@' } else { it });
        let error = Parser::new_from_iter(&mut characters).take(EVENTS_MAX).find_map(Result::err);
        match characters.next() {
            None => Ok(()),
            Some(_) => Err(self.start.0 + error.map_or(0, |error| error.marker().line().saturating_sub(1))),
        }
    }

    /// Whether the scalar from `start` to this line is folded as tools do it, so that its writer wants the lines joined.
    pub fn is_folded(&self, start: Position, last_line: usize, is_quoted: bool) -> bool {
        let text = " ".repeat(self.start.1) + &self.text;
        let lines: Vec<&str> = text.split('\n').take(last_line + 1 - self.start.0).collect();

        lines[start.0.saturating_sub(self.start.0)..].array_windows().enumerate().all(|(at, [line, next])| {
            let is_written_out = line.trim().is_empty() || next.trim().is_empty() || line.ends_with('\\');
            (is_quoted && is_written_out) || is_full(line, if at == 0 { start.1 } else { 0 }, next, is_quoted)
        })
    }

    /// Whether it has a character that only YAML 1.1 takes for a line break, and indents after.
    pub fn has_old_line_break(&self) -> bool {
        self.text.contains(OLD_LINE_BREAKS)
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

fn is_opening(character: char) -> bool {
    matches!(character, '[' | '{')
}

/// Whether a tool would end the line here. PyYAML does so at the first single space after the width. Others do so before
/// the word that would pass it, which without quotes looks like a key that is indented by mistake.
fn is_full(line: &str, value_column: usize, next: &str, is_quoted: bool) -> bool {
    let characters: Vec<char> = line.chars().collect();
    let mut overhang = characters.get(COLUMNS.max(value_column)..).unwrap_or_default().array_windows();
    let could_end_earlier = overhang.any(|[before, space, after]| *space == ' ' && *before != ' ' && *after != ' ');

    let word = if is_quoted { 1 + next.split_whitespace().next().map_or(0, |word| word.chars().count()) } else { 0 };
    characters.len() + word > COLUMNS && !could_end_earlier
}
