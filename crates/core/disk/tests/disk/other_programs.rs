//! Other programs move, replace, delete and copy the files of an `OsDisk`.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use disk::{Change, Disk, DiskFile, OpenMode, OsDisk};
use tempfile::TempDir;

/// A disk at `data` with the open file `log/1` and the closed file `log/0`.
struct Fixture {
    scratch: TempDir,
    disk: OsDisk,
    file: Arc<dyn DiskFile>,
}

impl Fixture {
    fn new() -> Fixture {
        let scratch = TempDir::new().unwrap();
        let disk = OsDisk::new(scratch.path().join("data")).unwrap().without_sync();
        disk.create_dir("log").unwrap();
        disk.hold("log").unwrap();
        disk.open("log/0", OpenMode::Create).unwrap();
        let file = disk.open("log/1.new", OpenMode::Create).unwrap();
        disk.rename("log/1.new", "log/1").unwrap();
        file.allocate(4096).unwrap();
        file.write_at(0, &[&[1; 100]]).unwrap();
        Fixture { scratch, disk, file }
    }

    fn run(&self, script: &str) {
        assert!(Command::new("sh").args(["-ec", script]).current_dir(&self.scratch).status().unwrap().success());
    }

    fn path(&self, below: &str) -> PathBuf {
        self.scratch.path().join(below)
    }

    fn change(&self) -> Option<Change> {
        self.disk.find_change(&["", "log"], |_| true)
    }
}

#[test]
fn a_disk_follows_its_directories_and_leaves_their_successors_alone() {
    for (dir, log) in [("data", "old/log"), ("data/log", "old")] {
        let fixture = Fixture::new();
        let (disk, path) = (&fixture.disk, fixture.path(dir));
        fixture.run(&format!("mv {dir} old"));
        let now = fixture.path("old").canonicalize().ok();
        assert_eq!(fixture.change(), Some(Change::DirectoryMoved { path: path.clone(), now: now.clone() }));
        assert!(disk.free_bytes("log").is_ok());

        fixture.run("mkdir -p data/log; echo restored > data/log/0");
        disk.open("log/2.new", OpenMode::Create).unwrap();
        disk.rename("log/2.new", "log/2").unwrap();
        disk.remove("log/0").unwrap();
        disk.create_dir("log/below").unwrap();
        assert_eq!(disk.list("log").unwrap(), ["1", "2", "below"]);
        assert!(fixture.path(log).join("2").exists());
        assert_eq!(fs::read_dir(fixture.path("data/log")).unwrap().count(), 1);
        assert_eq!(fs::read(fixture.path("data/log/0")).unwrap(), b"restored\n");
        assert_eq!(fixture.change(), Some(Change::DirectoryReplaced { path, now }));
    }
}

#[test]
fn lost_files_are_detected() {
    for (script, expected, file) in [
        ("rm -r data", Change::FileDeleted as fn(PathBuf) -> Change, "data/log/0"),
        ("rm data/log/0", Change::FileDeleted, "data/log/0"),
        ("cp -al data links; rm data/log/1", Change::FileDeleted, "data/log/1"),
        ("mv copy/log/1 data/log/1", Change::FileReplaced, "data/log/1"),
        ("cp -a copy/. data", Change::FileOverwritten, "data/log/1"),
        (": > data/log/1", Change::FileOverwritten, "data/log/1"),
    ] {
        let fixture = Fixture::new();
        assert_eq!(fixture.change(), None);
        fixture.run("cp -a data copy");
        fixture.file.write_at(100, &[&[2; 100]]).unwrap();
        drop(fixture.disk.open("log/1", OpenMode::Read).unwrap());
        fixture.run(script);
        // Later writes do not hide the change.
        (2..40).for_each(|at| fixture.file.write_at(100 * at, &[&[3; 100]]).unwrap());
        assert_eq!(fixture.change(), Some(expected(fixture.path(file))), "{script}");
    }
}

#[test]
fn harmless_operations_are_no_change() {
    let fixture = Fixture::new();
    for script in [
        "cp -al data links",
        "rm -r links",
        "touch data/log/1 data/log/other; chmod -R g+r data",
        "mv data away; mv away data",
        "mv data real; ln -s real data",
    ] {
        fixture.run(script);
        assert_eq!(fixture.change(), None, "{script}");
    }
}

#[test]
fn the_work_of_the_disk_itself_is_no_change() {
    let fixture = Fixture::new();
    let Fixture { disk, file, .. } = &fixture;
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for round in 0..1_000_u32 {
                let new = disk.open("log/new", OpenMode::Create).unwrap();
                disk.rename("log/new", "log/2").unwrap();
                file.write_at(100, &[&round.to_le_bytes().repeat(25)]).unwrap();
                if round % 2 == 0 {
                    disk.remove("log/2").unwrap();
                    file.truncate(110).unwrap();
                }
                drop(new);
            }
        });
        while !writer.is_finished() {
            // A reader competes with the rename and the removal.
            let _readers = ["log/new", "log/2"].map(|path| disk.open(path, OpenMode::Read));
            assert_eq!(fixture.change(), None);
        }
    });
    assert_eq!(fixture.change(), None);
}

#[test]
fn a_copy_made_of_links_does_not_write_to_the_original() {
    for script in ["cp -al data copy", "cp -as \"$PWD/data\" copy"] {
        let fixture = Fixture::new();
        fixture.run(script);
        let before = fs::read(fixture.path("data/log/1")).unwrap();
        let copy = OsDisk::new(fixture.path("copy")).unwrap();
        copy.open("log/1", OpenMode::ReadWrite).unwrap().write_at(0, &[b"new"]).unwrap();
        assert_eq!(fs::read(fixture.path("data/log/1")).unwrap(), before, "{script}");
        assert_eq!(fs::read(fixture.path("copy/log/1")).unwrap(), [b"new", &before[3..]].concat());
        assert_eq!(copy.list("log").unwrap(), ["0", "1"]);
        assert_eq!(fixture.change(), None);
    }
}

#[test]
fn the_copy_of_a_linked_file_needs_no_space_for_its_zeros() {
    let fixture = Fixture::new();
    fixture.run("head -c 8000000 /dev/zero >> data/log/1; cp -al data copy");
    OsDisk::new(fixture.path("copy")).unwrap().open("log/1", OpenMode::ReadWrite).unwrap();
    assert!(fs::read(fixture.path("copy/log/1")).unwrap() == fs::read(fixture.path("data/log/1")).unwrap());
    let copy = fs::metadata(fixture.path("copy/log/1")).unwrap();
    assert!(copy.nlink() == 1 && copy.blocks() * 512 < 1_000_000, "{copy:?}");
}
