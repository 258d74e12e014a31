//! The client at the other end of a connection.

use crate::reads::Reads;
use fair::Flow;
use net::Accepted;
use node::Handle;
use parking_lot::Mutex;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;
use tls::verify::CertificateInfo;

/// What a connection tells about its client.
#[derive(Clone, Debug, Default)]
pub struct Client {
    /// The connection, with the user of its certificate.
    pub flow: Flow,
    /// The address that it has connected to. It is set only with distributed tracing.
    pub server_address: Option<SocketAddr>,
    /// The common name of the verified certificate. It is set only with `--client-cert-auth`.
    pub common_name: Option<String>,
    /// The same for the audit log, also where it names no user.
    pub certificate_name: Option<String>,
    /// The serial number of that certificate, for the audit log.
    pub certificate_serial: Option<Arc<str>>,
    /// Whether it may list the members without a user. Patroni does that through the gateway before it logs in.
    pub may_list_members: bool,
    /// Whether it calls through the JSON gateway.
    pub uses_gateway: bool,
    /// Whether the connection has TLS.
    pub uses_tls: bool,
    /// See [`Accepted::accepted_at`].
    pub accepted_at: Option<Instant>,
    /// Whether it is the console, which has no other endpoint.
    pub is_console: bool,
    /// Whether it is the archiver that this member has started.
    pub is_archiver: bool,
    /// Whether it has presented a certificate.
    pub has_certificate: bool,
    /// The flow of its latest call with a user.
    pub last_user: Arc<Mutex<Option<Flow>>>,
    /// Its linearizable reads.
    pub reads: Reads,
}

impl Client {
    /// The client at the other end of a connection.
    pub(crate) fn of(Accepted { stream, accepted_at, .. }: &Accepted, handle: &Handle) -> Client {
        let common_name = handle.settings().client_cert_auth.then(|| stream.common_name()).flatten();
        let flow = Flow::new(stream.peer().map(|address| address.ip()));
        let audited =
            handle.settings().audit.as_ref().and_then(|_| CertificateInfo::of(stream.peer_certificate()?).ok());
        Client {
            flow: flow.with_user(common_name.as_deref().unwrap_or_default()),
            server_address: traces::is_enabled().then(|| stream.local()).flatten(),
            common_name,
            certificate_serial: audited.as_ref().map(|info| info.serial.as_str().into()),
            certificate_name: audited.map(|info| info.common_name),
            uses_tls: stream.is_tls(),
            accepted_at: Some(*accepted_at),
            has_certificate: stream.peer_certificate().is_some(),
            ..Client::default()
        }
    }

    /// The flow of a permitted call of `user`. Sets [`Client::last_user`].
    pub(crate) fn identified_as(&self, user: &str) -> Flow {
        let mut last = self.last_user.lock();
        *last = (!user.is_empty()).then(|| last.as_ref().unwrap_or(&self.flow).with_user(user));
        last.as_ref().unwrap_or(&self.flow).clone()
    }

    /// The flow of its latest permitted call.
    pub(crate) fn last_flow(&self) -> Flow {
        self.last_user.lock().as_ref().unwrap_or(&self.flow).clone()
    }
}
