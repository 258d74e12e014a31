//! Log lines for startup and shutdown. They match etcd's, because tools wait for them.

use crate::bind::Bound;
use api::Protocols;
use config::{Config, InitialCluster, Side};
use node::{Handle, Settings};
use std::path::PathBuf;
use syntax::{Url, url, version};
use telemetry::logging;

/// Logs the member's configuration and identity.
pub(super) fn starting(
    config: &Config,
    commit: &str,
    settings: &Settings,
    is_initialized: bool,
    discovered: Option<&InitialCluster>,
) {
    let data_dir = config.data_dir.display();
    if is_initialized {
        tracing::info!(%data_dir, dir_type = "member", "server has already been initialized");
    } else {
        tracing::info!(%data_dir, dir_type = "empty", "Initialize and start etcd server");
        // etcd starts in this case, and setups that replace the data directory of Debian's package rely on that.
        let other = config.data_dir.join("default");
        if other.join("member").is_dir() {
            tracing::warn!(other_data_dir = %other.display(), "starting empty, although a subdirectory has a member's data");
        }
    }
    let mut record = config.start_record(commit, is_initialized);
    let field = record.fields.iter_mut().find(|(name, _)| *name == "initial-cluster");
    if let Some(((_, value), cluster)) = field.zip(discovered) {
        *value = cluster.to_string().into();
    }
    logging::emit(&record);
    tracing::info!(
        local_member_id = format!("{:x}", settings.member_id),
        cluster_id = format!("{:x}", settings.cluster_id),
        "{} local member",
        if is_initialized { "restarting" } else { "starting" }
    );
}

/// Warns about the flags that only the program `etcd` applies.
pub(super) fn process_flags(config: &Config) {
    let flags = [
        ("--memory-mlock", config.memory_mlock),
        ("--enable-pprof", config.enable_pprof),
        ("--enable-distributed-tracing", config.tracing.is_some()),
    ];
    for (flag, _) in flags.into_iter().filter(|(_, is_set)| *is_set) {
        tracing::warn!(flag, "an embedded member ignores this flag, because it affects the whole process");
    }
}

/// Logs that all listeners are bound. Clients still wait until there is a leader.
pub(super) fn serving(config: &Config, handle: &Handle) {
    let local_member_id = format!("{:x}", handle.settings().member_id);
    let view = handle.view();
    let cluster_version = view.roster().cluster_version().unwrap_or("to_be_decided");
    let local_server_version = version::SERVER;
    tracing::info!(local_member_id, local_server_version, cluster_version, "starting etcd server");
    tracing::info!(
        local_member_id,
        initial_advertise_peer_urls = ?url::to_strings(&config.initial_advertise_peer_urls),
        listen_peer_urls = ?url::to_strings(&config.listen_peer_urls),
        advertise_client_urls = ?url::to_strings(&config.advertise_client_urls),
        listen_client_urls = ?url::to_strings(&config.listen_client_urls),
        listen_metrics_urls = ?url::to_strings(&config.listen_metrics_urls),
        "now serving peer/client/metrics"
    );
}

/// Logs the start or the end of shutdown, with etcd's fields.
pub fn closing(config: &Config, message: &'static str) {
    tracing::info!(
        name = config.name,
        data_dir = %config.data_dir.display(),
        advertise_peer_urls = ?url::to_strings(&config.initial_advertise_peer_urls),
        advertise_client_urls = ?url::to_strings(&config.advertise_client_urls),
        "{message}"
    );
}

/// Logs the peer TLS settings, and warns about URLs that ignore them.
pub(super) fn peer_tls(config: &Config) {
    let side = &config.security.peers;
    if !side.is_empty() {
        let cipher_suites = &config.security.cipher_suites;
        tracing::info!(tls_info = tls_info(side), ?cipher_suites, "starting with peer TLS");
    }
    for url in config.listen_peer_urls.iter().filter(|url| url.scheme() == "http") {
        let url = url.to_string();
        if !side.is_empty() {
            tracing::warn!(
                peer_url = url,
                "scheme is HTTP while key and cert files are present; ignoring key and cert files"
            );
        }
        if side.needs_certificate {
            tracing::warn!(
                peer_url = url,
                "scheme is HTTP while --peer-client-cert-auth is enabled; ignoring client cert auth for this URL"
            );
        }
    }
}

/// Warns about client URLs without TLS if certificates are configured.
pub(super) fn plain_clients(config: &Config) {
    let side = &config.security.clients;
    let urls = config.listen_client_urls.iter().chain(&config.listen_client_http_urls);
    for url in urls.filter(|url| !url.is_secure()).map(Url::to_string) {
        if !side.is_empty() {
            tracing::warn!(
                client_url = url,
                "scheme is http or unix while key and cert files are present; ignoring key and cert files"
            );
        }
        if side.needs_certificate {
            tracing::warn!(
                client_url = url,
                "scheme is http or unix while --client-cert-auth is enabled; ignoring client cert auth for this URL"
            );
        }
    }
}

/// Logs the client TLS settings.
pub(super) fn client_tls(config: &Config) {
    let side = &config.security.clients;
    if !side.is_empty() {
        let cipher_suites = &config.security.cipher_suites;
        tracing::info!(tls_info = tls_info(side), ?cipher_suites, "starting with client TLS");
    }
}

fn tls_info(side: &Side) -> String {
    let path = |path: &Option<PathBuf>| path.as_ref().map_or_else(String::new, |path| path.display().to_string());
    format!(
        "cert = {}, key = {}, client-cert={}, client-key={}, trusted-ca = {}, client-cert-auth = {}, crl-file = {}",
        path(&side.certificate),
        path(&side.key),
        path(&side.client_certificate),
        path(&side.client_key),
        path(&side.authorities),
        side.needs_certificate,
        path(&side.revoked),
    )
}

/// Returns a function which logs that a listener is serving clients. Scripts take these lines for readiness.
pub(super) fn serving_clients(bound: &Bound, protocols: Protocols) -> impl FnOnce() + use<> {
    let (address, is_plain, is_secure) = (bound.address.clone(), bound.is_plain, bound.is_secure);
    let traffic = if protocols == Protocols::All { "grpc+http" } else { "http" };
    move || {
        tracing::info!("ready to serve client requests");
        if is_plain {
            tracing::info!(traffic, address, "serving client traffic insecurely; this is strongly discouraged!");
        }
        if is_secure {
            tracing::info!(traffic, address, "serving client traffic securely");
        }
    }
}
