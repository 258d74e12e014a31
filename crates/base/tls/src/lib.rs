//! TLS for all connections: one stream type, one way to read certificates, and one set of rules for both directions.
//!
//! ```text
//!   accepted socket ─▶ Server ─┐
//!                              ├─▶ Stream ─▶ HTTP
//!   dialled socket ──▶ Client ─┘
//! ```
//!
//! This crate accepts the certificates that etcd accepts, because it verifies them as Go does ([`verify`]). It is
//! independent of etcd's protocols and reads no configuration; all settings are passed as arguments.

mod authority;
mod buffered;
mod client;
mod error;
mod files;
mod handshakes;
mod hello;
mod holder;
mod identity;
mod issuer;
mod key_block;
mod ledger;
mod notice;
mod pem;
mod presented;
mod protocol;
mod register;
mod replace;
mod self_signed;
mod server;
mod setup_error;
mod stream;
mod trust;
mod unreadable;
pub mod verify;

pub use authority::Authority;
pub use client::{Client, ClientSettings};
pub use error::{CertificateProblem, HandshakeError, Rejected, is_mismatch, notices};
pub use handshakes::Handshakes;
pub use hello::{DIAGNOSIS, offers_only_http2};
pub use holder::{Holder, HolderKind, Remote};
pub use identity::{Expiry, Pair};
pub use issuer::{
    HostIssuer, ISSUED_LIFETIMES, Issued, Issuer, LOOPBACK, Subject, authority_ids, host_name, is_below, issue_time,
    only_certificates,
};
pub use key_block::KeyBlock;
pub use ledger::{HOLDER_ROLE, LEDGER_FILE, Ledger};
pub use notice::Notice;
pub use presented::Presented;
pub use protocol::{Protocol, Version};
pub use register::Register;
pub use replace::replace_files;
pub use self_signed::self_signed;
pub use server::{Server, ServerSettings};
pub use setup_error::SetupError;
pub use stream::{DetachedStream, Encrypted, Stream};
pub use trust::{Trust, share_certificate};
