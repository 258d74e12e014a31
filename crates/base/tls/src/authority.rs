//! A certificate authority for the playground and for tests.

use crate::identity::{Pair, identity};
use crate::issuer::{authority_parameters, leaf_parameters};
use crate::replace::{replace_files, write_pair};
use crate::setup_error::SetupError;
use rcgen::{
    CertificateRevocationListParams, CertifiedIssuer, ExtendedKeyUsagePurpose, KeyIdMethod, KeyPair, RevokedCertParams,
    SerialNumber,
};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// The validity period of certificates and revocation lists.
const VALIDITY: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Signs certificates. Its key is never written to disk.
pub struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    directory: PathBuf,
}

impl std::fmt::Debug for Authority {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Authority").field("directory", &self.directory).finish_non_exhaustive()
    }
}

impl Authority {
    /// Creates a CA and writes its certificate to `ca.pem` in this directory.
    ///
    /// # Errors
    /// If the certificate cannot be generated or written.
    pub fn new(directory: &Path, name: &str) -> Result<Authority, SetupError> {
        let parameters = authority_parameters(name, SystemTime::now(), VALIDITY);
        let key = KeyPair::generate().map_err(SetupError::generate)?;
        let issuer = CertifiedIssuer::self_signed(parameters, key).map_err(SetupError::generate)?;
        let authority = Authority { issuer, directory: directory.to_owned() };
        replace_files(&[(&authority.certificate(), &authority.issuer.pem(), 0o644)])?;
        Ok(authority)
    }

    /// The path of the CA certificate.
    pub fn certificate(&self) -> PathBuf {
        self.directory.join("ca.pem")
    }

    /// Issues `name.pem` and `name-key.pem`, valid as a server for `hosts` and as a client called `name`.
    ///
    /// # Errors
    /// If the certificate cannot be generated or written.
    pub fn sign(&self, name: &str, hosts: &[String]) -> Result<Pair, SetupError> {
        let mut parameters = leaf_parameters(name, hosts, SystemTime::now(), VALIDITY)?;
        parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let key = KeyPair::generate().map_err(SetupError::generate)?;
        let certificate = parameters.signed_by(&key, &self.issuer).map_err(SetupError::generate)?;
        let path = |end: &str| self.directory.join(format!("{name}{end}"));
        let pair = Pair { certificate: path(".pem"), key: path("-key.pem") };
        write_pair(&pair, &certificate.pem(), &key)?;
        Ok(pair)
    }

    /// Writes the revocation list `crl.pem`, replacing any previous one.
    ///
    /// # Errors
    /// If a certificate cannot be read, or the list cannot be generated or written.
    pub fn revoke(&self, pairs: &[&Pair]) -> Result<PathBuf, SetupError> {
        let now = SystemTime::now();
        let revoked = pairs.iter().map(|pair| {
            let identity = identity(pair)?.get();
            let certificate = identity.cert.first().and_then(|first| x509_parser::parse_x509_certificate(first).ok());
            let (_, certificate) = certificate
                .ok_or_else(|| SetupError::Generate(format!("cannot read {}", pair.certificate.display())))?;
            Ok(RevokedCertParams {
                serial_number: SerialNumber::from_slice(certificate.raw_serial()),
                revocation_time: now.into(),
                reason_code: None,
                invalidity_date: None,
            })
        });
        let parameters = CertificateRevocationListParams {
            this_update: now.into(),
            next_update: (now + VALIDITY).into(),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: revoked.collect::<Result<_, SetupError>>()?,
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let list = parameters.signed_by(&self.issuer).map_err(SetupError::generate)?;
        let path = self.directory.join("crl.pem");
        replace_files(&[(&path, &list.pem().map_err(SetupError::generate)?, 0o644)])?;
        Ok(path)
    }
}
