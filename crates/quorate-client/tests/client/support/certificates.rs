//! Certificates in a temporary directory.

use std::fs;
use std::path::PathBuf;

use quorate_client::Tls;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use tempfile::TempDir;
use tls::Pair;

/// A CA and the certificates that it has signed.
pub struct Certificates {
    pub directory: TempDir,
    authority: tls::Authority,
}

impl Certificates {
    pub fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let authority = tls::Authority::new(directory.path(), "an authority").unwrap();
        Self { directory, authority }
    }

    /// The CA certificate.
    pub fn authority(&self) -> PathBuf {
        self.authority.certificate()
    }

    /// A certificate for this host or client name.
    pub fn pair(&self, name: &str) -> Pair {
        self.authority.sign(name, &[name.to_owned()]).unwrap()
    }

    /// A certificate for the test servers.
    pub fn server(&self) -> Pair {
        self.pair("127.0.0.1")
    }

    /// Client settings that trust the CA.
    pub fn trusted(&self) -> Tls {
        Tls::default().with_authorities(self.authority())
    }

    /// An expired self-signed certificate.
    pub fn expired(&self) -> Pair {
        let mut parameters = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        parameters.not_before = date_time_ymd(2020, 1, 1);
        parameters.not_after = date_time_ymd(2021, 1, 1);
        let key = KeyPair::generate().unwrap();
        let path = |name: &str| self.directory.path().join(name);
        let pair = Pair { certificate: path("expired.pem"), key: path("expired-key.pem") };
        fs::write(&pair.certificate, parameters.self_signed(&key).unwrap().pem()).unwrap();
        fs::write(&pair.key, key.serialize_pem()).unwrap();
        pair
    }
}
