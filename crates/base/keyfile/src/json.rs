//! The tokens of JSON, one at a time and with their lines. A number keeps its text.
//!
//! The parser of YAML would read a whole object ahead, and does not join surrogate pairs.

use crate::error::{Error, Result};
use crate::text::Text;
use crate::token::{BINARY, Token, Tokens, base64};

/// No file that can be loaded is deeper than three levels.
const DEPTH_MAX: usize = 16;

pub(crate) struct Json<'a> {
    text: Text<'a>,
    /// The objects and arrays that have begun, with the innermost one last.
    open: Vec<Collection>,
    has_document: bool,
    has_binary: bool,
}

struct Collection {
    closer: char,
    /// The names and values so far.
    items: usize,
}

impl<'a> Json<'a> {
    pub fn new(text: Text<'a>) -> Json<'a> {
        Json { text, open: Vec::new(), has_document: false, has_binary: false }
    }

    fn token(&mut self) -> Result<(Token, usize)> {
        let next = self.skip_space();
        let Some(&Collection { closer, items }) = self.open.last() else {
            return match (std::mem::replace(&mut self.has_document, true), next) {
                (false, _) => self.item(),
                (true, None) => Ok((Token::End, self.line())),
                (true, Some(_)) => Err(self.error("text follows the object; load each one from a file of its own")),
            };
        };

        let is_name = closer == '}' && items % 2 == 0;
        let follows_name = closer == '}' && !is_name;
        if next == Some(closer) && !follows_name {
            self.text.take();
            self.open.pop();
            return Ok((Token::Close, self.line()));
        }

        if items > 0 {
            let separator = if follows_name { ':' } else { ',' };
            if next != Some(separator) {
                return Err(self.expected(&format!("`{separator}`")));
            }
            self.text.take();
        }
        if self.skip_space() != Some('"') && is_name {
            return Err(self.expected("a name in double quotes"));
        }
        let innermost = self.open.len() - 1;
        self.open[innermost].items += 1;
        self.item()
    }

    fn item(&mut self) -> Result<(Token, usize)> {
        let line = self.line();
        let token = match self.text.peek() {
            Some('{') => self.begin('}', Token::Mapping)?,
            Some('[') => self.begin(']', Token::List)?,
            Some('"') => self.string()?,
            _ => self.word()?,
        };
        Ok((token, line))
    }

    fn begin(&mut self, closer: char, token: Token) -> Result<Token> {
        if self.open.len() == DEPTH_MAX {
            return Err(self.error("objects and arrays are nested too deeply"));
        }
        self.text.take();
        self.open.push(Collection { closer, items: 0 });
        Ok(token)
    }

    fn string(&mut self) -> Result<Token> {
        let mut quoted = String::from_iter(self.text.take());
        let mut is_escaped = false;
        loop {
            let Some(character) = self.text.peek().filter(|character| *character != '\n') else {
                return Err(self.expected("the closing quote of a string"));
            };
            quoted.extend(self.text.take());
            if character == '"' && !is_escaped {
                break;
            }
            is_escaped = character == '\\' && !is_escaped;
        }

        let invalid =
            "a string has a tab, half a surrogate pair or an unknown escape; write \\t for a tab and \\\\ for \\";
        let text: String = serde_json::from_str(&quoted).map_err(|_| self.error(invalid))?;
        self.has_binary |= text.starts_with(BINARY);
        match text.strip_prefix(BINARY) {
            Some(encoded) => base64(encoded.as_bytes(), self.line()).map(Token::Scalar),
            None => Ok(Token::Scalar(text.into())),
        }
    }

    fn word(&mut self) -> Result<Token> {
        let mut word = String::new();
        while self.text.peek().is_some_and(|next| next.is_ascii_alphanumeric() || "+-.".contains(next)) {
            word.extend(self.text.take());
        }

        let is_number = word.trim_start_matches('-').starts_with(|first: char| first.is_ascii_digit());
        match word.as_str() {
            "null" => Ok(Token::Missing),
            "true" | "false" => Ok(Token::Scalar(word.into())),
            _ if is_number && word.parse::<f64>().is_ok() => Ok(Token::Scalar(word.into())),
            _ => Err(self.expected("a value in double quotes")),
        }
    }

    /// Returns the character after the space.
    fn skip_space(&mut self) -> Option<char> {
        while self.text.peek()?.is_ascii_whitespace() {
            self.text.take();
        }
        self.text.peek()
    }

    fn line(&self) -> usize {
        self.text.position().0
    }

    fn error(&self, message: &str) -> Error {
        Error::new(self.line(), message)
    }

    fn expected(&mut self, what: &str) -> Error {
        match self.text.peek() {
            None => self.error("the file ends within its JSON, so it is cut off or lacks a closing brace"),
            Some(_) => self.error(&format!("JSON needs {what} here")),
        }
    }
}

impl Tokens for Json<'_> {
    fn next(&mut self) -> Result<(Token, usize)> {
        let token = self.token();
        self.text.check()?;
        self.text.end_token();
        token
    }

    fn has_binary(&self) -> bool {
        self.has_binary
    }
}
