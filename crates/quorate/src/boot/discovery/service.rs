//! Registers this member at the discovery service, and waits for the others.
//!
//! Each round reads the whole registry. A round can therefore be repeated after any interruption.

use super::registry::{self, Registration, Registry, Step};
use config::{Config, DiscoveryService, InitialCluster, Login};
use proto::etcdserverpb::{PutRequest, RangeRequest, WatchCreateRequest};
use quorate_client::{Client, Code, Credentials, Error, Pair, Tls};
use socket::backoff::Backoff;
use std::time::Duration;
use syntax::url;

/// The pause after a failed request.
const BACKOFF: Backoff = Backoff { min: Duration::from_millis(250), max: Duration::from_secs(8) };
/// The registry is read at least this often. A watch reports neither a new size nor a restore of the service.
const READ_INTERVAL: Duration = Duration::from_secs(10);

/// Why a round has failed.
enum Failure {
    Request(Error),
    Registry(String),
}

/// Returns the members once all have registered. As in etcd, the wait has no time limit.
pub async fn join(config: &Config, settings: &DiscoveryService) -> Result<InitialCluster, String> {
    let own = config.join_cluster().map_err(|error| error.to_string())?;
    let urls = url::to_strings(&config.initial_advertise_peer_urls);
    let mut registry =
        Registry::new(&settings.token, store::roster::identity::member_id(&urls, &settings.token, None), &own);
    let client = Client::new(client_config(settings)).map_err(|error| match error {
        Error::Tls(_) => format!("{error}; check --discovery-cacert, --discovery-cert and --discovery-key"),
        _ => format!("{error}; check --discovery-endpoints"),
    })?;
    let (mut backoff, mut known) = (BACKOFF.min, Vec::new());
    loop {
        match round(&client, &mut registry, &mut known).await {
            Ok(Some(cluster)) => return Ok(cluster),
            Ok(None) => backoff = BACKOFF.min,
            Err(Failure::Registry(reason)) => return Err(reason),
            Err(Failure::Request(error)) if is_refusal(&error) => {
                return Err(format!(
                    "{error}; --discovery-user and --discovery-password must name a user who may read {}, and read and \
                     write the prefix {}",
                    registry.size_key, registry.members_prefix
                ));
            }
            Err(Failure::Request(error)) => {
                let troubles = client.troubles().into_iter().map(|one| format!("{}: {}", one.endpoint, one.reason));
                let reason = troubles.collect::<Vec<_>>().join("; ");
                tracing::warn!(%error, reason, ?backoff, "retry connecting to discovery service");
                tokio::time::sleep(backoff).await;
                backoff = BACKOFF.after(backoff);
            }
        }
    }
}

/// Reads the registry and takes one step. `known` are the registrations that have been logged.
async fn round(
    client: &Client,
    registry: &mut Registry,
    known: &mut Vec<Registration>,
) -> Result<Option<InitialCluster>, Failure> {
    let size = RangeRequest { key: registry.size_key.clone().into(), ..RangeRequest::default() };
    let size = client.range(size).await.map_err(Failure::Request)?;
    let size = registry.size(size.kvs.first(), client.endpoints()).map_err(Failure::Registry)?;
    let key = bytes::Bytes::from(registry.members_prefix.clone());
    let range_end = quorate_client::range::prefix_end(&key);
    let members = RangeRequest { key: key.clone(), range_end: range_end.clone(), ..RangeRequest::default() };
    let members = client.range(members).await.map_err(Failure::Request)?;
    let found = registry::registrations(members.kvs);
    for Registration { key, value } in found.iter().filter(|registration| !known.contains(registration)) {
        tracing::info!(memberKey = key, memberInfo = value, "found peer from discovery service");
    }
    *known = found;
    match registry.step(size, known).map_err(Failure::Registry)? {
        Step::Register => {
            let Registration { key, value } = &registry.own;
            let put = PutRequest { key: key.clone().into(), value: value.clone().into(), ..PutRequest::default() };
            client.put(put).await.map_err(Failure::Request)?;
            tracing::info!(memberKey = key, memberInfo = value, "register member itself successfully");
            registry.has_registered = true;
        }
        Step::Wait => {
            tracing::info!(clusterSize = size, found_peers = known.len(), "waiting for peers from discovery service");
            let start_revision = members.header.map_or(0, |header| header.revision.saturating_add(1));
            let changes = WatchCreateRequest { key, range_end, start_revision, ..WatchCreateRequest::default() };
            if let Ok(response) = tokio::time::timeout(READ_INTERVAL, client.watch(changes).recv()).await
                && let Some(error) =
                    response.map_err(Failure::Request)?.as_ref().and_then(quorate_client::Watcher::cancellation)
            {
                return Err(Failure::Request(error));
            }
        }
        Step::Start(cluster) => {
            tracing::info!(
                clusterSize = size,
                found_peers = known.len(),
                "found all needed peers from discovery service"
            );
            return Ok(Some(cluster));
        }
    }
    Ok(None)
}

/// Whether the service has rejected this member's credentials, so that a retry cannot succeed.
fn is_refusal(error: &Error) -> bool {
    matches!(error.code(), None | Some(Code::InvalidArgument | Code::PermissionDenied | Code::Unauthenticated))
}

fn client_config(settings: &DiscoveryService) -> quorate_client::Config {
    let mut config = quorate_client::Config::to(&settings.endpoints);
    config.tls = settings.uses_tls.then(|| {
        let mut tls = Tls::default();
        tls.authorities = settings.authorities.clone();
        tls.pair = settings.pair.as_ref().map(|pair| Pair::new(&pair.certificate, &pair.key));
        tls.server_name = settings.server_name.clone();
        tls.skip_verification = settings.skips_verification;
        tls
    });
    config.connect_timeout = settings.dial_timeout.unwrap_or(config.connect_timeout);
    config.keep_alive_time = settings.keepalive_time.unwrap_or(config.keep_alive_time);
    config.keep_alive_timeout = settings.keepalive_timeout.unwrap_or(config.keep_alive_timeout);
    config.timeout = settings.request_timeout;
    config.request_bytes_max = settings.request_bytes_max.unwrap_or(config.request_bytes_max);
    config.response_bytes_max = settings.response_bytes_max.unwrap_or(config.response_bytes_max);
    config.credentials = settings.login.clone().map(|login| match login {
        Login::User(name, password) => Credentials::user(name, password),
        Login::Token(token) => Credentials::Token(token),
    });
    config
}
