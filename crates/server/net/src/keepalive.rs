//! TCP keepalive, for accepted and dialled connections.

use rustix::net::sockopt;
use socket::Socket;
use std::io;
use std::time::Duration;

/// The TCP keepalive idle time and probe interval, as in Go.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_secs(15);
/// The number of unanswered probes after which the connection is closed.
const PROBES: u32 = 9;

/// Enables TCP keepalive, as Go's listeners and dialers do. Otherwise a client whose machine lost power would keep its
/// connection and its watches, and a leader would wait long for such a member to acknowledge a snapshot.
///
/// # Errors
/// If the system refuses an option.
pub fn enable_keepalive(socket: &Socket) -> io::Result<()> {
    let Socket::Tcp(stream) = socket else { return Ok(()) };
    sockopt::set_tcp_keepidle(stream, PROBE_INTERVAL)?;
    sockopt::set_tcp_keepintvl(stream, PROBE_INTERVAL)?;
    sockopt::set_tcp_keepcnt(stream, PROBES)?;
    Ok(sockopt::set_socket_keepalive(stream, true)?)
}
