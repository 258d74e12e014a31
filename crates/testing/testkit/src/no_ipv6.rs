//! A kernel without IPv6, for child processes.

use crate::seccomp::Listener;
use std::thread;

/// Runs `start` on another thread. The processes that it starts cannot create IPv6 sockets, as with the kernel
/// parameter `ipv6.disable=1`. It must not create a socket itself.
pub fn without_ipv6(start: impl FnOnce() + Send) {
    let filtered = || Listener::install(&[libc::SYS_socket]).inspect(|_| start());
    let listener = thread::scope(|scope| scope.spawn(filtered).join().expect("`start` returns"));
    let listener = listener.expect("the kernel has seccomp");
    thread::spawn(move || {
        while let Some(call) = listener.receive() {
            match call.data.args[0] as i32 {
                libc::AF_INET6 => listener.fail(&call, libc::EAFNOSUPPORT),
                _ => listener.resume(&call),
            }
        }
    });
}
