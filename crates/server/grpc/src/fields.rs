//! Rewrites HPACK-encoded request header fields (RFC 7541) so that h2, the HTTP/2 library, accepts them.
//!
//! h2 is stricter than Go's HTTP/2. An upper-case name or a control character in a value closes the connection with all
//! its calls. An `:authority` that is not a host and port, `te: gzip` or a wrong `content-length` resets the stream,
//! although gRPC uses none of these fields. This module replaces such fields before h2 reads them:
//!
//! | field | replacement | the call |
//! |---|---|---|
//! | specific to HTTP/1, unused by gRPC | has a name of `-` | is served |
//! | invalid `:authority`, `:scheme` | has a value of `x` | is served |
//! | with an invalid name | has a name of `~` | is reset ([`is_refused`]) |
//! | with a control character in its value | has a value of 0xff | is reset ([`is_refused`]) |
//! | `:path` with a control character, or beyond ASCII | has a value of 0x7f | is reset by the library |
//!
//! Replacements keep the decoded length, so the dynamic tables of both sides stay in sync (RFC 7541, section 4.1). A
//! later request that refers to a replaced field is treated like the first one. All other input passes unchanged. That
//! includes invalid HPACK, for which h2 must close the connection.

use http::uri::{Authority, Scheme};
use http::{HeaderMap, Method};
use proto::huffman;
use std::ops::Range;

/// Indexes in the static table (RFC 7541, appendix A).
const AUTHORITY: usize = 1;
const ACCEPT_CHARSET: u8 = 15;
const CONTENT_LENGTH: usize = 28;
const TRANSFER_ENCODING: usize = 57;

/// Marks a literal field that is added to the dynamic table.
const WITH_INDEXING: u8 = 0x40;

const IGNORED_MARK: u8 = b'-';
const BAD_NAME_MARK: u8 = b'~';
const BAD_VALUE_MARK: u8 = 0xff;
const BAD_PATH_MARK: u8 = 0x7f;
const FILLER: u8 = b'x';

/// Whether [`sanitize`] has marked one of the fields as invalid.
pub fn is_refused(headers: &HeaderMap) -> bool {
    let end_stream = |text: &[u8], mark: u8| text.first() == Some(&mark) && text.iter().all(|byte| *byte == mark);
    headers
        .iter()
        .any(|(name, value)| end_stream(name.as_ref(), BAD_NAME_MARK) || end_stream(value.as_bytes(), BAD_VALUE_MARK))
}

/// Returns the rewritten header block, or `None` if no field has to be replaced.
pub fn sanitize(fields: &[u8]) -> Option<Vec<u8>> {
    let mut parser = Parser { fields, at: 0 };
    let mut sanitized = Vec::new();
    let mut copied = 0;
    loop {
        let start = parser.at;
        // Stop at the end of the block or at invalid HPACK.
        let Some(replaced) = parser.next() else { break };
        if let Some(field) = replaced {
            sanitized.extend_from_slice(&fields[copied..start]);
            sanitized.extend_from_slice(&field);
            copied = parser.at;
        }
    }
    if copied == 0 {
        return None;
    }
    sanitized.extend_from_slice(&fields[copied..]);
    Some(sanitized)
}

/// The class of a field name. The number is the name's length.
#[derive(Clone, Copy)]
enum Name {
    Authority,
    Scheme,
    Path,
    Method,
    Ignored(usize),
    Bad(usize),
    Other,
}

impl Name {
    fn indexed(index: usize) -> Name {
        match index {
            AUTHORITY => Name::Authority,
            2 | 3 => Name::Method,
            4 | 5 => Name::Path,
            6 | 7 => Name::Scheme,
            8..=14 => Name::Bad(":status".len()),
            CONTENT_LENGTH => Name::Ignored("content-length".len()),
            TRANSFER_ENCODING => Name::Ignored("transfer-encoding".len()),
            _ => Name::Other,
        }
    }

    fn read(name: &[u8]) -> Name {
        let is_token =
            |byte: &u8| byte.is_ascii_graphic() && !byte.is_ascii_uppercase() && !b"\"(),/:;<=>?@[\\]{}".contains(byte);
        match name {
            b":authority" => Name::Authority,
            b":scheme" => Name::Scheme,
            b":path" => Name::Path,
            b":method" => Name::Method,
            b":protocol" => Name::Other,
            b"te" | b"content-length" | b"transfer-encoding" | b"upgrade" | b"keep-alive" | b"proxy-connection" => {
                Name::Ignored(name.len())
            }
            name if !name.is_empty() && name.iter().all(is_token) => Name::Other,
            name => Name::Bad(name.len()),
        }
    }
}

struct Parser<'a> {
    fields: &'a [u8],
    at: usize,
}

/// The position and encoding of a string literal.
struct Literal {
    is_huffman: bool,
    bytes: Range<usize>,
}

impl Parser<'_> {
    /// Parses the next field and returns its replacement, if any. The outer `None` means the end or invalid input.
    fn next(&mut self) -> Option<Option<Vec<u8>>> {
        let first = *self.fields.get(self.at)?;
        // RFC 7541, section 6: an indexed field, a table size update or a literal field.
        if first & 0x80 != 0 {
            return Some(match self.integer(7)? {
                // An empty `:authority` is equivalent to none.
                AUTHORITY => Some(Vec::new()),
                CONTENT_LENGTH | TRANSFER_ENCODING => Some(vec![0x80 | ACCEPT_CHARSET]),
                _ => None,
            });
        }
        if first & 0xe0 == 0x20 {
            self.integer(5)?;
            return Some(None);
        }
        let (kind, bits) = if first & WITH_INDEXING != 0 { (WITH_INDEXING, 6) } else { (first & 0xf0, 4) };
        let start = self.at;
        let name = match self.integer(bits)? {
            0 => {
                let name = self.text()?;
                Name::read(&self.read(&name)?)
            }
            index => Name::indexed(index),
        };
        let value_at = self.at;
        let value = self.text()?;
        // Keeps the name and replaces the value by `length` marker bytes.
        let marked = |mark: u8, length: usize| {
            let mut field = self.fields[start..value_at].to_vec();
            put_filled(&mut field, mark, length);
            field
        };
        Some(match name {
            Name::Other if self.is_printable(&value) => None,
            Name::Other => {
                let value = self.read(&value)?;
                let is_control = |byte: &u8| byte.is_ascii_control() && *byte != b'\t';
                value.iter().any(is_control).then(|| marked(BAD_VALUE_MARK, value.len()))
            }
            Name::Path if self.is_printable(&value) => None,
            Name::Path => {
                let value = self.read(&value)?;
                (!value.iter().all(u8::is_ascii_graphic)).then(|| marked(BAD_PATH_MARK, value.len()))
            }
            Name::Authority => match &self.read(&value)?[..] {
                b"" if kind != WITH_INDEXING => Some(Vec::new()),
                b"" => None,
                value => Authority::try_from(value).is_err().then(|| marked(FILLER, value.len())),
            },
            Name::Scheme => {
                let value = self.read(&value)?;
                Scheme::try_from(&value[..]).is_err().then(|| marked(FILLER, value.len()))
            }
            Name::Method => {
                let value = self.read(&value)?;
                Method::from_bytes(&value).is_err().then(|| with_bad_name(kind, ":method".len(), value.len()))
            }
            Name::Ignored(length) => {
                let is_printable = self.is_printable(&value);
                let mut field = vec![kind];
                put_filled(&mut field, IGNORED_MARK, length);
                match is_printable {
                    true => field.extend_from_slice(&self.fields[value_at..self.at]),
                    false => put_filled(&mut field, IGNORED_MARK, self.read(&value)?.len()),
                }
                Some(field)
            }
            Name::Bad(length) => Some(with_bad_name(kind, length, self.read(&value)?.len())),
        })
    }

    /// RFC 7541, section 5.1.
    fn integer(&mut self, bits: u32) -> Option<usize> {
        let prefix_max = (1 << bits) - 1;
        let mut value = usize::from(*self.fields.get(self.at)?) & prefix_max;
        self.at += 1;
        if value < prefix_max {
            return Some(value);
        }
        for shift in [0, 7, 14] {
            let byte = *self.fields.get(self.at)?;
            self.at += 1;
            value += usize::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Some(value);
            }
        }
        None
    }

    fn text(&mut self) -> Option<Literal> {
        let is_huffman = self.fields.get(self.at)? & 0x80 != 0;
        let length = self.integer(7)?;
        let bytes = self.at..self.at + length;
        self.fields.get(bytes.clone())?;
        self.at = bytes.end;
        Some(Literal { is_huffman, bytes })
    }

    /// Whether a string is known to be printable ASCII without decoding it.
    fn is_printable(&self, text: &Literal) -> bool {
        let bytes = &self.fields[text.bytes.clone()];
        if text.is_huffman { huffman::is_printable(bytes) } else { bytes.iter().all(u8::is_ascii_graphic) }
    }

    fn read(&self, text: &Literal) -> Option<Vec<u8>> {
        let bytes = &self.fields[text.bytes.clone()];
        if text.is_huffman { huffman::decode(bytes) } else { Some(bytes.to_vec()) }
    }
}

/// A field whose name is marked as invalid. h2 rejects an empty name, so that name gets one byte of the value's length.
fn with_bad_name(kind: u8, name: usize, value: usize) -> Vec<u8> {
    let mut field = vec![kind];
    put_filled(&mut field, BAD_NAME_MARK, name.max(1));
    put_filled(&mut field, FILLER, if name == 0 { value.saturating_sub(1) } else { value });
    field
}

/// Appends a string literal of `length` copies of `byte`, without Huffman coding.
fn put_filled(out: &mut Vec<u8>, byte: u8, length: usize) {
    const PREFIX_MAX: usize = 0x7f;
    if length < PREFIX_MAX {
        out.push(length as u8);
    } else {
        out.push(PREFIX_MAX as u8);
        let mut rest = length - PREFIX_MAX;
        while rest > PREFIX_MAX {
            out.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        out.push(rest as u8);
    }
    out.resize(out.len() + length, byte);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `#initially=[a:1]`, Huffman-coded.
    const INITIALLY: [u8; 14] = [0xff, 0xa3, 0x54, 0x64, 0x98, 0x74, 0x51, 0xea, 0x0f, 0xfd, 0x8e, 0xe0, 0x7f, 0xf9];

    fn text(text: &[u8]) -> Vec<u8> {
        assert!(text.len() < 127, "the length fits in one byte");
        [&[text.len() as u8], text].concat()
    }

    /// A literal field that is added to the table.
    fn field(name: &str, value: &[u8]) -> Vec<u8> {
        [vec![WITH_INDEXING], text(name.as_bytes()), text(value)].concat()
    }

    /// Sanitizes a field between two valid fields. Returns its replacement, or `None` if it is unchanged.
    fn replacement(input: &[u8]) -> Option<Vec<u8>> {
        let (before, after) = ([0x83, 0x86], [&[0x84][..], &field("user-agent", b"a b")].concat());
        let sanitized = sanitize(&[&before[..], input, &after].concat())?;
        let middle = sanitized.strip_prefix(&before[..]).and_then(|rest| rest.strip_suffix(&after[..]));
        Some(middle.expect("the other fields are unchanged").to_vec())
    }

    #[test]
    fn valid_fields_are_unchanged() {
        for ordinary in [
            field(":path", b"/etcdserverpb.KV/Range"),
            field(":authority", b"127.0.0.1:2379"),
            field("user-agent", "grpc-\u{e9} \t(x)".as_bytes()),
            field("x-bin", b""),
            // Names from the static table, `:authority` last.
            [&[0x44][..], &text(b"/a/b")].concat(),
            [&[0x0f, 0x11][..], &text(b"x")].concat(),
            [&[0x41][..], &text(b"localhost")].concat(),
            // A name from the dynamic table, and a table size update.
            [&[0x7f, 0x00][..], &text(b"5S")].concat(),
            vec![0x3f, 0xe1, 0x1f],
        ] {
            assert_eq!(replacement(&ordinary), None, "{ordinary:x?}");
        }
    }

    #[test]
    fn http1_fields_are_neutralized() {
        assert_eq!(replacement(&field("te", b"gzip")), Some(field("--", b"gzip")));
        // `te` and `trailers`, Huffman-coded.
        let te = [0x40, 0x82, 0x49, 0x7f, 0x86, 0x4d, 0x83, 0x35, 0x05, 0xb1, 0x1f];
        assert_eq!(replacement(&te), Some([&[0x40, 2][..], b"--", &te[4..]].concat()));
        assert_eq!(replacement(&field("keep-alive", b"\n")), Some(field("----------", b"-")));
        let indexed = [&[0x0f, 0x0d][..], &text(b"500")].concat();
        assert_eq!(replacement(&indexed), Some([&[0][..], &text(b"--------------"), &text(b"500")].concat()));
        assert_eq!(replacement(&[0x80 | CONTENT_LENGTH as u8]), Some(vec![0x8f]));
    }

    #[test]
    fn an_invalid_authority_is_replaced_at_the_same_length() {
        for authority in ["#initially=[http://a:1;http://b:1]", "a:1,b:2", "a b", "[::1"] {
            let expected = [&[0x41][..], &text("x".repeat(authority.len()).as_bytes())].concat();
            assert_eq!(
                replacement(&[&[0x41][..], &text(authority.as_bytes())].concat()),
                Some(expected),
                "{authority}"
            );
        }
        let coded = [&[0x41, 0x80 | INITIALLY.len() as u8][..], &INITIALLY].concat();
        assert_eq!(replacement(&coded), Some([&[0x41, 16][..], &[b'x'; 16]].concat()));
        let long = [&[0x41, 0x7f, 0xad, 0x01][..], &[b' '; 300]].concat();
        assert_eq!(replacement(&long), Some([&[0x41, 0x7f, 0xad, 0x01][..], &[b'x'; 300]].concat()));
        // An empty authority is removed, unless it is added to the table.
        assert_eq!(replacement(&[0x81]), Some(Vec::new()));
        assert_eq!(replacement(&[0x01, 0]), Some(Vec::new()));
        assert_eq!(replacement(&[0x41, 0]), None);
    }

    #[test]
    fn invalid_fields_are_marked() {
        assert_eq!(replacement(&field("token", b"abc\n")), Some(field("token", &[0xff; 4])));
        assert_eq!(replacement(&field("Token", b"abc")), Some(field("~~~~~", b"xxx")));
        assert_eq!(replacement(&field("", b"abc")), Some(field("~", b"xx")));
        assert_eq!(replacement(&field(":other", b"abc")), Some(field("~~~~~~", b"xxx")));
        assert_eq!(replacement(&field(":method", b"")), Some(field("~~~~~~~", b"")));
        assert_eq!(replacement(&field(":path", b"/\xff")), Some(field(":path", &[0x7f; 2])));
        // `a` and a newline, Huffman-coded: 00011, then 28 ones and 00, then ones.
        let coded = [&[0x7f, 0x00][..], &[0x85, 0x1f, 0xff, 0xff, 0xff, 0x9f]].concat();
        assert_eq!(replacement(&coded), Some(vec![0x7f, 0x00, 2, 0xff, 0xff]));
    }

    #[test]
    fn marked_fields_are_detected() {
        let refused = |name: &'static str, value: &[u8]| {
            let value = http::HeaderValue::from_bytes(value).expect("a value");
            is_refused(&HeaderMap::from_iter([(http::HeaderName::from_static(name), value)]))
        };
        assert!(refused("~~~", b"") && refused("token", &[0xff]));
        assert!(!refused("~a", b"x") && !refused("token", b"\xffa") && !refused("token", b""));
    }

    #[test]
    fn invalid_hpack_passes_unchanged() {
        let cut = [&[0x83, 0x86, 0x41][..], &text(b"a:1,b:2"), &[0x84]].concat();
        for length in 0..cut.len() {
            // No field is replaced until the authority is complete.
            assert_eq!(sanitize(&cut[..length]).is_some(), length == cut.len() - 1, "{length}");
        }
        for fields in
            [&[0xff; 40][..], &[0x41, 0x7f, 0xff, 0xff, 0xff, 0x7f], &[0x41, 0x82, 0xff, 0xff], &[0x40, 0x7f], &[]]
        {
            assert_eq!(sanitize(fields), None, "{fields:x?}");
        }
    }
}
