//! Turns the global flags and the environment into a [`Cluster`].
//!
//! A flag overrides its variable. The variables of version 3 apply where version 2 has no setting, so that one
//! environment serves the commands of both versions.

use std::time::Duration;

use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use syntax::go;

use super::cluster::Cluster;
use super::commands::{
    CA_FILE, CERT_FILE, DEBUG, DISCOVERY_SRV, ENDPOINT, ENDPOINTS, INSECURE_DISCOVERY, KEY_FILE, NO_SYNC, PEERS,
    TIMEOUT, TOTAL_TIMEOUT, USERNAME,
};
use super::error::{Error, SERVER_ERROR, failure};
use super::line::Line;
use super::variables;
use crate::discovery::DiscoveryFlags;
use crate::password;
use crate::secure::TlsFlags;

/// The longest connection attempt, as in etcdctl.
const DIAL_TIMEOUT_MAX: Duration = Duration::from_secs(30);

/// Reads a variable; see [`variables::get`].
pub type Environment = fn(&str) -> String;

/// Whether a missing password is asked for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Prompt {
    Allowed,
    /// A user without a password is ignored.
    Never,
}

/// The first value that is not empty: of each flag, and then of its variable.
fn setting(line: &Line, environment: Environment, flags: &[&Flag]) -> Option<String> {
    let values = flags.iter().flat_map(|flag| {
        let variable = format!("ETCDCTL_{}", flag.name.to_uppercase().replace('-', "_"));
        [String::from_utf8_lossy(line.given(flag)).into_owned(), environment(&variable)]
    });
    values.into_iter().find(|value| !value.is_empty())
}

/// The cluster at the given or discovered endpoints. Sends nothing to them.
pub async fn cluster(line: &Line, environment: Environment, prompt: Prompt) -> Result<Cluster> {
    let setting = |flags: &[&Flag]| setting(line, environment, flags);
    let discovery = DiscoveryFlags {
        domain: setting(&[&DISCOVERY_SRV]).unwrap_or_default(),
        name: environment("ETCDCTL_DISCOVERY_SRV_NAME"),
        // As in etcdctl, any value of the variable counts as true.
        is_insecure: line.is_on(&INSECURE_DISCOVERY) || !environment("ETCDCTL_INSECURE_DISCOVERY").is_empty(),
    };
    let discovered = discovery.endpoints().await?;
    let switch = |name| go::number::parse_bool(environment(name).trim()).ok();
    let (cert, key) = match (setting(&[&CERT_FILE]), setting(&[&KEY_FILE])) {
        (None, None) => (environment("ETCDCTL_CERT"), environment("ETCDCTL_KEY")),
        (cert, key) => (cert.unwrap_or_default(), key.unwrap_or_default()),
    };
    let secure = TlsFlags {
        cert,
        key,
        cacert: setting(&[&CA_FILE]).unwrap_or_else(|| environment("ETCDCTL_CACERT")),
        insecure_transport: switch("ETCDCTL_INSECURE_TRANSPORT").unwrap_or(true),
        skip_verification: switch("ETCDCTL_INSECURE_SKIP_TLS_VERIFY").unwrap_or(false),
    };
    let total_timeout = line.duration(&TOTAL_TIMEOUT);
    let mut cluster = Cluster {
        endpoints: Vec::new(),
        tls: discovery.secure(secure.tls().map_err(|failure| failure.exiting(Exit::Error))?),
        credentials: None,
        dial_timeout: total_timeout.min(DIAL_TIMEOUT_MAX),
        header_timeout: Some(line.duration(&TIMEOUT)).filter(|timeout| !timeout.is_zero()),
        total_timeout,
        is_debug: line.is_on(&DEBUG),
    };
    let urls = setting(&[&ENDPOINTS, &ENDPOINT, &PEERS]).unwrap_or_else(|| ENDPOINTS.default.to_owned());
    for url in if discovered.is_empty() { with_schemes(&urls) } else { discovered } {
        cluster.endpoints.push(cluster.endpoint(&url).map_err(|error| Failure::new(Exit::Error, error))?);
    }
    if cluster.endpoints.is_empty() {
        return Err(Failure::new(Exit::Error, "client: no endpoints available"));
    }
    let (user, password) = match setting(&[&USERNAME]) {
        Some(user) => (user, String::new()),
        None => (environment("ETCDCTL_USER"), environment("ETCDCTL_PASSWORD")),
    };
    if prompt == Prompt::Allowed || user.contains(':') || !password.is_empty() {
        cluster.credentials = password::credentials(&user, password, "Password: ")?;
    }
    Ok(cluster)
}

/// Splits a list of endpoints. As in version 3, those without a scheme follow the first.
fn with_schemes(list: &str) -> Vec<String> {
    let urls = go::parse_list(list).unwrap_or_else(|_| vec![list.to_owned()]);
    let urls = cmdline::flag::trimmed(&urls);
    let first =
        ["http://", "https://"].into_iter().find(|scheme| urls.first().is_some_and(|url| url.starts_with(scheme)));
    let has_scheme = |url: &str| syntax::endpoint::split(url).scheme.is_some();
    urls.iter().map(|url| format!("{}{url}", first.filter(|_| !has_scheme(url)).unwrap_or_default())).collect()
}

/// The cluster for a command. Unless `--no-sync` is given, the client URLs of the members become its endpoints.
pub async fn connect(line: &Line) -> Result<Cluster> {
    let mut cluster = cluster(line, variables::get, Prompt::Allowed).await?;
    if !line.is_on(&NO_SYNC) {
        debug(&cluster, format!("start to sync cluster using endpoints({})", cluster.urls().join(",")));
        sync(&mut cluster).await?;
        debug(&cluster, format!("got endpoints({}) after sync", cluster.urls().join(",")));
    }
    debug_endpoints(&cluster);
    Ok(cluster)
}

/// Prints the endpoints for `--debug`.
pub fn debug_endpoints(cluster: &Cluster) {
    debug(cluster, format!("Cluster-Endpoints: {}", cluster.urls().join(", ")));
}

fn debug(cluster: &Cluster, text: String) {
    if cluster.is_debug {
        out::error_line(format_args!("{text}"));
    }
}

/// Puts the client URLs of the members first, in random order. The given endpoints remain as a last resort, because the
/// advertised URLs may be unreachable from here.
async fn sync(cluster: &mut Cluster) -> Result<()> {
    let members = match cluster.members().await {
        Ok(members) => members,
        Err(error) if error.is_connection() => return Err(Failure::from(error).exiting(Exit::BadConnection)),
        // The command's own request reports any other error.
        Err(_) => return Ok(()),
    };
    let urls = members.iter().flat_map(|member| &member.client_urls);
    let endpoints = urls.map(|url| cluster.endpoint(url)).collect::<std::result::Result<Vec<_>, Error>>();
    let Ok(mut endpoints) = endpoints else { return Ok(()) };
    if endpoints.is_empty() {
        out::error_line(format_args!(
            "etcd cluster has no published client endpoints.\n\
             Try '--no-sync' if you want to access non-published client endpoints({}).",
            cluster.urls().join(",")
        ));
        return Err(failure(SERVER_ERROR, "client: no endpoints available"));
    }
    endpoints.retain(|it| !syntax::endpoint::is_downgrade(&cluster.urls(), &it.url, cluster.tls.is_some()));
    fastrand::shuffle(&mut endpoints);
    cluster.endpoints.retain(|given| endpoints.iter().all(|synced| synced.url != given.url));
    cluster.endpoints.splice(..0, endpoints);
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_client::Credentials;

    use super::*;
    use crate::v2::line::{Parsed, parse};

    async fn cluster_of(line: &str, environment: Environment) -> Cluster {
        let Parsed::Run(line) = parse(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>()) else {
            panic!("{line}")
        };
        cluster(&line, environment, Prompt::Never).await.unwrap()
    }

    #[tokio::test]
    async fn flags_override_variables_and_version_2_overrides_version_3() {
        let environment: Environment = |name| match name {
            "ETCDCTL_ENDPOINT" => "http://a:1, b:2".to_owned(),
            "ETCDCTL_USER" | "ETCDCTL_PASSWORD" => "three".to_owned(),
            _ => String::new(),
        };
        for (line, urls, user) in [
            ("ls", "http://a:1,http://b:2", "three"),
            ("-C c:3 -u two:secret ls", "http://a:1,http://b:2", "two"),
            ("--endpoints c:3 ls", "http://c:3", "three"),
        ] {
            let cluster = cluster_of(line, environment).await;
            assert_eq!(cluster.urls().join(","), urls, "{line}");
            assert!(matches!(cluster.credentials, Some(Credentials::User { name, .. }) if name == user), "{line}");
        }
    }
}
