//! `etcd grpc-proxy start`

use super::common::{self, DISCOVERY_SRV, DISCOVERY_SRV_NAME, ENDPOINTS, INSECURE_DISCOVERY, LISTEN_ADDR};
use super::security;
use crate::signals::Signals;
use clap::ArgMatches;
use cmdline::flag::{Flag, Kind};
use cmdline::spec::CommandSpec;
use grpc::Limits;
use net::{Edge, Endpoint, TlsAcceptor, TlsMode, descriptors, drain, shutdown_signal};
use proxy::{Profiles, Proxy, Registration, Settings};
use quorate::program::bind;
use quorate::program::notify;
use quorate_client::{Client, Config};
use socket::Listener;
use std::sync::Arc;
use std::time::Duration;
use syntax::Url;
use tokio::signal::unix::SignalKind;
use tokio::sync::watch;

const fn duration(name: &'static str, default: &'static str, help: &'static str) -> Flag {
    Flag::new(name, Kind::Duration, default, help)
}

const METRICS_ADDR: Flag = Flag::text("metrics-addr", "", "URL of another listener for the metrics and health pages");
const SYNC_INTERVAL: Flag = duration(
    "endpoints-auto-sync-interval",
    "0s",
    "interval for taking the endpoints from the member list; 0 disables it",
);
const DIAL_KEEPALIVE_TIME: Flag =
    duration("dial-keepalive-time", "0s", "interval of pings to the members, raised to 10s; 0 disables them");
const DIAL_KEEPALIVE_TIMEOUT: Flag = duration("dial-keepalive-timeout", "20s", "timeout of a ping to a member");
const PERMIT_WITHOUT_STREAM: Flag =
    Flag::switch("permit-without-stream", "accepted, no effect: members refuse pings on idle connections");
const ADVERTISE_CLIENT_URL: Flag = Flag::text(
    "advertise-client-url",
    "127.0.0.1:23790",
    "address of this proxy in the member list; empty lists the members",
);
const RESOLVER_PREFIX: Flag =
    Flag::text("resolver-prefix", "", "key prefix below which all proxies of a group register");
const RESOLVER_TTL: Flag = Flag::int("resolver-ttl", "TTL of the registration, in seconds");
const NAMESPACE: Flag = Flag::text("namespace", "", "prefix for all keys of the clients");
const ENABLE_PPROF: Flag = Flag::switch("enable-pprof", "serve CPU profiles at /debug/pprof/");
const MAX_SEND_BYTES: Flag = Flag::new("max-send-bytes", Kind::Int, "1572864", "size limit of a request to a member");
const MAX_RECV_BYTES: Flag =
    Flag::new("max-recv-bytes", Kind::Int, "2147483647", "size limit of a unary response of a member");
const KEEPALIVE_MIN_TIME: Flag =
    duration("grpc-keepalive-min-time", "5s", "accepted, no effect: clients may ping at any interval");
const KEEPALIVE_INTERVAL: Flag =
    duration("grpc-keepalive-interval", "2h0m0s", "time without input before a client is pinged; 0 means the default");
const KEEPALIVE_TIMEOUT: Flag =
    duration("grpc-keepalive-timeout", "20s", "timeout of a ping to a client; 0 means the default");
const MAX_CONCURRENT_STREAMS: Flag =
    Flag::new("max-concurrent-streams", Kind::Uint, "4294967295", "limit on the concurrent calls of one connection");
const ORDERING: Flag = Flag::switch("experimental-serializable-ordering", "refused; use linearizable reads");
const LEASING: Flag = Flag::text("experimental-leasing-prefix", "", "refused; use the package leasing in the client");
const GRPC_LOGGING: Flag = Flag::switch("experimental-enable-grpc-logging", "refused; /proxy/metrics counts the calls");
pub const DEBUG: Flag = Flag::switch("debug", "log at the level debug");

/// etcd's timeout for a connection to a member.
const DIAL_TIMEOUT: Duration = Duration::from_secs(5);
/// grpc-go's limit on a request, which etcd's proxy has.
const REQUEST_BYTES_MIN: usize = 4 << 20;

pub const COMMAND: CommandSpec =
    CommandSpec::new("grpc-proxy <subcommand>", "Serve the gRPC API in front of the members").subcommands(&[START]);
const START: CommandSpec = CommandSpec::new("start", "Start the gRPC proxy").without_arguments().flags(&[
    LISTEN_ADDR,
    ENDPOINTS,
    DISCOVERY_SRV,
    DISCOVERY_SRV_NAME,
    INSECURE_DISCOVERY,
    METRICS_ADDR,
    SYNC_INTERVAL,
    DIAL_KEEPALIVE_TIME,
    DIAL_KEEPALIVE_TIMEOUT,
    PERMIT_WITHOUT_STREAM,
    ADVERTISE_CLIENT_URL,
    RESOLVER_PREFIX,
    RESOLVER_TTL,
    NAMESPACE,
    ENABLE_PPROF,
    MAX_SEND_BYTES,
    MAX_RECV_BYTES,
    KEEPALIVE_MIN_TIME,
    KEEPALIVE_INTERVAL,
    KEEPALIVE_TIMEOUT,
    MAX_CONCURRENT_STREAMS,
    ORDERING,
    LEASING,
    GRPC_LOGGING,
    DEBUG,
    security::CERT,
    security::KEY,
    security::CACERT,
    security::SKIP_VERIFY,
    security::CERT_FILE,
    security::KEY_FILE,
    security::TRUSTED_CA_FILE,
    security::CLIENT_CRL_FILE,
    security::CIPHER_SUITES,
    security::MIN_VERSION,
    security::MAX_VERSION,
    security::AUTO_TLS,
    security::VALIDITY,
    security::DATA_DIR,
]);

/// Runs the proxy. Returns the signal that has stopped it.
pub async fn run(matches: &ArgMatches, mut signals: Signals) -> Result<SignalKind, String> {
    refuse_experimental(matches)?;
    let (registration, protocol) = (registration(matches)?, security::protocol(matches)?);
    let endpoints = common::endpoints(matches).await?;
    let config = client_config(matches, &endpoints)?;
    let settings = settings(matches, registration, config.request_bytes_max);
    let client = Client::new(config).map_err(|error| format!("--endpoints: {error}"))?;
    let listener = Listener::Tcp(common::listen(matches, &endpoints).await?);
    let (acceptor, for_metrics) = security::acceptors(matches, protocol)?.unzip();
    let metrics = metrics_endpoint(matches, for_metrics).await?;
    let clients =
        Endpoint { listener, tls_mode: acceptor.map_or(TlsMode::Plain, TlsMode::Tls), audit: None, is_hidden: None };
    let address = LISTEN_ADDR.value(matches);
    tracing::info!(address, endpoints = ?client.endpoints(), "listening for gRPC proxy client requests");
    if !ADVERTISE_CLIENT_URL.is_given(matches) && settings.registration.address != address {
        let advertised = &settings.registration.address;
        tracing::warn!(
            advertised,
            "the member list has another address than --listen-addr; set --advertise-client-url"
        );
    }

    let edge = Edge::start().map_err(|error| format!("cannot start the edge's threads: {error}"))?;
    tokio::spawn(descriptors::divide(|_| usize::MAX));
    let proxy = Arc::new(Proxy::new(client, settings));
    let (stop, stopped) = watch::channel(false);
    signals.enable_graceful_shutdown();
    tracing::info!(address, "started gRPC proxy");
    notify::ready();
    let (signal, ..) = tokio::join!(
        async {
            let signal = signals.next().await;
            stop.send_replace(true);
            signal
        },
        proxy::serve(clients, &edge, proxy.clone(), stopped.clone()),
        futures_util::future::OptionFuture::from(metrics.map(|metrics| proxy::serve_metrics(
            metrics,
            &edge,
            proxy.clone(),
            stopped.clone()
        ))),
        proxy.maintain(shutdown_signal(stopped)),
    );
    let _ = tokio::time::timeout(drain::TIMEOUT, stop.closed()).await;
    tracing::info!(address, "stop listening gRPC proxy client requests");
    Ok(signal)
}

fn refuse_experimental(matches: &ArgMatches) -> Result<(), String> {
    let is_set =
        |flag: &Flag| if flag.kind == Kind::Bool { flag.is_on(matches) } else { !flag.value(matches).is_empty() };
    match [ORDERING, LEASING, GRPC_LOGGING].into_iter().find(is_set) {
        Some(flag) => Err(format!("--{} is {}", flag.name, flag.help.replace("refused", "not supported"))),
        None => Ok(()),
    }
}

fn registration(matches: &ArgMatches) -> Result<Registration, String> {
    let (prefix, ttl) = (RESOLVER_PREFIX.value(matches), RESOLVER_TTL.number(matches));
    let address = ADVERTISE_CLIENT_URL.value(matches);
    let resolver = match (prefix.is_empty(), ttl > 0) {
        (true, false) => None,
        (true, true) => return Err(r#"invalid resolver-prefix "": --resolver-ttl needs --resolver-prefix"#.to_owned()),
        (false, false) => return Err(format!("invalid resolver-ttl {ttl}: --resolver-prefix needs at least 1 second")),
        _ if address.is_empty() => {
            return Err(r#"invalid advertise-client-url "": --resolver-prefix needs one"#.to_owned());
        }
        (false, true) => Some((prefix, ttl)),
    };
    Ok(Registration { name: rustix::system::uname().nodename().to_string_lossy().into_owned(), address, resolver })
}

/// A duration above zero.
fn positive(flag: Flag, matches: &ArgMatches) -> Option<Duration> {
    Some(flag.duration(matches).to_std()).filter(|duration| !duration.is_zero())
}

fn client_config(matches: &ArgMatches, endpoints: &[srv::Endpoint]) -> Result<Config, String> {
    let bytes = |flag: Flag| usize::try_from(flag.number(matches)).ok().filter(|bytes| *bytes > 0);
    let mut config = Config::to(endpoints.iter().map(|endpoint| &endpoint.url));
    config.tls = security::to_members(matches)?;
    config.connect_timeout = DIAL_TIMEOUT;
    config.keep_alive_time = positive(DIAL_KEEPALIVE_TIME, matches).unwrap_or(quorate_client::KEEP_ALIVE_NEVER);
    config.keep_alive_timeout =
        positive(DIAL_KEEPALIVE_TIMEOUT, matches).unwrap_or(Limits::default().keepalive_timeout);
    config.request_bytes_max = bytes(MAX_SEND_BYTES).unwrap_or(config.request_bytes_max);
    config.response_bytes_max = bytes(MAX_RECV_BYTES).unwrap_or(config.response_bytes_max);
    Ok(config)
}

fn settings(matches: &ArgMatches, registration: Registration, request_bytes_max: usize) -> Settings {
    let defaults = Limits::default();
    let streams_max = u32::try_from(MAX_CONCURRENT_STREAMS.count(matches)).ok().filter(|count| *count > 0);
    let profiles: Profiles = |uri| Box::pin(api::profile_page(uri));
    Settings {
        namespace: NAMESPACE.value(matches).into(),
        registration,
        sync_interval: positive(SYNC_INTERVAL, matches),
        limits: Limits {
            message_bytes_max: request_bytes_max.max(REQUEST_BYTES_MIN),
            streams_max: streams_max.unwrap_or(defaults.streams_max),
            keepalive_interval: positive(KEEPALIVE_INTERVAL, matches).unwrap_or(defaults.keepalive_interval),
            keepalive_timeout: positive(KEEPALIVE_TIMEOUT, matches).unwrap_or(defaults.keepalive_timeout),
            ..defaults
        },
        profiles: ENABLE_PPROF.is_on(matches).then_some(profiles),
    }
}

async fn metrics_endpoint(matches: &ArgMatches, acceptor: Option<TlsAcceptor>) -> Result<Option<Endpoint>, String> {
    let address = METRICS_ADDR.value(matches);
    if address.is_empty() {
        return Ok(None);
    }
    let failed = |reason: &str| format!("--metrics-addr {address}: {reason}");
    let url = Url::parse(&address.replace("://:", "://0.0.0.0:")).ok().filter(|url| !url.is_unix());
    let url = url.ok_or_else(|| failed("it takes a URL such as http://127.0.0.1:23791"))?;
    let tls_mode = match acceptor {
        _ if !url.is_secure() => TlsMode::Plain,
        Some(acceptor) => TlsMode::Tls(acceptor),
        None => return Err(failed("https needs --cert-file and --key-file, or --auto-tls")),
    };
    let listener =
        Listener::Tcp(bind::port(&url, bind::Options::default()).await.map_err(|error| failed(&error.to_string()))?);
    tracing::info!(address, "gRPC proxy listening for metrics");
    Ok(Some(Endpoint { listener, tls_mode, audit: None, is_hidden: None }))
}
