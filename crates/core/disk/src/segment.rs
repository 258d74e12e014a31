//! Segments: the one file format of both logs, the write-ahead log and the revision log.
//!
//! A segment is an append-only file with a header and frames. Recovery must distinguish a *torn tail* (a crash before
//! the sync: nothing was acknowledged, so it is truncated) from *corruption* (durable bytes have changed: stop and
//! report the offset). `docs/format.md` has the layout and the reasoning. In short:
//!
//! - Every frame can be verified alone (its checksum covers its offset, segment and length) and in its chain (it
//!   repeats the previous frame's checksum).
//! - Every frame records how much of the segment was durable when it was written. Damage below that mark is corruption.
//! - Damage above every mark is a torn tail only if lost 512-byte sectors explain it. An unwritten sector reads as
//!   zeros, and each frame records how many all-zero sectors it was written with.
//! - In any segment but the last, all damage is corruption.
//!
//! This module does not interpret frames.

mod filler;
mod layout;
mod reader;
mod scanner;
mod writer;

pub use layout::{
    BODY_BYTES_MAX, FRAME_HEADER_BYTES, HEADER_BYTES, LogKind, SegmentHeader, body_bytes_of_frame, is_body_of_frame,
};
pub use reader::{Ending, Frame, SegmentPosition, SegmentReader, Tail};
pub use scanner::{Gap, Lost, Scanned, SegmentScanner};
pub use writer::SegmentWriter;

use std::io;

/// Why a segment cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum SegmentError {
    /// An I/O error.
    #[error("{}", crate::path_and_reason(file, source))]
    Io {
        /// Path of the segment.
        file: String,
        /// The underlying error.
        source: io::Error,
    },
    /// Bytes that were durable are not what was written.
    #[error("{file} is corrupt at offset {offset}: {what}")]
    Corrupt {
        /// Path of the segment.
        file: String,
        /// The file offset of the first header or frame that fails verification.
        offset: u64,
        /// Which check failed.
        what: String,
    },
}

impl SegmentError {
    /// The error of a read at `offset`. [Unreadable](crate::is_unreadable) bytes count as corrupt.
    pub fn of_read(file: &str, offset: u64, source: io::Error) -> SegmentError {
        if !crate::is_unreadable(&source) {
            return SegmentError::Io { file: file.into(), source };
        }
        let what = format!("a read from there has failed: {}", crate::path_and_reason(file, &source).reason);
        SegmentError::Corrupt { file: file.into(), offset, what }
    }
}
