//! The client at the other end of a connection.

use node::Handle;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};

/// A longer user name is cut in the description of a client.
const USER_BYTES_MAX: usize = 64;

/// What a connection tells about its client.
#[derive(Clone, Debug, Default)]
pub struct Client {
    /// `None` on a unix socket.
    pub address: Option<IpAddr>,
    /// The address that it has connected to. It is set only with distributed tracing.
    pub server_address: Option<SocketAddr>,
    /// The common name of the verified certificate. It is set only with `--client-cert-auth`.
    pub common_name: Option<String>,
    /// Whether it may list the members without a user. Patroni does that through the gateway before it logs in.
    pub may_list_members: bool,
    /// Whether it calls through the JSON gateway.
    pub uses_gateway: bool,
    /// Whether it is the console, which has no other endpoint.
    pub is_console: bool,
    /// Whether it has presented a certificate.
    pub has_certificate: bool,
    /// The user of its latest permitted call, for the list of the busiest clients.
    pub last_user: Arc<Mutex<String>>,
}

impl Client {
    /// The client at the other end of `stream`.
    pub(crate) fn of(stream: &tls::Stream, handle: &Handle) -> Client {
        Client {
            address: stream.peer().map(|address| address.ip()),
            server_address: traces::is_enabled().then(|| stream.local()).flatten(),
            common_name: handle.settings().client_cert_auth.then(|| stream.common_name()).flatten(),
            has_certificate: stream.peer_certificate().is_some(),
            ..Client::default()
        }
    }

    /// Sets [`Client::last_user`].
    pub(crate) fn identified_as(&self, user: &str) {
        user.clone_into(&mut self.last_user.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// Its address and its user, such as `10.0.0.1 root`.
    pub(crate) fn describe(&self) -> String {
        let address = self.address.map_or("unix".to_owned(), |address| address.to_canonical().to_string());
        let user = self.last_user.lock().unwrap_or_else(PoisonError::into_inner);
        match if user.is_empty() { self.common_name.as_deref().unwrap_or_default() } else { &user } {
            "" => address,
            user => format!("{address} {}", &user[..user.floor_char_boundary(USER_BYTES_MAX)]),
        }
    }
}
