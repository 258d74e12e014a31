//! The certificates of `--tls`: one for all members and one for clients, both signed by a generated CA.

use net::Dialer;
use std::path::{Path, PathBuf};
use tls::{Authority, Client, ClientSettings, Pair, SetupError, Trust};

/// Files with certificates and keys.
#[derive(Clone)]
pub(super) struct Keys {
    pub authority: PathBuf,
    pub member: Pair,
    pub client: Pair,
}

impl Keys {
    /// Loads the certificates in this directory. If one is missing or expired, all are regenerated, because the CA's
    /// key is not kept.
    pub fn open(directory: &Path) -> Result<Keys, SetupError> {
        let pair = |name: &str| Pair {
            certificate: directory.join(format!("{name}.pem")),
            key: directory.join(format!("{name}-key.pem")),
        };
        let keys = Keys { authority: directory.join("ca.pem"), member: pair("member"), client: pair("client") };
        if keys.are_valid() {
            return Ok(keys);
        }
        std::fs::create_dir_all(directory).map_err(|error| SetupError::Io {
            action: "create",
            path: directory.to_owned(),
            source: error.into(),
        })?;
        let authority = Authority::new(directory, "playground")?;
        let hosts = ["127.0.0.1", "::1", "localhost"].map(str::to_owned);
        Ok(Keys {
            authority: authority.certificate(),
            member: authority.sign("member", &hosts)?,
            client: authority.sign("client", &[])?,
        })
    }

    fn are_valid(&self) -> bool {
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).map_or(0, |since| since.as_secs());
        let pairs = [&self.member, &self.client];
        let clients = pairs.map(|pair| self.client_with(pair));
        clients.iter().all(|client| match client {
            Ok(client) => client.expiries().iter().all(|expiry| expiry.not_after > now.cast_signed()),
            Err(_) => false,
        })
    }

    fn client_with(&self, pair: &Pair) -> Result<Client, SetupError> {
        let servers = Trust { authorities: Some(self.authority.clone()), ..Trust::default() };
        Client::new(ClientSettings { pair: Some(pair.clone()), servers: Some(servers), ..ClientSettings::default() })
    }

    /// A dialer that uses the client certificate.
    pub fn dialer(&self) -> Dialer {
        let keys = self.clone();
        Dialer::new(move || keys.client_with(&keys.client))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_reused_unless_one_is_missing() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tls");
        let keys = Keys::open(&path).unwrap();
        let read = || std::fs::read(&keys.member.certificate).unwrap();
        let first = read();
        Keys::open(&path).unwrap();
        assert_eq!(read(), first);
        std::fs::remove_file(&keys.client.key).unwrap();
        Keys::open(&path).unwrap();
        assert_ne!(read(), first);
        assert!(keys.client.key.exists());
    }
}
