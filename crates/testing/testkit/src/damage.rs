//! Damages the files of a member as a failing disk would. Files change in place, so the member may be running.

use crate::command;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// One of a member's two logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Log {
    /// `member/log`.
    WriteAhead,
    /// `member/store`.
    Revisions,
}

/// The segments of a log, oldest first.
pub fn segments(data_dir: &Path, log: Log) -> Vec<PathBuf> {
    let (directory, extension) = match log {
        Log::WriteAhead => ("member/log", "wal"),
        Log::Revisions => ("member/store", "rev"),
    };
    let entries = std::fs::read_dir(data_dir.join(directory)).expect("the log exists");
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.expect("the log can be listed").path()).collect();
    files.retain(|file| file.extension().is_some_and(|it| it == extension));
    files.sort();
    files
}

/// The length of a file without the zeros at its end, which may be preallocated.
pub fn used_bytes(file: &Path) -> u64 {
    const ZEROS: [u8; 4096] = [0; 4096];
    let bytes = std::fs::read(file).expect("the file can be read");
    let unused = bytes.rchunks(ZEROS.len()).take_while(|block| *block == ZEROS).count() * ZEROS.len();
    bytes[..bytes.len() - unused].iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1)
}

/// The end of the header of a segment, and of each of its complete frames.
pub fn frame_ends(bytes: &[u8]) -> impl Iterator<Item = usize> {
    let next = |end: &usize| {
        let header: &[u8; 8] = bytes.get(*end..)?.first_chunk().filter(|header| header[0] != 0)?;
        Some(end + 24 + u32::from_le_bytes(*header.last_chunk()?) as usize)
    };
    std::iter::successors(Some(32), next).take_while(|end| *end <= bytes.len())
}

/// The segment and the offset of the first occurrence of `bytes` in a log.
pub fn find(data_dir: &Path, log: Log, bytes: &[u8]) -> (PathBuf, u64) {
    let search = |file: PathBuf| {
        let content = std::fs::read(&file).expect("the file can be read");
        Some((file, content.windows(bytes.len()).position(|window| window == bytes)? as u64))
    };
    segments(data_dir, log).into_iter().find_map(search).expect("the log contains these bytes")
}

/// Inverts one bit of the byte at `offset`.
pub fn flip_bit(file: &Path, offset: u64) {
    let (file, mut byte) = (open(file), [0]);
    file.read_exact_at(&mut byte, offset).expect("the offset is within the file");
    file.write_all_at(&[byte[0] ^ 0x10], offset).expect("the file can be written");
}

/// Overwrites `len` bytes with zeros, or fewer if the file ends before.
pub fn zero(file: &Path, offset: u64, len: u64) {
    let left = file.metadata().expect("the file exists").len().saturating_sub(offset);
    open(file).write_all_at(&vec![0; len.min(left) as usize], offset).expect("the file can be written");
}

/// Zeroes a sector of the last entry of the write-ahead log, which has this `value` of at least two sectors. The member
/// seems to have crashed before it learned that the entry is committed, if the caller also puts an older store back.
pub fn tear(data_dir: &Path, value: &[u8]) {
    let (file, offset) = find(data_dir, Log::WriteAhead, value);
    zero(&file, offset + value.len() as u64, 4096);
    zero(&file, offset.next_multiple_of(512), 512);
    let _ = std::fs::remove_file(data_dir.join("member/progress"));
}

/// Truncates a file to `len` bytes.
pub fn cut(file: &Path, len: u64) {
    open(file).set_len(len).expect("the file can be truncated");
}

/// Leaves an empty data directory, as on a new volume.
pub fn wipe(data_dir: &Path) {
    std::fs::remove_dir_all(data_dir).expect("the directory can be removed");
    std::fs::create_dir(data_dir).expect("the directory can be created");
}

/// Replaces the directory `to` with a copy of `from`. This takes a disk image, or rolls back to one.
pub fn copy(from: &Path, to: &Path) {
    if to.exists() {
        std::fs::remove_dir_all(to).expect("the directory can be removed");
    }
    command::copy(from, to);
}

fn open(file: &Path) -> File {
    File::options().read(true).write(true).open(file).expect("the file can be opened")
}
