//! Encodes header blocks (RFC 7541, section 6).
//!
//! Only prepared fields enter the peer's dynamic table, and only while they fit without an eviction. Each then takes
//! one byte. All other fields are literals that depend on no state. The Huffman code is not used.

use super::table::{CAPACITY_BYTES, STATIC};
use crate::fields::OVERHEAD_BYTES;

/// A list of fields that one connection sends often. See `Connection::prepare`.
#[derive(Clone, Copy, Debug)]
pub struct Prepared {
    start: u32,
    end: u32,
}

/// The fields of an outgoing header block: a prepared list, if any, followed by others.
#[derive(Clone, Debug, Default)]
pub struct Head {
    prepared: Option<Prepared>,
    literals: Vec<u8>,
}

impl Head {
    /// Appends a field. The caller ensures that it is valid, and that pseudo-header fields come first.
    #[must_use]
    pub fn with(mut self, name: &str, value: &[u8]) -> Head {
        put_literal(&mut self.literals, 0, name, value);
        self
    }

    pub(crate) fn size_bytes(&self) -> usize {
        self.literals.len()
    }
}

impl From<Prepared> for Head {
    fn from(prepared: Prepared) -> Head {
        Head { prepared: Some(prepared), literals: Vec::new() }
    }
}

#[derive(Debug)]
enum Field {
    /// The index in the static table.
    Static(usize),
    /// `position` counts the entries that were added before this one, if it is in the peer's table.
    Dynamic { name: &'static str, value: Box<[u8]>, position: Option<usize> },
}

/// The encoder of one connection. Blocks must be sent in the order in which they are encoded.
#[derive(Debug)]
pub struct Encoder {
    fields: Vec<Field>,
    /// The number of entries in the peer's table, their size, and its limit.
    entries: usize,
    size_bytes: usize,
    capacity_bytes: usize,
    /// The next block must announce the capacity.
    is_resized: bool,
}

impl Encoder {
    pub fn new() -> Encoder {
        Encoder { fields: Vec::new(), entries: 0, size_bytes: 0, capacity_bytes: CAPACITY_BYTES, is_resized: false }
    }

    pub fn prepare(&mut self, fields: &[(&'static str, &[u8])]) -> Prepared {
        let start = self.fields.len() as u32;
        self.fields.extend(fields.iter().map(|&(name, value)| {
            match STATIC.iter().position(|entry| entry.0 == name && entry.1.as_bytes() == value) {
                Some(at) => Field::Static(at + 1),
                None => Field::Dynamic { name, value: value.into(), position: None },
            }
        }));
        Prepared { start, end: self.fields.len() as u32 }
    }

    /// Applies the peer's SETTINGS_HEADER_TABLE_SIZE. A change of the capacity empties the table.
    pub fn limit(&mut self, bytes: usize) {
        let capacity_bytes = bytes.min(CAPACITY_BYTES);
        if capacity_bytes == self.capacity_bytes {
            return;
        }
        (self.entries, self.size_bytes, self.capacity_bytes, self.is_resized) = (0, 0, capacity_bytes, true);
        for field in &mut self.fields {
            if let Field::Dynamic { position, .. } = field {
                *position = None;
            }
        }
    }

    /// Appends the block to `out`.
    pub fn encode(&mut self, head: &Head, out: &mut Vec<u8>) {
        if std::mem::take(&mut self.is_resized) {
            put_integer(out, 0x20, 5, 0);
            put_integer(out, 0x20, 5, self.capacity_bytes);
        }
        let Prepared { start, end } = head.prepared.unwrap_or(Prepared { start: 0, end: 0 });
        for field in &mut self.fields[start as usize..end as usize] {
            match field {
                Field::Static(index) => put_integer(out, 0x80, 7, *index),
                Field::Dynamic { position: Some(position), .. } => {
                    put_integer(out, 0x80, 7, STATIC.len() + self.entries - *position);
                }
                Field::Dynamic { name, value, position } => {
                    let size_bytes = self.size_bytes + name.len() + value.len() + OVERHEAD_BYTES;
                    let fits = size_bytes <= self.capacity_bytes;
                    put_literal(out, if fits { 0x40 } else { 0 }, name, value);
                    if fits {
                        (*position, self.size_bytes) = (Some(self.entries), size_bytes);
                        self.entries += 1;
                    }
                }
            }
        }
        out.extend_from_slice(&head.literals);
    }
}

/// Appends a literal field with a literal name. `pattern` is its first byte.
fn put_literal(out: &mut Vec<u8>, pattern: u8, name: &str, value: &[u8]) {
    out.push(pattern);
    for text in [name.as_bytes(), value] {
        put_integer(out, 0, 7, text.len());
        out.extend_from_slice(text);
    }
}

/// Appends an integer (section 5.1). `pattern` has the bits of the first byte above the prefix.
fn put_integer(out: &mut Vec<u8>, pattern: u8, prefix_bits: u32, value: usize) {
    let prefix_max = (1 << prefix_bits) - 1;
    out.push(pattern | value.min(prefix_max) as u8);
    let Some(mut rest) = value.checked_sub(prefix_max) else { return };
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}
