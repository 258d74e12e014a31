//! Turns the bytes of a file into text.

use std::borrow::Cow;
use std::io;

use encoding_rs::{DecoderResult, Encoding, UTF_8};

/// The byte order mark with which some editors begin a file in UTF-8.
pub const MARK: &[u8] = "\u{feff}".as_bytes();

/// Bytes that are not text in a supported encoding.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is not text in UTF-8, or in UTF-16 with a byte order mark; save it as UTF-8")]
pub struct NotText {
    /// The text, with U+FFFD for what is malformed.
    pub lossy: String,
}

impl NotText {
    /// The first line that is not text, counted from 1.
    pub fn line(&self) -> usize {
        self.lossy.split('\n').take_while(|line| !line.contains(['\0', char::REPLACEMENT_CHARACTER])).count() + 1
    }
}

impl From<NotText> for io::Error {
    fn from(error: NotText) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

/// Decodes UTF-8, or the encoding that a byte order mark names, and drops that mark.
///
/// # Errors
/// If the bytes are malformed or have a NUL, as UTF-16 without a mark does. Parsers take a NUL for the end of the text.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    if is_malformed || text.contains('\0') { Err(NotText { lossy: text.into_owned() }) } else { Ok(text) }
}

/// Like [`decode`], for a file whose comments may be in any encoding.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    decode(bytes).unwrap_or_else(|error| error.lossy.into())
}

/// Like [`decode`], for an input that is too large to hold.
pub struct Decoder(encoding_rs::Decoder);

impl Default for Decoder {
    fn default() -> Decoder {
        Decoder(UTF_8.new_decoder())
    }
}

impl Decoder {
    /// Decodes the next bytes, or ends the input if there are none.
    ///
    /// # Errors
    /// If they are malformed. The error has the text before the fault.
    pub fn decode(&mut self, bytes: &[u8]) -> Result<String, NotText> {
        let capacity = self.0.max_utf8_buffer_length_without_replacement(bytes.len());
        let mut text = String::with_capacity(capacity.expect("the bytes are a small part of the memory"));
        let (result, _) = self.0.decode_to_string_without_replacement(bytes, &mut text, bytes.is_empty());

        assert_ne!(result, DecoderResult::OutputFull);
        if result == DecoderResult::InputEmpty { Ok(text) } else { Err(NotText { lossy: text }) }
    }
}

/// Drops [`MARK`] from an input that may have binary keys or values, and therefore cannot be decoded.
pub fn without_mark(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(MARK).unwrap_or(bytes)
}

/// Whether such an input begins with the byte order mark of UTF-16.
pub fn is_utf_16(bytes: &[u8]) -> bool {
    Encoding::for_bom(bytes).is_some_and(|(encoding, _)| encoding != UTF_8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_names_the_encoding() {
        for bytes in [&b"\xc3\xa9"[..], b"\xef\xbb\xbf\xc3\xa9", b"\xff\xfe\xe9\0", b"\xfe\xff\0\xe9"] {
            assert_eq!(decode(bytes).unwrap(), "é");
        }
        assert_eq!(decode(b"").unwrap(), "");
    }

    #[test]
    fn a_character_may_span_two_pieces_but_not_the_end() {
        let decode = |bytes: &[u8]| {
            let mut decoder = Decoder::default();
            bytes.chunks(1).chain([&[][..]]).map(|piece| decoder.decode(piece).ok()).collect::<Option<String>>()
        };
        for bytes in [&b"\xc3\xa9"[..], b"\xef\xbb\xbf\xc3\xa9", b"\xff\xfe\xe9\0"] {
            assert_eq!(decode(bytes).unwrap(), "é");
            assert_eq!(decode(&bytes[..bytes.len() - 1]), None);
        }
    }

    #[test]
    fn other_bytes_are_refused_with_their_line() {
        let line = |bytes: &[u8]| decode(bytes).unwrap_err().line();
        assert_eq!(line(b"a: 1\n# \xFCber\n"), 2, "Latin-1");
        assert_eq!(line(b"#\0\n\0a\0"), 1, "UTF-16 without a mark");
        assert_eq!(line(b"\xFF\xFEa\0\n\0\x00\xD8"), 2, "unpaired surrogate");
        assert_eq!(line(b"\xFF\xFEa\0\n"), 1, "incomplete code unit");
    }
}
