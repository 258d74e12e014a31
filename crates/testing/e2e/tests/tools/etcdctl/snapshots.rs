//! `snapshot save` writes a complete file or none.

use std::fs;
use std::io::Read;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use testkit::relay::{CUT, Flow, PASS, Piece, Relay, unchanged};
use tokio::runtime::Runtime;

use rustix::fs::{CWD, Mode, OFlags, mkfifoat};
use testkit::{Scratch, command, etcd_3_7, poll};

use crate::support::{Etcd, Outcome, Running, both, closed, log_of, ours, output, run, theirs};

/// The snapshot is larger than the flow-control window and all buffers.
const VALUES: usize = 24;
const VALUE_BYTES: usize = 1_000_000;

/// A member with some data.
fn member() -> Etcd {
    let member = Etcd::single();
    let value = "quorate".repeat(VALUE_BYTES / 7);
    for key in 0..VALUES {
        member.ctl_with(&["put", &key.to_string()], value.as_bytes());
    }
    member
}

fn save(binary: &Path, endpoint: &str, file: &Path) -> Outcome {
    run(binary, endpoint, &format!("snapshot save {}", file.display()))
}

/// The names in a directory.
fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).expect("a directory");
    let mut names: Vec<String> =
        entries.map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    names
}

#[test]
fn the_same_file_as_etcdctl() {
    let mut member = member();
    // The reported version is the storage version, which etcd sets in the background.
    member.wait_for_versions();
    let directory = Scratch::new("snapshots");
    let [ours_at, theirs_at] = ["ours", "theirs"].map(|name| directory.join(name).join("snapshot.db"));
    for (binary, file) in [(ours(), &ours_at), (theirs(), &theirs_at)] {
        fs::create_dir(file.parent().expect("a parent directory")).expect("a directory");
        // An existing file is replaced.
        fs::write(file, "old").expect("a file");
        let saved = save(&binary, &member.endpoint, file);
        let expected = format!("Snapshot saved at {}\nServer version 3.7.0\n", file.display());
        assert_eq!((saved.text(), saved.stderr.as_str(), saved.exit), (expected, "", Some(0)), "{binary:?}");
        assert_eq!(names(file.parent().expect("a parent directory")), ["snapshot.db"], "{binary:?}");
        let mode = fs::metadata(file).expect("the file exists").permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{binary:?}");
    }
    // Each snapshot has a different transaction id, so the files are not byte-identical.
    let status = |file| command::succeed(command::new(etcd_3_7("etcdutl")).args(["snapshot", "status"]).arg(file), b"");
    assert_eq!(status(&ours_at), status(&theirs_at));

    let [ours, theirs] = [ours(), theirs()].map(|binary| {
        let log = log_of(&output(&binary, &member.endpoint, &format!("snapshot save {}", ours_at.display())));
        log.iter().map(|record| record["msg"].as_str().expect("a message").to_owned()).collect::<Vec<_>>()
    });
    assert!(!ours.is_empty());
    assert_eq!(ours, theirs);
}

#[test]
fn refusals() {
    let member = Etcd::single();
    let directory = Scratch::new("snapshots");
    let at = directory.display();
    // Simulate a full disk.
    symlink("/dev/full", directory.join("full.part")).expect("a link");
    for (endpoint, line, exit) in [
        (&*member.endpoint, "snapshot save".to_owned(), 128),
        (&member.endpoint, "snapshot save a b".to_owned(), 128),
        (&member.endpoint, format!("snapshot save {at}/none/file"), 5),
        (&member.endpoint, format!("snapshot save {at}/full"), 5),
        (&format!("{0},{0}", member.endpoint), format!("snapshot save {at}/file"), 5),
        (&member.endpoint, format!("--command-timeout 1ns snapshot save {at}/file"), 5),
    ] {
        let [ours, theirs] = [ours(), theirs()].map(|binary| {
            let outcome = run(&binary, endpoint, &line);
            if !directory.join("full.part").exists() {
                symlink("/dev/full", directory.join("full.part")).expect("a link");
            }
            outcome
        });
        assert_eq!(ours, theirs, "{line}");
        assert_eq!(ours.exit, Some(exit), "{line}: {ours:?}");
    }
    // Ours detects a directory before the download, and gives the reason.
    let refused = save(&ours(), &member.endpoint, &directory);
    assert_eq!(refused.stderr, format!("Error: could not save to {at}: it is a directory"));
    assert_eq!((refused.exit, save(&theirs(), &member.endpoint, &directory).exit), (Some(5), Some(5)));

    let [ours, theirs] = both(&closed(), &format!("--command-timeout 1s snapshot save {at}/file"));
    assert_eq!(ours, theirs);
    assert_eq!((ours.stderr.as_str(), ours.exit), ("Error: context deadline exceeded", Some(5)));
    assert_eq!(names(&directory), ["full.part"]);
}

/// An unread FIFO simulates a hung disk. The download must apply backpressure.
#[test]
fn a_slow_disk_and_an_interruption() {
    let member = member();
    let directory = Scratch::new("snapshots");
    let file = directory.join("snapshot.db");
    let part = directory.join("snapshot.db.part");
    mkfifoat(CWD, &part, Mode::RWXU).expect("a FIFO");
    let pipe = rustix::fs::open(&part, OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty());
    let mut pipe = fs::File::from(pipe.expect("the FIFO opens"));
    let saving = Running::start(&ours(), &member.endpoint, &format!("snapshot save {}", file.display()));
    // The download continues until all buffers are full.
    poll(|| pipe.read(&mut [0; 100]).ok(), |count| matches!(count, Some(1..)));
    let resident = stable_memory(saving.pid());
    assert!(resident < VALUES * VALUE_BYTES / 1000 * 2 / 3, "{resident} kB of memory for {VALUES} MB");
    let outcome = saving.stop();
    // 130 is the code that a shell reports for SIGINT.
    assert_eq!((outcome.text().as_str(), outcome.stderr.as_str(), outcome.exit), ("", "", Some(130)));
    assert_eq!(names(&directory), [""; 0]);
}

/// Waits until the resident memory of a process is stable, and returns it in kB. The pages of the program do not
/// count, because their number depends on the page cache.
fn stable_memory(pid: u32) -> usize {
    let resident = || {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the process is running");
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).expect("an RssAnon line");
        line.trim().trim_end_matches(" kB").parse::<usize>().expect("a number")
    };
    let mut last = 0;
    for _ in 0..100 {
        // There is no notification when a process blocks.
        std::thread::sleep(std::time::Duration::from_millis(300));
        let now = resident();
        if now == last {
            return now;
        }
        last = now;
    }
    panic!("memory keeps growing: {last} kB")
}

/// Starts a relay to a member. `change` gets each piece of a response with the bytes so far.
fn proxy(member: &Etcd, change: fn(&mut [u8], usize) -> Flow) -> (Runtime, String) {
    let runtime = Runtime::new().expect("a runtime starts");
    let relay = Relay::start(0, member.cluster.members[0].client_port, move |mut connection| async move {
        let mut passed = 0;
        let respond = async move |piece: &mut Piece| {
            passed += piece.bytes.len();
            change(&mut piece.bytes, passed)
        };
        connection.filter(unchanged, respond).await
    });
    let endpoint = runtime.block_on(relay).address.to_string();
    (runtime, endpoint)
}

#[test]
fn a_damaged_download_is_not_saved() {
    let member = member();
    let directory = Scratch::new("snapshots");
    let (_runtime, endpoint) = proxy(&member, |bytes, _| {
        // Corrupt one byte per read, inside a value.
        if let Some(at) = bytes.windows(21).position(|window| window == b"quoratequoratequorate") {
            bytes[at + 10] = b'x';
        }
        PASS
    });
    let damaged = save(&ours(), &endpoint, &directory.join("snapshot.db"));
    assert_eq!((damaged.text().as_str(), damaged.exit), ("", Some(5)));
    assert!(
        damaged.stderr.starts_with("Error: the snapshot was corrupted in transit and was not saved: "),
        "{damaged:?}"
    );
    assert_eq!(names(&directory), [""; 0]);
}

#[test]
fn a_lost_connection_leaves_nothing() {
    let member = member();
    let directory = Scratch::new("snapshots");
    let (_runtime, endpoint) = proxy(&member, |_, passed| if passed < 10_000_000 { PASS } else { CUT });
    let file = directory.join("snapshot.db");
    fs::write(&file, "old").expect("a file");
    let lost = save(&ours(), &endpoint, &file);
    assert_eq!((lost.text().as_str(), lost.exit), ("", Some(5)));
    let expected =
        format!("Error: could not write snapshot: rpc error: code = Unavailable desc = connection error: {endpoint}");
    assert!(lost.stderr.starts_with(&expected), "{lost:?}");
    // The existing file is intact.
    assert_eq!(names(&directory), ["snapshot.db"]);
    assert_eq!(fs::read(&file).expect("the file exists"), b"old");
}
