//! The fields of a request's head, compressed as HPACK (RFC 7541), made such that the HTTP/2 library takes them.
//!
//! The library knows fewer heads than Go's does. One with an upper-case name or with a control character in a value ends the
//! whole connection, and all other calls on it. One with an `:authority` that is no host and port, with `te: gzip`, or with
//! a `content-length` that does not match, is reset, although gRPC has no use for any of these. Here such fields are
//! replaced before the library reads them:
//!
//! | field | becomes | the call |
//! |---|---|---|
//! | of HTTP/1, without a meaning in gRPC | has a name of `-` | is served |
//! | invalid `:authority`, `:scheme` | has a value of `x` | is served |
//! | with an invalid name | has a name of `~` | is reset ([`is_refused`]) |
//! | with a control character in its value | has a value of 0xff | is reset ([`is_refused`]) |
//! | `:path` with a control character, or beyond ASCII | has a value of 0x7f | is reset by the library |
//!
//! Nothing becomes shorter or longer, so the tables of fields on both sides stay in step (RFC 7541, section 4.1), and a later
//! request that refers to a replaced field is treated as the first one. Everything else stays as it is, also what is no
//! HPACK: the library ends the connection then, as it has to.

use http::uri::{Authority, Scheme};
use http::{HeaderMap, Method};
use proto::huffman;
use std::ops::Range;

/// Places among the fields that everybody knows (RFC 7541, appendix A).
const AUTHORITY: usize = 1;
const ACCEPT_CHARSET: u8 = 15;
const CONTENT_LENGTH: usize = 28;
const TRANSFER_ENCODING: usize = 57;

/// A literal field that is added to the table.
const IS_ADDED: u8 = 0x40;

const MEANINGLESS: u8 = b'-';
const NO_NAME: u8 = b'~';
const NO_VALUE: u8 = 0xff;
const NO_PATH: u8 = 0x7f;
const NO_HOST: u8 = b'x';

/// Whether a head had an invalid field.
pub fn is_refused(headers: &HeaderMap) -> bool {
    let is_all = |text: &[u8], mark: u8| text.first() == Some(&mark) && text.iter().all(|byte| *byte == mark);
    headers.iter().any(|(name, value)| is_all(name.as_ref(), NO_NAME) || is_all(value.as_bytes(), NO_VALUE))
}

/// The fields with replacements; none if nothing has to be replaced.
pub fn sanitize(fields: &[u8]) -> Option<Vec<u8>> {
    let mut walk = Walk { fields, at: 0 };
    let mut sanitized = Vec::new();
    let mut copied = 0;
    loop {
        let start = walk.at;
        // The end, or something that is no field.
        let Some(replaced) = walk.next() else { break };
        if let Some(field) = replaced {
            sanitized.extend_from_slice(&fields[copied..start]);
            sanitized.extend_from_slice(&field);
            copied = walk.at;
        }
    }
    if copied == 0 {
        return None;
    }
    sanitized.extend_from_slice(&fields[copied..]);
    Some(sanitized)
}

/// What a name says about its field; the number is the name's length.
#[derive(Clone, Copy)]
enum Name {
    Authority,
    Scheme,
    Path,
    Method,
    Meaningless(usize),
    Bad(usize),
    Other,
}

impl Name {
    fn known(place: usize) -> Name {
        match place {
            AUTHORITY => Name::Authority,
            2 | 3 => Name::Method,
            4 | 5 => Name::Path,
            6 | 7 => Name::Scheme,
            8..=14 => Name::Bad(":status".len()),
            CONTENT_LENGTH => Name::Meaningless("content-length".len()),
            TRANSFER_ENCODING => Name::Meaningless("transfer-encoding".len()),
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
                Name::Meaningless(name.len())
            }
            name if !name.is_empty() && name.iter().all(is_token) => Name::Other,
            name => Name::Bad(name.len()),
        }
    }
}

struct Walk<'a> {
    fields: &'a [u8],
    at: usize,
}

/// A text where it stands.
struct Text {
    is_coded: bool,
    bytes: Range<usize>,
}

impl Walk<'_> {
    /// Goes behind the next field: what takes its place, if anything does.
    fn next(&mut self) -> Option<Option<Vec<u8>>> {
        let first = *self.fields.get(self.at)?;
        // RFC 7541, section 6: a field that is known, a table's size, a literal.
        if first & 0x80 != 0 {
            return Some(match self.integer(7)? {
                // An empty one, which is as good as none.
                AUTHORITY => Some(Vec::new()),
                CONTENT_LENGTH | TRANSFER_ENCODING => Some(vec![0x80 | ACCEPT_CHARSET]),
                _ => None,
            });
        }
        if first & 0xe0 == 0x20 {
            self.integer(5)?;
            return Some(None);
        }
        let (kind, bits) = if first & IS_ADDED != 0 { (IS_ADDED, 6) } else { (first & 0xf0, 4) };
        let start = self.at;
        let name = match self.integer(bits)? {
            0 => {
                let name = self.text()?;
                Name::read(&self.read(&name)?)
            }
            place => Name::known(place),
        };
        let value_at = self.at;
        let value = self.text()?;
        // The name as it stands, and a value of so many marks.
        let marked = |mark: u8, length: usize| {
            let mut field = self.fields[start..value_at].to_vec();
            put_filled(&mut field, mark, length);
            field
        };
        Some(match name {
            Name::Other if self.is_plain(&value) => None,
            Name::Other => {
                let value = self.read(&value)?;
                let is_control = |byte: &u8| byte.is_ascii_control() && *byte != b'\t';
                value.iter().any(is_control).then(|| marked(NO_VALUE, value.len()))
            }
            Name::Path if self.is_plain(&value) => None,
            Name::Path => {
                let value = self.read(&value)?;
                (!value.iter().all(u8::is_ascii_graphic)).then(|| marked(NO_PATH, value.len()))
            }
            Name::Authority => match &self.read(&value)?[..] {
                b"" if kind != IS_ADDED => Some(Vec::new()),
                b"" => None,
                value => Authority::try_from(value).is_err().then(|| marked(NO_HOST, value.len())),
            },
            Name::Scheme => {
                let value = self.read(&value)?;
                Scheme::try_from(&value[..]).is_err().then(|| marked(NO_HOST, value.len()))
            }
            Name::Method => {
                let value = self.read(&value)?;
                Method::from_bytes(&value).is_err().then(|| without_name(kind, ":method".len(), value.len()))
            }
            Name::Meaningless(length) => {
                let is_plain = self.is_plain(&value);
                let mut field = vec![kind];
                put_filled(&mut field, MEANINGLESS, length);
                match is_plain {
                    true => field.extend_from_slice(&self.fields[value_at..self.at]),
                    false => put_filled(&mut field, MEANINGLESS, self.read(&value)?.len()),
                }
                Some(field)
            }
            Name::Bad(length) => Some(without_name(kind, length, self.read(&value)?.len())),
        })
    }

    /// RFC 7541, section 5.1.
    fn integer(&mut self, bits: u32) -> Option<usize> {
        let most = (1 << bits) - 1;
        let mut value = usize::from(*self.fields.get(self.at)?) & most;
        self.at += 1;
        if value < most {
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

    fn text(&mut self) -> Option<Text> {
        let is_coded = self.fields.get(self.at)? & 0x80 != 0;
        let length = self.integer(7)?;
        let bytes = self.at..self.at + length;
        self.fields.get(bytes.clone())?;
        self.at = bytes.end;
        Some(Text { is_coded, bytes })
    }

    /// Whether a text is sure to be of printable ASCII. Looks at it without reading it.
    fn is_plain(&self, text: &Text) -> bool {
        let bytes = &self.fields[text.bytes.clone()];
        if text.is_coded { huffman::is_plain(bytes) } else { bytes.iter().all(u8::is_ascii_graphic) }
    }

    fn read(&self, text: &Text) -> Option<Vec<u8>> {
        let bytes = &self.fields[text.bytes.clone()];
        if text.is_coded { huffman::decode(bytes) } else { Some(bytes.to_vec()) }
    }
}

/// A field with an invalid name. The library knows no empty name: that takes a byte of the value.
fn without_name(kind: u8, name: usize, value: usize) -> Vec<u8> {
    let mut field = vec![kind];
    put_filled(&mut field, NO_NAME, name.max(1));
    put_filled(&mut field, NO_HOST, if name == 0 { value.saturating_sub(1) } else { value });
    field
}

/// A text of so many of the same byte, not Huffman-coded.
fn put_filled(out: &mut Vec<u8>, byte: u8, length: usize) {
    const MOST: usize = 0x7f;
    if length < MOST {
        out.push(length as u8);
    } else {
        out.push(MOST as u8);
        let mut rest = length - MOST;
        while rest > MOST {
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
        assert!(text.len() < 127, "one byte of length");
        [&[text.len() as u8], text].concat()
    }

    /// A literal field that is added to the table.
    fn field(name: &str, value: &[u8]) -> Vec<u8> {
        [vec![IS_ADDED], text(name.as_bytes()), text(value)].concat()
    }

    /// What stands between two fields that stay; none: it stays too.
    fn becomes(odd: &[u8]) -> Option<Vec<u8>> {
        let (before, behind) = ([0x83, 0x86], [&[0x84][..], &field("user-agent", b"a b")].concat());
        let sanitized = sanitize(&[&before[..], odd, &behind].concat())?;
        let middle = sanitized.strip_prefix(&before[..]).and_then(|rest| rest.strip_suffix(&behind[..]));
        Some(middle.expect("the others stay").to_vec())
    }

    #[test]
    fn ordinary_fields_stay() {
        for ordinary in [
            field(":path", b"/etcdserverpb.KV/Range"),
            field(":authority", b"127.0.0.1:2379"),
            field("user-agent", "grpc-\u{e9} \t(x)".as_bytes()),
            field("x-bin", b""),
            // Names that are known, `:authority` last.
            [&[0x44][..], &text(b"/a/b")].concat(),
            [&[0x0f, 0x11][..], &text(b"x")].concat(),
            [&[0x41][..], &text(b"localhost")].concat(),
            // A name that this connection knows, and a table's size.
            [&[0x7f, 0x00][..], &text(b"5S")].concat(),
            vec![0x3f, 0xe1, 0x1f],
        ] {
            assert_eq!(becomes(&ordinary), None, "{ordinary:x?}");
        }
    }

    #[test]
    fn what_has_no_meaning_is_passed_over() {
        assert_eq!(becomes(&field("te", b"gzip")), Some(field("--", b"gzip")));
        // `te` and `trailers`, Huffman-coded.
        let te = [0x40, 0x82, 0x49, 0x7f, 0x86, 0x4d, 0x83, 0x35, 0x05, 0xb1, 0x1f];
        assert_eq!(becomes(&te), Some([&[0x40, 2][..], b"--", &te[4..]].concat()));
        assert_eq!(becomes(&field("keep-alive", b"\n")), Some(field("----------", b"-")));
        let known = [&[0x0f, 0x0d][..], &text(b"500")].concat();
        assert_eq!(becomes(&known), Some([&[0][..], &text(b"--------------"), &text(b"500")].concat()));
        assert_eq!(becomes(&[0x80 | CONTENT_LENGTH as u8]), Some(vec![0x8f]));
    }

    #[test]
    fn what_is_no_host_becomes_as_many_letters() {
        for authority in ["#initially=[http://a:1;http://b:1]", "a:1,b:2", "a b", "[::1"] {
            let expected = [&[0x41][..], &text("x".repeat(authority.len()).as_bytes())].concat();
            assert_eq!(becomes(&[&[0x41][..], &text(authority.as_bytes())].concat()), Some(expected), "{authority}");
        }
        let coded = [&[0x41, 0x80 | INITIALLY.len() as u8][..], &INITIALLY].concat();
        assert_eq!(becomes(&coded), Some([&[0x41, 16][..], &[b'x'; 16]].concat()));
        let long = [&[0x41, 0x7f, 0xad, 0x01][..], &[b' '; 300]].concat();
        assert_eq!(becomes(&long), Some([&[0x41, 0x7f, 0xad, 0x01][..], &[b'x'; 300]].concat()));
        // An empty one is left out, unless it is added to the table.
        assert_eq!(becomes(&[0x81]), Some(Vec::new()));
        assert_eq!(becomes(&[0x01, 0]), Some(Vec::new()));
        assert_eq!(becomes(&[0x41, 0]), None);
    }

    #[test]
    fn what_is_no_field_is_marked() {
        assert_eq!(becomes(&field("token", b"abc\n")), Some(field("token", &[0xff; 4])));
        assert_eq!(becomes(&field("Token", b"abc")), Some(field("~~~~~", b"xxx")));
        assert_eq!(becomes(&field("", b"abc")), Some(field("~", b"xx")));
        assert_eq!(becomes(&field(":other", b"abc")), Some(field("~~~~~~", b"xxx")));
        assert_eq!(becomes(&field(":method", b"")), Some(field("~~~~~~~", b"")));
        assert_eq!(becomes(&field(":path", b"/\xff")), Some(field(":path", &[0x7f; 2])));
        // `a` and a line's end, Huffman-coded: 00011, then 28 ones and 00, then ones.
        let coded = [&[0x7f, 0x00][..], &[0x85, 0x1f, 0xff, 0xff, 0xff, 0x9f]].concat();
        assert_eq!(becomes(&coded), Some(vec![0x7f, 0x00, 2, 0xff, 0xff]));
    }

    #[test]
    fn marks_are_seen() {
        let refused = |name: &'static str, value: &[u8]| {
            let value = http::HeaderValue::from_bytes(value).expect("a value");
            is_refused(&HeaderMap::from_iter([(http::HeaderName::from_static(name), value)]))
        };
        assert!(refused("~~~", b"") && refused("token", &[0xff]));
        assert!(!refused("~a", b"x") && !refused("token", b"\xffa") && !refused("token", b""));
    }

    #[test]
    fn what_is_not_understood_goes_on() {
        let cut = [&[0x83, 0x86, 0x41][..], &text(b"a:1,b:2"), &[0x84]].concat();
        for length in 0..cut.len() {
            // Nothing is wrong with what has come before the authority ends.
            assert_eq!(sanitize(&cut[..length]).is_some(), length == cut.len() - 1, "{length}");
        }
        for fields in
            [&[0xff; 40][..], &[0x41, 0x7f, 0xff, 0xff, 0xff, 0x7f], &[0x41, 0x82, 0xff, 0xff], &[0x40, 0x7f], &[]]
        {
            assert_eq!(sanitize(fields), None, "{fields:x?}");
        }
    }
}
