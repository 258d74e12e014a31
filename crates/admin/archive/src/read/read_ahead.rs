//! Reads consecutive pages of a snapshot with few system calls.

use parking_lot::Mutex;
use std::io;

use bolt::ReadAt;
use offline::Backup;

const WINDOW_BYTES: u64 = 256 << 10;

/// The pages of etcd's own snapshots are scattered, so it reads ahead only when a read follows the previous one.
pub struct ReadAhead {
    image: Backup,
    window: Mutex<Window>,
}

#[derive(Default)]
struct Window {
    offset: u64,
    bytes: Vec<u8>,
    /// The end of the last read, and the size of the consecutive reads up to it.
    end: u64,
    run: u64,
}

impl ReadAhead {
    pub fn new(image: Backup) -> ReadAhead {
        ReadAhead { image, window: Mutex::default() }
    }
}

impl ReadAt for ReadAhead {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let window = &mut *self.window.lock();
        let (wanted, left) = (buffer.len() as u64, self.len().saturating_sub(offset));
        window.run = if offset == window.end { window.run + wanted } else { 0 };
        window.end = offset.saturating_add(wanted);
        if offset < window.offset || window.end > window.offset + window.bytes.len() as u64 {
            let ahead = window.run.min(WINDOW_BYTES).min(left);
            if ahead <= wanted {
                return self.image.read_at(offset, buffer);
            }
            window.offset = offset;
            window.bytes.resize(ahead as usize, 0);
            self.image.read_at(offset, &mut window.bytes).inspect_err(|_| window.bytes.clear())?;
        }
        buffer.copy_from_slice(&window.bytes[(offset - window.offset) as usize..][..buffer.len()]);
        Ok(())
    }

    fn len(&self) -> u64 {
        self.image.len()
    }
}
