//! The client at the other end of a connection.

use node::Handle;
use std::net::IpAddr;

/// What a connection tells about its client.
#[derive(Clone, Debug, Default)]
pub struct Client {
    /// `None` on a unix socket.
    pub address: Option<IpAddr>,
    /// The common name of the verified certificate. It is set only with `--client-cert-auth`.
    pub common_name: Option<String>,
    /// Whether it may list the members without a user. Patroni does that through the gateway before it logs in.
    pub may_list_members: bool,
    /// Whether it calls through the JSON gateway.
    pub uses_gateway: bool,
}

impl Client {
    /// The client at the other end of `stream`.
    pub(crate) fn of(stream: &tls::Stream, handle: &Handle) -> Client {
        Client {
            address: stream.peer().map(|address| address.ip()),
            common_name: handle.settings().client_cert_auth.then(|| stream.common_name()).flatten(),
            may_list_members: false,
            uses_gateway: false,
        }
    }
}
