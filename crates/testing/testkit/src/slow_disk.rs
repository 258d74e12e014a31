//! Delays, blocks or fails the syncs and writes of a process below a directory. Needs no privileges.
//!
//! Reads can be blocked on request. Changes of directories and `write` are not affected. Quorate writes its data
//! with `pwrite`, and etcd syncs after each `write`. A blocked process can still be killed.

use crate::seccomp::{Call, Listener};
use libc::c_long;
use rustix::io::Errno;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;
use std::{fs, io, thread};

const SYNCS: &[c_long] = &[libc::SYS_fsync, libc::SYS_fdatasync];
/// The first argument of each is a file descriptor.
const SYNCS_AND_WRITES: &[c_long] = &[
    libc::SYS_fsync,
    libc::SYS_fdatasync,
    libc::SYS_pwrite64,
    libc::SYS_pwritev,
    libc::SYS_fallocate,
    libc::SYS_ftruncate,
];

/// A read that may wait, and one that takes only what is cached.
const READS: &[c_long] = &[libc::SYS_pread64, libc::SYS_preadv2];

/// Controls the disk of the processes that [`SlowDisk::attach`] starts. It has at most one fault, and none at first.
#[derive(Clone, Default)]
pub struct SlowDisk(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    fault: Option<Fault>,
    /// Counts the changes of `fault`.
    generation: u64,
    affected_calls: u64,
    watches_reads: bool,
}

struct Fault {
    directory: PathBuf,
    calls: &'static [c_long],
    delay: Duration,
    error: Option<Errno>,
    /// Limits the fault to one file.
    inode: Option<u64>,
}

impl SlowDisk {
    /// Runs `start` on another thread. The processes that it starts use this disk. It must not sync or `pwrite`.
    ///
    /// # Errors
    /// If the kernel refuses the seccomp filter.
    pub fn attach<T: Send>(&self, start: impl FnOnce() -> T + Send) -> io::Result<T> {
        let calls = [SYNCS_AND_WRITES, if self.state().watches_reads { READS } else { &[] }].concat();
        let filtered = || Listener::install(&calls).map(|listener| (listener, start()));
        let (listener, started) = thread::scope(|scope| scope.spawn(filtered).join().expect("`start` returns"))?;
        let disk = self.clone();
        thread::spawn(move || disk.supervise(&listener));
        Ok(started)
    }

    /// Delays each sync below an existing directory.
    pub fn delay_syncs(&self, directory: &Path, delay: Duration) {
        self.set(Some(Fault::new(directory, SYNCS, delay)));
    }

    /// Blocks each sync and write below an existing directory.
    pub fn hang(&self, directory: &Path) {
        self.set(Some(Fault::new(directory, SYNCS_AND_WRITES, Duration::MAX)));
    }

    /// Makes [`SlowDisk::hang_reads`] work for the processes that start later. It slows all their reads.
    pub fn watch_reads(&self) {
        self.state().watches_reads = true;
    }

    /// Blocks each read below an existing directory, and reports its files as not cached.
    pub fn hang_reads(&self, directory: &Path) {
        self.set(Some(Fault::new(directory, READS, Duration::MAX)));
    }

    /// Fails each read of an existing file, until it is renamed or replaced. Needs [`SlowDisk::watch_reads`].
    pub fn fail_reads(&self, file: &Path, error: Errno) {
        let inode = Some(file.metadata().expect("the file exists").ino());
        self.set(Some(Fault { error: Some(error), inode, ..Fault::new(file, READS, Duration::ZERO) }));
    }

    /// Fails each sync below an existing directory.
    pub fn fail_syncs(&self, directory: &Path, error: Errno) {
        self.set(Some(Fault { error: Some(error), ..Fault::new(directory, SYNCS, Duration::ZERO) }));
    }

    /// Fails each write below an existing directory.
    pub fn fail_writes(&self, directory: &Path, error: Errno) {
        let writes = &[libc::SYS_pwrite64, libc::SYS_pwritev];
        self.set(Some(Fault { error: Some(error), ..Fault::new(directory, writes, Duration::ZERO) }));
    }

    /// Ends the fault, and resumes the waiting calls.
    pub fn release(&self) {
        self.set(None);
    }

    /// The number of calls that the current fault has delayed, blocked or failed.
    pub fn affected_calls(&self) -> u64 {
        self.state().affected_calls
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().expect("no thread panics with the lock")
    }

    fn set(&self, fault: Option<Fault>) {
        let mut state = self.state();
        *state = State { fault, generation: state.generation + 1, affected_calls: 0, ..*state };
        self.0.changed.notify_all();
    }

    /// Resumes each call after its delay, until the processes have exited.
    fn supervise(&self, listener: &Listener) {
        thread::scope(|scope| {
            while let Some(call) = listener.receive() {
                let mut state = self.state();
                let Some(fault) = state.fault.as_ref().filter(|fault| fault.affects(&call)) else {
                    listener.resume(&call);
                    continue;
                };
                if c_long::from(call.data.nr) == libc::SYS_preadv2 {
                    listener.fail(&call, libc::EAGAIN);
                    continue;
                }
                let (delay, error, generation) = (fault.delay, fault.error, state.generation);
                state.affected_calls += 1;
                if let Some(error) = error {
                    listener.fail(&call, error.raw_os_error());
                    continue;
                }
                scope.spawn(move || {
                    let is_current = |state: &mut State| state.generation == generation;
                    drop(self.0.changed.wait_timeout_while(self.state(), delay, is_current));
                    listener.resume(&call);
                });
            }
        });
    }
}

impl Fault {
    fn new(directory: &Path, calls: &'static [c_long], delay: Duration) -> Fault {
        Fault {
            directory: directory.canonicalize().expect("the directory exists"),
            calls,
            delay,
            error: None,
            inode: None,
        }
    }

    fn affects(&self, call: &Call) -> bool {
        let file = format!("/proc/{}/fd/{}", call.pid, call.data.args[0] as u32);
        self.calls.contains(&call.data.nr.into())
            && self.inode.is_none_or(|inode| fs::metadata(&file).is_ok_and(|file| file.ino() == inode))
            && fs::read_link(&file).is_ok_and(|path| path.starts_with(&self.directory))
    }
}
