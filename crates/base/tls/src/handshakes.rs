//! A thread pool for TLS handshakes.
//!
//! A handshake takes up to a few milliseconds of CPU time. A separate pool keeps a burst of new connections from
//! delaying established ones.

use crate::client::Client;
use crate::error::{HandshakeError, Rejected};
use crate::server::Server;
use crate::stream::{DetachedStream, Stream};
use socket::Socket;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinHandle;

/// The pool has one thread per two processors, within these bounds.
const THREADS_MIN: usize = 1;
const THREADS_MAX: usize = 4;

/// The thread pool. Dropping it cancels handshakes in progress.
#[derive(Debug)]
pub struct Handshakes {
    runtime: Option<Runtime>,
    handle: Handle,
}

impl Handshakes {
    /// Starts the threads.
    ///
    /// # Errors
    /// If the runtime cannot be created.
    pub fn start() -> io::Result<Handshakes> {
        let processors = std::thread::available_parallelism().map_or(THREADS_MIN, usize::from);
        let threads = (processors / 2).clamp(THREADS_MIN, THREADS_MAX);
        let runtime =
            Builder::new_multi_thread().worker_threads(threads).thread_name("handshake").enable_all().build()?;
        Ok(Handshakes { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }

    /// Like [`Server::accept`]. Dropping the future cancels the handshake.
    ///
    /// # Errors
    /// If the handshake fails.
    pub async fn accept(&self, server: Arc<Server>, socket: Socket, time_limit: Duration) -> Result<Stream, Rejected> {
        self.run(socket, move |socket| async move { server.accept(socket, time_limit).await }).await
    }

    /// Like [`Client::connect`]. Dropping the future cancels the handshake.
    ///
    /// # Errors
    /// If the handshake fails.
    pub async fn connect(
        &self,
        client: Arc<Client>,
        socket: Socket,
        host: &str,
        time_limit: Duration,
    ) -> Result<Stream, HandshakeError> {
        let host = host.to_owned();
        self.run(socket, move |socket| async move { client.connect(socket, &host, time_limit).await }).await
    }

    async fn run<F, E>(&self, socket: Socket, handshake: impl FnOnce(Socket) -> F + Send + 'static) -> Result<Stream, E>
    where
        F: Future<Output = Result<Stream, E>> + Send,
        E: From<HandshakeError> + Send + 'static,
    {
        let socket = socket.detach().map_err(HandshakeError::Failed)?;
        let mut task = Task(self.handle.spawn(async move {
            let socket = socket.attach().map_err(HandshakeError::Failed)?;
            Ok(handshake(socket).await?.detach().map_err(HandshakeError::Failed)?)
        }));
        let result: Result<DetachedStream, E> =
            (&mut task.0).await.map_err(|error| HandshakeError::Failed(io::Error::other(error)))?;
        Ok(result?.attach().map_err(HandshakeError::Failed)?)
    }
}

impl Drop for Handshakes {
    fn drop(&mut self) {
        // Async code must not block. Elsewhere, dropping the runtime waits for its threads.
        if let Some(runtime) = self.runtime.take_if(|_| Handle::try_current().is_ok()) {
            runtime.shutdown_background();
        }
    }
}

/// A task that is aborted on drop.
struct Task<E>(JoinHandle<Result<DetachedStream, E>>);

impl<E> Drop for Task<E> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
