//! The options of `init`.

use std::path::PathBuf;
use std::time::Duration;

use archive::{Recipients, Retain};

use crate::error::{Error, Result};

/// How a new cluster differs from the default.
#[derive(Debug, Default)]
pub struct Choices {
    /// That of the members' certificates. With it, members renew those of the client port too.
    pub lifetime: Option<Duration>,
    /// The file of a company's authority for the client port. With it, they do the same.
    pub authority: Option<PathBuf>,
    /// Whether the client port has plain certificates in spite of that authority.
    pub is_plain: bool,
    /// From `archive_location`.
    pub archive: Option<String>,
    /// The retention of the archive.
    pub retain: Option<Retain>,
    /// The public keys for which it is encrypted.
    pub recipients: Vec<String>,
    /// Whether the operator has chosen to have no such keys.
    pub is_unencrypted: bool,
    /// The variables with which the members reach it, from [`store_variables`](crate::store_variables).
    pub variables: Option<String>,
}

impl Choices {
    pub(crate) fn check(&self) -> Result<()> {
        let problem = if self.archive.is_none() && (self.retain.is_some() || !self.recipients.is_empty()) {
            "--retain and --recipient need --archive".to_owned()
        } else if self.is_plain && self.lifetime.is_some() && self.authority.is_none() {
            "plain certificates last as long as a generated authority; omit --cert-lifetime or --plain-certs".to_owned()
        } else if let Err(error) = Recipients::new(self.recipients.clone(), &[]) {
            error.to_string()
        } else if self.is_unencrypted && !self.recipients.is_empty() {
            "give either --unencrypted or a key".to_owned()
        } else if self.archive.is_some() && self.recipients.is_empty() && !self.is_unencrypted {
            "the archive will have all keys and password hashes. To encrypt it, give --new-identity FILE for a new key, \
             or --recipient for one that exists. Otherwise give --unencrypted"
                .to_owned()
        } else {
            return Ok(());
        };
        Err(Error::Argument(problem))
    }
}
