//! Opens the peer ports during a start, so that a peer can check where a request comes from, and send a snapshot.

use crate::secure::TlsContext;
use crate::{StartError, bind};
use config::Config;
use net::TlsAcceptor;
use peer::Callback;
use std::sync::OnceLock;

/// The ports of `--listen-peer-urls`, with the TLS settings that the running member has.
pub struct PeerPorts<'a> {
    config: &'a Config,
    /// Read at the first use, since most starts never open the ports here.
    tls: OnceLock<Result<Option<TlsAcceptor>, StartError>>,
}

impl<'a> PeerPorts<'a> {
    pub fn new(config: &'a Config) -> Self {
        PeerPorts { config, tls: OnceLock::new() }
    }

    /// Binds the ports for one request. The socket files must be held until it has ended.
    ///
    /// # Errors
    /// If a port or a certificate cannot be used.
    pub async fn open(&self) -> Result<(Callback, bind::Files), StartError> {
        let (config, mut files) = (self.config, bind::Files::default());
        let tls = self.tls.get_or_init(|| TlsContext::open(config, None).map(|context| context.peers)).clone()?;
        let all = bind::each(config, &config.listen_peer_urls, "listen-peer-urls", &mut files).await?;
        let listeners = all.into_iter().map(|bound| (bound.listener, tls.clone().filter(|_| bound.is_secure)));
        Ok((Callback::new(listeners), files))
    }
}
