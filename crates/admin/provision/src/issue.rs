//! Writes the keys and certificates of hosts and clients. The key of an authority must never reach them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use tls::{Holder, HolderKind, HostIssuer, Issued, Issuer, Ledger, Pair, Subject};

use crate::admin::{
    Admin, LIFETIME_DEFAULT, ROOT_USER, issuer_file, ledger_file, pair, set_endpoints, write_authority,
};
use crate::error::{Result, Warn, Warning};
use crate::files::{self, PUBLIC, SECRET};
use crate::port::Port;
use crate::settings::Settings;
use crate::texts::{self, User};

/// A folder with this file is for a client of the JSON gateway.
pub const PASSWORD_FILE: &str = "password";

/// The names and addresses of a host.
pub type Names = BTreeSet<String>;

/// The operator's copy of a host's keys. A rotation needs it if the host's folder is not at hand.
pub fn host_copy(admin: &Admin, host: &str) -> PathBuf {
    admin.path.join("hosts").join(host)
}

/// The peer URL with which a host was added. A member has no name until it starts.
pub fn peer_url(admin: &Admin, host: &str) -> Option<String> {
    read_peer_url(&admin.path, host)
}

fn read_peer_url(admin: &Path, host: &str) -> Option<String> {
    files::read(&admin.join("hosts").join(host).join("peer-url")).ok()
}

/// The names of the hosts in an admin folder, by their peer URLs. Takes no lock, and skips what cannot be read.
pub fn host_names(admin: &Path) -> BTreeMap<String, String> {
    let ledger = Ledger::read(&ledger_file(admin)).unwrap_or_default();
    ledger.valid(HolderKind::Host).filter_map(|host| Some((read_peer_url(admin, &host.name)?, host.name))).collect()
}

/// The names for which a host got its last issuer.
pub fn issued_names(admin: &Admin, host: &str) -> Names {
    Issuer::read(&issuer_file(&host_copy(admin, host), Port::Client)).map(|it| it.names()).unwrap_or_default()
}

/// The hosts in the URLs of a member's settings.
pub fn configured_names(settings: &Settings) -> Names {
    let names = texts::URL_SETTINGS.into_iter().chain(["listen-client-http-urls", "listen-metrics-urls"]);
    names_in(names.filter_map(|name| settings.get(name)).flat_map(|urls| urls.split(',')))
}

pub fn names_in<'a>(urls: impl Iterator<Item = &'a str>) -> Names {
    urls.flat_map(|url| syntax::Url::parse(url.trim())).filter_map(|url| tls::host_name(url.host())).collect()
}

/// The valid host of this name, or else a new one.
pub fn host(ledger: &Ledger, name: &str) -> Holder {
    ledger.valid(HolderKind::Host).find(|it| it.name == name).unwrap_or_else(|| newest_host(ledger, name))
}

/// A generation that is not below any host of this name. It follows the clock, so that this also holds for the hosts of
/// another copy of the admin folder, and a ledger that an earlier cluster has left on a machine revokes no new host.
pub fn newest_host(ledger: &Ledger, name: &str) -> Holder {
    let (current, now) = (ledger.current(HolderKind::Host, name), inspect::seconds(SystemTime::now()) as u64);
    Holder { generation: current.generation.max(now), ..current }
}

/// Writes the folder of a new member, which may also have the `extra` names.
pub fn write_member(
    admin: &Admin,
    folder: &Path,
    name: &str,
    settings: &Settings,
    extra: &Names,
    warn: Warn<'_>,
) -> Result<()> {
    let holder = host(&admin.ledger()?, name);
    if renew_host(admin, folder, &holder, &(&configured_names(settings) | extra), None)?.is_some() {
        warn(Warning::OperatorRenews { host: holder.name, is_chosen: admin.is_plain });
    }

    let peer_url = settings.get("initial-advertise-peer-urls").and_then(|urls| urls.split(',').next());
    files::write(&host_copy(admin, name).join("peer-url"), peer_url.unwrap_or_default(), PUBLIC)?;
    let directory = if admin.adoption.is_some() { texts::ADOPTED_DIRECTORY } else { texts::STATE_DIRECTORY };
    files::write(&folder.join("etcd.default"), &texts::unit_settings(directory, name), SECRET)?;
    files::write(&folder.join("etcd.yaml"), settings.text(), PUBLIC)
}

/// The issuer that an `authority` gives a host.
pub fn host_issuer(
    admin: &Admin,
    authority: &Issuer,
    port: Port,
    holder: &Holder,
    names: &Names,
    lifetime: Duration,
) -> Result<Issuer> {
    let mut others = names_in(admin.endpoints().unwrap_or_default().iter().map(String::as_str));
    others.extend(admin.ledger()?.valid(HolderKind::Host).flat_map(|host| issued_names(admin, &host.name)));
    let kind = match port {
        Port::Peer => HostIssuer::Peer,
        _ if admin.is_plain => HostIssuer::Plain,
        _ => HostIssuer::Client,
    };
    Ok(authority.for_host(holder, names, &others, kind, lifetime)?)
}

/// Writes the `authority` of a host. Returns the end of its certificate, if the operator must renew that.
pub fn renew_host(
    admin: &Admin,
    folder: &Path,
    holder: &Holder,
    names: &Names,
    lifetime: Option<Duration>,
) -> Result<Option<SystemTime>> {
    let lifetime = lifetime.unwrap_or_else(|| admin.host_lifetime());
    let [peer, client] = Port::BOTH.map(|port| host_issuer(admin, &admin.issuer(port)?, port, holder, names, lifetime));
    let issuers = [peer?, client?];
    let ledger = admin.record(|ledger| ledger.issue(holder.clone()))?;
    for folder in [&host_copy(admin, &holder.name), folder] {
        for (port, issuer) in Port::BOTH.into_iter().zip(&issuers) {
            write_authority(folder, port, issuer, &admin.trusted(port)?)?;
        }
        files::write(&ledger_file(folder), &ledger.to_string(), PUBLIC)?;
    }
    Ok(issuers.iter().find(|issuer| issuer.is_finished() && !issuer.is_generated()).map(Issuer::not_after))
}

/// Writes the `tls` of a host that runs etcd, whose JSON gateway uses the server's certificate as that of a client.
pub fn write_for_etcd(
    admin: &Admin,
    folder: &Path,
    holder: &Holder,
    names: &Names,
    lifetime: Option<Duration>,
) -> Result<SystemTime> {
    let lifetime = lifetime.unwrap_or_else(|| admin.host_lifetime());
    let write = |port, file| {
        let authority = admin.issuer(port)?;
        let hosts = Vec::from_iter(host_issuer(admin, &authority, port, holder, names, lifetime)?.names());
        let subject =
            Subject { holder: Some(holder.clone()), name: format!("member {}", holder.name), hosts, lifetime };
        let [certificate, key] = ["", "-key"].map(|end| folder.join(format!("tls/{file}{end}.pem")));
        Result::Ok(authority.issue(&Pair { certificate, key }, &subject, SystemTime::now())?.not_after)
    };
    Ok(write(Port::Peer, "peer")?.min(write(Port::Client, "server")?))
}

pub fn operator() -> Holder {
    Holder { kind: HolderKind::Client, name: ROOT_USER.to_owned(), generation: 0 }
}

pub fn write_client(
    admin: &Admin,
    folder: &Path,
    holder: &Holder,
    endpoints: &[String],
    lifetime: Option<Duration>,
) -> Result<Issued> {
    set_endpoints(folder, endpoints)?;
    let issued = renew_client(admin, folder, holder, lifetime)?;
    if folder == admin.path {
        write_operator_env(admin)?;
    } else {
        files::write(&folder.join("env"), &texts::env(&holder.name, fastrand::u64(..), User::Application), PUBLIC)?;
    }
    Ok(issued)
}

pub fn write_operator_env(admin: &Admin) -> Result<()> {
    let text = texts::env(ROOT_USER, fastrand::u64(..), User::Operator(&admin.login(&admin.path)?));
    files::write(&admin.path.join("env"), &text, PUBLIC)
}

/// Without a `lifetime`, the certificate gets that of its predecessor.
pub fn renew_client(admin: &Admin, folder: &Path, holder: &Holder, lifetime: Option<Duration>) -> Result<Issued> {
    let issuer = if folder == admin.path { operator_issuer(admin)? } else { admin.issuer(Port::Client)? };
    let (subject, now) = (subject(folder, holder, lifetime), SystemTime::now());
    admin.record(|ledger| ledger.issue(holder.clone()))?;
    files::write(&folder.join("ca.pem"), &admin.trusted_by_clients()?, PUBLIC)?;
    if folder.join(PASSWORD_FILE).exists() {
        // As in etcd, the gateway refuses a certificate with a common name.
        let pair = Pair { certificate: folder.join("gateway-cert.pem"), key: folder.join("gateway-key.pem") };
        issuer.issue(&pair, &Subject { name: String::new(), ..subject.clone() }, now)?;
    }
    Ok(issuer.issue(&pair(folder), &subject, now)?)
}

/// Renews the certificate of the admin folder if that is due.
pub fn renew_operator(admin: &Admin) -> Result<()> {
    if admin.issues(Port::Client) {
        let subject = subject(&admin.path, &operator(), None);
        operator_issuer(admin)?.renew(&pair(&admin.path), &subject, SystemTime::now())?;
    }
    Ok(())
}

/// Without a cross-certificate, only the old authority is trusted by all members during a rotation.
fn operator_issuer(admin: &Admin) -> Result<Issuer> {
    let current = admin.issuer(Port::Client)?;
    let old = admin.retiring(Port::Client)?.pop();
    Ok(old.filter(|old| !current.has_predecessor() && old.check().is_ok()).unwrap_or(current))
}

fn subject(folder: &Path, holder: &Holder, lifetime: Option<Duration>) -> Subject {
    let lifetime = lifetime.or_else(|| pair(folder).lifetime()).unwrap_or(LIFETIME_DEFAULT);
    Subject { holder: Some(holder.clone()), name: holder.name.clone(), hosts: Vec::new(), lifetime }
}
