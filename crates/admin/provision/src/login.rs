//! What a client needs to be admitted to a cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_client::{Client, Config, Credentials, Tls};
use tls::Pair;

use crate::error::{Error, Result};
use crate::files::{self, PUBLIC, SECRET};

/// The file of an admin folder with `NAME:PASSWORD`, if the operator's certificate is not enough.
pub(crate) const USER_FILE: &str = "user";
/// The time limit of each request.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);

/// An adopted cluster may need any of these parts, or none.
#[derive(Clone, Default)]
pub struct Login {
    /// The file with the authorities of the members' certificates. Without one, those of the system count.
    pub authorities: Option<PathBuf>,
    /// The client's own certificate.
    pub pair: Option<Pair>,
    /// `NAME:PASSWORD`
    pub user: Option<String>,
}

impl Login {
    /// A client of these endpoints. `server_name` replaces their hosts in the check of a certificate.
    pub fn client(&self, endpoints: Vec<String>, server_name: Option<&str>) -> Result<Client> {
        let is_secure = endpoints.iter().any(|url| !url.starts_with("http:") && !url.starts_with("unix:"));
        let mut config = Config::to(endpoints).with_timeout(TIMEOUT);

        if is_secure {
            let mut tls = Tls::default();
            tls.authorities.clone_from(&self.authorities);
            tls.pair = self.pair.as_ref().map(|it| quorate_client::Pair::new(&it.certificate, &it.key));
            tls.server_name = server_name.map(str::to_owned);
            config = config.with_tls(tls);
        }
        if let Some((name, password)) = self.user.as_ref().and_then(|user| user.split_once(':')) {
            config = config.with_credentials(Credentials::user(name, password));
        }
        Client::new(config).map_err(Error::Connection)
    }

    pub(crate) fn authorities_text(&self) -> Result<String> {
        let text = self.authorities.as_deref().map(files::read).transpose()?;
        Ok(tls::only_certificates(text.unwrap_or_default().as_bytes()))
    }

    /// Writes the files that [`Admin::login`](crate::Admin::login) reads.
    pub(crate) fn copy_to(&self, folder: &Path) -> Result<()> {
        if self.authorities.is_some() {
            files::write(&folder.join("ca.pem"), &self.authorities_text()?, PUBLIC)?;
        }
        if let Some(Pair { certificate, key }) = &self.pair {
            let certificate = tls::only_certificates(files::read(certificate)?.as_bytes());
            files::write(&folder.join("cert.pem"), &certificate, PUBLIC)?;
            files::write(&folder.join("key.pem"), &files::read(key)?, SECRET)?;
        }
        self.user.iter().try_for_each(|user| files::write(&folder.join(USER_FILE), &format!("{user}\n"), SECRET))
    }
}
