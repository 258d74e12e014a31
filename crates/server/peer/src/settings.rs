//! The settings of the peer transport.

use std::time::Duration;

use member::ids::MemberId;

/// The identity of this member.
#[derive(Debug, Clone)]
pub struct Identity {
    /// The member id.
    pub member_id: MemberId,
    /// The cluster id.
    pub cluster_id: u64,
    /// The advertised peer URLs, as `http://host:port`.
    pub peer_urls: Vec<String>,
}

/// The timeouts and intervals of the transport.
#[derive(Debug, Clone, Copy)]
pub struct Timeouts {
    /// The timeout for establishing a connection.
    pub dial: Duration,
    /// The minimum time between two attempts to open a stream.
    pub redial: Duration,
    /// A stream is closed if no data arrives for this long.
    pub read: Duration,
    /// A connection is closed if a write stalls for this long.
    pub write: Duration,
    /// A peer is reported if it answers no forwarded lease request for this long.
    pub forward: Duration,
    /// The interval between the probes of a link that is new, slow or broken.
    pub probe: Duration,
    /// The timeout for a stalled snapshot transfer, and for the response to a small one. It is long because both ends
    /// wait for disks.
    pub snapshot: Duration,
}

/// The default of `read` and `write`.
const IO_TIMEOUT: Duration = Duration::from_secs(5);

impl Timeouts {
    /// etcd's values for this election timeout.
    pub fn new(election_timeout: Duration) -> Timeouts {
        Timeouts {
            dial: Duration::from_secs(1) + election_timeout,
            redial: Duration::from_millis(member::limits::REPORT_INTERVAL_MS),
            read: IO_TIMEOUT,
            write: IO_TIMEOUT,
            forward: election_timeout / 2,
            probe: Duration::from_secs(4),
            snapshot: Duration::from_secs(120),
        }
    }

    /// The interval of link heartbeats. It does not grow with `read`, because the peer may have a shorter timeout.
    pub(super) fn heartbeat(&self) -> Duration {
        self.read.min(IO_TIMEOUT) / 3
    }
}

impl From<Duration> for Timeouts {
    fn from(election_timeout: Duration) -> Timeouts {
        Timeouts::new(election_timeout)
    }
}

/// The runtimes of the transport. Receiving appends may block on the disk, which must not delay any other task.
#[derive(Debug, Clone)]
pub struct Runtimes {
    /// Runs all tasks except the readers of append streams.
    pub links: tokio::runtime::Handle,
    /// Runs the readers of append streams.
    pub appends: tokio::runtime::Handle,
}

impl From<tokio::runtime::Handle> for Runtimes {
    /// Uses one runtime for all tasks.
    fn from(links: tokio::runtime::Handle) -> Runtimes {
        Runtimes { appends: links.clone(), links }
    }
}
