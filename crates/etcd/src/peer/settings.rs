//! The settings of the peer transport.

use std::time::Duration;

/// Who we are in the cluster.
#[derive(Debug, Clone)]
pub struct Identity {
    /// This member.
    pub member_id: u64,
    /// Its cluster.
    pub cluster_id: u64,
    /// Where others reach it, as `http://host:port`.
    pub peer_urls: Vec<String>,
}

/// How long things may take.
#[derive(Debug, Clone, Copy)]
pub struct Timeouts {
    /// Until a connection stands.
    pub dial: Duration,
    /// At least this long from one attempt to dial a stream to the next.
    pub redial: Duration,
    /// A stream that brings nothing for so long is dead.
    pub read: Duration,
    /// A peer that reads nothing for so long is dead.
    pub write: Duration,
    /// From one probe to the next.
    pub probe: Duration,
    /// A snapshot may stand still for so long, and its answer may take so long: both ends wait for disks.
    pub snapshot: Duration,
}

/// What `read` and `write` are if nothing else is asked for.
const IO_TIMEOUT: Duration = Duration::from_secs(5);

impl Timeouts {
    /// etcd's.
    pub fn new(election_timeout: Duration) -> Timeouts {
        Timeouts {
            dial: Duration::from_secs(1) + election_timeout,
            redial: Duration::from_millis(100),
            read: IO_TIMEOUT,
            write: IO_TIMEOUT,
            probe: Duration::from_secs(4),
            snapshot: Duration::from_secs(120),
        }
    }

    /// How often an idle stream shows that it lives. A longer `read` does not count: the other member may have a shorter one.
    pub(super) fn heartbeat(&self) -> Duration {
        self.read.min(IO_TIMEOUT) / 3
    }
}

impl From<Duration> for Timeouts {
    fn from(election_timeout: Duration) -> Timeouts {
        Timeouts::new(election_timeout)
    }
}

/// Where the links live: two, since who takes in appends may wait for the disk, and nobody else may.
#[derive(Debug, Clone)]
pub struct Runtimes {
    /// Everything but the streams that bring appends.
    pub links: tokio::runtime::Handle,
    /// Those.
    pub appends: tokio::runtime::Handle,
}

impl From<tokio::runtime::Handle> for Runtimes {
    /// One for both.
    fn from(links: tokio::runtime::Handle) -> Runtimes {
        Runtimes { appends: links.clone(), links }
    }
}
