//! The certificates of one cluster.
//!
//! While authentication is enabled, the gateway refuses a client certificate with a common name. `tls::Authority`
//! always sets one, so it is not used here.

use anyhow::Result;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair};
use std::fs;
use std::path::{Path, PathBuf};
use testkit::certificates::Pair;

/// The PEM files.
pub struct Files {
    pub authority: PathBuf,
    /// Shared by all members.
    pub member: Pair,
    pub client: Pair,
}

/// Writes new certificates to this directory.
pub fn make(directory: &Path) -> Result<Files> {
    let save = |name: &str, text: String| {
        let path = directory.join(format!("{name}.pem"));
        fs::write(&path, text).map(|()| path)
    };
    let mut authority = parameters(DnType::CommonName, "authority", &[])?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.key_usages = vec![rcgen::KeyUsagePurpose::KeyCertSign];
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate()?)?;
    let sign = |name: &str, attribute, hosts: &[&str], usages| -> Result<Pair> {
        let (mut parameters, key) = (parameters(attribute, name, hosts)?, KeyPair::generate()?);
        parameters.extended_key_usages = usages;
        // Python 3.13 and later require it.
        parameters.use_authority_key_identifier_extension = true;
        let certificate = save(name, parameters.signed_by(&key, &authority)?.pem())?;
        Ok(Pair { certificate, key: save(&format!("{name}-key"), key.serialize_pem())? })
    };
    Ok(Files {
        authority: save("authority", authority.pem())?,
        member: sign("member", DnType::CommonName, &["127.0.0.1", "localhost"], vec![ServerAuth, ClientAuth])?,
        client: sign("client", DnType::OrganizationName, &[], vec![ClientAuth])?,
    })
}

fn parameters(attribute: DnType, name: &str, hosts: &[&str]) -> Result<CertificateParams> {
    let mut parameters = CertificateParams::new(hosts.iter().map(|&host| host.to_owned()).collect::<Vec<_>>())?;
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(attribute, name);
    Ok(parameters)
}
