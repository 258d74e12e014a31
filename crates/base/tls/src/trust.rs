//! Trust settings and the rustls verifier, for clients and servers.

use crate::files::{self, CRL_BYTES_MAX, FromFiles, PEM_BYTES_MAX};
use crate::holder::Remote;
use crate::identity::Expiry;
use crate::issuer::notices;
use crate::pem;
use crate::presented::Presented;
use crate::protocol::Version;
use crate::register::{Admission, Register};
use crate::setup_error::SetupError;
use crate::verify::{self, Allowed, Refusal, RevocationList, Roots, Usage};
use parking_lot::Mutex;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

/// A server names its CAs only up to this size. Java refuses handshake messages above 32 KiB.
const HINT_BYTES_MAX: usize = 30_000;

/// Defines which certificates are accepted.
#[derive(Clone, Debug)]
pub struct Trust {
    /// The PEM file of trusted CAs. `None` selects the system's roots.
    pub authorities: Option<PathBuf>,
    /// The certificate revocation list (CRL) file.
    pub revoked: Option<PathBuf>,
    /// Further restricts trusted certificates by name.
    pub allowed: Allowed,
}

impl Default for Trust {
    /// Trusts the system's roots.
    fn default() -> Trust {
        Trust { authorities: None, revoked: None, allowed: Allowed::Any }
    }
}

/// Whether two PEM files have a certificate in common. An unreadable file has none.
pub fn share_certificate(one: &Path, other: &Path) -> bool {
    let [one, other] = [one, other].map(|path| {
        let blocks = pem::blocks(&files::read(path, PEM_BYTES_MAX).unwrap_or_default(), &["CERTIFICATE"]);
        blocks.into_iter().flatten().collect::<BTreeSet<_>>()
    });
    !one.is_disjoint(&other)
}

/// The files of a [`Trust`], reloaded when they change.
pub(crate) struct Trusted {
    authorities: Authorities,
    revoked: Option<FromFiles<RevocationList>>,
    allowed: Allowed,
}

enum Authorities {
    Files(FromFiles<CaFile>),
    System(Arc<Roots>),
}

/// A parsed CA file.
struct CaFile {
    roots: Roots,
    hints: Vec<DistinguishedName>,
    expiries: Vec<Expiry>,
}

impl CaFile {
    fn read(path: &Path, text: &[u8]) -> Result<CaFile, SetupError> {
        let roots = Roots::from_pem(text).map_err(|error| SetupError::invalid(path, error))?;
        let certificates = pem::blocks(text, &["CERTIFICATE"]).into_iter().flatten().map(CertificateDer::from);
        let mut hints = roots.subjects();
        if hints.iter().map(|name| name.as_ref().len() + 2).sum::<usize>() > HINT_BYTES_MAX {
            hints.clear();
        }
        Ok(CaFile { roots, hints, expiries: certificates.filter_map(|one| Expiry::of(path, &one)).collect() })
    }
}

impl Trusted {
    pub fn read(trust: &Trust) -> Result<Trusted, SetupError> {
        let authorities = match &trust.authorities {
            None => Authorities::System(Arc::new(Roots::system())),
            Some(path) => {
                let file = path.clone();
                let parse = move |read: &[Vec<u8>]| CaFile::read(&file, &read[0]);
                Authorities::Files(FromFiles::read(vec![path.clone()], PEM_BYTES_MAX, parse)?)
            }
        };
        let revoked = match &trust.revoked {
            None => None,
            Some(path) => {
                let file = path.clone();
                let parse = move |read: &[Vec<u8>]| {
                    RevocationList::parse(&read[0]).map_err(|error| SetupError::invalid(&file, error))
                };
                Some(FromFiles::read(vec![path.clone()], CRL_BYTES_MAX, parse)?)
            }
        };
        Ok(Trusted { authorities, revoked, allowed: trust.allowed.clone() })
    }

    /// The expiry times of the CAs in the file. System roots are not reported.
    pub fn expiries(&self) -> Vec<Expiry> {
        self.file().map_or_else(Vec::new, |file| file.expiries.clone())
    }

    /// The CA file as it is now. `None` for the system's roots.
    fn file(&self) -> Option<Arc<CaFile>> {
        match &self.authorities {
            Authorities::Files(files) => Some(files.get()),
            Authorities::System(_) => None,
        }
    }

    fn check(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        usage: Usage,
        now: UnixTime,
    ) -> Result<Vec<CertificateDer<'static>>, Refusal> {
        let path = match &self.authorities {
            Authorities::Files(files) => verify::path(leaf, intermediates, &files.get().roots, usage, now)?,
            Authorities::System(roots) => verify::path(leaf, intermediates, roots, usage, now)?,
        };
        if let Some(revoked) = &self.revoked {
            let revoked = revoked.get();
            revoked.check(std::slice::from_ref(leaf))?;
            revoked.check(intermediates)?;
        }
        self.allowed.check(leaf).map(|()| path)
    }
}

/// Verifies the other side of one handshake.
pub(crate) struct Verifier {
    provider: Arc<CryptoProvider>,
    trusted: Option<Arc<Trusted>>,
    /// The name that the server certificate must match, if not the dialled host.
    name: Option<String>,
    /// The file whose CAs are named to the client. It is read on first use.
    hinted: OnceLock<Option<Arc<CaFile>>>,
    /// The detailed reason for a rejection, which a rustls error cannot carry.
    refusal: Mutex<Option<Refusal>>,
    register: Option<(Arc<Register>, Remote)>,
    /// The accepted certificate, if there is a register.
    presented: Mutex<Option<Presented>>,
}

impl Verifier {
    /// Without `trusted`, every certificate is accepted, and only possession of its key is verified.
    pub fn new(
        provider: Arc<CryptoProvider>,
        trusted: Option<Arc<Trusted>>,
        name: Option<String>,
        register: Option<(Arc<Register>, Remote)>,
    ) -> Arc<Verifier> {
        let (hinted, refusal, presented) = Default::default();
        Arc::new(Verifier { provider, trusted, name, hinted, refusal, register, presented })
    }

    /// Records the connection in the register. The handshake must be complete.
    pub fn admit(&self) -> Option<Arc<Admission>> {
        let (register, remote) = self.register.as_ref()?;
        Some(register.admit(self.presented.lock().take()?, *remote))
    }

    fn check_holder(&self, path: &[CertificateDer<'_>]) -> Result<(), Refusal> {
        let Some((register, remote)) = &self.register else { return Ok(()) };
        register.check(
            self.presented.lock().insert(Presented::of(path, register.is_generated && *remote == Remote::Client)),
            *remote,
        )
    }

    /// Why the other side was refused, if it was.
    pub fn refusal(&self) -> Option<Refusal> {
        self.refusal.lock().take()
    }

    fn reject(&self, refusal: Refusal) -> Error {
        let error = Error::from(refusal.clone());
        *self.refusal.lock() = Some(refusal);
        error
    }

    fn signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
        version: Version,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify::handshake_signature(message, certificate, signed, version)
            .map(|()| HandshakeSignatureValid::assertion())
            .map_err(|refusal| self.reject(refusal))
    }
}

impl std::fmt::Debug for Verifier {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Verifier").field("verifies", &self.trusted.is_some()).finish_non_exhaustive()
    }
}

impl ClientCertVerifier for Verifier {
    /// A client with several certificates selects one by these names.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.hinted.get_or_init(|| self.trusted.as_ref()?.file()).as_ref().map_or(&[], |file| &file.hints)
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if let Some(trusted) = &self.trusted {
            let path = trusted.check(leaf, intermediates, Usage::Client, now);
            path.and_then(|path| self.check_holder(&path)).map_err(|refusal| self.reject(refusal))?;
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signature(message, certificate, signed, Version::Tls12)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signature(message, certificate, signed, Version::Tls13)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        dialled: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some(trusted) = &self.trusted {
            let path = trusted.check(leaf, intermediates, Usage::Server, now);
            if path.is_err()
                && let Some(file) = trusted.file()
                && let notices = notices(intermediates, &file.roots)
                && !notices.is_empty()
            {
                return Err(self.reject(Refusal::Restored { notices }));
            }

            let checked = path.and_then(|path| self.check_holder(&path)).and_then(|()| match &self.name {
                Some(name) => verify::host(leaf, name),
                None => verify::host(leaf, &dialled.to_str()),
            });
            checked.map_err(|refusal| self.reject(refusal))?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signature(message, certificate, signed, Version::Tls12)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signature(message, certificate, signed, Version::Tls13)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
