//! The settings of the gRPC proxy, and what its connections share.

use crate::cache::Cache;
use crate::namespace::Namespace;
use crate::registration::Registration;
use crate::upstream::Upstream;
use crate::watch::Watches;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::time::Duration;

/// Serves the pages below `/debug/pprof`. Returns `None` for another path.
pub type Profiles = fn(http::Uri) -> BoxFuture<'static, Option<http::Response<Bytes>>>;

/// The settings of the gRPC proxy.
pub struct Settings {
    /// The prefix of all keys. It may be empty.
    pub namespace: Bytes,
    /// How the proxy appears in the member list.
    pub registration: Registration,
    /// The interval at which the endpoints are replaced by the members' client URLs.
    pub sync_interval: Option<Duration>,
    /// The limits for clients.
    pub limits: grpc::Limits,
    /// Set by `--enable-pprof`.
    pub profiles: Option<Profiles>,
}

/// The gRPC proxy.
pub struct Proxy {
    pub(crate) settings: Settings,
    pub(crate) namespace: Namespace,
    pub(crate) upstream: Arc<Upstream>,
    pub(crate) cache: Cache,
    pub(crate) watches: Watches,
}

impl Proxy {
    /// A proxy for the endpoints of `client`, which must have no credentials.
    pub fn new(client: quorate_client::Client, settings: Settings) -> Proxy {
        crate::metrics::register();
        let (namespace, upstream) = (Namespace::new(settings.namespace.clone()), Arc::new(Upstream::new(client)));
        let watches = Watches::new(upstream.clone(), namespace.clone());
        Proxy { settings, namespace, upstream, cache: Cache::default(), watches }
    }

    /// Keeps the proxy registered and its endpoints current until `stopped` resolves. Then removes the registration.
    pub async fn maintain(&self, stopped: impl Future<Output = ()>) {
        tokio::select! {
            () = self.settings.registration.keep(&self.upstream, &self.namespace, stopped) => {}
            () = self.upstream.follow_members(self.settings.sync_interval) => {}
            () = self.upstream.log_failures() => {}
            () = self.cache.expire() => {}
        }
    }
}
