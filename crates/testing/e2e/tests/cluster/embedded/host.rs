//! Runs a test as the only one in its process, and checks what its members leave behind.

use std::path::Path;
use std::process::Command;
use testkit::{Scratch, SlowDisk};

/// Set in the child process.
const IS_HOST: &str = "QUORATE_TEST_HOST";

/// Runs the calling test again in a child process, and `body` there, on a runtime with one thread. Afterwards the child
/// must have its earlier threads, descriptors and signal handlers, and must have written nothing to stderr.
pub fn run(body: impl AsyncFnOnce(&Path, &SlowDisk) + Send + 'static) {
    if std::env::var_os(IS_HOST).is_none() {
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.args(["--exact", std::thread::current().name().unwrap(), "--nocapture"]).env(IS_HOST, "1");
        let output = child.output().unwrap();
        let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        return assert!(stdout.contains(" 1 passed") && stderr.is_empty(), "{stdout}{stderr}");
    }
    let (disk, (begin, begun)) = (SlowDisk::default(), std::sync::mpsc::channel());
    let host = move || {
        let (directory, disk) = (Scratch::new("embedded"), begun.recv().unwrap());
        let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        // The first runtime of a process opens a pair of sockets that stays open.
        drop(runtime());
        let before = resources();
        runtime().block_on(body(&directory, &disk));
        // The kernel lists a thread for a moment after it is joined.
        testkit::poll(resources, |after| after.0.len() <= before.0.len());
        let after = resources();
        assert_eq!((after.1, after.2), (before.1, before.2));
    };
    let host = disk.attach(|| std::thread::spawn(host)).unwrap();
    begin.send(disk).unwrap();
    // A shutdown that hangs would block a timeout inside the runtime.
    testkit::poll(|| host.is_finished(), |is_finished| *is_finished);
    host.join().unwrap();
}

/// The names of the threads, the targets of the descriptors, and the mask of the handled signals.
fn resources() -> (Vec<String>, Vec<std::path::PathBuf>, Option<String>) {
    let entries = |directory| std::fs::read_dir(directory).unwrap().flatten().map(|entry| entry.path());
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    (
        entries("/proc/self/task").flat_map(|task| std::fs::read_to_string(task.join("comm"))).collect(),
        entries("/proc/self/fd").flat_map(std::fs::read_link).collect(),
        status.lines().find(|line| line.starts_with("SigCgt")).map(str::to_owned),
    )
}
