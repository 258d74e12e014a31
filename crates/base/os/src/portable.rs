//! Fallbacks for the functions of `linux.rs`, which documents them. They are compiled on Linux too, but have not been
//! run on another system.

#![allow(missing_docs, reason = "linux.rs has the documentation")]

use crate::usage::Usage;
use std::fs::File;
use std::io;
use std::net::IpAddr;
use std::num::NonZeroU64;
use std::os::fd::BorrowedFd;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::{Path, PathBuf};

/// The file grows, but no space is reserved.
pub fn allocate(file: &File, _present: u64, len: u64) -> io::Result<()> {
    file.set_len(len)
}

pub fn deallocate(_file: &File, _range: std::ops::Range<u64>) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn unacknowledged_bytes(_socket: BorrowedFd<'_>) -> usize {
    0
}

pub fn read_cached(_file: &File, _offset: u64, _buffer: &mut [u8]) -> io::Result<usize> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn read_to_vec(_file: &File, _offset: u64, _len: usize, _out: &mut Vec<u8>, _may_wait: bool) -> io::Result<usize> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn prefetch(_file: &File, _offset: u64, _len: NonZeroU64) {}

pub fn memory_limit() -> Option<u64> {
    None
}

pub fn is_on_local_disk(_file: &File) -> bool {
    false
}

pub fn overwrites_in_place(_file: &File) -> bool {
    false
}

pub fn is_open_elsewhere(_file: &File) -> io::Result<bool> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn set_thread_user(_user: u32, _group: u32) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn path_of(_file: &File) -> Option<PathBuf> {
    None
}

pub fn open_files() -> Option<usize> {
    Some(std::fs::read_dir("/dev/fd").ok()?.count())
}

pub fn usage() -> Usage {
    Usage::default()
}

pub fn default_address(_read: impl Fn(&str) -> Option<Vec<u8>>) -> Option<IpAddr> {
    None
}

pub fn is_routing_table(_path: &str) -> bool {
    false
}

pub fn may_exceed_lock_limit() -> bool {
    false
}

pub fn lock_memory() -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// The nice value would belong to the whole process.
pub fn lower_thread_priority() -> io::Result<()> {
    Ok(())
}

/// The members of a killed playground keep running.
pub fn terminate_with_parent() -> io::Result<()> {
    Ok(())
}

pub fn ignores_hangup() -> bool {
    false
}

pub fn abstract_address(_name: &[u8]) -> io::Result<SocketAddr> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn send_as_sealed_file(_socket: &UnixDatagram, _to: &Path, _bytes: &[u8]) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn trim_heap() {}

/// The system's resolver needs no configuration.
pub(crate) fn configure_resolver() {}
