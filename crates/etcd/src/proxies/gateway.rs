//! `etcd gateway start`

use super::common::{self, DISCOVERY_SRV, DISCOVERY_SRV_NAME, ENDPOINTS, INSECURE_DISCOVERY, LISTEN_ADDR};
use crate::signals::Signals;
use clap::ArgMatches;
use cmdline::flag::{Flag, Kind};
use cmdline::spec::CommandSpec;
use proxy::tcp::{self, Target};
use quorate::program::notify;
use std::time::Duration;
use syntax::Url;
use tokio::signal::unix::SignalKind;

const RETRY_DELAY: Flag =
    Flag::new("retry-delay", Kind::Duration, "1m0s", "pause before an endpoint that is down is tried again");
const TRUSTED_CA_FILE: Flag =
    Flag::text("trusted-ca-file", "", "accepted, no effect: the clients verify the certificates of the members");

/// The meaning of `--retry-delay=0`, as in etcd.
const RETRY_DELAY_UNSET: Duration = Duration::from_secs(5 * 60);

pub const COMMAND: CommandSpec =
    CommandSpec::new("gateway <subcommand>", "Forward TCP connections to the members").subcommands(&[START]);
const START: CommandSpec = CommandSpec::new("start", "Start the gateway").without_arguments().flags(&[
    LISTEN_ADDR,
    ENDPOINTS,
    DISCOVERY_SRV,
    DISCOVERY_SRV_NAME,
    INSECURE_DISCOVERY,
    TRUSTED_CA_FILE,
    RETRY_DELAY,
]);

/// Runs the gateway. Returns the signal that has stopped it.
pub async fn run(matches: &ArgMatches, mut signals: Signals) -> Result<SignalKind, String> {
    let arguments: Vec<String> = std::env::args_os().map(|text| text.to_string_lossy().into_owned()).collect();
    tracing::info!(args = ?arguments, "Running: ");
    let endpoints = common::endpoints(matches).await?;
    let targets = endpoints.iter().map(target).collect::<Result<_, _>>()?;
    let listener = common::listen(matches, &endpoints).await?;
    let retry_delay = Some(RETRY_DELAY.duration(matches).to_std()).filter(|delay| !delay.is_zero());
    signals.enable_graceful_shutdown();
    notify::ready();
    tokio::spawn(tcp::serve(socket::Listener::Tcp(listener), targets, retry_delay.unwrap_or(RETRY_DELAY_UNSET)));
    Ok(signals.next().await)
}

fn target(endpoint: &srv::Endpoint) -> Result<Target, String> {
    let address = common::address(endpoint);
    match Url::parse(&format!("http://{address}")) {
        Ok(url) if url.port().parse::<u16>().is_ok() && !endpoint.url.starts_with("unix") => {
            Ok(Target { address: address.to_owned(), priority: endpoint.priority, weight: endpoint.weight })
        }
        _ => Err(format!("error parsing endpoint {:?}; the gateway takes HOST:PORT", endpoint.url)),
    }
}
