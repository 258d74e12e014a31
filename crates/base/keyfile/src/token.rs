//! What the readers of YAML and JSON both produce, so that the rules of a file are written once.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use crate::error::{Error, Result, name};

/// Precedes base64: in YAML as a tag, in JSON as the beginning of a string.
pub(crate) const BINARY: &str = "!!binary ";

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Token {
    /// Names and values alternate until [`Token::Close`].
    Mapping,
    List,
    Close,
    /// A string, or a number or a word as it was typed.
    Scalar(Vec<u8>),
    /// Nothing in YAML, `null` in JSON.
    Missing,
    /// The end of the file.
    End,
}

pub(crate) trait Tokens {
    /// The next token and its line.
    fn next(&mut self) -> Result<(Token, usize)>;

    /// Whether a token so far was written in base64.
    fn has_binary(&self) -> bool;

    /// The next name in a mapping and its line, or `None` at the end of the mapping.
    fn name(&mut self) -> Result<Option<(Vec<u8>, usize)>> {
        match self.next()? {
            (Token::Close, _) => Ok(None),
            (Token::Scalar(name), line) => Ok(Some((name, line))),
            (_, line) => Err(Error::new(line, "a key must be a string; put it in quotes")),
        }
    }

    /// The value of the name `key` in this line.
    fn value(&mut self, key: &[u8], line: usize) -> Result<Vec<u8>> {
        let problem = match self.next()?.0 {
            Token::Scalar(value) => return Ok(value),
            Token::Mapping | Token::List => {
                "has a mapping or a list as its value, but values are strings. Put the value in quotes, or correct the \
                 indentation"
            }
            _ => "has no value. Write \"\" for an empty one, and put one that begins with # in quotes",
        };
        Err(Error::new(line, format!("{} {problem}", name(key))))
    }

    /// Skips a value of any kind.
    fn skip(&mut self) -> Result<()> {
        let mut depth = 0_usize;
        loop {
            match self.next()?.0 {
                Token::Mapping | Token::List => depth += 1,
                Token::Close => depth = depth.saturating_sub(1),
                Token::End => return Ok(()),
                Token::Scalar(_) | Token::Missing => {}
            }
            if depth == 0 {
                return Ok(());
            }
        }
    }
}

/// Decodes base64, which may be wrapped.
pub(crate) fn base64(text: &[u8], line: usize) -> Result<Vec<u8>> {
    let compact: Vec<u8> = text.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
    BASE64_STANDARD
        .decode(compact)
        .map_err(|_| Error::new(line, "a key or value that must be base64 is not valid base64"))
}
