//! `admin/adopted.json`: what the folders know of a cluster that was running before they existed.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::error::{Error, Result};
use crate::files::{self, SECRET};
use crate::port::Port;

pub(crate) const FILE: &str = "adopted.json";

/// Settings by their keys in a configuration file.
pub type Values = Map<String, Value>;

/// The origin of an adopted cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adoption {
    /// The id of the cluster, in hexadecimal.
    pub cluster_id: String,
    /// The settings with which each host was found, by the holder of its folder. Restored folders have none.
    pub hosts: BTreeMap<String, Values>,
    /// `None` if the port has no TLS.
    pub(crate) peer: Option<Secured>,
    pub(crate) client: Option<Secured>,
}

/// A port with TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Secured {
    /// Its section in the settings of one member.
    pub section: Values,
    /// The certificates of its authorities.
    pub trusted: String,
    /// The id of the authority whose key was given.
    pub authority: Option<String>,
}

impl Adoption {
    pub(crate) fn read(admin: &Path) -> Result<Option<Adoption>> {
        let path = admin.join(FILE);
        if !path.exists() {
            return Ok(None);
        }
        serde_json::from_str(&files::read(&path)?)
            .map_err(|error| Error::Yaml { path, reason: format!("{error}; put a copy of the file back") })
    }

    pub(crate) fn write(&self, admin: &Path) -> Result<()> {
        let text = serde_json::to_string_pretty(self).expect("all keys are strings");
        files::write(&admin.join(FILE), &format!("{text}\n"), SECRET)
    }

    pub(crate) fn port(&self, port: Port) -> Option<&Secured> {
        if port == Port::Peer { self.peer.as_ref() } else { self.client.as_ref() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_format_is_read_whole() {
        let text = concat!(
            r#"{"cluster_id":"a1","hosts":{"host/m1/1":{"name":"m1"}},"peer":null,"#,
            r#""client":{"section":{"cert-file":"/c"},"trusted":"t","authority":"0a"}}"#
        );
        let adoption: Adoption = serde_json::from_str(text).unwrap();
        assert_eq!(serde_json::to_string(&adoption).unwrap(), text);
    }
}
