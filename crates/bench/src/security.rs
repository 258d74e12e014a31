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

    /// The TLS flags of a member.
    pub fn flags(&self) -> Vec<String> {
        let Self { authority, pair } = self;
        ["", "peer-"]
            .iter()
            .flat_map(|prefix| {
                [
                    format!("--{prefix}cert-file={}", pair.certificate.display()),
                    format!("--{prefix}key-file={}", pair.key.display()),
                    format!("--{prefix}trusted-ca-file={}", authority.display()),
                    format!("--{prefix}client-cert-auth"),
                ]
            })
            .collect()
    }

    /// A TLS client for the members.
    pub fn client(&self) -> Result<Rc<Client>> {
        endpoint::client(Some(self.authority.clone()), Some(self.pair.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_are_required_on_both_sides() {
        let directory = tempfile::tempdir().unwrap();
        let security = Security::new(directory.path()).unwrap();
        let path = directory.path().display();
        let wanted = ["", "peer-"].map(|prefix| {
            format!(
                "--{prefix}cert-file={path}/member.pem --{prefix}key-file={path}/member-key.pem \
                 --{prefix}trusted-ca-file={path}/ca.pem --{prefix}client-cert-auth"
            )
        });
        assert_eq!(security.flags().join(" "), wanted.join(" "));
        assert!(security.client().is_ok());
    }
}
