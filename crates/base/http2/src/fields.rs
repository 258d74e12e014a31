//! The decoded fields of a header block, and the rules for them (RFC 9113, sections 8.2 and 8.3).

/// What HTTP/2 adds to the length of a field's name and value, in header lists and in tables.
pub const OVERHEAD_BYTES: usize = 32;
/// The buffers of a list that was larger than this are not kept for the next one.
const KEPT_BYTES_MAX: usize = 4096;

/// What a field means for the form of a message. A table stores it, so that a field is checked only once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Class(u8);

impl Class {
    const METHOD: u8 = 1;
    const SCHEME: u8 = 1 << 1;
    const PATH: u8 = 1 << 2;
    const AUTHORITY: u8 = 1 << 3;
    const STATUS: u8 = 1 << 4;
    /// Set together with `METHOD`.
    const CONNECT: u8 = 1 << 5;
    const REGULAR: u8 = 1 << 6;
    const INVALID: u8 = 1 << 7;
    /// The field is invalid with any value.
    const INVALID_NAME: u8 = Class::INVALID | Class::REGULAR;

    /// Checks a field.
    pub fn of(name: &[u8], value: &[u8]) -> Class {
        let is_name = |byte: &u8| is_token(byte) && !byte.is_ascii_uppercase();
        let is_valid = name.starts_with(b":") || name.iter().all(is_name);
        Class(if is_valid { Class::REGULAR } else { Class::INVALID_NAME }).with_value(name, value)
    }

    /// Checks a field that has the same name as the one of this class. The name is not scanned again, because two bytes
    /// of input can refer to a name of 4 KiB.
    pub fn with_value(self, name: &[u8], value: &[u8]) -> Class {
        Class(match name {
            _ if self.0 == Class::INVALID_NAME => Class::INVALID_NAME,
            _ if value.iter().any(|byte| byte.is_ascii_control() && *byte != b'\t') => Class::INVALID,
            b":method" if value == b"CONNECT" => Class::METHOD | Class::CONNECT,
            b":method" if !value.is_empty() && value.iter().all(is_token) => Class::METHOD,
            b":scheme" => Class::SCHEME,
            b":path" if !value.is_empty() && value.iter().all(u8::is_ascii_graphic) => Class::PATH,
            b":authority" => Class::AUTHORITY,
            b":status" => Class::STATUS,
            b"" | b"connection" | [b':', ..] => Class::INVALID,
            _ => Class::REGULAR,
        })
    }
}

/// Whether the byte may occur in a token (RFC 9110, section 5.6.2).
fn is_token(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric()
        || matches!(byte, b'-' | b'!' | b'#'..=b'\'' | b'*' | b'+' | b'.' | b'^'..=b'`' | b'|' | b'~')
}

/// The fields of the latest header block, pseudo-header fields first. Names are lower-case tokens, and values have no
/// control characters except tabs.
///
/// The following is not checked, because etcd serves such requests: the values of `:authority`, `:scheme`, `te` and
/// `content-length`, white space around a value, and the fields of HTTP/1 connections other than `connection`.
#[derive(Debug, Default)]
pub struct Fields {
    /// All names and values, one after the other.
    text: Vec<u8>,
    /// The length of each name and value.
    lengths: Vec<(u32, u32)>,
    /// Includes fields that were dropped above the limit.
    size_bytes: usize,
    /// The union of all classes.
    seen: u8,
}

impl Fields {
    /// The names and values, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut rest = &self.text[..];
        self.lengths.iter().map(move |&(name, value)| {
            let (name, after) = rest.split_at(name as usize);
            let (value, after) = after.split_at(value as usize);
            rest = after;
            (name, value)
        })
    }

    /// The first value of this name.
    pub fn get(&self, name: &str) -> Option<&[u8]> {
        self.iter().find(|field| field.0 == name.as_bytes()).map(|field| field.1)
    }

    /// The size as SETTINGS_MAX_HEADER_LIST_SIZE counts it: 32 bytes for each field, and all names and values.
    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    pub(crate) fn clear(&mut self) {
        if self.size_bytes > KEPT_BYTES_MAX {
            *self = Fields::default();
        }
        self.text.clear();
        self.lengths.clear();
        (self.size_bytes, self.seen) = (0, 0);
    }

    /// Adds a field. Above `bytes_max` it is only counted.
    pub(crate) fn push(&mut self, name: &[u8], value: &[u8], Class(class): Class, bytes_max: usize) {
        self.size_bytes = self.size_bytes.saturating_add(name.len() + value.len() + OVERHEAD_BYTES);
        if self.size_bytes > bytes_max {
            return;
        }
        // A pseudo-header field occurs once, and before all others.
        if class != Class::REGULAR && self.seen & (class | Class::REGULAR) != 0 {
            self.seen |= Class::INVALID;
        }
        self.seen |= class;
        self.text.extend_from_slice(name);
        self.text.extend_from_slice(value);
        self.lengths.push((name.len() as u32, value.len() as u32));
    }

    pub(crate) fn is_request(&self) -> bool {
        let seen = self.seen & !Class::REGULAR;
        seen & !Class::AUTHORITY == Class::METHOD | Class::SCHEME | Class::PATH
            || seen == Class::METHOD | Class::CONNECT | Class::AUTHORITY
    }

    pub(crate) fn is_response(&self) -> bool {
        self.seen & !Class::REGULAR == Class::STATUS
    }

    pub(crate) fn is_trailers(&self) -> bool {
        self.seen & !Class::REGULAR == 0
    }
}
