//! Certificates for a cluster that uses mutual TLS on all connections.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use anyhow::{Result, anyhow};
use tls::{Authority, Client, Pair};

use crate::load::endpoint;

/// A CA and one certificate issued by it, which all members and clients share.
pub struct Security {
    pub authority: PathBuf,
    pub pair: Pair,
}

impl Security {
    /// Creates the files in this directory.
    pub fn new(directory: &Path) -> Result<Self> {
        let created = Authority::new(directory, "bench").and_then(|authority| {
            let pair = authority.sign("member", &["127.0.0.1".to_owned()])?;
            Ok(Self { authority: authority.certificate(), pair })
        });
        created.map_err(|reason| anyhow!(reason))
    }

    /// A TLS client for the members.
    pub fn client(&self) -> Result<Rc<Client>> {
        endpoint::client(Some(self.authority.clone()), Some(self.pair.clone()))
    }
}
