//! The threads that serve clients. Each connection stays on one thread, so a response wakes only that thread and there
//! is no work stealing.
//!
//! This module never reads from a connection.

use crate::turn::take_turns;
use socket::Socket;
use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::runtime::{Builder, Handle};
use tokio::sync::{Semaphore, oneshot};

/// There is one thread per processor, within these bounds.
const THREADS_MIN: usize = 2;
const THREADS_MAX: usize = 8;
/// The limit on threads for slow work, for each edge thread. Snapshots and a profile can occupy nine for a long time.
const BLOCKING_THREADS_MAX: usize = 16;

/// Permits for [`blocking`]. They bound the queues of the thread pools, where the work of cancelled calls stays.
static BLOCKING: Semaphore = Semaphore::const_new(THREADS_MAX * BLOCKING_THREADS_MAX);

/// The period of the timer in [`run_until_stopped`]. It is well below the shortest request timeout.
const TIMER_PERIOD: Duration = Duration::from_millis(500);

/// The threads that serve clients. When this is dropped, they drop their connections and exit.
pub struct Edge {
    threads: Vec<Thread>,
    next: AtomicUsize,
}

struct Thread {
    runtime: Handle,
    /// Dropped with the edge, which stops the thread.
    _stop: oneshot::Sender<()>,
}

impl Edge {
    /// Starts the threads.
    ///
    /// # Errors
    /// If a thread or a runtime cannot be created.
    pub fn start() -> io::Result<Edge> {
        let processors = std::thread::available_parallelism().map_or(THREADS_MIN, usize::from);
        let count = processors.clamp(THREADS_MIN, THREADS_MAX);
        let threads = (0..count).map(|_| Thread::start()).collect::<io::Result<_>>()?;
        Ok(Edge { threads, next: AtomicUsize::new(0) })
    }

    /// Assigns a connection to a thread, round robin.
    ///
    /// # Errors
    /// If the socket cannot be detached from the accepting thread's runtime.
    pub fn serve<F>(&self, socket: Socket, serve: impl FnOnce(Socket) -> F + Send + 'static) -> io::Result<()>
    where
        F: Future<Output = ()> + Send,
    {
        let socket = socket.detach()?;
        let thread = &self.threads[self.next.fetch_add(1, Ordering::Relaxed) % self.threads.len()];
        thread.runtime.spawn(async move {
            let _panics = os::threads::ConnectionGuard;
            match socket.attach() {
                Ok(socket) => take_turns(pin!(serve(socket))).await,
                Err(error) => tracing::warn!(%error, "cannot poll a client's connection"),
            }
        });
        Ok(())
    }
}

impl Thread {
    fn start() -> io::Result<Thread> {
        let runtime = Builder::new_current_thread().max_blocking_threads(BLOCKING_THREADS_MAX).enable_all().build()?;
        let handle = runtime.handle().clone();
        let (stop, stopped) = oneshot::channel();
        os::threads::spawn("edge", move || runtime.block_on(run_until_stopped(stopped)))?;
        Ok(Thread { runtime: handle, _stop: stop })
    }
}

/// Runs slow work on the blocking thread pool.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let permit = BLOCKING.acquire().await;
    let running = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        work()
    });
    match running.await {
        Ok(outcome) => outcome,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // The runtime is shutting down, and will drop the caller.
            Err(_) => std::future::pending().await,
        },
    }
}

/// A list of more ids or keys than this, which are in memory, is processed through [`blocking`].
pub const ELEMENTS_INLINE_MAX: usize = 4096;

/// Runs `work` through [`blocking`] if `is_long`, and inline otherwise.
pub async fn blocking_if<T: Send + 'static>(is_long: bool, work: impl FnOnce() -> T + Send + 'static) -> T {
    if is_long { blocking(work).await } else { work() }
}

/// Runs until the sender is dropped.
///
/// Tokio wakes the poller only for a new timer that expires before all others. The short periodic timer is always
/// earlier than a request's timeout, so setting a timeout causes no wake-up.
async fn run_until_stopped(mut stopped: oneshot::Receiver<()>) {
    let mut timer = tokio::time::interval(TIMER_PERIOD);
    loop {
        tokio::select! {
            _ = &mut stopped => return,
            _ = timer.tick() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::{BTreeSet, HashSet};
    use std::sync::Arc;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    #[tokio::test]
    async fn connections_are_spread_and_served() {
        let edge = Edge::start().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut clients = Vec::new();
        for _ in 0..edge.threads.len() {
            clients.push(TcpStream::connect(listener.local_addr().unwrap()).await.unwrap());
            let (stream, _) = listener.accept().await.unwrap();
            let serve = |mut stream: Socket| async move {
                let name = format!("{:?}", std::thread::current().id());
                stream.write_all(name.as_bytes()).await.unwrap();
            };
            edge.serve(Socket::Tcp(stream), serve).unwrap();
        }
        let mut threads = BTreeSet::new();
        for mut client in clients {
            let mut name = String::new();
            client.read_to_string(&mut name).await.unwrap();
            threads.insert(name);
        }
        assert_eq!(threads.len(), edge.threads.len(), "each connection has a thread of its own");
    }

    #[tokio::test]
    async fn slow_work_uses_a_bounded_number_of_threads() {
        let edge = Thread::start().unwrap();
        let gate = Arc::new(tokio::sync::RwLock::new(()));
        let closed = gate.write().await;
        let (report, mut started) = tokio::sync::mpsc::unbounded_channel();
        for _ in 0..2 * BLOCKING_THREADS_MAX {
            let (gate, report) = (gate.clone(), report.clone());
            edge.runtime.spawn(blocking(move || {
                report.send(std::thread::current().id()).unwrap();
                drop(gate.blocking_read());
            }));
        }
        // Tasks start in order, so all work has been submitted when this one has run.
        edge.runtime.spawn(async {}).await.unwrap();
        let mut threads = HashSet::new();
        for _ in 0..BLOCKING_THREADS_MAX {
            threads.insert(started.recv().await.unwrap());
        }
        drop(closed);
        for _ in 0..BLOCKING_THREADS_MAX {
            threads.insert(started.recv().await.unwrap());
        }
        assert_eq!(threads.len(), BLOCKING_THREADS_MAX);
    }

    #[tokio::test]
    async fn dropping_the_edge_drops_its_connections() {
        let edge = Edge::start().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        edge.serve(Socket::Tcp(stream), |stream| async move {
            let _held = stream;
            std::future::pending::<()>().await;
        })
        .unwrap();
        drop(edge);
        assert_eq!(client.read(&mut [0]).await.unwrap(), 0, "the connection is closed");
    }
}
