//! What the thread of a member and its [`Server`](crate::Server) tell each other.

use member::ids::MemberId;

use crate::{Failure, StartError};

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
    pub member_id: MemberId,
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
