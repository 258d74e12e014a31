//! Groups of threads. A member waits for its group at shutdown, and fails if a thread of it panics.
//!
//! A thread inherits the group of the thread that starts it. Outside a group, [`spawn`] starts a detached thread.

use parking_lot::{Mutex, MutexGuard};
use std::cell::OnceCell;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};

#[derive(Default)]
struct Group {
    threads: Mutex<Vec<JoinHandle<()>>>,
    on_panic: OnceLock<Box<dyn Fn() + Send + Sync>>,
    ignores_connections: AtomicBool,
}

impl Group {
    fn threads(&self) -> MutexGuard<'_, Vec<JoinHandle<()>>> {
        self.threads.lock()
    }
}

thread_local! {
    static GROUP: OnceCell<Arc<Group>> = const { OnceCell::new() };
}

fn current() -> Option<Arc<Group>> {
    GROUP.try_with(|group| group.get().cloned()).ok().flatten()
}

/// Runs `body` in a new group, then waits for all threads of the group. The calling thread stays in that group.
///
/// # Errors
/// If `body` panics.
pub fn run_group(body: impl FnOnce()) -> thread::Result<()> {
    let group = Arc::<Group>::default();
    assert!(GROUP.with(|current| current.set(group.clone())).is_ok(), "groups do not nest");
    let ended = std::panic::catch_unwind(std::panic::AssertUnwindSafe(body));
    // Panics have been reported. The lock is not held during a join, because a thread may start another.
    std::iter::from_fn(|| group.threads().pop()).for_each(|thread| drop(thread.join()));
    ended
}

/// Sets the function that a thread of the current group calls while it unwinds. Only the first call has an effect.
pub fn on_panic(report: impl Fn() + Send + Sync + 'static) {
    if let Some(group) = current() {
        group.on_panic.get_or_init(|| Box::new(report));
    }
}

/// Starts a thread in the current group.
///
/// # Errors
/// If the thread cannot be created.
pub fn spawn(name: &str, body: impl FnOnce() + Send + 'static) -> io::Result<()> {
    spawn_boxed(name, Box::new(body))
}

fn spawn_boxed(name: &str, body: Box<dyn FnOnce() + Send>) -> io::Result<()> {
    let enter = inherit();
    let thread = thread::Builder::new().name(name.to_owned()).spawn(move || {
        enter();
        let _panics = PanicGuard;
        body();
    })?;
    if let Some(group) = current() {
        let mut threads = group.threads();
        threads.retain(|thread| !thread.is_finished());
        threads.push(thread);
    }
    Ok(())
}

/// A function that puts a thread of a pool into the current group. The pool must wait for that thread itself.
pub fn inherit() -> impl Fn() + Send + Sync + 'static {
    let group = current();
    move || group.iter().for_each(|group| drop(GROUP.with(|current| current.set(group.clone()))))
}

/// Reports a panic that unwinds through its scope to the current group.
pub struct PanicGuard;

impl Drop for PanicGuard {
    #[inline]
    fn drop(&mut self) {
        if thread::panicking()
            && let Some(group) = current()
            && let Some(report) = group.on_panic.get()
        {
            report();
        }
    }
}

/// The [`PanicGuard`] of a task that serves one client connection.
pub struct ConnectionGuard;

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        if thread::panicking() && current().is_some_and(|group| !group.ignores_connections.load(Ordering::Relaxed)) {
            drop(PanicGuard);
        }
    }
}

/// Disables [`ConnectionGuard`] in the current group.
pub fn ignore_connection_panics() {
    if let Some(group) = current() {
        group.ignores_connections.store(true, Ordering::Relaxed);
    }
}

/// Reports a panic of a task, which its runtime would catch.
pub async fn guarded<F: Future>(task: F) -> F::Output {
    let _panics = PanicGuard;
    task.await
}
