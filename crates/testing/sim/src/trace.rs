//! Hashes the events of a run, and prints them during a replay.

use crate::time::Micros;

/// Two runs of one seed have the same trace hash, or the simulator is broken.
#[derive(Debug)]
pub struct Trace {
    hash: u64,
    lines: u64,
    verbose: bool,
}

impl Trace {
    /// Creates a trace, which prints every event if `verbose` is set.
    pub fn new(verbose: bool) -> Trace {
        Trace { hash: 0xcbf2_9ce4_8422_2325, lines: 0, verbose }
    }

    /// Records one event. The message is formatted only for printing, so `numbers` must identify the event.
    pub fn record(&mut self, now: Micros, numbers: [u64; 3], message: impl FnOnce() -> String) {
        self.lines += 1;
        for number in [now, numbers[0], numbers[1], numbers[2]] {
            self.hash = (self.hash ^ number).wrapping_mul(0x0000_0100_0000_01b3).rotate_left(17);
        }
        if self.verbose {
            println!("{:>10}.{:03} ms  {}", now / 1_000, now % 1_000, message());
        }
    }

    /// The hash so far.
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// The number of events so far.
    pub fn lines(&self) -> u64 {
        self.lines
    }
}
