//! Reads a segment from front to back in bounded memory, verifying every byte, and classifies its end.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use super::SegmentError;
use super::layout::{
    FRAME_HEADER_BYTES, FRAME_MARK, FrameHeader, HEADER_BYTES, MARK_KIND, SECTOR_BYTES, SEGMENT_BYTES_MAX,
    SegmentHeader, body_zero_sectors, zero_sectors,
};
use crate::{Disk, DiskFile, OpenMode};

/// How much is read from the disk at once. A longer frame is read whole.
const CHUNK_BYTES: usize = 256 << 10;

/// A segment's position in its log, which decides how damage at its end is treated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SegmentPosition {
    /// The active segment: a crash may have torn its tail.
    Last,
    /// It has a successor, so it was fully synced: all damage is corruption.
    Sealed,
}

/// How a segment ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// After a complete frame, followed by nothing or only zeros.
    Clean,
    /// A crash interrupted an unsynced write. [`super::SegmentWriter::resume`] truncates it.
    Torn {
        /// The file offset at which the valid part ends. 0 means that not even the header was written: remove the file
        /// and create it again.
        at: u64,
    },
}

/// One frame.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    /// The kind that the writer chose; never 0.
    pub kind: u8,
    /// Where the body begins, in bytes from the start of the file.
    pub offset: u64,
    /// The body. It shares a buffer of up to 256 KiB with other frames, so copy data that is kept for long.
    pub body: Bytes,
}

/// The end of the valid part of a segment, from which a writer resumes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tail {
    /// The segment's header.
    pub header: SegmentHeader,
    /// Where the next frame goes, in bytes from the start of the file.
    pub offset: u64,
    /// The chain value of the last frame (or the seed).
    pub chain: u32,
    /// The durable length, as recorded in the frames.
    pub synced: u64,
}

/// Iterates over the frames of one segment.
#[derive(Debug)]
pub struct SegmentReader {
    file: Arc<dyn DiskFile>,
    path: String,
    position: SegmentPosition,
    pub(super) salt: u32,
    pub(super) file_len: u64,
    tail: Tail,
    /// Set once the last frame has been returned.
    ending: Option<Ending>,
    /// The read-ahead buffer: bytes of the file, starting at `tail.offset`.
    ahead: BytesMut,
}

impl SegmentReader {
    /// Opens the segment at `path` and verifies its header. A last segment whose header was never written opens as an
    /// empty one that ends `Torn { at: 0 }`; its header is then meaningless.
    pub fn open(disk: &dyn Disk, path: &str, position: SegmentPosition) -> Result<SegmentReader, SegmentError> {
        let file = disk.open(path, OpenMode::Read).map_err(|source| SegmentError::of_read(path, 0, source))?;
        SegmentReader::of(file, path, position)
    }

    /// Like [`SegmentReader::open`], for a file that is open.
    pub fn of(file: Arc<dyn DiskFile>, path: &str, position: SegmentPosition) -> Result<SegmentReader, SegmentError> {
        let mut reader = SegmentReader::before_header(file, path, position)?;
        let mut bytes = [0; HEADER_BYTES as usize];
        let count = reader.read_at(0, &mut bytes)?;
        // The header is a single write within one sector, and is synced before anything else is written. So it is
        // complete, or the file is empty, or it is all zeros (the length reached the disk, but the data did not).
        if count < bytes.len() || bytes == [0; HEADER_BYTES as usize] {
            if position == SegmentPosition::Last && reader.only_zeros_from(0)? {
                reader.ending = Some(Ending::Torn { at: 0 });
                return Ok(reader);
            }
            return Err(reader.corrupt(0, "the segment has no header"));
        }
        reader.begin(&bytes)?;
        Ok(reader)
    }

    /// A reader at offset 0.
    pub(super) fn before_header(
        file: Arc<dyn DiskFile>,
        path: &str,
        position: SegmentPosition,
    ) -> Result<Self, SegmentError> {
        let file_len = file.len().map_err(|source| SegmentError::Io { file: path.into(), source })?;
        let unwritten = SegmentHeader { kind: super::LogKind(0), sequence: 0, chain_seed: 0 };
        let tail = Tail { header: unwritten, offset: 0, chain: 0, synced: 0 };
        Ok(Self { file, path: path.into(), position, salt: 0, file_len, tail, ending: None, ahead: BytesMut::new() })
    }

    /// Verifies the header, and moves to the first frame.
    pub(super) fn begin(&mut self, bytes: &[u8; HEADER_BYTES as usize]) -> Result<(), SegmentError> {
        if self.file_len > SEGMENT_BYTES_MAX {
            return Err(self.corrupt(SEGMENT_BYTES_MAX, "the segment is longer than 4 GiB"));
        }
        let header = SegmentHeader::decode(bytes).map_err(|what| self.corrupt(0, what))?;
        self.salt = header.salt();
        self.tail = Tail { header, offset: HEADER_BYTES, chain: header.chain_seed, synced: HEADER_BYTES };
        Ok(())
    }

    /// The segment's header.
    pub fn header(&self) -> SegmentHeader {
        self.tail.header
    }

    /// Checks that the header is the expected one. The error names the field that differs.
    pub fn expect_header(&self, expected: SegmentHeader) -> Result<(), SegmentError> {
        let header = self.tail.header;
        if header == expected || self.ending == Some(Ending::Torn { at: 0 }) {
            return Ok(());
        }
        let what = if header.kind != expected.kind {
            format!("segment of log kind {} where {} is expected", header.kind.0, expected.kind.0)
        } else if header.sequence != expected.sequence {
            format!("segment number {} where {} is expected", header.sequence, expected.sequence)
        } else {
            format!(
                "the chain of this segment starts from {:08x}, but the segment before it ends with {:08x}",
                header.chain_seed, expected.chain_seed
            )
        };
        Err(self.corrupt(0, what))
    }

    /// The next frame, or `None` at the end. [`SegmentReader::ending`] then reports how the segment ended.
    #[allow(clippy::should_implement_trait)] // An iterator of results invites continuing after an error.
    pub fn next(&mut self) -> Result<Option<Frame>, SegmentError> {
        while self.ending.is_none() {
            let Some(frame) = self.step()? else { break };
            if frame.kind != MARK_KIND {
                return Ok(Some(frame));
            }
        }
        Ok(None)
    }

    /// How the segment ended. `None` until [`SegmentReader::next`] has returned `None`.
    pub fn ending(&self) -> Option<Ending> {
        self.ending
    }

    /// The end of what was read so far; the end of the valid part once [`SegmentReader::ending`] is known.
    pub fn tail(&self) -> Tail {
        self.tail
    }

    /// Continues at a place that [`SegmentReader::tail`] has returned for this segment.
    pub fn seek(&mut self, tail: Tail) {
        // A place beyond the end of a damaged file reads as its end.
        self.file_len = self.file_len.max(tail.offset);
        (self.tail, self.ending, self.ahead) = (tail, None, BytesMut::new());
    }

    /// The file, for reading bodies again by their offset.
    pub fn file(&self) -> Arc<dyn DiskFile> {
        self.file.clone()
    }

    /// Reads one frame at the tail, of any kind.
    fn step(&mut self) -> Result<Option<Frame>, SegmentError> {
        let at = self.tail.offset;
        if at == self.file_len {
            self.ending = Some(Ending::Clean);
            return Ok(None);
        }
        let header_bytes = FRAME_HEADER_BYTES as usize;
        self.read_ahead(header_bytes)?;
        if self.ahead.len() < header_bytes {
            let torn = true; // The file ends inside the header.
            return self.end_at(at, torn, "the file ends inside a frame header");
        }
        let Some((header, chain)) = FrameHeader::decode(self.salt, at as u32, &self.ahead[..header_bytes]) else {
            if self.ahead[0] == 0 && self.only_zeros_from(at)? {
                self.ending = Some(Ending::Clean);
                return Ok(None);
            }
            let torn = zero_sectors(at, &self.ahead[..header_bytes]) > 0;
            return self.end_at(at, torn, "a frame header does not match its checksum");
        };
        if header.previous != self.tail.chain {
            // The header is intact, so this is not a torn write: an earlier frame is missing or was replaced.
            return Err(self.corrupt(
                at,
                format!(
                    "the frame follows a frame with chain value {:08x}, but the one before it has {:08x}",
                    header.previous, self.tail.chain
                ),
            ));
        }
        let frame_bytes = header_bytes + header.body_bytes as usize;
        if at + frame_bytes as u64 > self.file_len {
            let torn = true; // A crash can explain any short file.
            return self.end_at(at, torn, "the file ends inside a frame");
        }
        self.read_ahead(frame_bytes)?;
        if self.ahead.len() < frame_bytes {
            return Err(self.corrupt(at, "the file became shorter while it was read"));
        }
        let body = &self.ahead[header_bytes..frame_bytes];
        if crc32c::crc32c(body) != header.body_checksum {
            let torn = lost_a_sector(at, &self.ahead[..frame_bytes], &header);
            return self.end_at(at, torn, "a frame body does not match its checksum");
        }
        let mut frame = self.ahead.split_to(frame_bytes).freeze();
        self.tail.offset += frame_bytes as u64;
        self.tail.chain = chain;
        self.tail.synced = self.tail.synced.max(u64::from(header.synced));
        Ok(Some(Frame { kind: header.kind, offset: at + FRAME_HEADER_BYTES, body: frame.split_off(header_bytes) }))
    }

    /// The frame at `at` does not verify. Decides between a torn tail and corruption.
    fn end_at(&mut self, at: u64, torn: bool, what: &'static str) -> Result<Option<Frame>, SegmentError> {
        if self.position == SegmentPosition::Sealed {
            return Err(self.corrupt(at, format!("{what}, and the segment is not the last")));
        }
        if let Some((later, synced)) = self.find_frame_synced_past(at)? {
            return Err(
                self.corrupt(at, format!("{what}, and the frame at {later} records that {synced} bytes were durable"))
            );
        }
        if !torn {
            return Err(self.corrupt(at, format!("{what}, and no lost sector explains it")));
        }
        self.ending = Some(Ending::Torn { at });
        self.ahead = BytesMut::new();
        Ok(None)
    }

    /// Scans past a bad frame, byte by byte, for a frame written when more than `at` bytes were durable.
    fn find_frame_synced_past(&self, at: u64) -> Result<Option<(u64, u32)>, SegmentError> {
        self.find(at + 1, |place, bytes| {
            let synced = FrameHeader::decode(self.salt, place as u32, bytes).map(|(header, _)| header.synced);
            Ok(synced.filter(|synced| u64::from(*synced) > at).map(|synced| (place, synced)))
        })
    }

    /// Calls `check` with the offset and bytes of each possible frame header from `start` on, until it returns a value.
    pub(super) fn find<T>(
        &self,
        mut start: u64,
        check: impl Fn(u64, &[u8]) -> Result<Option<T>, SegmentError>,
    ) -> Result<Option<T>, SegmentError> {
        let mut chunk = vec![0; CHUNK_BYTES];
        loop {
            let count = self.read_at(start, &mut chunk)?;
            if count < FRAME_HEADER_BYTES as usize {
                return Ok(None);
            }
            let last = count - FRAME_HEADER_BYTES as usize;
            for index in (0..=last).filter(|index| chunk[*index] == FRAME_MARK) {
                if let Some(found) = check(start + index as u64, &chunk[index..index + FRAME_HEADER_BYTES as usize])? {
                    return Ok(Some(found));
                }
            }
            start += last as u64 + 1;
        }
    }

    pub(super) fn only_zeros_from(&self, at: u64) -> Result<bool, SegmentError> {
        let (mut chunk, zeros) = (vec![0; CHUNK_BYTES], vec![0; CHUNK_BYTES]);
        let mut start = at;
        loop {
            let count = self.read_at(start, &mut chunk)?;
            if count == 0 {
                return Ok(true);
            }
            // Slice comparison is fast even in debug builds. A preallocated log has many zeros.
            if chunk[..count] != zeros[..count] {
                return Ok(false);
            }
            start += count as u64;
        }
    }

    /// Fills `ahead` with at least `want` bytes, or up to the end of the file.
    fn read_ahead(&mut self, want: usize) -> Result<(), SegmentError> {
        let have = self.ahead.len();
        if have >= want {
            return Ok(());
        }
        let start = self.tail.offset + have as u64;
        let left = self.file_len - start;
        let size = (CHUNK_BYTES.max(want - have) as u64).min(left) as usize;
        let mut ahead = std::mem::take(&mut self.ahead);
        ahead.resize(have + size, 0);
        let count = self.read_at(start, &mut ahead[have..])?;
        ahead.truncate(have + count);
        self.ahead = ahead;
        Ok(())
    }

    pub(super) fn read_at(&self, offset: u64, buffer: &mut [u8]) -> Result<usize, SegmentError> {
        self.file.read_at(offset, buffer).map_err(|source| SegmentError::of_read(&self.path, offset, source))
    }

    fn corrupt(&self, offset: u64, what: impl Into<String>) -> SegmentError {
        SegmentError::Corrupt { file: self.path.clone(), offset, what: what.into() }
    }
}

/// Whether an unwritten sector explains the bad body of a frame with an intact header: the frame has more all-zero
/// sectors than it was written with.
fn lost_a_sector(at: u64, frame: &[u8], header: &FrameHeader) -> bool {
    if body_zero_sectors(at, frame) > u64::from(header.zero_sectors) || header.zero_sectors == u16::MAX {
        return true;
    }
    // If the header spans two sectors, check the second. It may be lost although the header verifies, if the end of the
    // header's checksum happens to be zero.
    let split = (at + 1).next_multiple_of(SECTOR_BYTES);
    let header_end = at + FRAME_HEADER_BYTES;
    if split >= header_end {
        return false;
    }
    let end = (split + SECTOR_BYTES - at).min(frame.len() as u64);
    frame[(split - at) as usize..end as usize].iter().all(|byte| *byte == 0)
}
