//! Assertions on the result of chain verification.

use std::time::Duration;

use rustls::pki_types::{CertificateDer, UnixTime};
use tls::verify::{Roots, Usage, chain};

use super::draft::{Identity, NOW};

/// A presented chain and the roots that it is verified against.
pub struct Presented {
    leaf: CertificateDer<'static>,
    intermediates: Vec<CertificateDer<'static>>,
    roots: Vec<CertificateDer<'static>>,
    usage: Usage,
    now: u64,
}

pub fn server(leaf: &Identity, intermediates: &[&Identity], roots: &[&Identity]) -> Presented {
    Presented {
        leaf: leaf.der.clone(),
        intermediates: intermediates.iter().map(|identity| identity.der.clone()).collect(),
        roots: roots.iter().map(|identity| identity.der.clone()).collect(),
        usage: Usage::Server,
        now: NOW,
    }
}

pub fn client(leaf: &Identity, intermediates: &[&Identity], roots: &[&Identity]) -> Presented {
    Presented { usage: Usage::Client, ..server(leaf, intermediates, roots) }
}

impl Presented {
    pub fn at(self, now: u64) -> Presented {
        Presented { now, ..self }
    }

    fn verdict(&self) -> Result<(), String> {
        let pem: String = self.roots.iter().map(pem).collect();
        let roots = Roots::from_pem(pem.as_bytes()).map_err(|error| error.to_string())?;
        let now = UnixTime::since_unix_epoch(Duration::from_secs(self.now));
        chain(&self.leaf, &self.intermediates, &roots, self.usage, now).map_err(|refusal| refusal.to_string())
    }

    #[track_caller]
    pub fn accepted(self) {
        assert_eq!(self.verdict(), Ok(()));
    }

    #[track_caller]
    pub fn refused(self, message: &str) {
        assert_eq!(self.verdict(), Err(message.to_owned()));
    }

    /// Asserts a rejection for any reason.
    #[track_caller]
    pub fn refused_for_any_reason(self) {
        assert!(self.verdict().is_err());
    }
}

pub fn pem(der: &CertificateDer<'_>) -> String {
    pem::encode(&pem::Pem::new("CERTIFICATE", der.to_vec()))
}
