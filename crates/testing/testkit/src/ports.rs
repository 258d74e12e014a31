//! Ports for the processes of tests.

use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicU16, Ordering};

/// Blocks of ports, reserved until dropped, also against other processes that use this type. The ports are below the
/// ephemeral range, so that a restarting member finds its port free.
pub struct Ports {
    /// The listener that reserves each block, and its port.
    blocks: Vec<(TcpListener, u16)>,
}

/// The number of ports in a block. The first port only reserves the block.
const BLOCK: u16 = 24;

impl Ports {
    /// Reserves a block in which all ports are free.
    pub fn reserve() -> Ports {
        Ports::reserve_at_least(1)
    }

    /// Reserves enough blocks for this many ports.
    pub fn reserve_at_least(count: u16) -> Ports {
        Ports { blocks: (0..count.div_ceil(BLOCK - 1)).map(|_| reserve_block()).collect() }
    }

    /// The port with this number.
    pub fn port(&self, number: u16) -> u16 {
        let block = self.blocks.get(usize::from(number / (BLOCK - 1)));
        let (_, first) = block.unwrap_or_else(|| panic!("port number {number} is not reserved"));
        first + 1 + number % (BLOCK - 1)
    }
}

fn reserve_block() -> (TcpListener, u16) {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let blocks = (31_992 - 12_000) / BLOCK;
    for _ in 0..blocks {
        let turn = NEXT.fetch_add(1, Ordering::Relaxed);
        let block = (std::process::id() as u16).wrapping_mul(37).wrapping_add(turn) % blocks;
        let first = 12_000 + block * BLOCK;
        let Ok(reserved) = TcpListener::bind(("127.0.0.1", first)) else { continue };
        if (first + 1..first + BLOCK).all(is_free) {
            return (reserved, first);
        }
    }
    panic!("no block of free ports on loopback");
}

fn is_free(port: u16) -> bool {
    let Ok(probe) = TcpListener::bind(("127.0.0.1", port)) else { return false };
    // A child that another thread is starting has a copy of the socket until `exec`. Closing would leave it listening.
    let _ = TcpStream::from(OwnedFd::from(probe)).shutdown(Shutdown::Both);
    true
}
