//! Encoding and verification of segment headers and frame headers. Does no I/O. See `docs/format.md` for the layout.

/// Bytes of the segment header; the first frame begins here.
pub const HEADER_BYTES: u64 = 32;

/// Bytes of a frame before its body.
pub const FRAME_HEADER_BYTES: u64 = 24;

/// The longest body, in bytes. Generous: a request is rarely above 1.5 MiB.
pub const BODY_BYTES_MAX: u64 = 512 << 20;

/// The longest segment, in bytes: offsets inside a segment are 32 bits.
pub(super) const SEGMENT_BYTES_MAX: u64 = u32::MAX as u64;

/// The unit that a disk writes atomically.
pub(super) const SECTOR_BYTES: u64 = 512;

/// The first byte of a frame. It is nonzero, so that a frame is never mistaken for unwritten space.
pub(super) const FRAME_MARK: u8 = 0xA7;

/// The kind of the writer's internal frames, which readers skip.
pub(super) const MARK_KIND: u8 = 0;

const MAGIC: [u8; 8] = *b"QUORSEG\n";
const FORMAT_VERSION: u16 = 1;

/// Which log a segment belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogKind(pub u8);

impl LogKind {
    /// The write-ahead log.
    pub const WAL: LogKind = LogKind(1);
    /// The revision log. Kind 2 is an unsupported format whose items are not tied to their position.
    pub const REVISIONS: LogKind = LogKind(3);
    /// The index file of the revision log.
    pub const INDEX: LogKind = LogKind(4);
}

/// The header at the start of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentHeader {
    /// Which log it belongs to.
    pub kind: LogKind,
    /// Its sequence number in the log.
    pub sequence: u64,
    /// The last chain value of the previous segment, so that a missing or truncated segment is detected. Zero for the
    /// first segment.
    pub chain_seed: u32,
}

impl SegmentHeader {
    pub(super) fn encode(&self) -> [u8; HEADER_BYTES as usize] {
        let mut bytes = [0; HEADER_BYTES as usize];
        bytes[0..8].copy_from_slice(&MAGIC);
        bytes[8..10].copy_from_slice(&FORMAT_VERSION.to_le_bytes());
        bytes[10] = self.kind.0;
        bytes[12..16].copy_from_slice(&self.chain_seed.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.sequence.to_le_bytes());
        let checksum = crc32c::crc32c(&bytes[..28]);
        bytes[28..32].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }

    /// Whether the bytes of a header match its checksum, whatever its version.
    pub(super) fn is_intact(bytes: &[u8]) -> bool {
        u32_at(bytes, 28) == crc32c::crc32c(&bytes[..28])
    }

    /// Decodes the header, or returns why it is invalid.
    pub(super) fn decode(bytes: &[u8; HEADER_BYTES as usize]) -> Result<SegmentHeader, String> {
        if bytes[0..8] != MAGIC {
            return Err("this is not a segment (wrong magic)".into());
        }
        if !SegmentHeader::is_intact(bytes) {
            return Err("the segment header does not match its checksum".into());
        }
        let version = u16::from_le_bytes([bytes[8], bytes[9]]);
        if version != FORMAT_VERSION {
            return Err(format!("format version {version} is not known (this program reads {FORMAT_VERSION})"));
        }
        if bytes[11] != 0 || bytes[24..28] != [0; 4] {
            return Err("reserved bytes of the segment header are not zero".into());
        }
        let mut sequence = [0; 8];
        sequence.copy_from_slice(&bytes[16..24]);
        Ok(SegmentHeader {
            kind: LogKind(bytes[10]),
            sequence: u64::from_le_bytes(sequence),
            chain_seed: u32_at(bytes, 12),
        })
    }

    /// Ties every frame to its segment: the header's own checksum.
    pub fn salt(&self) -> u32 {
        u32_at(&self.encode(), 28)
    }
}

/// The 24 bytes before a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FrameHeader {
    pub kind: u8,
    /// The number of sectors in which this frame has only zeros; `u16::MAX` means "that many or more".
    pub zero_sectors: u16,
    pub body_bytes: u32,
    /// Bytes of the segment known durable when the frame was written.
    pub synced: u32,
    pub body_checksum: u32,
    /// The chain value of the previous frame.
    pub previous: u32,
}

impl FrameHeader {
    /// Writes the header of a frame that begins at `offset` of the segment with this salt; returns its chain value.
    pub(super) fn encode(&self, salt: u32, offset: u32, out: &mut [u8]) -> u32 {
        out[0] = FRAME_MARK;
        out[1] = self.kind;
        out[2..4].copy_from_slice(&self.zero_sectors.to_le_bytes());
        out[4..8].copy_from_slice(&self.body_bytes.to_le_bytes());
        out[8..12].copy_from_slice(&self.synced.to_le_bytes());
        out[12..16].copy_from_slice(&self.body_checksum.to_le_bytes());
        out[16..20].copy_from_slice(&self.previous.to_le_bytes());
        let chain = frame_checksum(salt, offset, &out[..20]);
        out[20..24].copy_from_slice(&chain.to_le_bytes());
        chain
    }

    /// The header and its chain value, if these bytes verify as a frame at `offset` of the segment with this salt.
    pub(super) fn decode(salt: u32, offset: u32, bytes: &[u8]) -> Option<(FrameHeader, u32)> {
        let chain = u32_at(bytes, 20);
        if bytes[0] != FRAME_MARK || chain != frame_checksum(salt, offset, &bytes[..20]) {
            return None;
        }
        let header = FrameHeader {
            kind: bytes[1],
            zero_sectors: u16::from_le_bytes([bytes[2], bytes[3]]),
            body_bytes: u32_at(bytes, 4),
            synced: u32_at(bytes, 8),
            body_checksum: u32_at(bytes, 12),
            previous: u32_at(bytes, 16),
        };
        // Values that no writer produces are invalid even if the checksum matches.
        let plausible = u64::from(header.body_bytes) <= BODY_BYTES_MAX && header.synced <= offset;
        plausible.then_some((header, chain))
    }
}

/// The body length of the frame at `offset` of the segment with this salt, if `bytes` begins with its header. Returns
/// `None` for a frame from another offset or segment.
pub fn body_bytes_of_frame(salt: u32, offset: u64, bytes: &[u8]) -> Option<u32> {
    let header = bytes.get(..FRAME_HEADER_BYTES as usize)?;
    FrameHeader::decode(salt, u32::try_from(offset).ok()?, header).map(|(header, _)| header.body_bytes)
}

/// Whether `body` has the checksum that this frame header states.
pub fn is_body_of_frame(header: &[u8], body: &[u8]) -> bool {
    header.len() as u64 == FRAME_HEADER_BYTES && u32_at(header, 12) == crc32c::crc32c(body)
}

/// The checksum of a frame header. It covers the segment's salt, the offset and the fields, which include the body's
/// checksum and the previous frame's chain value.
fn frame_checksum(salt: u32, offset: u32, fields: &[u8]) -> u32 {
    let mut bytes = [0; 28];
    bytes[0..4].copy_from_slice(&salt.to_le_bytes());
    bytes[4..8].copy_from_slice(&offset.to_le_bytes());
    bytes[8..28].copy_from_slice(fields);
    crc32c::crc32c(&bytes)
}

/// The only salt with which `header` matches its checksum at `offset`. It runs [`frame_checksum`] backwards.
pub(super) fn salt_of_frame(offset: u32, header: &[u8]) -> u32 {
    const POLYNOMIAL: u32 = 0x82f6_3b78;
    let undo_bit = |crc: u32, _| if crc >> 31 == 1 { (crc ^ POLYNOMIAL) << 1 | 1 } else { crc << 1 };
    let words = (0..5).rev().map(|word| u32_at(header, 4 * word)).chain([offset, u32::MAX]);
    words.fold(!u32_at(header, 20), |crc, word| (0..32).fold(crc, undo_bit) ^ word)
}

/// Counts the sectors in which `bytes`, placed at `offset`, has only zeros.
pub(super) fn zero_sectors(offset: u64, bytes: &[u8]) -> u64 {
    count_zero_sectors(offset, &[bytes], !bytes.is_empty())
}

/// Counts a frame's all-zero sectors, except those that overlap its header.
pub(super) fn body_zero_sectors(at: u64, frame: &[u8]) -> u64 {
    parts_zero_sectors(at, &[frame.get(FRAME_HEADER_BYTES as usize..).unwrap_or_default()])
}

/// As [`body_zero_sectors`], for the frame at `at` whose body consists of `parts`.
pub(super) fn parts_zero_sectors(at: u64, parts: &[&[u8]]) -> u64 {
    let start = at + FRAME_HEADER_BYTES;
    count_zero_sectors(start, parts, start.is_multiple_of(SECTOR_BYTES))
}

fn count_zero_sectors(mut offset: u64, parts: &[&[u8]], counts_first: bool) -> u64 {
    static ZEROS: [u8; SECTOR_BYTES as usize] = [0; _];
    let (mut count, mut is_zero) = (0, counts_first);
    for mut part in parts.iter().copied() {
        while let Some(&first) = part.first() {
            let piece;
            (piece, part) = part.split_at(part.len().min((SECTOR_BYTES - offset % SECTOR_BYTES) as usize));
            is_zero = is_zero && first == 0 && *piece == ZEROS[..piece.len()];
            offset += piece.len() as u64;
            if offset.is_multiple_of(SECTOR_BYTES) {
                count += u64::from(std::mem::replace(&mut is_zero, true));
            }
        }
    }
    count + u64::from(is_zero && !offset.is_multiple_of(SECTOR_BYTES))
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}
