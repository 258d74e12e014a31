//! The calls and files that only Linux has. `portable.rs` has a fallback for each.

mod cgroup;
mod routes;
mod usage;

pub use cgroup::memory_limit;
pub use routes::{default_address, is_routing_table};
pub use usage::usage;

use rustix::fs::{Advice, FallocateFlags, MemfdFlags, SealFlags, fadvise, fallocate, fcntl_add_seals, memfd_create};
use rustix::io::{ReadWriteFlags, preadv2};
use rustix::mm::{MlockAllFlags, mlockall};
use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, SocketAddrUnix, sendmsg_addr};
use rustix::process::{Signal, set_parent_process_death_signal, setpriority_process};
use rustix::thread::{
    CapabilitySet, CapabilitySets, Gid, Uid, capabilities, set_capabilities, set_thread_res_gid, set_thread_res_uid,
};
use std::fs::{self, File};
use std::io::{self, IoSliceMut, Write};
use std::mem::MaybeUninit;
use std::num::NonZeroU64;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::{Path, PathBuf};

/// The types of file systems, from linux/magic.h.
const EXT4: u32 = 0xef53;
const XFS: u32 = 0x5846_5342;
const BTRFS: u32 = 0x9123_683e;

/// Reserves disk space for a file that grows from `present` to `len` bytes.
pub fn allocate(file: &File, present: u64, len: u64) -> io::Result<()> {
    Ok(fallocate(file, FallocateFlags::empty(), present, len - present)?)
}

/// Frees the disk space of these bytes, which then read as zeros.
pub fn deallocate(file: &File, range: std::ops::Range<u64>) -> io::Result<()> {
    Ok(fallocate(file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, range.start, range.end - range.start)?)
}

/// Reads the bytes from `offset` on that are in the page cache, and returns their number. Fails with `WouldBlock` if
/// there are none, and with another error if the file system cannot tell.
pub fn read_cached(file: &File, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
    Ok(preadv2(file, &mut [IoSliceMut::new(buffer)], offset, ReadWriteFlags::NOWAIT)?)
}

/// Appends up to `len` bytes from `offset` on with one system call, and returns their number. Unless it `may_wait`, it
/// fails as [`read_cached`] does.
///
/// The space is not zeroed first, which would take 4% of the time of a list.
#[allow(unsafe_code, reason = "rustix has preadv2 only for initialized memory")]
pub fn read_to_vec(file: &File, offset: u64, len: usize, out: &mut Vec<u8>, may_wait: bool) -> io::Result<usize> {
    out.reserve(len);
    let space = &mut out.spare_capacity_mut()[..len];
    let count = if may_wait {
        rustix::io::pread(file, space, offset)?.0.len()
    } else {
        // The offset -1 would mean the position of the file.
        let offset = i64::try_from(offset).map_err(|_| io::ErrorKind::InvalidInput)?;
        let vector = libc::iovec { iov_base: space.as_mut_ptr().cast(), iov_len: len };
        let (fd, flags) = (file.as_raw_fd() as usize, ReadWriteFlags::NOWAIT.bits() as usize);
        let (low, high) = (offset as usize, (offset >> 32) as usize);
        // SAFETY: these are the arguments of preadv2(2), each as one word. The descriptor is open, and the kernel
        // writes only to `space`.
        let status = unsafe { libc::syscall(libc::SYS_preadv2, fd, &raw const vector, 1usize, low, high, flags) };
        usize::try_from(status).map_err(|_| io::Error::last_os_error())?
    };
    assert!(count <= len, "a read stays within its buffer");
    // SAFETY: the kernel has initialized the first `count` bytes of the spare capacity.
    unsafe { out.set_len(out.len() + count) };
    Ok(count)
}

/// The bytes that were written to a TCP socket, and that its peer has not acknowledged. 0 if that is unknown.
#[allow(unsafe_code, reason = "neither std nor rustix wraps SIOCOUTQ")]
pub fn unacknowledged_bytes(socket: BorrowedFd<'_>) -> usize {
    let mut bytes: libc::c_int = 0;
    // SAFETY: the descriptor is open, and this request, which is SIOCOUTQ for sockets, writes one int.
    let status = unsafe { libc::ioctl(socket.as_raw_fd(), libc::TIOCOUTQ, &raw mut bytes) };
    if status == 0 { usize::try_from(bytes).unwrap_or(0) } else { 0 }
}

/// Starts reading bytes into the page cache, and does not wait for them.
pub fn prefetch(file: &File, offset: u64, len: NonZeroU64) {
    // This is only advice. The read itself reports errors.
    let _ = fadvise(file, offset, Some(len), Advice::WillNeed);
}

/// Whether the file is on ext4, XFS or Btrfs. Other file systems can have readers that [`is_open_elsewhere`] does not see.
pub fn is_on_local_disk(file: &File) -> bool {
    matches!(file_system(file), Some(EXT4 | XFS | BTRFS))
}

/// Whether the file is on ext4 or XFS, where a second write to a block needs no new space and no change of metadata.
/// On XFS, that does not hold while a copy of the file shares the block.
pub fn overwrites_in_place(file: &File) -> bool {
    matches!(file_system(file), Some(EXT4 | XFS))
}

fn file_system(file: &File) -> Option<u32> {
    rustix::fs::fstatfs(file).ok().map(|found| found.f_type as u32)
}

/// Whether any process has opened or mapped the file, apart from this descriptor and its duplicates. Fails if the file
/// system cannot tell, or the file belongs to another user.
pub fn is_open_elsewhere(file: &File) -> io::Result<bool> {
    /// From asm-generic/fcntl.h. The crate `libc` has it for a few targets only.
    const F_SETSIG: libc::c_int = 10;
    let control = |command, argument: libc::c_int| {
        // SAFETY: the descriptor is open, and the commands below take an integer and access no memory.
        #[allow(unsafe_code, reason = "neither std nor rustix wraps leases")]
        let status = unsafe { libc::fcntl(file.as_raw_fd(), command, argument) };
        if status == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
    };
    // Only the sole user of a file gets a write lease. Its holder is signalled if another process opens the file. The
    // default is SIGIO, which would end the process. SIGURG is ignored.
    control(F_SETSIG, libc::SIGURG)?;
    match control(libc::F_SETLEASE, libc::F_WRLCK) {
        Ok(()) => control(libc::F_SETLEASE, libc::F_UNLCK).map(|()| false),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(true),
        Err(error) => Err(error),
    }
}

/// The path that an open file or directory has now.
pub fn path_of(file: &File) -> Option<PathBuf> {
    fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).ok()
}

/// The number of open descriptors.
pub fn open_files() -> Option<usize> {
    const DIRECTORY: &str = "/proc/self/fd";
    // Since Linux 6.2, the size of the directory is the number of descriptors.
    match fs::metadata(DIRECTORY).ok()?.len() {
        0 => Some(fs::read_dir(DIRECTORY).ok()?.count()),
        count => usize::try_from(count).ok(),
    }
}

/// Whether the process may lock more memory than RLIMIT_MEMLOCK allows.
pub fn may_exceed_lock_limit() -> bool {
    capabilities(None).is_ok_and(|sets| sets.effective.contains(CapabilitySet::IPC_LOCK))
}

/// Keeps all current and future memory out of swap space.
pub fn lock_memory() -> io::Result<()> {
    // Lock pages only when they are touched, because thread stacks are mostly unused.
    Ok(mlockall(MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT)?)
}

/// Gives the calling thread the lowest priority.
pub fn lower_thread_priority() -> io::Result<()> {
    const NICE_MAX: i32 = 19;
    Ok(setpriority_process(None, NICE_MAX)?)
}

/// Makes this process receive SIGTERM when its parent exits.
pub fn terminate_with_parent() -> io::Result<()> {
    Ok(set_parent_process_death_signal(Some(Signal::TERM))?)
}

/// Whether SIGHUP is ignored, as under `nohup`.
pub fn ignores_hangup() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = ignored.and_then(|hex| u64::from_str_radix(hex.trim(), 16).ok()).unwrap_or(0);
    // Bit 0 is signal 1.
    mask & (1 << (Signal::HUP.as_raw() - 1)) != 0
}

/// The address of a unix socket in the abstract namespace.
pub fn abstract_address(name: &[u8]) -> io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(name)
}

/// Sends bytes that are too long for a datagram to the socket at `to`, as a sealed file in memory.
pub fn send_as_sealed_file(socket: &UnixDatagram, to: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::from(memfd_create("datagram", MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING)?);
    file.write_all(bytes)?;
    fcntl_add_seals(&file, SealFlags::SEAL | SealFlags::SHRINK | SealFlags::GROW | SealFlags::WRITE)?;
    let files = [file.as_fd()];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    assert!(control.push(SendAncillaryMessage::ScmRights(&files)), "there is space for one file");
    sendmsg_addr(socket, &SocketAddrUnix::new(to)?, &[], &mut control, SendFlags::NOSIGNAL)?;
    Ok(())
}

/// Releases the free pages of all arenas. Does nothing with other C libraries.
pub(crate) fn trim_heap() {
    #[cfg(target_env = "gnu")]
    {
        // SAFETY: this is the signature in glibc's malloc.h. The function takes no pointer, accepts every value, is
        // thread-safe, and changes only memory that is free.
        #[allow(unsafe_code, reason = "neither std nor rustix wraps this function")]
        unsafe extern "C" {
            safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
        }
        malloc_trim(0);
    }
}

/// Restricts a statically linked glibc to `/etc/hosts` and DNS, which it has built in.
///
/// For other sources in `/etc/nsswitch.conf`, it would load the machine's libraries. These belong to another version of
/// glibc, and can crash the process.
pub(crate) fn configure_resolver() {
    #[cfg(target_env = "gnu")]
    #[allow(unsafe_code, reason = "neither std nor rustix wraps this function")]
    if cfg!(target_feature = "crt-static") {
        use std::ffi::{c_char, c_int};
        unsafe extern "C" {
            fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
        }
        // SAFETY: this is the signature in glibc's nss.h. Both strings are static and end with NUL. No lookup runs at
        // the same time, because `resolve` waits for this call.
        let status = unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
        assert_eq!(status, 0, "glibc knows this database and these sources");
    }
}

#[cfg(all(test, target_env = "gnu"))]
mod tests {
    fn resident_pages() -> usize {
        let counts = std::fs::read_to_string("/proc/self/statm").unwrap();
        counts.split(' ').nth(1).unwrap().parse().unwrap()
    }

    #[test]
    fn free_memory_between_live_blocks_is_returned() {
        let mut blocks: Vec<(usize, Vec<u8>)> = (0..20_000).map(|number| (number, vec![1; 3_000])).collect();
        blocks.retain(|(number, _)| number % 1_000 == 999);
        let before = resident_pages();
        super::trim_heap();
        assert!(resident_pages() < before / 2, "{} of {before} pages are left", resident_pages());
        assert!(blocks.iter().all(|(_, block)| *block == [1; 3_000]));
    }
}

/// Sets the effective user and group of the calling thread, in a process of root. The user 0 restores its privileges.
///
/// As another user, the thread can write only where that user can. It keeps root's capabilities to read any file and
/// to use reserved disk space.
///
/// # Errors
/// If the process lacks the privilege. The group may have changed.
pub fn set_thread_user(user: u32, group: u32) -> io::Result<()> {
    set_thread_res_uid(None, Uid::ROOT, None)?;
    set_thread_res_gid(None, Gid::from_raw(group), None)?;
    set_thread_res_uid(None, Uid::from_raw(user), None)?;
    let sets = capabilities(None)?;
    let kept = sets.permitted & (CapabilitySet::DAC_READ_SEARCH | CapabilitySet::SYS_RESOURCE);
    Ok(set_capabilities(None, CapabilitySets { effective: sets.effective | kept, ..sets })?)
}
