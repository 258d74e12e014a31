//! A member's own disk: a journalled file system on a loop device with slow flushes.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use fuser::BackgroundSession;

use super::image;
use crate::started;

/// The image is sparse. A member behaves differently with less than 1 GiB of free space.
const DISK_BYTES: u64 = 4 << 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum FileSystem {
    Ext4,
    Xfs,
}

impl FileSystem {
    pub fn name(self) -> &'static str {
        match self {
            FileSystem::Ext4 => "ext4",
            FileSystem::Xfs => "XFS",
        }
    }

    /// The program that creates it, with its flags. ext4 would otherwise write its tables during the measurement.
    fn mkfs(self) -> &'static [&'static str] {
        match self {
            FileSystem::Ext4 => &["mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0"],
            FileSystem::Xfs => &["mkfs.xfs", "-q"],
        }
    }
}

/// What a device has done since it was attached.
#[derive(Clone, Copy)]
pub struct Counters {
    pub flushes: u64,
    pub written_bytes: u64,
}

/// Dropping it unmounts the file system.
pub struct Disk {
    root: PathBuf,
    image: PathBuf,
    _session: BackgroundSession,
}

impl Disk {
    /// Creates a disk that is mounted at `root`. Its image lies beside that.
    pub fn new(root: &Path, file_system: FileSystem, flush: Duration) -> Result<Disk> {
        let image = root.with_extension("image");
        fs::create_dir(root)?;
        File::create(&image)?.set_len(DISK_BYTES)?;
        run(Command::new(file_system.mkfs()[0]).args(&file_system.mkfs()[1..]).arg(&image))?;

        let session = started::mount(&image, || image::slow_down(&image, flush))?;
        let disk = Disk { root: root.to_owned(), image, _session: session };
        started::mount(root, || run(Command::new("mount").args(["-o", "loop"]).arg(&disk.image).arg(root)))?;
        Ok(disk)
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Writes what is cached, so that it counts for the load that has caused it, and reads the counters. Their fields are
    /// those of the kernel's Documentation/block/stat.rst.
    pub fn counters(&self) -> Result<Counters> {
        run(Command::new("sync").arg("--file-system").arg(&self.root))?;
        let device = fs::metadata(&self.root)?.dev();
        let path = format!("/sys/dev/block/{}:{}/stat", rustix::fs::major(device), rustix::fs::minor(device));
        let text = fs::read_to_string(&path).with_context(|| format!("reading {path}"))?;

        let field = |position| text.split_whitespace().nth(position).and_then(|field| field.parse::<u64>().ok());
        let (sectors, flushes) = field(6).zip(field(15)).with_context(|| format!("{path} counts no flushes"))?;
        Ok(Counters { flushes, written_bytes: sectors * 512 })
    }

    /// The times of syncs that flush the device once, because they overwrite a block.
    pub fn flush_times(&self, count: usize) -> Result<Vec<Duration>> {
        let file = File::create(self.root.join("probe"))?;
        let overwrite = |_| {
            let began = Instant::now();
            file.write_all_at(&[1; 4096], 0)?;
            file.sync_data()?;
            anyhow::Ok(began.elapsed())
        };

        // This process serves the image, so a sync that is in progress at its exit would never end.
        started::uninterrupted(|| overwrite(0).and_then(|_| (0..count).map(overwrite).collect()))
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        started::unmount(&self.root);
        started::unmount(&self.image);
    }
}

fn run(command: &mut Command) -> Result<()> {
    let needs = "this suite needs root, loop devices, e2fsprogs and xfsprogs";
    let output = command.output().with_context(|| format!("running {command:?}; {needs}"))?;
    ensure!(output.status.success(), "{command:?}: {}; {needs}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(())
}
