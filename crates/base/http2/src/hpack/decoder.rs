//! Decodes header blocks (RFC 7541, sections 3 to 6).

use std::collections::VecDeque;
use std::sync::LazyLock;

use super::huffman;
use super::table::{CAPACITY_BYTES, STATIC};
use crate::fields::{Class, Fields, OVERHEAD_BYTES};

static STATIC_CLASSES: LazyLock<[Class; STATIC.len()]> =
    LazyLock::new(|| STATIC.map(|(name, value)| Class::of(name.as_bytes(), value.as_bytes())));

/// An entry of the dynamic table.
#[derive(Debug)]
struct Entry {
    /// The name, then the value.
    text: Box<[u8]>,
    name_bytes: usize,
    class: Class,
}

/// The decoder of one connection. Every block must pass through it, even one whose stream is closed.
#[derive(Debug)]
pub struct Decoder {
    /// Newest first.
    dynamic: VecDeque<Entry>,
    size_bytes: usize,
    /// As last set by the peer.
    capacity_bytes: usize,
    /// The name and the value of the latest literal field.
    literal: Vec<u8>,
}

impl Decoder {
    pub fn new() -> Decoder {
        Decoder { dynamic: VecDeque::new(), size_bytes: 0, capacity_bytes: CAPACITY_BYTES, literal: Vec::new() }
    }

    /// Replaces `fields` by those of a whole block, up to a size of `bytes_max`. Returns `None` if the block is
    /// malformed. The decoder must not be used after that.
    pub fn decode(&mut self, mut block: &[u8], fields: &mut Fields, bytes_max: usize) -> Option<()> {
        fields.clear();
        while let Some(&first) = block.first() {
            if first & 0x80 != 0 {
                let (name, value, class) = entry(&self.dynamic, integer(&mut block, 7)?)?;
                fields.push(name, value, class, bytes_max);
            } else if first & 0xe0 == 0x20 {
                // A size update is allowed only before the first field.
                let capacity = integer(&mut block, 5)?;
                if fields.size_bytes() != 0 {
                    return None;
                }
                self.capacity_bytes = Some(capacity).filter(|capacity| *capacity <= CAPACITY_BYTES)?;
                self.evict();
            } else {
                // Literals "without indexing" and "never indexed" decode alike.
                let is_added = first & 0x40 != 0;
                let (name_bytes, class) = self.read_literal(&mut block, if is_added { 6 } else { 4 })?;
                let (name, value) = self.literal.split_at(name_bytes);
                fields.push(name, value, class, bytes_max);
                if is_added {
                    self.size_bytes += self.literal.len() + OVERHEAD_BYTES;
                    self.dynamic.push_front(Entry { text: self.literal[..].into(), name_bytes, class });
                    self.evict();
                }
            }
        }
        if self.literal.capacity() > CAPACITY_BYTES {
            self.literal = Vec::new();
        }
        Some(())
    }

    /// Reads a field into `literal`, and returns the length of its name and its class.
    fn read_literal(&mut self, block: &mut &[u8], prefix_bits: u32) -> Option<(usize, Class)> {
        self.literal.clear();
        let indexed = match integer(block, prefix_bits)? {
            0 => string(block, &mut self.literal).map(|()| None)?,
            index => {
                let (name, _, class) = entry(&self.dynamic, index)?;
                self.literal.extend_from_slice(name);
                Some(class)
            }
        };
        let name_bytes = self.literal.len();
        string(block, &mut self.literal)?;
        let (name, value) = self.literal.split_at(name_bytes);
        Some((name_bytes, indexed.map_or_else(|| Class::of(name, value), |class| class.with_value(name, value))))
    }

    fn evict(&mut self) {
        while self.size_bytes > self.capacity_bytes {
            let oldest = self.dynamic.pop_back().expect("a table with a size has an entry");
            self.size_bytes -= oldest.text.len() + OVERHEAD_BYTES;
        }
    }
}

fn entry(dynamic: &VecDeque<Entry>, index: usize) -> Option<(&[u8], &[u8], Class)> {
    let index = index.checked_sub(1)?;
    if let Some((name, value)) = STATIC.get(index) {
        return Some((name.as_bytes(), value.as_bytes(), STATIC_CLASSES[index]));
    }
    let entry = dynamic.get(index - STATIC.len())?;
    let (name, value) = entry.text.split_at(entry.name_bytes);
    Some((name, value, entry.class))
}

/// Appends a string literal to `out` (section 5.2).
fn string(block: &mut &[u8], out: &mut Vec<u8>) -> Option<()> {
    let is_huffman = block.first()? & 0x80 != 0;
    let length = integer(block, 7)?;
    let bytes = block.split_off(..length)?;
    if is_huffman {
        return huffman::decode(bytes, out);
    }
    out.extend_from_slice(bytes);
    Some(())
}

/// Reads an integer (section 5.1). One that continues for more than four bytes exceeds every limit, and is an error.
fn integer(block: &mut &[u8], prefix_bits: u32) -> Option<usize> {
    let prefix_max = (1 << prefix_bits) - 1;
    let mut value = usize::from(*block.split_off_first()?) & prefix_max;
    if value < prefix_max {
        return Some(value);
    }
    for shift in [0, 7, 14, 21] {
        let byte = block.split_off_first()?;
        value += usize::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}
