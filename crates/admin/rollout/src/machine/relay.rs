//! Passes the operator's bytes to the member's client port, and to no other address.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use config::Config;

use super::facts;
use crate::error::{Error, Result};

/// How long a request waits for bytes of the member.
const WAIT: Duration = Duration::from_millis(20);
const ANSWER_BYTES_MAX: usize = 4 << 20;
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// Connects where the member listens for the clients that it advertises. A host cannot reach every advertised address.
pub fn connect(config: &Config) -> Result<TcpStream> {
    let mut urls = Vec::from_iter(config.listen_client_urls.iter().filter(|url| !url.is_unix()));
    urls.sort_by_key(|url| (!config.advertise_client_urls.iter().any(|it| it.port() == url.port()), !url.is_secure()));
    let url = urls.first().ok_or_else(|| Error::Failed("it has no TCP port for clients".to_owned()))?;

    // Linux takes a wildcard address for this host.
    facts::reach(&url.to_string()).map_err(Error::Failed)
}

/// See [`Request::Relay`](crate::wire::Request::Relay).
pub fn exchange(stream: &mut TcpStream, bytes: &[u8]) -> (Vec<u8>, bool) {
    // After a failed write, the member's last bytes may still tell why it has closed the connection.
    let _ = stream.set_write_timeout(Some(WRITE_TIMEOUT)).and_then(|()| stream.write_all(bytes));

    let mut answer = vec![0; ANSWER_BYTES_MAX];
    match stream.set_read_timeout(Some(WAIT)).and_then(|()| stream.read(&mut answer)) {
        Ok(length) => (answer[..length].to_vec(), length > 0),
        Err(error) => (Vec::new(), matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)),
    }
}
