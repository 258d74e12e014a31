//! Whether a certificate is trusted, by the rules of Go's `crypto/x509` and of etcd's `transport` package.
//!
//! A certificate that etcd accepts is accepted here. The verifier that comes with rustls is stricter: it refuses
//! version 1 certificates, CA certificates used as server certificates, and directly trusted server certificates.
//!
//! Verification is pure: it reads no clock, opens no connection and keeps no state. Only [`Roots::system`] reads files.
//! For any input, a call returns after a bounded amount of work and never panics.

mod algorithms;
mod allowed;
mod alt_names;
mod certificate;
mod chain;
mod constraints;
mod extensions;
mod host;
mod info;
mod name;
mod policies;
mod policy_path;
mod refusal;
mod revocation;
mod roots;
mod serial;
mod signature;

pub use crate::unreadable::Unreadable;
pub use allowed::Allowed;
pub(crate) use chain::path;
pub use chain::{Usage, chain};
pub use host::host;
pub use info::CertificateInfo;
pub use refusal::Refusal;
pub use revocation::RevocationList;
pub use roots::Roots;
pub use signature::handshake_signature;
