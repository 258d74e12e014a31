//! The admin folder, from which all other folders are written.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use tls::{Holder, Issuer, LEDGER_FILE, Ledger, Pair};

use crate::adoption::Adoption;
use crate::error::{Error, Result, Warn, Warning};
use crate::files::{self, PUBLIC, SECRET};
use crate::port::Port;
use crate::settings::Settings;

/// The file `env` of an admin folder sets this variable to its path.
pub const ADMIN_VARIABLE: &str = "ETCDUTL_ADMIN";
pub const ROOT_USER: &str = "root";
pub const LIFETIME_DEFAULT: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The folder of the operator. Other processes cannot open it while this exists.
pub struct Admin {
    pub(crate) path: PathBuf,
    /// See [`Admin::choose_plain_certificates`].
    pub(crate) is_plain: bool,
    pub(crate) adoption: Option<Adoption>,
    _lock: Option<File>,
}

pub fn trusted_file(folder: &Path, port: Port) -> PathBuf {
    folder.join(format!("authority/{port}-ca.pem"))
}

pub fn issuer_file(folder: &Path, port: Port) -> PathBuf {
    folder.join(format!("authority/{port}-issuer.pem"))
}

pub fn has_plain_certificate(host: &Path) -> bool {
    Issuer::read(&issuer_file(host, Port::Client)).is_ok_and(|issuer| issuer.is_finished())
}

pub fn ledger_file(folder: &Path) -> PathBuf {
    folder.join("authority").join(LEDGER_FILE)
}

/// Reads and checks the file of a company's authority.
pub fn read_authority(path: &Path) -> Result<Issuer> {
    let issuer = Issuer::read(path)?;
    let problem = if issuer.host().is_some() || issuer.is_generated() {
        "is from `etcdutl cluster`; give one that only this cluster uses"
    } else if !issuer.has_root() || issuer.has_predecessor() {
        "must have the authority's certificate once, then those of its issuers up to the root, and its key"
    } else {
        return Ok(issuer.check().map(|()| issuer)?);
    };
    Err(Error::Argument(format!("{} {problem}", path.display())))
}

pub fn authority_name(port: Port) -> String {
    format!("etcd {port} authority")
}

pub fn pair(folder: &Path) -> Pair {
    Pair { certificate: folder.join("cert.pem"), key: folder.join("key.pem") }
}

/// The URLs in a client's folder.
pub fn endpoints(folder: &Path) -> Result<Vec<String>> {
    let text = files::read(&folder.join("endpoints"))?;
    Ok(text.split([',', ' ', '\t', '\r', '\n']).filter(|url| !url.is_empty()).map(str::to_owned).collect())
}

pub fn set_endpoints(folder: &Path, endpoints: &[String]) -> Result<()> {
    files::write(&folder.join("endpoints"), &format!("{}\n", endpoints.join(",")), PUBLIC)
}

impl Admin {
    /// Writes the authorities and the settings of a new cluster. `given` is a company's authority for the client port.
    pub(crate) fn create(path: PathBuf, common: &str, mut given: Option<Issuer>) -> Result<Admin> {
        for port in Port::BOTH {
            let generate = || Issuer::generate(&issuer_file(&path, port), &authority_name(port), None);
            let issuer = given.take_if(|_| port == Port::Client).map_or_else(generate, Ok)?;
            write_authority(&path, port, &issuer, &issuer.added_to(b""))?;
        }
        files::write(&path.join("common.yaml"), common, PUBLIC)?;
        Ok(Admin { path, is_plain: true, adoption: None, _lock: None })
    }

    /// Opens and locks an admin folder.
    pub fn open(path: &Path) -> Result<Admin> {
        let path = fs::canonicalize(path).map_err(files::failed("open the admin folder", path))?;
        let _lock = Some(files::lock(&path)?);
        if !path.join("common.yaml").exists() {
            return Err(Error::NotAdmin(path));
        }
        let is_plain = files::entries(&path.join("hosts")).iter().any(|host| has_plain_certificate(host));
        Ok(Admin { adoption: Adoption::read(&path)?, path, is_plain, _lock })
    }

    /// Hosts get a finished certificate for the client port, and no key to sign one. Once one host has such a
    /// certificate, this also holds for all later commands.
    pub fn choose_plain_certificates(&mut self) {
        self.is_plain = true;
    }

    /// Warns of what the certificates of hosts cannot do.
    pub(crate) fn warn_of_limits(&self, warn: Warn<'_>) -> Result<()> {
        let hosts = files::entries(&self.path.join("hosts"));
        if hosts.iter().flat_map(|host| Issuer::read(&issuer_file(host, Port::Client))).any(|it| !it.is_finished()) {
            warn(Warning::NameConstraints);
        }
        self.warn_of_end(warn)
    }

    /// The path of the folder.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// `output`, or else the folder `name` beside this one. It is checked.
    pub(crate) fn new_folder(&self, output: Option<PathBuf>, name: &str) -> Result<PathBuf> {
        let folder = output.unwrap_or_else(|| self.path.with_file_name(name));
        files::check_new_folder(&folder).map(|()| folder)
    }

    pub(crate) fn issuer(&self, port: Port) -> Result<Issuer> {
        Ok(Issuer::read(&issuer_file(&self.path, port))?)
    }

    pub(crate) fn trusted(&self, port: Port) -> Result<String> {
        files::read(&trusted_file(&self.path, port))
    }

    /// The content of a client's `ca.pem`. OpenSSL needs the root above a company's authority. Members must not trust
    /// that, or each certificate of the company would name a user.
    pub(crate) fn trusted_by_clients(&self) -> Result<String> {
        let mut text = format!("{}\n", self.trusted(Port::Client)?.trim_end());
        for root in self.retiring(Port::Client)?.iter().chain([&self.issuer(Port::Client)?]).map(Issuer::root_pem) {
            if !text.contains(&root) {
                text += &root;
            }
        }
        Ok(text)
    }

    /// The authorities before each rotation, oldest first.
    pub(crate) fn previous(&self, port: Port) -> Vec<Issuer> {
        files::entries(&self.path.join("previous")).iter().flat_map(|it| Issuer::read(&issuer_file(it, port))).collect()
    }

    /// The ids of the authorities that rotations have replaced.
    pub fn replaced_authorities(&self) -> Vec<String> {
        Port::BOTH.into_iter().flat_map(|port| self.previous(port)).map(|issuer| issuer.id()).collect()
    }

    /// The authorities that are replaced, and still trusted.
    pub(crate) fn retiring(&self, port: Port) -> Result<Vec<Issuer>> {
        let current = self.issuer(port)?.id();
        let trusted = self.trusted(port)?;
        Ok(self
            .previous(port)
            .into_iter()
            .filter(|it| it.id() != current && it.is_trusted(trusted.as_bytes()))
            .collect())
    }

    /// Whether the hosts have got the key of a current authority.
    pub(crate) fn has_shared_keys(&self) -> Result<bool> {
        Ok(self.adoption.is_none() && are_shared(&[self.issuer(Port::Peer)?], &[self.issuer(Port::Client)?]))
    }

    /// The same, also during the rotation that ends this.
    pub(crate) fn trusts_shared_keys(&self) -> Result<bool> {
        let had_them =
            self.adoption.is_none() && are_shared(&self.retiring(Port::Peer)?, &self.retiring(Port::Client)?);
        Ok(self.has_shared_keys()? || had_them)
    }

    /// Warns if a renewal cannot end the warnings about an expiry.
    pub(crate) fn warn_of_end(&self, warn: Warn<'_>) -> Result<()> {
        let left = self.issuer(Port::Client)?.not_after().duration_since(SystemTime::now()).unwrap_or_default();
        if left.as_secs_f64() < inspect::CERTIFICATE_WARNING_SECONDS {
            warn(Warning::AuthorityEnds(left));
        }
        Ok(())
    }

    /// Which hosts and applications have got certificates, and which are revoked.
    pub fn ledger(&self) -> Result<Ledger> {
        Ok(Ledger::read(&ledger_file(&self.path))?)
    }

    /// Changes the ledger, and returns it.
    pub(crate) fn record(&self, change: impl FnOnce(&mut Ledger)) -> Result<Ledger> {
        let old = self.ledger()?;
        let mut new = old.clone();
        change(&mut new);
        if new != old {
            files::write(&ledger_file(&self.path), &new.to_string(), PUBLIC)?;
        }
        Ok(new)
    }

    /// Whether a client may have a valid certificate. Authorities with shared keys had no ledger.
    pub(crate) fn may_have_issued(&self, holder: &Holder) -> Result<bool> {
        let is_recorded = self.ledger()?.valid(holder.kind).any(|it| it == *holder);
        Ok(is_recorded || (holder.generation == 0 && self.trusts_shared_keys()?))
    }

    pub(crate) fn endpoints(&self) -> Result<Vec<String>> {
        Some(endpoints(&self.path)?)
            .filter(|urls| !urls.is_empty())
            .ok_or_else(|| Error::NoEndpoints(self.path.clone()))
    }

    /// The settings that all members share, without a marker that would end the YAML document before them.
    pub(crate) fn common(&self) -> Result<Settings> {
        let file = self.path.join("common.yaml");
        let text = files::read(&file)?;
        let lines = text.lines().map(|line| if line.trim_end() == "---" { "" } else { line });
        let settings = Settings::parse(&file, lines.flat_map(|line| [line, "\n"]).collect())?;
        let is_complete = settings.has("peer-transport-security") || self.adoption.is_some();
        if is_complete { Ok(settings) } else { Err(Error::NoTls(file)) }
    }

    /// The lifetime of the certificates that the operator issues for hosts.
    pub(crate) fn host_lifetime(&self) -> Duration {
        let given = self.common().ok().and_then(|it| period::parse(it.get("issued-cert-lifetime")?));
        given.filter(|it| tls::ISSUED_LIFETIMES.contains(it)).unwrap_or(LIFETIME_DEFAULT)
    }

    /// Copies the authorities with their keys.
    pub(crate) fn copy_authorities(&self, folder: &Path) -> Result<()> {
        Port::BOTH
            .into_iter()
            .try_for_each(|port| write_authority(folder, port, &self.issuer(port)?, &self.trusted(port)?))
    }
}

/// Only folders with shared keys can have a peer authority that was put there by hand.
fn are_shared(peer: &[Issuer], client: &[Issuer]) -> bool {
    peer.iter().chain(client).any(Issuer::is_shared) || !peer.iter().all(Issuer::is_generated)
}

/// The trusted authorities are replaced first. After an interruption, the old issuer shows the step as not taken.
pub fn write_authority(folder: &Path, port: Port, issuer: &Issuer, trusted: &str) -> Result<()> {
    files::create_directory(&folder.join("authority"))?;
    let public = trusted_file(folder, port);
    let secret = issuer_file(folder, port);
    Ok(tls::replace_files(&[(&public, trusted, PUBLIC), (&secret, &issuer.to_pem(), SECRET)])?)
}
