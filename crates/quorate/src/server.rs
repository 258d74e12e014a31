//! A whole member, on its own threads. The program `etcd` and all other hosts start it here.
//!
//! This module and its children must never exit the process, print, or change a setting of the process.

pub(crate) mod host;
mod lifecycle;
pub(crate) mod lifecycle_log;
mod opening;
mod progress;

use crate::Failure;
use crate::StartError;
use config::Config;
use host::{Host, Library};
use progress::{Started, State, Stop};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use tokio::sync::watch;

/// A running member. It has its own threads, so its futures work in any async runtime.
///
/// Dropping it stops the member without a transfer of leadership, and blocks until its resources are released. That is
/// allowed in async code.
#[derive(Debug)]
#[must_use = "the member stops when this is dropped"]
pub struct Server {
    started: Started,
    state: watch::Receiver<State>,
    stop: watch::Sender<Option<Stop>>,
    thread: Option<JoinHandle<()>>,
}

impl Server {
    /// Binds the ports, opens or creates the data, and starts the member. This does not wait for a quorum. With a
    /// discovery service, it waits until all members have registered. Dropping the future cancels the start. That blocks
    /// until a load or an import in progress has ended.
    ///
    /// The flags that configure a process have no effect: `--log-*`, `--memory-mlock`, `--enable-pprof` and
    /// `--enable-distributed-tracing`. The member logs to the global subscriber of `tracing`.
    ///
    /// # Errors
    /// If the member cannot start. It then holds no port or lock.
    pub async fn start(config: Config) -> Result<Server, StartError> {
        Server::start_in(config, Arc::new(Library)).await
    }

    #[doc(hidden)]
    pub async fn start_in(config: Config, host: Arc<dyn Host>) -> Result<Server, StartError> {
        let ((progress, state), (stop, stopped)) = (watch::channel(State::default()), watch::channel(None));
        let run = move || lifecycle::run(&config, &host, &progress, &stopped);
        let thread = thread::Builder::new().name("member".to_owned()).spawn(run);
        let thread = thread.map_err(|error| StartError::system("start a thread", error))?;
        let mut server = Server { started: Started::default(), state, stop, thread: Some(thread) };
        server.started = server.until(|state| state.started.clone()).await?;
        Ok(server)
    }

    /// The id of this member.
    pub fn member_id(&self) -> u64 {
        self.started.member_id.0
    }

    /// The bound `--listen-client-urls`. Port 0 is replaced by the assigned port.
    pub fn client_urls(&self) -> &[String] {
        &self.started.client_urls
    }

    /// The bound `--listen-peer-urls`. Port 0 is replaced by the assigned port.
    pub fn peer_urls(&self) -> &[String] {
        &self.started.peer_urls
    }

    /// Waits until the member has reached a quorum and serves clients. There is no timeout.
    ///
    /// This is no health check: a member that has been ready stays so, even after it has lost its quorum.
    ///
    /// # Errors
    /// If the member has failed.
    pub async fn ready(&self) -> Result<(), Failure> {
        self.until(|state| state.failure.clone().map(Err).or(state.is_ready.then_some(Ok(())))).await
    }

    /// Waits until the member stops by itself. It then closes its ports. Call [`Server::shutdown`] before its directory
    /// is used again.
    pub async fn failed(&self) -> Failure {
        self.until(|state| state.failure.clone()).await
    }

    /// The result of [`Server::failed`], if there is one yet.
    pub fn failure(&self) -> Option<Failure> {
        self.state.borrow().failure.clone()
    }

    /// Transfers leadership, gives accepted requests up to 10 seconds to finish, and releases all threads, ports and
    /// locks. Watches, renewals and waits for locks end at once. This needs no quorum and no free disk space, but waits
    /// for a disk that hangs, and for a hash of the history that has begun, as one does after an import.
    ///
    /// If this future is dropped, the shutdown continues in the background.
    ///
    /// # Errors
    /// If the member has failed, before or during the shutdown. Its resources are released in that case too.
    pub async fn shutdown(mut self) -> Result<(), Failure> {
        let thread = self.thread.take();
        let outcome = self.release().await;
        self.thread = thread;
        outcome
    }

    /// Like [`Server::shutdown`], but the caller can wait again after dropping the future.
    pub(crate) async fn release(&self) -> Result<(), Failure> {
        self.request(Stop::Gracefully);
        self.until(|state| state.is_released.then_some(())).await;
        self.failure().map_or(Ok(()), Err)
    }

    /// Like [`Server::shutdown`], for a process that is about to exit. Waits only until the logs are closed.
    #[doc(hidden)]
    pub async fn close(mut self) {
        self.thread = None;
        self.request(Stop::Gracefully);
        self.until(|state| state.is_closed.then_some(())).await;
    }

    fn request(&self, stop: Stop) {
        self.stop.send_modify(|first| *first = first.or(Some(stop)));
    }

    async fn until<T>(&self, find: impl Fn(&State) -> Option<T>) -> T {
        let (mut state, mut found) = (self.state.clone(), None);
        let is_found = |state: &State| {
            found = find(state);
            found.is_some()
        };
        drop(state.wait_for(is_found).await);
        found.expect("a member that ends by itself reports an error or a failure")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.request(Stop::Now);
        // The thread reports its panics as failures.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}
