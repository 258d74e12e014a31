//! The characters of a file with their positions. Refuses control characters, and turns CRLF into LF.

use std::collections::VecDeque;
use std::io::{BufRead, BufReader, ErrorKind, Read};

use syntax::text::{Decoder, NotText};

use crate::error::{Error, Result};

const NOT_TEXT: &str = "the file is not text in UTF-8, or in UTF-16 with a byte order mark; save it as UTF-8";
/// The most bytes of one key or value with what precedes it. No cluster accepts such a request.
const TOKEN_BYTES_MAX: usize = 1 << 30;

/// A line, counted from 1, and a column in characters, counted from 0.
pub(crate) type Position = (usize, usize);

/// A parser takes characters until they end, and then asks [`Text::check`] whether that was the end of the file.
pub(crate) struct Text<'a> {
    input: BufReader<&'a mut dyn Read>,
    /// `None` after the end of the input, or an error.
    decoder: Option<Decoder>,
    /// Characters that were decoded and not yet taken.
    ahead: VecDeque<char>,
    /// The line of the next character to decode.
    decoded_line: usize,
    follows_carriage_return: bool,
    token_bytes: usize,
    position: Position,
    /// It follows the characters in `ahead`.
    error: Option<Error>,
}

impl<'a> Text<'a> {
    pub fn new(input: &'a mut dyn Read) -> Text<'a> {
        Text {
            input: BufReader::new(input),
            decoder: Some(Decoder::default()),
            ahead: VecDeque::new(),
            decoded_line: 1,
            follows_carriage_return: false,
            token_bytes: 0,
            position: (1, 0),
            error: None,
        }
    }

    /// The position of the next character.
    pub fn position(&self) -> Position {
        self.position
    }

    /// Fails if the characters have ended before the file.
    pub fn check(&self) -> Result<()> {
        match &self.error {
            Some(error) if self.ahead.is_empty() => Err(error.clone()),
            _ => Ok(()),
        }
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
        while self.ahead.len() <= at && self.decoder.is_some() {
            if let Err(message) = self.read() {
                self.decoder = None;
                self.error = Some(Error::new(self.decoded_line, message));
            }
        }
        self.ahead.get(at).copied()
    }

    /// Decodes the next piece of the input.
    fn read(&mut self) -> std::result::Result<(), String> {
        let bytes = match self.input.fill_buf() {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::Interrupted => return Ok(()),
            Err(error) => return Err(format!("cannot read the file: {error}")),
        };
        let length = bytes.len();
        let decoded = self.decoder.as_mut().expect("the input has not ended").decode(bytes);
        self.input.consume(length);
        if length == 0 {
            self.decoder = None;
        }

        self.token_bytes += length;
        if self.token_bytes > TOKEN_BYTES_MAX {
            return Err("a key or value is longer than 1 GiB".to_owned());
        }

        let (Ok(text) | Err(NotText { lossy: text })) = &decoded;
        text.chars().try_for_each(|character| self.append(character))?;
        decoded.map(drop).map_err(|_| NOT_TEXT.to_owned())
    }

    fn append(&mut self, character: char) -> std::result::Result<(), String> {
        let follows_carriage_return = std::mem::replace(&mut self.follows_carriage_return, character == '\r');
        match character {
            '\n' if follows_carriage_return => {}
            '\n' | '\r' => {
                self.decoded_line += 1;
                self.ahead.push_back('\n');
            }
            '\0' => return Err(NOT_TEXT.to_owned()),
            _ if character.is_ascii_control() && character != '\t' => {
                return Err(format!(
                    "a control character must be written as \\u{:04x} in double quotes",
                    u32::from(character)
                ));
            }
            _ => self.ahead.push_back(character),
        }
        Ok(())
    }
}
