//! Paces a start that waits, and tells its reason in the log, to the service manager, and at the client and metrics
//! ports.

use crate::secure::{HTTP1, TlsContext};
use crate::{StartError, bind, notify};
use config::Config;
use member::start::Wait;
use os::threads::guarded;
use socket::backoff::Backoff;
use std::time::{Duration, Instant};
use syntax::Url;
use telemetry::logging::throttle::Throttle;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The pause between two rounds.
const BACKOFF: Backoff = Backoff { min: Duration::from_millis(50), max: Duration::from_millis(500) };
/// How often the same reason is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(30);

/// The waits of one start.
pub struct Waiting<'a> {
    config: &'a Config,
    pause: Duration,
    warnings: Throttle,
    /// Present from the first wait on.
    current: Option<watch::Sender<Wait>>,
    ports: JoinSet<()>,
    socket_files: bind::Files,
}

impl<'a> Waiting<'a> {
    pub fn new(config: &'a Config) -> Self {
        Waiting {
            config,
            pause: BACKOFF.min,
            warnings: Throttle::new(LOG_INTERVAL),
            current: None,
            ports: JoinSet::new(),
            socket_files: bind::Files::default(),
        }
    }

    /// Reports `wait`, and returns when the next round is due.
    pub async fn pause(&mut self, wait: Wait) {
        match &self.current {
            Some(current) => _ = current.send_replace(wait.clone()),
            None => {
                let (current, shown) = watch::channel(wait.clone());
                self.current = Some(current);
                // The same error ends the start when the member binds its ports for good.
                if let Err(error) = self.open_ports(&shown).await {
                    tracing::warn!(%error, "cannot tell clients why this member waits");
                }
            }
        }

        let reason = wait.reason();
        if self.warnings.due(&reason, Instant::now()).is_some() {
            let cause = if let Wait::Rejoin { cause, .. } = &wait { Some(cause.as_str()) } else { None };
            tracing::warn!(cause, reason, "{}", wait.subject());
        }
        notify::extend_start(notify::EXTENSION, &wait.to_string());

        tokio::time::sleep(self.pause).await;
        self.pause = BACKOFF.after(self.pause);
    }

    /// Closes the ports, so that the member can bind them.
    pub async fn end(mut self) {
        self.ports.shutdown().await;
    }

    async fn open_ports(&mut self, shown: &watch::Receiver<Wait>) -> Result<(), StartError> {
        let config = self.config;
        // This may be a copy of the configuration, with its own peer port. It must not take the ports of the original.
        let mut advertised = config.initial_advertise_peer_urls.iter();
        let is_listening = |url: &Url| config.listen_peer_urls.iter().any(|own| own.port() == url.port());
        if config.given_for_first_start.contains(&"initial-advertise-peer-urls") && !advertised.any(is_listening) {
            return Ok(());
        }

        let secure = TlsContext::open_for(config, None, &[HTTP1])?;

        for (urls, flag, acceptor) in [
            (&config.listen_client_urls, "listen-client-urls", &secure.clients),
            (&config.listen_client_http_urls, "listen-client-http-urls", &secure.clients),
            (&config.listen_metrics_urls, "listen-metrics-urls", &secure.metrics),
        ] {
            for bound in bind::shared(config, urls, flag, &mut self.socket_files).await? {
                self.ports.spawn(guarded(api::serve_waiting(bound.endpoint(acceptor.as_ref(), None), shown.clone())));
            }
        }
        Ok(())
    }
}
