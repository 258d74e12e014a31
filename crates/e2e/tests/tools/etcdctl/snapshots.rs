//! `snapshot save` writes a complete file or none.

use std::fs;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::{Member, Outcome, Running, free_ports, logged, ours, real, run};

/// The snapshot is larger than the flow-control window and all buffers.
const VALUES: usize = 24;
const VALUE_BYTES: usize = 1_000_000;

/// A member with some data.
fn member() -> Member {
    let [client, peer] = free_ports();
    let member = Member::single((client, peer));
    let value = "quorate".repeat(VALUE_BYTES / 7);
    for key in 0..VALUES {
        let put = run(&real("etcdctl"), &member.endpoint, &["put", &key.to_string()], &value);
        assert_eq!(put.exit, Some(0), "{put:?}");
    }
    member
}

fn save(binary: &PathBuf, endpoint: &str, file: &Path) -> Outcome {
    run(binary, endpoint, &["snapshot", "save", file.to_str().expect("valid UTF-8")], "")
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
    let member = member();
    // The reported version is the storage version, which etcd sets in the background.
    member.wait_for_page("/version", r#""storage":"3.7.0""#);
    let directory = tempfile::tempdir().expect("a directory");
    let [ours_at, theirs_at] = ["ours", "theirs"].map(|name| directory.path().join(name).join("snapshot.db"));
    for (binary, file) in [(ours(), &ours_at), (real("etcdctl"), &theirs_at)] {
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
    let status = |file: &Path| {
        let status =
            Command::new(real("etcdutl")).args(["snapshot", "status"]).arg(file).output().expect("etcdutl runs");
        assert!(status.status.success(), "{status:?}");
        String::from_utf8(status.stdout).expect("valid UTF-8")
    };
    assert_eq!(status(&ours_at), status(&theirs_at));

    let messages = |binary: &PathBuf| -> Vec<String> {
        let lines = logged(binary, &member.endpoint, &["snapshot", "save", ours_at.to_str().expect("valid UTF-8")]);
        let message = |line: &String| {
            let record: serde_json::Value = serde_json::from_str(line).expect("a line of JSON");
            record["msg"].as_str().expect("a message").to_owned()
        };
        lines.iter().map(message).collect()
    };
    assert_eq!(messages(&ours()), messages(&real("etcdctl")));
}

#[test]
fn refusals() {
    let [client, peer, closed] = free_ports();
    let member = Member::single((client, peer));
    let directory = tempfile::tempdir().expect("a directory");
    let at = directory.path().display();
    // Simulate a full disk.
    symlink("/dev/full", directory.path().join("full.part")).expect("a link");
    for (endpoint, line, exit) in [
        (&*member.endpoint, "snapshot save".to_owned(), 128),
        (&member.endpoint, "snapshot save a b".to_owned(), 128),
        (&member.endpoint, format!("snapshot save {at}/none/file"), 5),
        (&member.endpoint, format!("snapshot save {at}/full"), 5),
        (&format!("{0},{0}", member.endpoint), format!("snapshot save {at}/file"), 5),
        (&member.endpoint, format!("--command-timeout 1ns snapshot save {at}/file"), 5),
    ] {
        let words: Vec<&str> = line.split(' ').collect();
        let [ours, theirs] = [ours(), real("etcdctl")].map(|binary| {
            let outcome = run(&binary, endpoint, &words, "");
            if !directory.path().join("full.part").exists() {
                symlink("/dev/full", directory.path().join("full.part")).expect("a link");
            }
            outcome
        });
        assert_eq!(ours, theirs, "{line}");
        assert_eq!(ours.exit, Some(exit), "{line}: {ours:?}");
    }
    // Ours detects a directory before the download, and gives the reason.
    let refused = save(&ours(), &member.endpoint, directory.path());
    assert_eq!(refused.stderr, format!("Error: could not save to {at}: it is a directory"));
    assert_eq!((refused.exit, save(&real("etcdctl"), &member.endpoint, directory.path()).exit), (Some(5), Some(5)));

    let line = format!("--command-timeout 1s snapshot save {at}/file");
    let words: Vec<&str> = line.split(' ').collect();
    let [ours, theirs] =
        [ours(), real("etcdctl")].map(|binary| run(&binary, &format!("127.0.0.1:{closed}"), &words, ""));
    assert_eq!(ours, theirs);
    assert_eq!((ours.stderr.as_str(), ours.exit), ("Error: context deadline exceeded", Some(5)));
    assert_eq!(names(directory.path()), ["full.part"]);
}

/// An unread FIFO simulates a hung disk. The download must apply backpressure.
#[test]
fn a_slow_disk_and_an_interruption() {
    let member = member();
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("snapshot.db");
    let part = directory.path().join("snapshot.db.part");
    assert!(Command::new("mkfifo").arg(&part).status().expect("mkfifo runs").success());
    let mut saving = Running::start(&ours(), &member.endpoint, &format!("snapshot save {}", file.display()));
    let mut pipe = fs::File::open(&part).expect("a pipe");
    // The download continues until all buffers are full.
    pipe.read_exact(&mut [0; 100]).expect("the first bytes");
    let resident = stable_memory(saving.id());
    assert!(resident < VALUES * VALUE_BYTES / 1000, "{resident} kB of memory for {VALUES} MB");
    saving.interrupt();
    let outcome = saving.end();
    // 130 is the code that a shell reports for SIGINT.
    assert_eq!((outcome.text().as_str(), outcome.stderr.as_str(), outcome.exit), ("", "", Some(130)));
    assert_eq!(names(directory.path()), [""; 0]);
}

/// Waits until the resident memory of a process is stable, and returns it in kB.
fn stable_memory(pid: u32) -> usize {
    let resident = || {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the process is running");
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("a VmRSS line");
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

/// Starts a proxy to a member. `change` can modify response bytes, and closes the connection by returning false.
fn proxy(member: &Member, change: fn(&mut [u8], usize) -> bool) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let endpoint = listener.local_addr().expect("a local address").to_string();
    let member = member.endpoint.clone();
    // The thread runs until the test process exits.
    std::thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let server = TcpStream::connect(&member).expect("the member listens");
            let (mut from_client, mut to_server) =
                (client.try_clone().expect("a socket"), server.try_clone().expect("a socket"));
            std::thread::spawn(move || std::io::copy(&mut from_client, &mut to_server));
            std::thread::spawn(move || forward_responses(server, client, change));
        }
    });
    endpoint
}

fn forward_responses(mut server: TcpStream, mut client: TcpStream, change: fn(&mut [u8], usize) -> bool) {
    let (mut buffer, mut passed) = (vec![0; 65_536], 0);
    while let Ok(count @ 1..) = server.read(&mut buffer) {
        let bytes = &mut buffer[..count];
        passed += count;
        if !change(bytes, passed) || client.write_all(bytes).is_err() {
            break;
        }
    }
    // Also close the other direction.
    for socket in [server, client] {
        drop(socket.shutdown(Shutdown::Both));
    }
}

#[test]
fn a_damaged_download_is_not_saved() {
    let member = member();
    let directory = tempfile::tempdir().expect("a directory");
    let endpoint = proxy(&member, |bytes, _| {
        // Corrupt one byte per read, inside a value.
        if let Some(at) = bytes.windows(21).position(|window| window == b"quoratequoratequorate") {
            bytes[at + 10] = b'x';
        }
        true
    });
    let damaged = save(&ours(), &endpoint, &directory.path().join("snapshot.db"));
    assert_eq!((damaged.text().as_str(), damaged.exit), ("", Some(5)));
    assert!(
        damaged.stderr.starts_with("Error: the snapshot was corrupted in transit and was not saved: "),
        "{damaged:?}"
    );
    assert_eq!(names(directory.path()), [""; 0]);
}

#[test]
fn a_lost_connection_leaves_nothing() {
    let member = member();
    let directory = tempfile::tempdir().expect("a directory");
    let endpoint = proxy(&member, |_, passed| passed < 10_000_000);
    let file = directory.path().join("snapshot.db");
    fs::write(&file, "old").expect("a file");
    let lost = save(&ours(), &endpoint, &file);
    assert_eq!((lost.text().as_str(), lost.exit), ("", Some(5)));
    let expected =
        format!("Error: could not write snapshot: rpc error: code = Unavailable desc = connection error: {endpoint}");
    assert!(lost.stderr.starts_with(&expected), "{lost:?}");
    // The existing file is intact.
    assert_eq!(names(directory.path()), ["snapshot.db"]);
    assert_eq!(fs::read(&file).expect("the file exists"), b"old");
}
