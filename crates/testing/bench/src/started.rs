//! Tracks the child processes, mounts and directories that must be cleaned up.
//!
//! The list is global, because the signal handler and the panic hook need it. In a release build a panic aborts without
//! running destructors. Processes are killed only through their handles.

use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use anyhow::{Context, Result};
use testkit::{Log, Process};

static STARTED: Mutex<Started> =
    Mutex::new(Started { children: BTreeMap::new(), mounts: Vec::new(), directories: Vec::new() });

struct Started {
    children: BTreeMap<u32, Process>,
    /// A later one may depend on an earlier one.
    mounts: Vec<PathBuf>,
    directories: Vec<PathBuf>,
}

impl Started {
    fn end(&mut self) {
        self.children.clear();
        self.mounts.drain(..).rev().for_each(|path| detach(&path));
        for directory in self.directories.drain(..) {
            let _ = fs::remove_dir_all(directory);
        }
    }
}

fn started() -> MutexGuard<'static, Started> {
    STARTED.lock()
}

/// Starts a process with its output in `log`, and returns its pid.
pub fn spawn(command: &mut Command, log: &Log) -> Result<u32> {
    // Lock first, so that the signal handler cannot run between spawning and registering.
    let mut started = started();
    let child = log.spawn(command)?;
    let pid = child.pid();
    started.children.insert(pid, child);
    Ok(pid)
}

/// The exit status of a process, or `None` while it runs.
pub fn ended(pid: u32) -> Option<ExitStatus> {
    started().children.get_mut(&pid).and_then(Process::exit_status)
}

/// Waits for a process to exit. Returns `None` if it still runs after `timeout`.
pub fn wait_for(pid: u32, timeout: Duration) -> Option<ExitStatus> {
    // The lock is released before the wait, because the signal handler needs it.
    let exited = started().children.get_mut(&pid)?.on_exit();
    exited.recv_timeout(timeout).ok()?;
    ended(pid)
}

/// Stops a process without ending it, so that its connections stay open.
pub fn pause(pid: u32) {
    started().children.get(&pid).into_iter().for_each(Process::pause);
}

/// Kills one process and waits for it.
pub fn end(pid: u32) {
    let child = started().children.remove(&pid);
    // The lock is released first, because a large process takes time to exit.
    drop(child);
}

/// Creates a directory and registers it for removal.
pub fn make_directory(path: &Path) -> Result<()> {
    let mut started = started();
    fs::create_dir_all(path).with_context(|| format!("creating {}", path.display()))?;
    started.directories.push(path.to_owned());
    Ok(())
}

/// Removes a registered directory.
pub fn remove_directory(path: &Path) {
    let _ = fs::remove_dir_all(path);
    started().directories.retain(|made| made != path);
}

/// Runs `mount`, which mounts something at `path`, and registers that.
pub fn mount<T>(path: &Path, mount: impl FnOnce() -> Result<T>) -> Result<T> {
    let mut started = started();
    let mounted = mount()?;
    started.mounts.push(path.to_owned());
    Ok(mounted)
}

/// Runs `work`, and delays the exit after a signal until it has ended.
pub fn uninterrupted<T>(work: impl FnOnce() -> T) -> T {
    let _started = started();
    work()
}

/// Unmounts a registered path.
pub fn unmount(path: &Path) {
    started().mounts.extract_if(.., |mounted| mounted == path).for_each(|path| detach(&path));
}

/// A loop device releases its file a moment after its file system, so the unmount is lazy.
fn detach(path: &Path) {
    let _ = Command::new("umount").arg("--lazy").arg(path).status();
}

/// Kills all processes, and removes all mounts and directories.
pub fn end_all() {
    started().end();
}

/// Installs handlers that clean up on SIGINT, SIGTERM, SIGHUP and panic.
pub fn guard() -> Result<()> {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        // The lock may be held, for example because the panic comes from this file.
        if let Some(mut started) = STARTED.try_lock() {
            started.end();
        }
    }));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context("creating a runtime")?;
    let ignores_hangup = os::ignores_hangup();
    let wait = async move {
        use tokio::signal::unix::{SignalKind, signal};
        let mut terminated = signal(SignalKind::terminate())?;
        let mut hung_up = signal(SignalKind::hangup())?;
        tokio::select! {
            interrupted = tokio::signal::ctrl_c() => interrupted,
            _ = terminated.recv() => Ok(()),
            _ = hung_up.recv(), if !ignores_hangup => Ok(()),
        }
    };
    let watch = move || {
        if runtime.block_on(wait).is_ok() {
            end_all();
            std::process::exit(130);
        }
    };
    std::thread::Builder::new().name("signals".to_owned()).spawn(watch).context("starting the signal thread")?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processes_and_directories_are_cleaned_up() {
        let scratch = testkit::Scratch::new("bench-started");
        let log = scratch.join("log");
        let pid = spawn(Command::new("sleep").arg("600"), &Log::new(&log)).unwrap();
        assert!(wait_for(pid, Duration::ZERO).is_none());
        end(pid);
        assert!(!Path::new(&format!("/proc/{pid}")).exists());
        end(pid);

        let pid = spawn(Command::new("sh").args(["-c", "exit 3"]), &Log::new(&log)).unwrap();
        assert_eq!(wait_for(pid, testkit::TIMEOUT).unwrap().code(), Some(3));
        assert_eq!(wait_for(pid, Duration::ZERO).unwrap().code(), Some(3));
        end(pid);

        let directory = scratch.join("data");
        make_directory(&directory).unwrap();
        assert!(directory.is_dir());
        remove_directory(&directory);
        assert!(!directory.exists());
        let error = spawn(&mut Command::new("/nowhere/at/all"), &Log::new(&log)).unwrap_err().to_string();
        assert!(error.contains("cannot start /nowhere/at/all"), "{error}");
    }
}
