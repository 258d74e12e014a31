//! TLS of the gRPC proxy: to its clients, and to the members.

use super::common;
use clap::ArgMatches;
use cmdline::flag::{Flag, Kind};
use net::TlsAcceptor;
use quorate::program::{HTTP, HTTP1, pair};
use std::path::PathBuf;
use std::sync::Arc;
use tls::{Handshakes, Pair, Protocol, Server, ServerSettings, Trust, Version};

pub const CERT: Flag =
    Flag::text("cert", "", "certificate that the proxy shows to the members; it must have no common name");
pub const KEY: Flag = Flag::text("key", "", "key of --cert");
pub const CACERT: Flag = Flag::text("cacert", "", "CA certificates for verifying the members");
pub const SKIP_VERIFY: Flag = Flag::switch("insecure-skip-tls-verify", "do not verify the members; only for tests");
pub const CERT_FILE: Flag = Flag::text("cert-file", "", "certificate that the proxy shows to its clients");
pub const KEY_FILE: Flag = Flag::text("key-file", "", "key of --cert-file");
pub const TRUSTED_CA_FILE: Flag =
    Flag::text("trusted-ca-file", "", "CA certificates; clients must then show a certificate");
pub const CLIENT_CRL_FILE: Flag = Flag::text("client-crl-file", "", "list of revoked client certificates");
pub const CIPHER_SUITES: Flag =
    Flag::new("listen-cipher-suites", Kind::Texts, "", "cipher suites of TLS 1.2 for clients");
pub const MIN_VERSION: Flag = Flag::text("tls-min-version", "TLS1.2", "oldest version for clients: TLS1.2 or TLS1.3");
pub const MAX_VERSION: Flag = Flag::text("tls-max-version", "", "newest version for clients: TLS1.2 or TLS1.3");
pub const AUTO_TLS: Flag = Flag::switch("auto-tls", "generate a certificate for clients");
pub const VALIDITY: Flag = Flag::new("self-signed-cert-validity", Kind::Uint, "1", "years for which it is valid");
pub const DATA_DIR: Flag = Flag::text("data-dir", "default.proxy", "directory for the generated certificate");

fn path(flag: Flag, matches: &ArgMatches) -> Option<PathBuf> {
    Some(flag.value(matches)).filter(|path| !path.is_empty()).map(PathBuf::from)
}

fn pair_of(certificate: Flag, key: Flag, matches: &ArgMatches) -> Result<Option<Pair>, String> {
    let names = [certificate.name, key.name].map(str::to_owned);
    pair(&names, path(certificate, matches).as_deref(), path(key, matches).as_deref())
        .map_err(|error| error.to_string())
}

/// The versions and cipher suites for clients. As in etcd, they are checked even if TLS is not used.
pub fn protocol(matches: &ArgMatches) -> Result<Protocol, String> {
    let version = |flag: Flag, unset| match flag.value(matches).as_str() {
        "" => Ok(unset),
        "TLS1.2" => Ok(Version::Tls12),
        "TLS1.3" => Ok(Version::Tls13),
        other => {
            Err(format!("{} is invalid: unexpected TLS version {other:?} (must be one of: TLS1.2, TLS1.3)", flag.name))
        }
    };
    let (min, max) = (version(MIN_VERSION, Version::Tls12)?, version(MAX_VERSION, Version::Tls13)?);
    let suites = CIPHER_SUITES.list(matches);
    if min > max {
        return Err("min version (TLS1.3) is greater than max version (TLS1.2)".to_owned());
    }
    if min == Version::Tls13 && !suites.is_empty() {
        return Err("cipher suites cannot be configured when only TLS1.3 is enabled".to_owned());
    }
    let mut protocol = Protocol::new(min, max);
    let missing = protocol.restrict(&suites).map_err(|reason| format!("--listen-cipher-suites: {reason}"))?;
    if !missing.is_empty() {
        tracing::warn!("not-supported" = ?missing, "some of --listen-cipher-suites are not supported; the others are used");
    }
    Ok(protocol)
}

/// TLS for the port of clients and for that of metrics, if a flag asks for it.
pub fn acceptors(matches: &ArgMatches, protocol: Protocol) -> Result<Option<(TlsAcceptor, TlsAcceptor)>, String> {
    let (authorities, revoked) = (path(TRUSTED_CA_FILE, matches), path(CLIENT_CRL_FILE, matches));
    if revoked.is_some() && authorities.is_none() {
        return Err("--client-crl-file needs --trusted-ca-file".to_owned());
    }

    let pair = match pair_of(CERT_FILE, KEY_FILE, matches)? {
        Some(pair) => pair,
        None if authorities.is_some() => return Err("--trusted-ca-file needs --cert-file and --key-file".to_owned()),
        None if AUTO_TLS.is_on(matches) => generate(matches)?,
        None => return Ok(None),
    };
    let clients = authorities.is_some().then(|| Trust { authorities, revoked, ..Trust::default() });
    let handshakes = Handshakes::start().map_err(|error| format!("cannot start threads for TLS: {error}"))?;
    let handshakes = Arc::new(handshakes);
    let acceptor = |alpn_protocols| {
        let settings =
            ServerSettings { pair: pair.clone(), clients: clients.clone(), protocol: protocol.clone(), alpn_protocols };
        let server = Arc::new(Server::new(settings).map_err(|reason| format!("TLS for clients: {reason}"))?);
        Ok::<_, String>(TlsAcceptor { handshakes: handshakes.clone(), server, checks_address: false })
    };
    Ok(Some((acceptor(HTTP.to_vec())?, acceptor(vec![HTTP1])?)))
}

fn generate(matches: &ArgMatches) -> Result<Pair, String> {
    let years = VALIDITY.count(matches);
    if years == 0 {
        return Err("--self-signed-cert-validity must be >0 (set to 0)".to_owned());
    }
    let directory = PathBuf::from(DATA_DIR.value(matches)).join("fixtures").join("proxy");
    let hosts = [common::listen_url(matches)?.host().to_owned()];
    tls::self_signed(&directory, &hosts, years).map_err(|reason| format!("--auto-tls: {reason}"))
}

/// TLS for the members, if a flag asks for it.
pub fn to_members(matches: &ArgMatches) -> Result<Option<quorate_client::Tls>, String> {
    let (pair, skip_verification) = (pair_of(CERT, KEY, matches)?, SKIP_VERIFY.is_on(matches));
    if skip_verification {
        tracing::warn!("--insecure-skip-tls-verify: the members' certificates are not verified; use it only for tests");
    }
    if let Some(pair) = &pair {
        refuse_common_name(pair)?;
    }
    let mut settings = quorate_client::Tls::default();
    settings.authorities = path(CACERT, matches);
    settings.pair = pair.map(|pair| quorate_client::Pair::new(pair.certificate, pair.key));
    settings.skip_verification = skip_verification;
    Ok(Some(settings).filter(|settings| *settings != quorate_client::Tls::default()))
}

/// A member takes the user from the common name if a call has no token.
fn refuse_common_name(pair: &Pair) -> Result<(), String> {
    let settings = tls::ClientSettings { pair: Some(pair.clone()), servers: None, ..tls::ClientSettings::default() };
    match tls::Client::new(settings).map_err(|reason| format!("--cert: {reason}"))?.common_name() {
        Some(name) => Err(format!(
            "cert has non empty Common Name ({name}): {}; every client without a token would act as that user, so use a \
             certificate without one",
            pair.certificate.display()
        )),
        None => Ok(()),
    }
}
