//! Which ports of a cluster have TLS, and whose certificates they have. Only an adopted cluster differs in that.
//!
//! Such a cluster keeps the certificates on its hosts. Its folders still get generated authorities, because folders and
//! hosts are recognised by their keys. No setting names those, and [`Admin::take_keys`] replaces them.

use std::path::{Path, PathBuf};

use serde_json::Value;
use tls::Issuer;

use crate::admin::{Admin, issuer_file, pair, trusted_file, write_authority};
use crate::adoption::{Adoption, FILE, Secured, Values};
use crate::error::{Error, Result};
use crate::host::Host;
use crate::login::{Login, USER_FILE};
use crate::port::Port;
use crate::settings::Settings;
use crate::{files, texts};

/// The keys of a section of TLS that name files.
const PATHS: [&str; 6] =
    ["cert-file", "key-file", "client-cert-file", "client-key-file", "issuer-file", "trusted-ca-file"];

impl Admin {
    /// `None` unless the cluster is adopted.
    pub fn adoption(&self) -> Option<&Adoption> {
        self.adoption.as_ref()
    }

    /// Whether a port has TLS.
    pub fn is_secure(&self, port: Port) -> bool {
        self.adoption().is_none_or(|adoption| adoption.port(port).is_some())
    }

    /// Whether the certificates at a port are from this folder.
    pub fn issues(&self, port: Port) -> bool {
        self.adoption().is_none_or(|adoption| adoption.port(port).is_some_and(|it| it.authority.is_some()))
    }

    /// Whether the authorities have been replaced since the adoption, so that the hosts' first certificates may have ended.
    pub fn has_rotated(&self) -> bool {
        let first = self.adoption().and_then(|adoption| adoption.client.as_ref()?.authority.as_ref());
        first.is_some_and(|id| self.issuer(Port::Client).is_ok_and(|issuer| issuer.id() != *id))
    }

    /// Fails unless this folder can give a host all certificates that it needs.
    pub(crate) fn check_keys(&self, purpose: &'static str) -> Result<()> {
        let lacks_key = Port::BOTH.into_iter().any(|port| self.is_secure(port) && !self.issues(port));
        if lacks_key { Err(Error::NoAuthority(purpose)) } else { Ok(()) }
    }

    /// The same for the certificates of applications.
    pub(crate) fn check_client_keys(&self, purpose: &'static str) -> Result<()> {
        if !self.is_secure(Port::Client) {
            return Err(Error::Argument(format!(
                "{purpose} needs TLS at the client port, which this cluster lacks. Manage its users with `etcdctl user`"
            )));
        }
        self.check_keys(purpose)
    }

    /// The credentials of this folder, or of an application's.
    pub fn login(&self, folder: &Path) -> Result<Login> {
        let user = folder.join(USER_FILE);
        let user = if self.adoption.is_some() && user.exists() { Some(files::read(&user)?) } else { None };
        let user = user.map(|text| text.trim_end_matches(['\r', '\n']).to_owned());

        if self.issues(Port::Client) {
            return Ok(Login {
                authorities: Some(trusted_file(&self.path, Port::Client)),
                pair: Some(pair(folder)),
                user,
            });
        }
        Ok(Login {
            authorities: Some(self.path.join("ca.pem")).filter(|file| file.exists()),
            pair: Some(pair(folder)).filter(|pair| pair.certificate.exists()),
            user,
        })
    }

    /// The host with the schemes that the URLs of this cluster have.
    pub(crate) fn place(&self, host: &Host) -> Host {
        Host { is_secure: Port::BOTH.map(|port| self.is_secure(port)), ..host.clone() }
    }

    /// The settings of a member that takes its certificates from its folder, at each port where this one issues them.
    pub(crate) fn with_certificates(&self, mut settings: Settings) -> Result<Settings> {
        let Some(adoption) = self.adoption() else { return Ok(settings) };
        for port in Port::BOTH.into_iter().filter(|port| self.issues(*port)) {
            let name = format!("{port}-transport-security");
            let own = settings.value(&name).and_then(Value::as_object);
            let old = own.or(adoption.port(port).map(|it| &it.section)).expect("a port with an issuer has TLS");
            let new = issued_section(port, old);

            if own != Some(&new) {
                let text = texts::yaml(&Values::from_iter([(name.clone(), new.into())]));
                settings = settings.copy(&name, &Settings::parse(Path::new(FILE), text)?)?;
            }
        }
        Ok(settings)
    }

    /// Makes the authorities whose keys are in these files those of the folder. One is needed for each port with TLS.
    pub(crate) fn take_keys(&mut self, keys: &[PathBuf], members: &[&Settings]) -> Result<()> {
        let Some(mut adoption) = self.adoption.clone().filter(|it| it.peer.is_some() || it.client.is_some()) else {
            return Err(Error::Argument("--ca-key is only for an adopted cluster that has TLS; omit it".to_owned()));
        };
        let keys = keys.iter().map(|path| files::read(path)).collect::<Result<Vec<_>>>()?;

        let mut found = Vec::new();
        for (port, secured) in [(Port::Peer, &mut adoption.peer), (Port::Client, &mut adoption.client)] {
            if let Some(secured) = secured.as_mut().filter(|it| it.authority.is_none()) {
                secured.section = section_for_all(port, members)?;
                let issuer = self.authority_of(port, secured, &keys)?;
                secured.authority = Some(issuer.id());
                found.push((port, issuer, secured.trusted.clone()));
            }
        }

        // The folders of the members stay recognisable until they are renewed.
        let first = self.path.join("previous/0");
        if !issuer_file(&first, Port::Client).exists() {
            self.copy_authorities(&first)?;
        }
        found.iter().try_for_each(|(port, issuer, trusted)| write_authority(&self.path, *port, issuer, trusted))?;
        adoption.write(&self.path)?;
        self.adoption = Some(adoption);
        Ok(())
    }

    /// The authority of a port, if all that connect there would accept its new certificates.
    fn authority_of(&self, port: Port, secured: &Secured, keys: &[String]) -> Result<Issuer> {
        let refusal = |reason: &str| Error::Argument(format!("the {port} port {reason}; nothing was changed"));
        let path = issuer_file(&self.path, port);
        let issuer = keys.iter().find_map(|key| Issuer::among(&path, &secured.trusted, key)).ok_or_else(|| {
            refusal("trusts no authority with a key of --ca-key. Give the key of each authority, without a password")
        })?;
        issuer.check()?;

        let of_clients = files::read(&self.path.join("ca.pem")).unwrap_or_default();
        if port == Port::Client && !issuer.is_trusted(of_clients.as_bytes()) {
            return Err(refusal("has clients that do not trust this authority, according to admin/ca.pem"));
        }
        Ok(issuer)
    }
}

/// The section that a new member gets. Fails if one of the `members` would refuse new certificates.
fn section_for_all(port: Port, members: &[&Settings]) -> Result<Values> {
    let name = format!("{port}-transport-security");
    let sections = Vec::from_iter(members.iter().filter_map(|settings| settings.value(&name)?.as_object()));

    match sections.iter().flat_map(|section| section.keys()).find(|key| key.starts_with("allowed-")) {
        None => Ok(sections.first().copied().cloned().unwrap_or_default()),
        Some(key) => Err(Error::Argument(format!(
            "{key} in {name} would refuse new certificates; nothing was changed. If every certificate of that \
             authority may connect there, remove it from each member's etcd.yaml. Otherwise keep issuing them yourself"
        ))),
    }
}

/// A file of trusted authorities makes certificates mandatory, so only a port that has one gets one.
fn issued_section(port: Port, old: &Values) -> Values {
    let file = if port == Port::Peer { "peer" } else { "server" };
    let mut section = old.clone();
    section.retain(|name, _| !PATHS.contains(&name.as_str()));

    section.insert("issuer-file".to_owned(), format!("authority/{port}-issuer.pem").into());
    section.insert("cert-file".to_owned(), format!("tls/{file}.pem").into());
    section.insert("key-file".to_owned(), format!("tls/{file}-key.pem").into());
    if old.contains_key("trusted-ca-file") {
        section.insert("trusted-ca-file".to_owned(), format!("authority/{port}-ca.pem").into());
    }
    section
}
