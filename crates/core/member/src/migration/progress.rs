//! Reports how much of a database has been read or written.

use bolt::ReadAt;
use std::cell::Cell;
use std::io;

/// The number of bytes between two reports.
const STEP_BYTES: u64 = 1 << 20;

/// The state of a long step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// What is being done, such as "reading".
    pub step: &'static str,
    /// The bytes that are done. A step can end below its total, because unused pages are skipped.
    pub done_bytes: u64,
    /// The size of the database.
    pub total_bytes: u64,
}

/// Counts the bytes of one step.
pub struct Meter<'a> {
    progress: Cell<Progress>,
    report: &'a dyn Fn(Progress),
}

impl<'a> Meter<'a> {
    /// Reports the beginning of a step.
    pub fn begin(step: &'static str, total_bytes: u64, report: &'a dyn Fn(Progress)) -> Meter<'a> {
        let progress = Progress { step, done_bytes: 0, total_bytes };
        report(progress);
        Meter { progress: Cell::new(progress), report }
    }

    pub fn add(&self, bytes: usize) {
        let before = self.progress.get();
        let done_bytes = before.done_bytes + bytes as u64;
        self.progress.set(Progress { done_bytes, ..before });
        if done_bytes / STEP_BYTES > before.done_bytes / STEP_BYTES {
            (self.report)(Progress { done_bytes: done_bytes.min(before.total_bytes), ..before });
        }
    }
}

/// An image whose reads are counted.
pub struct Metered<'a, S>(S, Meter<'a>);

impl<'a, S: ReadAt> Metered<'a, S> {
    pub fn new(image: S, step: &'static str, report: &'a dyn Fn(Progress)) -> Metered<'a, S> {
        let meter = Meter::begin(step, image.len(), report);
        Metered(image, meter)
    }
}

impl<S: ReadAt> ReadAt for Metered<'_, S> {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.1.add(buffer.len());
        self.0.read_at(offset, buffer)
    }

    fn len(&self) -> u64 {
        self.0.len()
    }
}
