//! What a member and the program around it exchange.

use crate::Failure;
use crate::StartError;
use std::sync::Arc;

/// How the program `etcd` and `Embedded` differ from other hosts.
pub(crate) struct Host {
    /// The commit of this build, for the log.
    pub commit: String,
    /// Whether the process is the program `etcd`.
    pub is_program: bool,
    /// Whether the host is `Embedded`, which is made for fuzzers. The member changes no keys by itself, does not divide
    /// the descriptors of the process, and outlives its removal and a panic in a connection.
    pub is_passive: bool,
    /// Called by a thread of the member, before that thread continues.
    pub on_event: Arc<dyn Fn(Event<'_>) + Send + Sync>,
}

impl Host {
    /// Whether clients may see the command line of the process and take CPU profiles of it.
    pub fn shows_process(&self) -> bool {
        self.is_program || self.is_passive
    }
}

impl Default for Host {
    fn default() -> Host {
        Host { commit: "unknown".to_owned(), is_program: false, is_passive: false, on_event: Arc::new(|_| {}) }
    }
}

/// A step at which the program `etcd` acts.
pub(crate) enum Event<'a> {
    /// The data is loaded. From now on, the member should be shut down gracefully.
    Opened,
    /// The member is about to serve clients.
    Ready,
    /// See [`node::OnHalt`].
    Halted(Option<&'a Failure>),
}

/// The progress of a member. Each field is set once.
#[derive(Debug, Default)]
pub(super) struct State {
    pub started: Option<Result<Started, StartError>>,
    pub is_ready: bool,
    pub failure: Option<Failure>,
    /// The listeners and both logs are closed. Threads may still be freeing memory or finishing reads.
    pub is_closed: bool,
    /// All other threads of the member have ended, and its directory is unlocked.
    pub is_released: bool,
}

impl State {
    /// Records a failure, unless there was an earlier one.
    pub fn fail(&mut self, failure: Failure) {
        self.failure.get_or_insert(failure);
    }
}

/// The id of a member that has started, and the URLs that it has bound.
#[derive(Clone, Debug, Default)]
pub(super) struct Started {
    pub member_id: u64,
    pub client_urls: Vec<String>,
    pub peer_urls: Vec<String>,
}

/// The host's request to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// Transfer leadership, and let requests finish.
    Gracefully,
    /// Only close the files cleanly.
    Now,
}
