//! Ports for the processes of tests.

use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicU16, Ordering};

/// A block of ports, reserved until dropped, also against other processes that use this type. The ports are below the
/// ephemeral range, so that a restarting member finds its port free.
pub struct Ports {
    _reserved: TcpListener,
    first: u16,
}

/// The number of ports in a block. The first port only reserves the block.
const BLOCK: u16 = 24;

impl Ports {
    /// Reserves a block in which all ports are free.
    pub fn reserve() -> Ports {
        static NEXT: AtomicU16 = AtomicU16::new(0);
        let blocks = (31_992 - 12_000) / BLOCK;
        for _ in 0..blocks {
            let turn = NEXT.fetch_add(1, Ordering::Relaxed);
            let block = (std::process::id() as u16).wrapping_mul(37).wrapping_add(turn) % blocks;
            let first = 12_000 + block * BLOCK;
            let Ok(reserved) = TcpListener::bind(("127.0.0.1", first)) else { continue };
            if (first + 1..first + BLOCK).all(is_free) {
                return Ports { _reserved: reserved, first };
            }
        }
        panic!("no block of free ports on loopback");
    }

    /// The port with this number in the block.
    pub fn port(&self, number: u16) -> u16 {
        assert!(number + 1 < BLOCK, "a block has no port {number}");
        self.first + 1 + number
    }
}

fn is_free(port: u16) -> bool {
    let Ok(probe) = TcpListener::bind(("127.0.0.1", port)) else { return false };
    // A child that another thread is starting has a copy of the socket until `exec`. Closing would leave it listening.
    let _ = TcpStream::from(OwnedFd::from(probe)).shutdown(Shutdown::Both);
    true
}
