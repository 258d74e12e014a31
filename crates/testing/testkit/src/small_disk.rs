//! A small file system for tests of full disks.

use crate::member::Member;
use crate::process::Process;
use crate::tier;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// A file system in its own mount namespace, so that nothing is left behind however the test ends. The namespace disappears
/// with its last process, and the holder process exits when its stdin closes.
pub struct SmallDisk {
    holder: Process,
    mounted_on: PathBuf,
}

impl SmallDisk {
    /// Mounts a tmpfs with these options, such as `size=4m`.
    pub fn mount(directory: &Path, options: &str) -> SmallDisk {
        SmallDisk::mount_by("mount -t tmpfs -o \"$1\" tmpfs \"$2\"", options, directory, "allow user namespaces")
    }

    /// Mounts a new file system of this type, such as `xfs`, on a loop device of 320 MiB. That needs root.
    pub fn format(directory: &Path, file_system: &str) -> SmallDisk {
        // The image is in memory, so that a busy disk delays no sync.
        let script = r#"mount -t tmpfs tmpfs "$2" && truncate -s 320M "$2/image" && "mkfs.$1" -q "$2/image" >&2 &&
            mount -o loop "$2/image" "$2""#;
        SmallDisk::mount_by(script, file_system, directory, "install e2fsprogs, xfsprogs and btrfs-progs")
    }

    /// Runs `script` with `argument` and `directory` in a new namespace.
    fn mount_by(script: &str, argument: &str, directory: &Path, advice: &str) -> SmallDisk {
        tier::require("privileged");
        std::fs::create_dir_all(directory).expect("the test's directory can be written");
        let mut command = Command::new("unshare");
        if !rustix::process::geteuid().is_root() {
            command.arg("--map-root-user");
        }
        let script = format!("{script} && echo mounted && exec cat");
        command.args(["--mount", "sh", "-c", &script, "sh", argument]).arg(directory);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut holder = Process::spawn(&mut command).expect("unshare is needed: apt-get install util-linux");
        let mut line = String::new();
        let out = holder.child.stdout.take().expect("it is a pipe");
        BufReader::new(out).read_line(&mut line).expect("a pipe can be read");
        let disk = SmallDisk { holder, mounted_on: directory.to_owned() };
        assert_eq!(line, "mounted\n", "a file system cannot be mounted: run as root, or {advice}");
        disk
    }

    /// The command prefix that enters the namespace.
    pub fn entry(&self) -> Vec<String> {
        let holder = self.holder.pid().to_string();
        let mut entry: Vec<String> = ["nsenter", "--target", &holder, "--mount"].map(str::to_owned).to_vec();
        if !rustix::process::geteuid().is_root() {
            entry.extend(["--user", "--preserve-credentials"].map(str::to_owned));
        }
        entry.push("--".to_owned());
        entry
    }

    /// Makes `member` run in the namespace.
    pub fn attach_to(&self, member: &mut Member) {
        let mut command = self.entry();
        command.push(member.program.display().to_string());
        command.append(&mut member.arguments);
        member.program = PathBuf::from(command.remove(0));
        member.arguments = command;
    }

    /// The disk's path from outside the namespace.
    pub fn root(&self) -> PathBuf {
        let root = PathBuf::from(format!("/proc/{}/root", self.holder.pid()));
        root.join(self.mounted_on.strip_prefix("/").expect("an absolute path"))
    }

    /// How often the loop device of [`SmallDisk::format`] has been flushed. That is the sixteenth of its counters.
    pub fn flushes(&self) -> u64 {
        let device = rustix::fs::stat(self.root()).expect("the disk is mounted").st_dev;
        let path = format!("/sys/dev/block/{}:{}/stat", rustix::fs::major(device), rustix::fs::minor(device));
        let counters = std::fs::read_to_string(path).expect("it is a block device");
        counters.split_whitespace().nth(15).and_then(|count| count.parse().ok()).expect("the kernel counts flushes")
    }

    fn filler(&self) -> PathBuf {
        self.root().join("filler")
    }

    /// Uses up all free space.
    pub fn fill(&self) {
        let mut file = File::create(self.filler()).expect("an empty file needs no space");
        while file.write_all(&[0; 4096]).is_ok() {}
    }

    /// Like `fill`, but leaves up to this many bytes free.
    pub fn fill_except(&self, bytes: u64) {
        self.fill();
        let file = File::options().write(true).open(self.filler()).expect("the filler exists");
        let len = file.metadata().expect("the filler exists").len();
        file.set_len(len.saturating_sub(bytes)).expect("the filler can shrink");
    }

    /// Undoes `fill`.
    pub fn free(&self) {
        std::fs::remove_file(self.filler()).expect("the filler can be removed");
    }

    /// Uses up all inodes.
    pub fn exhaust_inodes(&self) {
        std::fs::create_dir(self.filler()).expect("some inodes are free");
        let mut names = (0..u32::MAX).map(|at| self.filler().join(at.to_string()));
        while names.next().is_some_and(|name| File::create_new(name).is_ok()) {}
    }

    /// Undoes `exhaust_inodes`.
    pub fn free_files(&self) {
        std::fs::remove_dir_all(self.filler()).expect("the filler can be removed");
    }

    /// The number of segments in one of the member's directories.
    pub fn segments(&self, directory: &str) -> usize {
        std::fs::read_dir(self.root().join(directory)).expect("the member has created the directory").count()
    }
}
