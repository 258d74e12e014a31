//! The characters of a file with their positions. Checks the encoding, skips a byte order mark, and turns CRLF into LF.

use std::collections::VecDeque;
use std::io::{self, BufReader, Read};

use crate::error::{Error, Result};

const BYTE_ORDER_MARK: char = '\u{feff}';
/// The most bytes of one key or value with what precedes it. No cluster accepts such a request.
const TOKEN_BYTES_MAX: usize = 1 << 30;

/// A line, counted from 1, and a column in characters, counted from 0.
pub(crate) type Position = (usize, usize);

/// A parser takes characters until they end, and then asks [`Text::check`] whether that was the end of the file.
pub(crate) struct Text<'a> {
    bytes: io::Bytes<BufReader<&'a mut dyn Read>>,
    /// Characters that were decoded and not yet taken.
    ahead: VecDeque<char>,
    /// The line of the next character to decode.
    decoded_line: usize,
    follows_carriage_return: bool,
    token_bytes: usize,
    position: Position,
    error: Option<Error>,
}

impl<'a> Text<'a> {
    pub fn new(input: &'a mut dyn Read) -> Text<'a> {
        let mut text = Text {
            bytes: BufReader::new(input).bytes(),
            ahead: VecDeque::new(),
            decoded_line: 1,
            follows_carriage_return: false,
            token_bytes: 0,
            position: (1, 0),
            error: None,
        };
        if text.peek() == Some(BYTE_ORDER_MARK) {
            text.ahead.clear();
        }
        text
    }

    /// The position of the next character.
    pub fn position(&self) -> Position {
        self.position
    }

    /// Fails if the characters have ended before the file.
    pub fn check(&self) -> Result<()> {
        self.error.clone().map_or(Ok(()), Err)
    }

    /// Restarts the count that bounds a token.
    pub fn end_token(&mut self) {
        self.token_bytes = 0;
    }

    pub fn peek(&mut self) -> Option<char> {
        self.look_ahead(0)
    }

    /// The first character that is not white space. Nothing is taken.
    pub fn first_visible(&mut self) -> Option<char> {
        const SPACES_MAX: usize = 1 << 16;
        (0..SPACES_MAX).map_while(|at| self.look_ahead(at)).find(|character| !character.is_ascii_whitespace())
    }

    pub fn take(&mut self) -> Option<char> {
        self.peek()?;
        let character = self.ahead.pop_front()?;
        let (line, column) = self.position;
        self.position = if character == '\n' { (line + 1, 0) } else { (line, column + 1) };
        Some(character)
    }

    fn look_ahead(&mut self, at: usize) -> Option<char> {
        while self.ahead.len() <= at && self.error.is_none() {
            match self.decode() {
                Ok(Some(character)) => self.append(character),
                Ok(None) => return None,
                Err(message) => self.error = Some(Error::new(self.decoded_line, message)),
            }
        }
        self.ahead.get(at).copied()
    }

    fn append(&mut self, character: char) {
        let follows_carriage_return = std::mem::replace(&mut self.follows_carriage_return, character == '\r');
        match character {
            '\n' if follows_carriage_return => {}
            '\n' | '\r' => {
                self.decoded_line += 1;
                self.ahead.push_back('\n');
            }
            _ => self.ahead.push_back(character),
        }
    }

    fn decode(&mut self) -> std::result::Result<Option<char>, String> {
        const NOT_UTF_8: &str = "the file is not text in UTF-8; if it is in UTF-16 or Latin-1, save it as UTF-8";
        let Some(first) = self.byte()? else { return Ok(None) };
        match first {
            0 => return Err(NOT_UTF_8.to_owned()),
            b'\t' | b'\n' | b'\r' | b' '..=b'~' => return Ok(Some(first.into())),
            1..0x80 => return Err(format!("a control character must be written as \\u{first:04x} in double quotes")),
            _ => {}
        }

        let mut bytes = [first, 0, 0, 0];
        let length = (first.leading_ones() as usize).min(bytes.len());
        for byte in &mut bytes[1..length] {
            *byte = self.byte()?.unwrap_or_default();
        }
        Ok(str::from_utf8(&bytes[..length]).map_err(|_| NOT_UTF_8)?.chars().next())
    }

    fn byte(&mut self) -> std::result::Result<Option<u8>, String> {
        self.token_bytes += 1;
        if self.token_bytes > TOKEN_BYTES_MAX {
            return Err("a key or value is longer than 1 GiB".to_owned());
        }
        self.bytes.next().transpose().map_err(|error| format!("cannot read the file: {error}"))
    }
}
