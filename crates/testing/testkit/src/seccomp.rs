//! Suspends chosen system calls of child processes until this process resumes them (seccomp_unotify(2)).
//!
//! Needs Linux 5.8 and no privileges. Unlike `LD_PRELOAD`, it also covers rustix, static programs and Go.

#![allow(unsafe_code, reason = "neither std nor rustix wraps seccomp")]

use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_LD, BPF_RET, BPF_W, c_long, sock_filter};
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

/// A suspended system call.
pub(crate) type Call = libc::seccomp_notif;

/// Receives the suspended calls. After it is dropped, they fail with ENOSYS.
pub(crate) struct Listener(OwnedFd);

impl Listener {
    /// Permanently intercepts the calls with these numbers in this thread, and in the processes that it starts.
    pub fn install(numbers: &[c_long]) -> io::Result<Listener> {
        let instruction = |code: u32, k, jf| sock_filter { code: code as u16, jt: 0, jf, k };
        // The number of the call is at offset 0.
        let mut filter = vec![instruction(BPF_LD | BPF_W | BPF_ABS, 0, 0)];
        for &number in numbers {
            filter.push(instruction(BPF_JMP | BPF_JEQ, number as u32, 1));
            filter.push(instruction(BPF_RET, libc::SECCOMP_RET_USER_NOTIF, 0));
        }
        filter.push(instruction(BPF_RET, libc::SECCOMP_RET_ALLOW, 0));
        let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
        rustix::thread::set_no_new_privs(true)?;
        let (mode, flags) = (libc::SECCOMP_SET_MODE_FILTER, libc::SECCOMP_FILTER_FLAG_NEW_LISTENER);
        // SAFETY: `program` points to `len` instructions. The kernel copies them during the call.
        let descriptor = unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program) };
        if descriptor < 0 {
            return Err(io::Error::other(format!("cannot install a seccomp filter: {}", io::Error::last_os_error())));
        }
        // SAFETY: the descriptor is new, so it has no other owner.
        Ok(Listener(unsafe { OwnedFd::from_raw_fd(descriptor as RawFd) }))
    }

    /// Waits for a call. Returns `None` when all threads with the filter have exited.
    pub fn receive(&self) -> Option<Call> {
        loop {
            let mut polled = libc::pollfd { fd: self.0.as_raw_fd(), events: libc::POLLIN, revents: 0 };
            // SAFETY: the pointer is valid for one `pollfd`.
            if unsafe { libc::poll(&raw mut polled, 1, -1) } < 0 {
                assert_eq!(io::Error::last_os_error().kind(), io::ErrorKind::Interrupted);
                continue;
            }
            if polled.revents & libc::POLLHUP != 0 {
                return None;
            }
            let data = libc::seccomp_data { nr: 0, arch: 0, instruction_pointer: 0, args: [0; 6] };
            let mut call = Call { id: 0, pid: 0, flags: 0, data };
            // SAFETY: this request writes one `seccomp_notif`. It fails if a signal has interrupted the call.
            if unsafe { libc::ioctl(self.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut call) } == 0 {
                return Some(call);
            }
        }
    }

    /// Lets the kernel execute a call. Has no effect if a signal has interrupted it; it is then received again.
    pub fn resume(&self, call: &Call) {
        self.respond(call, 0, libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32);
    }

    /// Ends a call with an error number.
    pub fn fail(&self, call: &Call, error: i32) {
        self.respond(call, -error, 0);
    }

    fn respond(&self, call: &Call, error: i32, flags: u32) {
        let mut response = libc::seccomp_notif_resp { id: call.id, val: 0, error, flags };
        // SAFETY: this request reads one `seccomp_notif_resp`.
        unsafe { libc::ioctl(self.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &raw mut response) };
    }
}
