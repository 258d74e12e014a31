//! Appends frames to a segment.
//!
//! One batch is one write. Callers can also stage several batches, which assigns their offsets, and write them
//! together. Before the writer appends after a possibly torn tail, it truncates the tail and syncs. Recovery relies on
//! this: each sector past the durable part is either completely written or reads as zeros.
//!
//! The writer never retries a failed sync. It continues after a failed write only if the disk was full and the partial
//! write was rolled back durably.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::filler::Filler;
use super::layout::{
    BODY_BYTES_MAX, FRAME_HEADER_BYTES, FrameHeader, HEADER_BYTES, MARK_KIND, SEGMENT_BYTES_MAX, SegmentHeader,
    parts_zero_sectors,
};
use super::reader::Tail;
use crate::{Allocation, Disk, DiskFile, OpenMode, parent};

/// A buffer larger than this is freed after use.
const BUFFER_BYTES_KEPT: usize = 4 << 20;

/// An append writes parts of at least this size from the caller's memory, without a copy.
const BORROWED_BYTES_MIN: usize = 16 << 10;

/// How much of an unsynced tail is copied at once when it is written again.
const REWRITE_BYTES: usize = 1 << 20;

/// The reserved space that is given up to copy the filled blocks. XFS needs more than their size for that.
const UNSHARE_BYTES: u64 = 1 << 20;

/// Appends to one segment. It has a single owner.
#[derive(Debug)]
pub struct SegmentWriter {
    file: Arc<dyn DiskFile>,
    header: SegmentHeader,
    salt: u32,
    /// Includes staged frames.
    len: u64,
    chain: u32,
    synced: u64,
    /// The length of the file after its preallocation.
    allocated: u64,
    /// Present while the preallocated blocks are worth filling.
    filler: Option<Filler>,
    /// Why nothing more may be written.
    broken: Option<&'static str>,
    /// Staged frames: the bytes of the segment from [`SegmentWriter::written`] on.
    staged: Vec<u8>,
}

impl SegmentWriter {
    /// Creates a segment at `path`, which must not exist. The file and its name are durable when this returns. Sync the
    /// previous segment first: readers treat all damage in a segment with a successor as corruption.
    pub fn create(disk: &dyn Disk, path: &str, header: SegmentHeader) -> io::Result<SegmentWriter> {
        let file = disk.open(path, OpenMode::Create)?;
        file.write_at(0, &[&header.encode()])?;
        file.sync()?;
        disk.sync_dir(parent(path))?;
        Ok(SegmentWriter {
            file,
            header,
            salt: header.salt(),
            len: HEADER_BYTES,
            chain: header.chain_seed,
            synced: HEADER_BYTES,
            allocated: 0,
            filler: None,
            broken: None,
            staged: Vec::new(),
        })
    }

    /// Resumes at the tail that a reader found. Truncates after the last valid frame, rewrites the frames that are not
    /// known to be durable, and syncs. If a sync failed before a restart, those frames may exist only in the page
    /// cache, marked as clean.
    pub fn resume(disk: &dyn Disk, path: &str, tail: &Tail) -> io::Result<SegmentWriter> {
        assert!(tail.offset >= HEADER_BYTES, "a segment without a header cannot be resumed, only replaced");
        assert!(tail.synced <= tail.offset, "the durable length exceeds the tail");
        let file = disk.open(path, OpenMode::ReadWrite)?;
        file.truncate(tail.offset)?;
        let mut buffer = vec![0; REWRITE_BYTES.min((tail.offset - tail.synced) as usize)];
        let mut at = tail.synced;
        while at < tail.offset {
            let want = buffer.len().min((tail.offset - at) as usize);
            if file.read_at(at, &mut buffer[..want])? != want {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            file.write_at(at, &[&buffer[..want]])?;
            at += want as u64;
        }
        file.sync()?;
        Ok(SegmentWriter {
            file,
            header: tail.header,
            salt: tail.header.salt(),
            len: tail.offset,
            chain: tail.chain,
            synced: tail.offset,
            allocated: 0,
            filler: None,
            broken: None,
            staged: Vec::new(),
        })
    }

    /// Appends frames (kind, parts of the body) with one write; returns where each body begins. Kind 0 is reserved.
    ///
    /// If the disk is full ([`crate::is_full`]), nothing was appended and the writer remains usable. After any other
    /// error, all further writes and syncs fail.
    ///
    /// # Panics
    /// If a body is longer than [`BODY_BYTES_MAX`], a kind is 0, or the segment would exceed 4 GiB. The caller must
    /// start a new segment before that.
    pub fn append(&mut self, frames: &[(u8, &[&[u8]])]) -> io::Result<Vec<u64>> {
        for (kind, _) in frames {
            assert!(*kind != MARK_KIND, "frame kind 0 is reserved");
        }
        self.append_any(frames)
    }

    /// Appends frames in memory only, and returns the offset of each body. Their offsets and chain values are final.
    /// [`SegmentWriter::flush`] writes them, as does any other write or sync of the segment.
    ///
    /// # Panics
    /// As [`SegmentWriter::append`].
    pub fn stage(&mut self, frames: &[(u8, &[&[u8]])]) -> Vec<u64> {
        for (kind, _) in frames {
            assert!(*kind != MARK_KIND, "frame kind 0 is reserved");
        }
        self.encode(frames, Vec::extend_from_slice)
    }

    /// Writes the staged frames. If the disk is full ([`crate::is_full`]), they stay staged and the call may be
    /// retried. After any other error, all further writes and syncs fail.
    pub fn flush(&mut self) -> io::Result<()> {
        if self.staged.is_empty() {
            return Ok(());
        }
        self.check_usable()?;
        self.write(self.written(), &[])
    }

    /// Writes the staged bytes at `start`. Each borrowed part is inserted at its position in them.
    fn write(&mut self, start: u64, borrowed: &[(usize, &[u8])]) -> io::Result<()> {
        let written = if borrowed.is_empty() {
            self.file.write_at(start, &[&self.staged])
        } else {
            let (mut parts, mut from) = (Vec::with_capacity(2 * borrowed.len() + 1), 0);
            for &(at, part) in borrowed {
                parts.extend([&self.staged[from..at], part]);
                from = at;
            }
            parts.push(&self.staged[from..]);
            self.file.write_at(start, &parts)
        };
        if let Err(error) = written {
            self.broken = Some("an earlier write to this segment failed");
            // The rollback may turn the preallocated blocks into a hole.
            let filler = self.filler.take();
            if crate::is_full(&error) {
                let borrowed_bytes: usize = borrowed.iter().map(|(_, part)| part.len()).sum();
                let end = start + (self.staged.len() + borrowed_bytes) as u64;
                if let Some(filler) = filler {
                    self.unshare(start..filler.written(), end);
                }

                // If the rollback fails too, the disk is not just full, and a retry will not help.
                self.roll_back(start, end)?;
                self.broken = None;
            }
            return Err(error);
        }
        if self.staged.capacity() > BUFFER_BYTES_KEPT {
            self.staged = Vec::new();
        }
        self.staged.clear();
        Ok(())
    }

    /// Preallocates `bytes` in total. Unused space is truncated by [`SegmentWriter::seal`] or on resume. If
    /// preallocation fails, the segment grows as it is written.
    pub fn allocate(&mut self, bytes: u64) {
        // A full disk is reported by the first append that fails.
        let allocation = self.file.allocate(bytes.min(SEGMENT_BYTES_MAX)).unwrap_or(Allocation::Other);
        self.allocated = self.file.len().unwrap_or(0);
        self.filler = (allocation == Allocation::Fillable).then(|| Filler::new(self.len, self.allocated));
    }

    /// Truncates preallocated space and syncs. After this, a successor may be created.
    pub fn seal(&mut self) -> io::Result<()> {
        self.flush()?;
        self.check_usable()?;
        self.filler = None;
        self.file.truncate(self.len)?;
        self.sync_file()
    }

    /// Makes everything appended durable.
    pub fn sync(&mut self) -> io::Result<()> {
        self.flush()?;
        self.check_usable()?;
        if self.synced == self.len {
            return Ok(());
        }

        self.fill_ahead();
        self.sync_file()
    }

    /// Fills the next blocks if that is due. The only writer of the file does it, so the zeros cannot overtake a frame.
    fn fill_ahead(&mut self) {
        let Some(zeros) = self.filler.as_mut().and_then(|filler| filler.before_sync(self.synced..self.len)) else {
            return;
        };
        assert!(zeros.start >= self.len, "zeros never replace a frame");
        assert!(zeros.end <= self.allocated, "zeros never extend the file");

        // These bytes read as zeros whatever has happened. If the disk has failed, the sync reports it.
        if self.file.fill(zeros).is_err() {
            self.filler = None;
        }
    }

    fn sync_file(&mut self) -> io::Result<()> {
        if let Err(error) = self.file.sync() {
            self.broken = Some("an earlier sync of this segment failed");
            return Err(error);
        }
        self.synced = self.len;
        Ok(())
    }

    /// Records that the first `len` bytes were made durable by a sync of [`SegmentWriter::file`] elsewhere.
    pub fn record_synced(&mut self, len: u64) {
        assert!(len <= self.written(), "durable, but not written");
        self.synced = self.synced.max(len);
    }

    /// Syncs, appends an empty frame that records the durable length, and syncs again. Any damage before that frame is
    /// then detected as corruption. Used at graceful shutdown; a segment that gets a successor does not need it.
    pub fn mark_durable(&mut self) -> io::Result<()> {
        self.sync()?;
        self.append_any(&[(MARK_KIND, &[])])?;
        self.sync()
    }

    /// The segment's length, including the header and staged frames.
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Bytes in the file.
    pub fn written(&self) -> u64 {
        self.len - self.staged.len() as u64
    }

    /// Whether the segment has no frame.
    pub fn is_empty(&self) -> bool {
        self.len == HEADER_BYTES
    }

    /// The bytes known durable.
    pub fn synced(&self) -> u64 {
        self.synced
    }

    /// The chain value of the last frame: the seed of the segment that follows this one.
    pub fn chain(&self) -> u32 {
        self.chain
    }

    /// The segment's header.
    pub fn header(&self) -> SegmentHeader {
        self.header
    }

    /// The file, for readers.
    pub fn file(&self) -> Arc<dyn DiskFile> {
        self.file.clone()
    }

    fn append_any(&mut self, frames: &[(u8, &[&[u8]])]) -> io::Result<Vec<u64>> {
        self.flush()?;
        self.check_usable()?;
        if frames.is_empty() {
            return Ok(Vec::new());
        }
        let (len, chain) = (self.len, self.chain);
        let mut borrowed = Vec::new();
        let offsets = self.encode(frames, |buffer, part| match part.len() {
            ..BORROWED_BYTES_MIN => buffer.extend_from_slice(part),
            _ => borrowed.push((buffer.len(), part)),
        });
        if let Err(error) = self.write(len, &borrowed) {
            (self.len, self.chain) = (len, chain);
            self.staged.clear();
            return Err(error);
        }
        Ok(offsets)
    }

    /// Stages the header of each frame, and calls `add` with the staged bytes for each part of its body. Returns the
    /// offsets of the bodies.
    fn encode<'a>(&mut self, frames: &[(u8, &[&'a [u8]])], mut add: impl FnMut(&mut Vec<u8>, &'a [u8])) -> Vec<u64> {
        let mut offsets = Vec::with_capacity(frames.len());
        for (kind, parts) in frames {
            let header = self.next_header(*kind, parts);
            let mut encoded = [0; FRAME_HEADER_BYTES as usize];
            self.chain = header.encode(self.salt, self.len as u32, &mut encoded);
            self.staged.extend_from_slice(&encoded);
            parts.iter().for_each(|part| add(&mut self.staged, part));
            offsets.push(self.len + FRAME_HEADER_BYTES);
            self.len += FRAME_HEADER_BYTES + u64::from(header.body_bytes);
        }
        offsets
    }

    /// The header of a frame at the end of the segment.
    fn next_header(&self, kind: u8, parts: &[&[u8]]) -> FrameHeader {
        let (at, previous) = (self.len, self.chain);
        let mut body_checksum = 0;
        for part in parts {
            body_checksum = crc32c::crc32c_append(body_checksum, part);
        }
        let body_bytes = parts.iter().map(|part| part.len() as u64).sum::<u64>();
        let end = at + FRAME_HEADER_BYTES + body_bytes;
        assert!(body_bytes <= BODY_BYTES_MAX, "a frame body is too long");
        assert!(end <= SEGMENT_BYTES_MAX, "a segment is too long");
        // If a sector ends inside the header, the count of zero sectors depends on the header, which itself contains
        // the count. To break this cycle, sectors that overlap the header count as nonzero (they start with the mark or
        // the checksum), and only whole sectors of the body are counted.
        let zero_sectors = clamp(parts_zero_sectors(at, parts));
        FrameHeader {
            kind,
            zero_sectors,
            body_bytes: body_bytes as u32,
            synced: self.synced as u32,
            body_checksum,
            previous,
        }
    }

    /// Gets new blocks for the `filled` bytes, after a write up to `end` has found no space in them.
    ///
    /// On XFS, `cp` shares the written blocks with its copy, so they are no longer reserved for this file. The end of the
    /// reservation pays for the new ones. If that fails, the writer waits for free space as usual.
    fn unshare(&self, filled: Range<u64>, end: u64) {
        let spare = self.allocated.saturating_sub(UNSHARE_BYTES)..self.allocated;
        if !filled.is_empty() && filled.end.max(end) <= spare.start {
            let _ = self.file.deallocate(spare).and_then(|()| self.file.fill(filled));
        }
    }

    /// Removes the partial data of a failed write from `start` to `end`. The file keeps its preallocated length, because
    /// it would otherwise look as if it had been cut, should the process be killed now.
    fn roll_back(&self, start: u64, end: u64) -> io::Result<()> {
        let length = self.allocated.max(start);
        // Even a truncation to the same length needs space if a copy shares the last block.
        if self.file.len()? != length {
            self.file.truncate(length)?;
        }

        match self.erase(start, end.min(length)) {
            // A file system that copies on write needs space even for the zeros.
            Err(error) if crate::is_full(&error) => {
                self.file.truncate(start)?;
                self.file.truncate(length)?;
            }
            erased => erased?,
        }
        self.file.sync()
    }

    /// Writes zeros from `start` to the last other byte before `end`. Later blocks may have no space on the disk.
    fn erase(&self, start: u64, end: u64) -> io::Result<()> {
        let mut bytes = Vec::new();
        self.file.read_to_vec(start, (end - start) as usize, &mut bytes)?;
        let Some(last) = bytes.iter().rposition(|byte| *byte != 0) else { return Ok(()) };

        bytes.fill(0);
        self.file.write_at(start, &[&bytes[..=last]])
    }

    fn check_usable(&self) -> io::Result<()> {
        match self.broken {
            None => Ok(()),
            Some(why) => Err(io::Error::other(why)),
        }
    }
}

fn clamp(count: u64) -> u16 {
    count.min(u64::from(u16::MAX)) as u16
}
