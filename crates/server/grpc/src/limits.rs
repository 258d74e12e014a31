//! The limits and timeouts that a server sets for its clients.

use std::time::Duration;

use fair::memory::{CALLS, Share, UPLOADS, unread_bytes_max};

/// The limits and timeouts for clients.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Longest message a client may send; etcd's is `--max-request-bytes` + 512 KiB.
    pub message_bytes_max: usize,
    /// `--max-concurrent-streams`, for each connection.
    pub streams_max: u32,
    /// Whether requests that are not gRPC are answered too (`Service::plain`), or refused.
    pub serves_http: bool,
    /// The time without input before a ping (`--grpc-keepalive-interval`). The connection is closed if no input follows
    /// within `keepalive_timeout`.
    pub keepalive_interval: Duration,
    /// `--grpc-keepalive-timeout`.
    pub keepalive_timeout: Duration,
    /// The timeout from the first byte to the end of the HTTP/2 preface.
    pub handshake_timeout: Duration,
    /// How long calls may continue after shutdown has begun.
    pub stop_timeout: Duration,
    /// The limit on unsent response bytes per connection. At the limit, the connection starts no new calls.
    pub unsent_bytes_max: usize,
    /// The limit on bytes of incomplete request messages per connection. The message that exceeds it is refused.
    pub partial_bytes_max: usize,
    /// The memory of open calls, their short requests and unsent responses, over all connections.
    pub calls: &'static Share,
    /// The same for long requests.
    pub uploads: &'static Share,
    /// A long response is cancelled, and its resources are freed, if the client reads nothing for this long. It
    /// also limits how long the requests of a connection wait for memory while none of them gets any.
    pub stall_timeout: Duration,
    /// How long to wait for the end of a request after its response is sent.
    pub linger_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            message_bytes_max: 1536 * 1024 + 512 * 1024,
            streams_max: u32::MAX,
            serves_http: false,
            keepalive_interval: Duration::from_secs(2 * 60 * 60),
            keepalive_timeout: Duration::from_secs(20),
            handshake_timeout: Duration::from_secs(30),
            stop_timeout: net::drain::TIMEOUT,
            unsent_bytes_max: unread_bytes_max(),
            partial_bytes_max: 256 * 1024 * 1024,
            calls: &CALLS,
            uploads: &UPLOADS,
            stall_timeout: Duration::from_secs(60),
            linger_timeout: Duration::from_secs(2),
        }
    }
}
