//! A run that is killed leaves nothing behind but its directory, and the next one removes that.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use testkit::{Log, Process, Scratch, poll};

/// A member that does nothing at all: the run waits for it to serve.
fn idle(directory: &Path) -> PathBuf {
    let program = directory.join("idle");
    fs::write(&program, "#!/bin/sh\nwhile :; do sleep 600; done\n").unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    program
}

fn run(directory: &Path) -> Process {
    let mut command = Command::new(env!("CARGO_BIN_EXE_chaos"));
    command.args(["faults", "--etcd"]).arg(directory.join("idle")).arg("--directory").arg(directory.join("runs"));
    command.args(["--seed", "1", "--members", "3", "--minutes", "1"]);
    Process::spawn_logged(&mut command, &directory.join("chaos.log")).unwrap()
}

/// Processes whose command line names this directory.
fn processes(directory: &Path) -> Vec<u32> {
    let wanted = directory.display().to_string();
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    pids.filter(|pid| command_line(*pid).contains(&wanted)).collect()
}

fn command_line(pid: u32) -> String {
    let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    String::from_utf8_lossy(&line).into_owned()
}

/// The sysfs entries of the loop devices that are backed by a file in this directory. An entry exists while its device
/// is attached. The path in it is no longer complete once the namespace is gone.
fn loops(directory: &Path) -> Vec<PathBuf> {
    let wanted = directory.display().to_string();
    let entries = fs::read_dir("/sys/block").unwrap().flatten().map(|entry| entry.path().join("loop/backing_file"));
    entries.filter(|entry| fs::read_to_string(entry).is_ok_and(|file| file.contains(&wanted))).collect()
}

#[test]
fn nothing_is_left_of_a_run_that_was_killed() {
    let directory = Scratch::new("chaos-cleanup");
    let program = idle(&directory);
    let mut first = run(&directory);
    let own = directory.join("runs").join(first.pid().to_string());
    let members = || {
        assert_eq!(first.exit_status(), None, "{}", Log::new(directory.join("chaos.log")).tail(usize::MAX));
        // A script's command line begins with its shell.
        processes(&program).into_iter().filter(|pid| command_line(*pid).starts_with("/bin/sh")).count()
    };
    poll(members, |count| *count == 3);
    assert!(own.is_dir());
    let devices = loops(&directory);
    assert_eq!(devices.len(), 3, "each member has a loop device");

    drop(first);
    poll(|| processes(&directory), Vec::is_empty);
    poll(|| devices.iter().filter(|device| device.exists()).collect::<Vec<_>>(), Vec::is_empty);
    assert!(own.is_dir(), "only the directory is left");

    let second = run(&directory);
    poll(|| own.exists(), |exists| !exists);
    drop(second);
    poll(|| processes(&directory), Vec::is_empty);
}
