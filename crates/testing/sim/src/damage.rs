//! Changes the files of a simulated disk from outside: damages them, copies them and puts copies back.

use disk::{Disk, OpenMode, SegmentError, SegmentPosition, SegmentReader, SimDisk, SimFaults};
use fastrand::Rng;
use std::io;

/// What happens to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// One bit flips.
    Flip,
    /// A block of 512 or 4,096 bytes is zeroed.
    Zeros,
    /// The file loses its end.
    Cut,
    /// The file loses all its bytes.
    Empty,
}

impl Damage {
    /// Every kind.
    pub const ALL: [Damage; 4] = [Damage::Flip, Damage::Zeros, Damage::Cut, Damage::Empty];
}

/// A copy of a file.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct File {
    pub path: String,
    pub bytes: Vec<u8>,
}

impl File {
    /// Returns the file with damage at a random offset, and that offset. Returns `None` if no byte would change.
    pub fn damaged(&self, damage: Damage, rng: &mut Rng) -> Option<(File, usize)> {
        let mut file = self.clone();
        let offset = rng.usize(..=self.bytes.iter().rposition(|byte| *byte != 0)?);
        match damage {
            Damage::Flip => file.bytes[offset] ^= 1 << rng.u8(..8),
            Damage::Zeros => {
                let block = [512, 512, 4_096][rng.usize(..3)];
                file.bytes.chunks_mut(block).nth(offset / block)?.fill(0);
            }
            Damage::Cut => file.bytes.truncate(offset),
            Damage::Empty => file.bytes.clear(),
        }
        (file != *self).then_some((file, offset))
    }

    /// Appends the first byte of a frame.
    pub fn begin_frame(&mut self) {
        self.bytes.push(0xA7);
    }

    /// Whether the file is accepted as the newest segment of a log, possibly with a torn tail.
    pub fn is_valid_tail(&self) -> bool {
        let disk = SimDisk::new(0, SimFaults::default());
        self.write_to(&disk);
        let has_frames = || -> Result<bool, SegmentError> {
            let mut reader = SegmentReader::open(&disk, &self.path, SegmentPosition::Last)?;
            while reader.next()?.is_some() {}
            Ok(reader.ending() != Some(disk::Ending::Torn { at: 0 }))
        };
        has_frames().unwrap_or(false)
    }

    /// Writes the file durably. An existing file changes in place, so a running member reads the new bytes.
    pub fn write_to(&self, disk: &SimDisk) {
        without_faults(disk, || {
            if !disk.exists(&self.path)? {
                disk.create_dir(disk::parent(&self.path))?;
                disk.open(&self.path, OpenMode::Create)?;
                disk.sync_dir(disk::parent(&self.path))?;
            }
            let file = disk.open(&self.path, OpenMode::ReadWrite)?;
            file.truncate(self.bytes.len() as u64)?;
            file.write_at(0, &[&self.bytes])?;
            file.sync()
        });
    }
}

/// Copies the files below `dir`, ordered by path. The disk must have power.
pub(crate) fn copy(disk: &SimDisk, dir: &str) -> Vec<File> {
    without_faults(disk, || {
        let (mut paths, mut files) = (vec![dir.to_owned()], Vec::new());
        while let Some(path) = paths.pop() {
            if let Ok(names) = disk.list(&path) {
                paths.extend(names.iter().map(|name| format!("{path}/{name}").trim_start_matches('/').to_owned()));
            } else if disk.exists(&path)? {
                let (file, mut bytes) = (disk.open(&path, OpenMode::Read)?, Vec::new());
                file.read_to_vec(0, file.len()? as usize, &mut bytes)?;
                files.push(File { path, bytes });
            }
        }
        files.sort_by(|one, other| one.path.cmp(&other.path));
        Ok(files)
    })
}

fn without_faults<T>(disk: &SimDisk, work: impl FnOnce() -> io::Result<T>) -> T {
    let faults = disk.faults();
    disk.set_faults(SimFaults::default());
    let result = work().expect("a disk without faults works");
    disk.set_faults(faults);
    result
}
