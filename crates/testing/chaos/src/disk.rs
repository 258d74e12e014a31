//! A small file system for one member: an ext4 image in memory behind a loop device. The spare member has a tmpfs.
//!
//! It can be filled. With ext4 it can also lose power: the file system is shut down without further writes and mounted
//! again. Synced data survives, and data that was only in the page cache is lost.

use crate::netns::run;
use anyhow::{Context, Result};
use rustix::fs::FallocateFlags;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Enough for two log segments and the member's other files.
const DISK_BYTES: u64 = 320 << 20;

/// ext4's commit interval. It is long, so that a power loss drops everything that was not synced.
const COMMIT_SECONDS: u32 = 300;

/// One member's disk.
pub struct Disk {
    image: Option<PathBuf>,
    mount_point: PathBuf,
    /// The number of active disk-full faults.
    fills: u32,
}

impl Disk {
    /// Creates a disk mounted at `mount_point`, with its image in `images`.
    pub fn new(images: &Path, mount_point: &Path, can_lose_power: bool) -> Result<Disk> {
        fs::create_dir_all(mount_point)?;
        let image = images.join(mount_point.file_name().context("a disk has a name")?);
        if can_lose_power {
            File::create(&image)?.set_len(DISK_BYTES)?;
            let mut format = Command::new("mkfs.ext4");
            run(format.args(["-q", "-m", "0", "-E", "nodiscard", "-J", "size=8"]).arg(&image))?;
        }
        let disk = Disk { image: can_lose_power.then_some(image), mount_point: mount_point.to_owned(), fills: 0 };
        disk.mount()?;
        Ok(disk)
    }

    fn mount(&self) -> Result<()> {
        let mut mount = Command::new("mount");
        match &self.image {
            Some(image) => mount.args(["-o", &format!("loop,commit={COMMIT_SECONDS}")]).arg(image),
            None => mount.args(["-t", "tmpfs", "-o", &format!("size={DISK_BYTES}"), "tmpfs"]),
        };
        run(mount.arg(&self.mount_point))
    }

    /// Where it is mounted.
    pub fn mount_point(&self) -> &Path {
        &self.mount_point
    }

    fn ballast(&self) -> PathBuf {
        self.mount_point.join("ballast")
    }

    /// Uses up all free space, including any that an earlier fault has left.
    pub fn fill(&mut self) -> Result<()> {
        self.fills += 1;
        let open = |path: PathBuf| File::options().create(true).append(true).open(path);
        let mut file = open(self.ballast())?;
        // Large pieces first, and then every last block.
        let (mut at, mut piece) = (file.metadata()?.len(), DISK_BYTES);
        while piece >= 4096 {
            match rustix::fs::fallocate(&file, FallocateFlags::empty(), at, piece) {
                Ok(()) => at += piece,
                Err(_) => piece /= 2,
            }
        }
        let mut small = open(self.mount_point.join("ballast-small"))?;
        for _ in 0..1024 {
            if file.write(&[0; 1024]).is_err() || small.write(&[0; 1024]).is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Ends a disk-full fault. The last one frees the space.
    pub fn free(&mut self) {
        self.fills = self.fills.saturating_sub(1);
        if self.fills > 0 {
            return;
        }
        self.remove_ballast();
    }

    fn remove_ballast(&self) {
        // A power loss may already have removed the unsynced file.
        let _ = fs::remove_file(self.ballast());
        let _ = fs::remove_file(self.mount_point.join("ballast-small"));
    }

    /// Deletes the member's data durably, so that a power loss does not bring it back.
    pub fn clear(&self) -> Result<()> {
        match fs::remove_dir_all(self.mount_point.join("data")) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
            _ => {}
        }
        self.sync()
    }

    /// Syncs the whole file system.
    pub fn sync(&self) -> Result<()> {
        run(Command::new("sync").arg("--file-system").arg(&self.mount_point))
    }

    /// Simulates a power loss. No file may be open. Returns whether unsynced changes were lost.
    pub fn lose_power(&self) -> Result<bool> {
        let before = contents(&self.mount_point)?;
        run(Command::new("xfs_io").args(["-x", "-c", "shutdown"]).arg(&self.mount_point))?;
        run(Command::new("umount").arg(&self.mount_point))?;
        self.mount()?;
        let lost = contents(&self.mount_point)? != before;
        // The power loss may have undone the removal of the ballast, and no fault would remove it again.
        if self.fills == 0 {
            self.remove_ballast();
        }
        Ok(lost)
    }
}

/// The hash of every file in the data directory.
fn contents(mount_point: &Path) -> io::Result<BTreeMap<PathBuf, u64>> {
    let (mut all, mut directories) = (BTreeMap::new(), vec![mount_point.join("data")]);
    while let Some(directory) = directories.pop() {
        let Ok(entries) = fs::read_dir(&directory) else { continue };
        for entry in entries {
            let path = entry?.path();
            if path.is_dir() {
                directories.push(path);
            } else {
                all.insert(path.clone(), hash(&path)?);
            }
        }
    }
    Ok(all)
}

fn hash(path: &Path) -> io::Result<u64> {
    let (mut file, mut hasher, mut piece) = (File::open(path)?, DefaultHasher::new(), vec![0; 1 << 20]);
    loop {
        match file.read(&mut piece)? {
            0 => return Ok(hasher.finish()),
            read => hasher.write(&piece[..read]),
        }
    }
}
