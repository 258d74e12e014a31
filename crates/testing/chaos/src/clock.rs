//! The faults of one member's wall clock.

use crate::effect::EffectCounter;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The file with the offset of the wall clock.
pub struct Clock {
    file: PathBuf,
    library: PathBuf,
    /// The number of active faults that have moved the clock.
    moved: u32,
    /// The counter of the latest fault.
    effects: Option<EffectCounter>,
}

impl Clock {
    /// A clock without an offset.
    pub fn new(file: PathBuf, library: &Path) -> io::Result<Clock> {
        let clock = Clock { file, library: library.to_owned(), moved: 0, effects: None };
        clock.set(0)?;
        Ok(clock)
    }

    /// Starts a fault that sets the offset to `seconds`. It has an effect if the clock is read before it moves again.
    pub fn jump(&mut self, seconds: i64, effects: EffectCounter) -> io::Result<()> {
        self.count_read()?;
        self.moved += 1;
        self.effects = Some(effects);
        self.set(seconds)
    }

    /// Ends a fault. The last one resets the offset.
    pub fn jump_back(&mut self) -> io::Result<()> {
        self.count_read()?;
        self.moved = self.moved.saturating_sub(1);
        if self.moved == 0 { self.set(0) } else { Ok(()) }
    }

    /// Counts an effect if the file was read since it was written. The kernel updates the access time on the first read
    /// after a write.
    fn count_read(&mut self) -> io::Result<()> {
        let Some(effects) = &self.effects else { return Ok(()) };
        let file = fs::metadata(&self.file)?;
        if file.accessed()? > file.modified()? {
            effects.add(1);
            self.effects = None;
        }
        Ok(())
    }

    fn set(&self, seconds: i64) -> io::Result<()> {
        testkit::clock::set(&self.file, seconds)
    }

    /// The environment of a process that uses this clock.
    pub fn environment(&self) -> Vec<String> {
        testkit::clock::environment(&self.library, &self.file).map(|(name, value)| format!("{name}={value}")).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_fault_resets_the_offset() {
        let directory = testkit::Scratch::new("chaos-clock");
        let file = directory.join("offset");
        let mut clock = Clock::new(file.clone(), Path::new("libfaketime")).unwrap();
        let offset = || fs::read_to_string(&file).unwrap();
        assert_eq!(offset(), "+0\n");
        clock.jump(30, EffectCounter::default()).unwrap();
        clock.jump(-3_600, EffectCounter::default()).unwrap();
        clock.jump_back().unwrap();
        assert_eq!(offset(), "-3600\n", "another fault is in progress");
        clock.jump_back().unwrap();
        assert_eq!(offset(), "+0\n");
    }
}
