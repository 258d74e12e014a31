//! The flags that both proxies have: where they listen, and their endpoints.

use clap::ArgMatches;
use cmdline::flag::{Flag, Kind};
use quorate::program::bind;
use srv::Endpoint;
use std::net::SocketAddr;
use syntax::Url;
use tokio::net::TcpListener;

pub const LISTEN_ADDR: Flag = Flag::text("listen-addr", "127.0.0.1:23790", "host and port to listen on");
pub const ENDPOINTS: Flag =
    Flag::new("endpoints", Kind::Texts, "127.0.0.1:2379", "comma-separated endpoints of the cluster");
pub const DISCOVERY_SRV: Flag = Flag::text("discovery-srv", "", "domain whose SRV records name the endpoints");
pub const DISCOVERY_SRV_NAME: Flag =
    Flag::text("discovery-srv-name", "", "suffix of the service name in those records");
pub const INSECURE_DISCOVERY: Flag = Flag::switch("insecure-discovery", "accept SRV records of endpoints without TLS");

/// The endpoints from the SRV records, or else from `--endpoints`.
pub async fn endpoints(matches: &ArgMatches) -> Result<Vec<Endpoint>, String> {
    let domain = DISCOVERY_SRV.value(matches);
    let given = || ENDPOINTS.list(matches).into_iter().map(|url| Endpoint { url, priority: 0, weight: 0 }).collect();
    let endpoints: Vec<Endpoint> = if domain.is_empty() { given() } else { discover(matches, &domain).await? };
    match endpoints.is_empty() {
        false => Ok(endpoints),
        true if domain.is_empty() => Err("no endpoints found: --endpoints is empty".to_owned()),
        true if ENDPOINTS.is_given(matches) && !ENDPOINTS.list(matches).is_empty() => Ok(given()),
        true => Err(format!(
            "no endpoints found: the SRV records of {domain} have none with TLS; add --insecure-discovery to use them"
        )),
    }
}

async fn discover(matches: &ArgMatches, domain: &str) -> Result<Vec<Endpoint>, String> {
    let found = srv::client_endpoints(domain, &DISCOVERY_SRV_NAME.value(matches)).await;
    let mut found = found.map_err(|error| format!("--discovery-srv: {error}"))?;
    let urls: Vec<String> = found.iter().map(|endpoint| endpoint.url.clone()).collect();
    tracing::info!("srv-server" = domain, endpoints = ?urls, "discovered cluster from SRV");
    found.retain(|endpoint| INSECURE_DISCOVERY.is_on(matches) || endpoint.url.starts_with("https://"));
    if found.len() < urls.len() {
        tracing::warn!("srv-server" = domain, "endpoints without TLS are not used; --insecure-discovery accepts them");
    }
    Ok(found)
}

/// `--listen-addr` as a URL. As in Go, a port without a host means all addresses.
pub fn listen_url(matches: &ArgMatches) -> Result<Url, String> {
    let address = LISTEN_ADDR.value(matches);
    let host = if address.starts_with(':') { "0.0.0.0" } else { "" };
    Url::parse(&format!("http://{host}{address}"))
        .map_err(|_| format!("failed to validate listen address: {address}; --listen-addr takes HOST:PORT"))
}

/// Binds `--listen-addr`. An endpoint with that address is refused, because each connection would open another.
pub async fn listen(matches: &ArgMatches, endpoints: &[Endpoint]) -> Result<TcpListener, String> {
    let url = listen_url(matches)?;
    let failed = |reason: String| format!("--listen-addr {}: {reason}", url.authority());
    let listener = bind::port(&url, bind::Options::default()).await.map_err(|error| failed(error.to_string()))?;
    let own = listener.local_addr().map_err(|error| failed(error.to_string()))?;
    let is_own = |other: &SocketAddr| {
        let is_local = || std::net::UdpSocket::bind((other.ip(), 0)).is_ok();
        other.port() == own.port() && (other.ip() == own.ip() || (own.ip().is_unspecified() && is_local()))
    };
    for address in endpoints.iter().map(address) {
        // A name that has no address yet is resolved again for each connection.
        if net::resolve(address).await.unwrap_or_default().iter().any(is_own) {
            return Err(format!("SRV or endpoint ({address}) should not resolve to the listen addr ({own})"));
        }
    }
    Ok(listener)
}

/// The host and port of an endpoint.
pub fn address(endpoint: &Endpoint) -> &str {
    syntax::endpoint::split(&endpoint.url).address
}
