//! Reads the intact frames of a damaged segment, and reports the gaps between them.
//!
//! A frame header is valid only at its own offset of its own segment, so reading can continue at the next one after any
//! damage. The scanner never returns a body that does not match its checksum. Bytes that the disk cannot read are
//! damage too.

use std::collections::VecDeque;
use std::sync::Arc;

use super::SegmentError;
use super::layout::{FRAME_HEADER_BYTES, FrameHeader, HEADER_BYTES, MARK_KIND, SegmentHeader, salt_of_frame};
use super::reader::{Frame, SegmentPosition, SegmentReader, Tail};
use crate::{Disk, LenientFile, OpenMode};

/// This many consecutive frames confirm the salt of a segment without a header. Two suffice at the end of the file.
const SALT_FRAMES: usize = 8;
/// The longest body that is searched for a flipped bit.
const SEARCHED_BYTES_MAX: u32 = 64;

/// The next part of a segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Scanned {
    /// A verified frame.
    Frame(Frame),
    /// Damage.
    Gap(Gap),
}

/// A damaged range of a segment. It is empty if the bytes are missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap {
    /// The file offset of the first header that is affected.
    pub start: u64,
    /// The file offset at which reading continues.
    pub end: u64,
    /// What was written there.
    pub lost: Lost,
}

/// The frames of a [`Gap`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lost {
    /// None. The damage is in the segment header, or is one bit of a frame header or of unused space.
    Nothing,
    /// The body of one frame of this kind.
    Body(u8),
    /// Any number.
    Unknown,
}

/// Iterates over the frames and gaps of one segment, in bounded memory.
#[derive(Debug)]
pub struct SegmentScanner {
    file: Arc<LenientFile>,
    reader: SegmentReader,
    header: Option<SegmentHeader>,
    has_salt: bool,
    queued: VecDeque<Scanned>,
}

impl SegmentScanner {
    /// Opens the segment at `path`. A torn tail ends the scan of a [`SegmentPosition::Last`], and is a gap otherwise.
    /// The result is [`SegmentError::Corrupt`] only for a file that this version cannot have written.
    pub fn open(disk: &dyn Disk, path: &str, position: SegmentPosition) -> Result<Self, SegmentError> {
        let file = disk.open(path, OpenMode::Read).map_err(|source| SegmentError::Io { file: path.into(), source })?;
        let file = Arc::new(LenientFile::new(file));
        let reader = SegmentReader::before_header(file.clone(), path, position)?;
        let mut scanner = SegmentScanner { file, reader, header: None, has_salt: true, queued: VecDeque::new() };
        let mut bytes = [0; HEADER_BYTES as usize];
        let is_complete = scanner.reader.read_at(0, &mut bytes)? == bytes.len();
        let is_intact = SegmentHeader::is_intact(&bytes);
        if is_complete && (is_intact || correct_bit(&mut bytes, SegmentHeader::is_intact)) {
            scanner.reader.begin(&bytes)?;
            scanner.header = Some(scanner.reader.header());
            if !is_intact {
                scanner.skip(0, HEADER_BYTES, Lost::Nothing, scanner.chain());
            }
        } else if let Some((at, salt, previous)) = scanner.find_salt()? {
            scanner.reader.salt = salt;
            scanner.skip(0, at, if at == HEADER_BYTES { Lost::Nothing } else { Lost::Unknown }, previous);
        } else {
            scanner.has_salt = false;
            scanner.skip(0, scanner.reader.file_len, Lost::Unknown, 0);
        }
        Ok(scanner)
    }

    /// The next frame or gap, or `None` at the end.
    #[allow(clippy::should_implement_trait)] // An iterator of results invites continuing after an error.
    pub fn next(&mut self) -> Result<Option<Scanned>, SegmentError> {
        if self.queued.is_empty() {
            match self.reader.next() {
                Err(SegmentError::Corrupt { .. }) => self.skip_damage()?,
                // What looks like a torn tail may hide frames that were durable.
                Ok(None) if self.has_unreadable_tail() => {
                    self.skip(self.reader.tail().offset, self.reader.file_len, Lost::Unknown, self.chain());
                }
                read => return Ok(read?.map(Scanned::Frame)),
            }
        }
        Ok(self.queued.pop_front())
    }

    /// The segment's header, unless it is lost.
    pub fn header(&self) -> Option<SegmentHeader> {
        self.header
    }

    /// The segment's salt. It is computed from the frames if the header is lost.
    pub fn salt(&self) -> Option<u32> {
        self.has_salt.then_some(self.reader.salt)
    }

    /// The chain value of the last frame. If a segment was cut between two frames, only the next one's seed shows it.
    pub fn chain(&self) -> u32 {
        self.reader.tail().chain
    }

    /// The file, for reading a gap.
    pub fn file(&self) -> Arc<LenientFile> {
        self.file.clone()
    }

    fn has_unreadable_tail(&self) -> bool {
        let end = self.reader.tail().offset;
        end < self.reader.file_len && self.file.has_failed_after(end)
    }

    /// Queues a gap, and continues at `end` after a frame with this chain value.
    fn skip(&mut self, start: u64, end: u64, lost: Lost, chain: u32) {
        self.queued.push_back(Scanned::Gap(Gap { start, end, lost }));
        self.reader.seek(Tail { offset: end, chain, ..self.reader.tail() });
    }

    /// Skips the damage at which the reader has stopped.
    fn skip_damage(&mut self) -> Result<(), SegmentError> {
        let Tail { offset: at, chain: previous, .. } = self.reader.tail();
        let (salt, file_len, body_at) = (self.reader.salt, self.reader.file_len, at + FRAME_HEADER_BYTES);
        let mut bytes = self.read(at, FRAME_HEADER_BYTES as u32)?;
        let decode = |bytes: &[u8]| FrameHeader::decode(salt, at as u32, bytes);
        let is_corrected = decode(&bytes).is_none()
            && correct_bit(&mut bytes, |bytes| decode(bytes).is_some_and(|(header, _)| header.previous == previous));
        let has_one_bit = bytes.iter().map(|byte| byte.count_ones()).sum::<u32>() == 1;
        match decode(&bytes).filter(|(header, _)| body_at + u64::from(header.body_bytes) <= file_len) {
            Some((header, _)) if header.previous != previous => self.skip(at, at, Lost::Unknown, header.previous),
            Some((header, chain)) => {
                let (mut body, end) = (self.read(body_at, header.body_bytes)?, body_at + u64::from(header.body_bytes));
                let is_intact = |body: &[u8]| crc32c::crc32c(body) == header.body_checksum;
                if is_corrected && is_intact(&body) {
                    self.skip(at, end, Lost::Nothing, chain);
                    let frame = Frame { kind: header.kind, offset: body_at, body: body.into() };
                    self.queued.extend((header.kind != MARK_KIND).then_some(Scanned::Frame(frame)));
                    return Ok(());
                }
                self.skip(at, end, Lost::Body(header.kind), chain);
                // Zeros that begin in this body may also have replaced all later frames.
                if body.last() == Some(&0)
                    && self.reader.only_zeros_from(end)?
                    && !(header.body_bytes <= SEARCHED_BYTES_MAX && correct_bit(&mut body, is_intact))
                {
                    self.skip(end, file_len, Lost::Unknown, chain);
                }
            }
            None if has_one_bit && self.reader.only_zeros_from(body_at)? => {
                self.skip(at, file_len, Lost::Nothing, previous);
            }
            None => {
                let next = self.reader.find(at + 1, |at, bytes| {
                    Ok(FrameHeader::decode(salt, at as u32, bytes).map(|(header, _)| (at, header.previous)))
                })?;
                let (end, chain) = next.unwrap_or((file_len, previous));
                self.skip(at, end, Lost::Unknown, chain);
            }
        }
        Ok(())
    }

    /// Finds the first run of frames that agree on a salt. Returns its offset, the salt and the chain value before it.
    fn find_salt(&self) -> Result<Option<(u64, u32, u32)>, SegmentError> {
        self.reader.find(HEADER_BYTES, |start, bytes| {
            let salt = salt_of_frame(start as u32, bytes);
            let Some((first, mut chain)) = FrameHeader::decode(salt, start as u32, bytes) else { return Ok(None) };
            let mut at = start + FRAME_HEADER_BYTES + u64::from(first.body_bytes);
            for count in 1..SALT_FRAMES {
                match FrameHeader::decode(salt, at as u32, &self.read(at, FRAME_HEADER_BYTES as u32)?) {
                    Some((header, next)) if header.previous == chain => {
                        (at, chain) = (at + FRAME_HEADER_BYTES + u64::from(header.body_bytes), next);
                    }
                    _ if count > 1 && self.reader.only_zeros_from(at)? => break,
                    _ => return Ok(None),
                }
            }
            Ok(Some((start, salt, first.previous)))
        })
    }

    /// Bytes beyond the end of the file are zeros.
    fn read(&self, at: u64, len: u32) -> Result<Vec<u8>, SegmentError> {
        let mut bytes = vec![0; len as usize];
        self.reader.read_at(at, &mut bytes)?;
        Ok(bytes)
    }
}

/// Flips the one bit that makes `bytes` valid, if there is one. At these lengths, two values with a valid CRC-32C
/// differ in at least six bits, so the result is unique.
fn correct_bit(bytes: &mut [u8], is_valid: impl Fn(&[u8]) -> bool) -> bool {
    for bit in 0..bytes.len() * 8 {
        bytes[bit / 8] ^= 1 << (bit % 8);
        if is_valid(bytes) {
            return true;
        }
        bytes[bit / 8] ^= 1 << (bit % 8);
    }
    false
}
