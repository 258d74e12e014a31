//! Header compression (RFC 7541): a complete decoder, and a minimal encoder for a client with one path.
//!
//! The decoder must track every change to the dynamic table, or later headers decode wrongly. An invalid block is
//! therefore fatal to the connection.

use std::collections::VecDeque;

use proto::huffman;

/// The default capacity of a dynamic table, in octets.
pub const TABLE_SIZE: usize = 4096;

/// The size of an entry in addition to its name and value.
const ENTRY_OVERHEAD: usize = 32;

/// The static table; its first entry has index 1.
#[rustfmt::skip]
const STATIC: [(&str, &str); 61] = [
    (":authority", ""), (":method", "GET"), (":method", "POST"), (":path", "/"), (":path", "/index.html"),
    (":scheme", "http"), (":scheme", "https"), (":status", "200"), (":status", "204"), (":status", "206"),
    (":status", "304"), (":status", "400"), (":status", "404"), (":status", "500"), ("accept-charset", ""),
    ("accept-encoding", "gzip, deflate"), ("accept-language", ""), ("accept-ranges", ""), ("accept", ""),
    ("access-control-allow-origin", ""), ("age", ""), ("allow", ""), ("authorization", ""), ("cache-control", ""),
    ("content-disposition", ""), ("content-encoding", ""), ("content-language", ""), ("content-length", ""),
    ("content-location", ""), ("content-range", ""), ("content-type", ""), ("cookie", ""), ("date", ""), ("etag", ""),
    ("expect", ""), ("expires", ""), ("from", ""), ("host", ""), ("if-match", ""), ("if-modified-since", ""),
    ("if-none-match", ""), ("if-range", ""), ("if-unmodified-since", ""), ("last-modified", ""), ("link", ""),
    ("location", ""), ("max-forwards", ""), ("proxy-authenticate", ""), ("proxy-authorization", ""), ("range", ""),
    ("referer", ""), ("refresh", ""), ("retry-after", ""), ("server", ""), ("set-cookie", ""),
    ("strict-transport-security", ""), ("transfer-encoding", ""), ("user-agent", ""), ("vary", ""), ("via", ""),
    ("www-authenticate", ""),
];

/// One header field.
struct Field {
    name: Vec<u8>,
    value: Vec<u8>,
}

/// The header decoder of one connection.
pub struct Decoder {
    /// Newest first.
    dynamic: VecDeque<Field>,
    /// Octets the dynamic table holds, overhead included.
    size: usize,
    /// The table's capacity, as last set by the server.
    size_max: usize,
}

impl Decoder {
    /// A decoder with an empty table of the default size.
    pub fn new() -> Self {
        Self { dynamic: VecDeque::new(), size: 0, size_max: TABLE_SIZE }
    }

    /// Calls `each` with the name and value of every field of a whole block.
    ///
    /// Returns `None` if the block is malformed. The decoder must not be used afterwards.
    pub fn read(&mut self, mut block: &[u8], mut each: impl FnMut(&[u8], &[u8])) -> Option<()> {
        while let Some(&first) = block.first() {
            if first & 0x80 != 0 {
                let index = integer(&mut block, 7)?;
                let (name, value) = self.entry(index)?;
                each(name, value);
            } else if first & 0xc0 == 0x40 {
                let field = self.literal(&mut block, 6)?;
                each(&field.name, &field.value);
                self.insert(field);
            } else if first & 0xe0 == 0x20 {
                let size = integer(&mut block, 5)?;
                if size > TABLE_SIZE {
                    return None; // The client never raises the limit.
                }
                self.size_max = size;
                self.evict();
            } else {
                // Literals "without indexing" and "never indexed" decode alike.
                let field = self.literal(&mut block, 4)?;
                each(&field.name, &field.value);
            }
        }
        Some(())
    }

    fn entry(&self, index: usize) -> Option<(&[u8], &[u8])> {
        let index = index.checked_sub(1)?;
        if let Some((name, value)) = STATIC.get(index) {
            return Some((name.as_bytes(), value.as_bytes()));
        }
        let field = self.dynamic.get(index - STATIC.len())?;
        Some((&field.name, &field.value))
    }

    fn literal(&self, block: &mut &[u8], prefix: u32) -> Option<Field> {
        let index = integer(block, prefix)?;
        let name = if index == 0 { Self::string(block)? } else { self.entry(index)?.0.to_vec() };
        let value = Self::string(block)?;
        Some(Field { name, value })
    }

    fn string(block: &mut &[u8]) -> Option<Vec<u8>> {
        let coded = block.first()? & 0x80 != 0;
        let length = integer(block, 7)?;
        let (bytes, rest) = block.split_at_checked(length)?;
        *block = rest;
        if coded { huffman::decode(bytes) } else { Some(bytes.to_vec()) }
    }

    fn insert(&mut self, field: Field) {
        self.size += field.name.len() + field.value.len() + ENTRY_OVERHEAD;
        self.dynamic.push_front(field);
        self.evict();
    }

    fn evict(&mut self) {
        while self.size > self.size_max {
            let oldest = self.dynamic.pop_back().expect("a table of non-zero size has an entry");
            self.size -= oldest.name.len() + oldest.value.len() + ENTRY_OVERHEAD;
        }
    }
}

/// Decodes an integer with a prefix of `prefix` bits (section 5.1).
fn integer(block: &mut &[u8], prefix: u32) -> Option<usize> {
    let (first, mut rest) = block.split_first()?;
    let full = (1usize << prefix) - 1;
    let mut value = usize::from(*first) & full;
    if value == full {
        for shift in [0, 7, 14, 21] {
            let (byte, after) = rest.split_first()?;
            rest = after;
            value += usize::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                *block = rest;
                return Some(value);
            }
        }
        return None; // Larger than anything a reply can hold.
    }
    *block = rest;
    Some(value)
}

/// The scheme of requests, as its index in the static table.
#[derive(Clone, Copy, Debug)]
pub enum Scheme {
    Http = 6,
    Https = 7,
}

/// The header blocks for the first gRPC request on a connection and for all later ones.
pub struct RequestBlocks {
    /// Adds the fields to the server's dynamic table.
    pub first: Vec<u8>,
    /// Refers to the fields by index.
    pub later: Vec<u8>,
}

impl RequestBlocks {
    /// Encodes the blocks for this path. `table_size` is the capacity of the server's dynamic table.
    pub fn new(scheme: Scheme, authority: &str, path: &str, token: Option<&str>, table_size: usize) -> Self {
        let mut own = vec![
            (4u8, "", path),              // :path
            (1, "", authority),           // :authority
            (31, "", "application/grpc"), // content-type
            (58, "", "quorate-bench"),    // user-agent
            (0, "te", "trailers"),
        ];
        own.extend(token.map(|token| (0, "token", token)));
        let fixed = [0x80 | 3, 0x80 | scheme as u8]; // :method POST, :scheme
        if table_size < TABLE_SIZE {
            // If the table is small, do not use it.
            let mut block = vec![0x20];
            block.extend_from_slice(&fixed);
            own.iter().for_each(|field| write_literal(&mut block, 0x00, 4, *field));
            let later = block[1..].to_vec();
            return Self { first: block, later };
        }
        let mut first = fixed.to_vec();
        own.iter().for_each(|field| write_literal(&mut first, 0x40, 6, *field));
        let mut later = fixed.to_vec();
        // The newest entry of the dynamic table comes right after the static one.
        later.extend((0..own.len()).rev().map(|age| 0x80 | (STATIC.len() + 1 + age) as u8));
        Self { first, later }
    }
}

/// Appends a literal field: its name by index, or in full when the index is 0.
fn write_literal(out: &mut Vec<u8>, pattern: u8, prefix: u32, (index, name, value): (u8, &str, &str)) {
    write_integer(out, pattern, prefix, usize::from(index));
    if index == 0 {
        write_integer(out, 0, 7, name.len());
        out.extend_from_slice(name.as_bytes());
    }
    write_integer(out, 0, 7, value.len());
    out.extend_from_slice(value.as_bytes());
}

/// Appends an integer with a prefix of `prefix` bits. `pattern` supplies the other bits of the first byte.
fn write_integer(out: &mut Vec<u8>, pattern: u8, prefix: u32, value: usize) {
    let full = (1usize << prefix) - 1;
    if value < full {
        out.push(pattern | value as u8);
        return;
    }
    out.push(pattern | full as u8);
    let mut rest = value - full;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(decoder: &mut Decoder, block: &[u8]) -> Option<Vec<String>> {
        let mut fields = Vec::new();
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        decoder.read(block, |name, value| fields.push(format!("{}={}", text(name), text(value))))?;
        Some(fields)
    }

    /// RFC 7541, appendix C.4: three requests on one connection, Huffman-coded.
    #[test]
    fn reads_the_examples_of_the_rfc() {
        let mut decoder = Decoder::new();
        let first =
            [0x82, 0x86, 0x84, 0x41, 0x8c, 0xf1, 0xe3, 0xc2, 0xe5, 0xf2, 0x3a, 0x6b, 0xa0, 0xab, 0x90, 0xf4, 0xff];
        let base = [":method=GET", ":scheme=http", ":path=/", ":authority=www.example.com"];
        assert_eq!(read(&mut decoder, &first).unwrap(), base);
        assert_eq!(decoder.size, 57);

        let second = [0x82, 0x86, 0x84, 0xbe, 0x58, 0x86, 0xa8, 0xeb, 0x10, 0x64, 0x9c, 0xbf];
        assert_eq!(read(&mut decoder, &second).unwrap(), [&base[..], &["cache-control=no-cache"]].concat());
        assert_eq!(decoder.size, 110);

        let third = [
            0x82, 0x87, 0x85, 0xbf, 0x40, 0x88, 0x25, 0xa8, 0x49, 0xe9, 0x5b, 0xa9, 0x7d, 0x7f, 0x89, 0x25, 0xa8, 0x49,
            0xe9, 0x5b, 0xb8, 0xe8, 0xb4, 0xbf,
        ];
        let last = read(&mut decoder, &third).unwrap();
        assert_eq!(last[1..4], [":scheme=https", ":path=/index.html", ":authority=www.example.com"]);
        assert_eq!(last[4], "custom-key=custom-value");
        assert_eq!(decoder.size, 164);
    }

    #[test]
    fn shrinking_the_table_evicts_the_oldest_entry() {
        let mut decoder = Decoder::new();
        let mut block = Vec::new();
        write_literal(&mut block, 0x40, 6, (0, "old", "1"));
        write_literal(&mut block, 0x40, 6, (0, "new", "2"));
        assert_eq!(read(&mut decoder, &block).unwrap(), ["old=1", "new=2"]);
        block.clear();
        write_integer(&mut block, 0x20, 5, 40);
        block.push(0x80 | 62);
        assert_eq!(read(&mut decoder, &block).unwrap(), ["new=2"]);
        assert_eq!(read(&mut decoder, &[0x80 | 63]), None, "the old entry is evicted");
    }

    #[test]
    fn malformed_blocks_are_rejected() {
        for block in [&[0x80][..], &[0xff, 0xff], &[0x40], &[0x40, 5, b'a'], &[0x3f, 0xe2, 0x7f]] {
            assert_eq!(read(&mut Decoder::new(), block), None, "{block:x?}");
        }
    }

    #[test]
    fn both_blocks_of_a_request_decode_to_the_same_fields() {
        let long = format!("/{}", "x".repeat(300));
        for (path, table_size, scheme, name) in [
            ("/a.B/C", TABLE_SIZE, Scheme::Http, ":scheme=http"),
            (long.as_str(), TABLE_SIZE, Scheme::Https, ":scheme=https"),
            ("/a.B/C", 0, Scheme::Https, ":scheme=https"),
        ] {
            let blocks = RequestBlocks::new(scheme, "127.0.0.1:2379", path, Some("abc.7"), table_size);
            let mut decoder = Decoder::new();
            let first = read(&mut decoder, &blocks.first).unwrap();
            let path = format!(":path={path}");
            let wanted = [
                ":method=POST",
                name,
                &path,
                ":authority=127.0.0.1:2379",
                "content-type=application/grpc",
                "user-agent=quorate-bench",
                "te=trailers",
                "token=abc.7",
            ];
            assert_eq!(first, wanted);
            assert_eq!(read(&mut decoder, &blocks.later).unwrap(), wanted);
            assert_eq!(read(&mut decoder, &blocks.later).unwrap(), wanted);
        }
    }
}
