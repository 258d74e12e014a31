//! JSON Web Tokens (RFC 7519) with etcd's claims. etcd and Quorate accept each other's tokens if they share a key.
//!
//! The configuration chooses the algorithm and the key. A token never does. All times are durations since 1970.

mod algorithm;
mod cache;
mod claims;
mod keys;
mod provider;

pub use algorithm::Algorithm;
pub use keys::{KeyError, KeyFile, Keys};
pub(super) use provider::Jwt;

#[cfg(test)]
mod tests;
