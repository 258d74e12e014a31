//! The admin folder, from which all other folders are written.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use futures_util::future::select_ok;
use proto::etcdserverpb::{Member, MemberListRequest};
use quorate_client::{Client, Config, Tls, Trouble};
use tls::verify::Refusal;
use tls::{HandshakeError, Issued, Issuer, Pair, Subject};

use crate::error::{Error, Result, troubles};
use crate::files::{self, PUBLIC, SECRET};
use crate::host::Host;
use crate::texts::{self, Holder};

pub const ROOT_USER: &str = "root";
/// The two authorities. The state of the last decides whether a rotation is in progress.
pub const SIDES: [&str; 2] = ["peer", "client"];
pub const LIFETIME_DEFAULT: Duration = Duration::from_secs(365 * 24 * 60 * 60);
/// The time limit of each request.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The same for a command that also works without the cluster.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The folder of the operator. Other processes cannot open it while this exists.
pub struct Admin {
    pub(crate) path: PathBuf,
    _lock: Option<File>,
}

pub fn trusted_file(folder: &Path, side: &str) -> PathBuf {
    folder.join(format!("authority/{side}-ca.pem"))
}

pub fn issuer_file(folder: &Path, side: &str) -> PathBuf {
    folder.join(format!("authority/{side}-issuer.pem"))
}

pub fn authority_name(side: &str) -> String {
    format!("etcd {side} authority")
}

pub fn pair(folder: &Path) -> Pair {
    Pair { certificate: folder.join("cert.pem"), key: folder.join("key.pem") }
}

/// The URLs in a client's folder.
pub fn endpoints(folder: &Path) -> Result<Vec<String>> {
    let text = files::read(&folder.join("endpoints"))?;
    Ok(text.split([',', ' ', '\t', '\r', '\n']).filter(|url| !url.is_empty()).map(str::to_owned).collect())
}

pub fn set_endpoints(folder: &Path, endpoints: &[String]) -> Result<()> {
    files::write(&folder.join("endpoints"), &format!("{}\n", endpoints.join(",")), PUBLIC)
}

impl Admin {
    /// Writes the folder of a new cluster.
    pub(crate) fn create(path: PathBuf, common: &str, endpoints: &[String]) -> Result<Admin> {
        let admin = Admin { path, _lock: None };
        files::create_directory(&admin.path.join("authority"))?;
        for side in SIDES {
            let issuer = Issuer::generate(&issuer_file(&admin.path, side), &authority_name(side), None)?;
            admin.set_authority(side, &issuer, &issuer.added_to(b""))?;
        }
        files::write(&admin.path.join("common.yaml"), common, PUBLIC)?;
        admin.write_client(&admin.path, ROOT_USER, endpoints, None)?;
        Ok(admin)
    }

    /// Opens and locks an admin folder.
    pub fn open(path: &Path) -> Result<Admin> {
        let path = fs::canonicalize(path).map_err(files::failed("open the admin folder", path))?;
        let _lock = Some(files::lock(&path)?);
        if !path.join("common.yaml").exists() {
            return Err(Error::NotAdmin(path));
        }
        Ok(Admin { path, _lock })
    }

    /// The path of the folder.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// `output`, or else the folder `name` beside this one. It is checked.
    pub(crate) fn new_folder(&self, output: Option<PathBuf>, name: &str) -> Result<PathBuf> {
        let folder = output.unwrap_or_else(|| self.path.with_file_name(name));
        files::check_new_folder(&folder).map(|()| folder)
    }

    pub(crate) fn issuer(&self, side: &str) -> Result<Issuer> {
        Ok(Issuer::read(&issuer_file(&self.path, side))?)
    }

    pub(crate) fn trusted(&self, side: &str) -> Result<String> {
        files::read(&trusted_file(&self.path, side))
    }

    /// The trusted authorities are replaced first. After an interruption, the old issuer shows the step as not taken.
    pub(crate) fn set_authority(&self, side: &str, issuer: &Issuer, trusted: &str) -> Result<()> {
        write_authority(&self.path, side, issuer, trusted)
    }

    fn endpoints(&self) -> Result<Vec<String>> {
        Some(endpoints(&self.path)?)
            .filter(|urls| !urls.is_empty())
            .ok_or_else(|| Error::NoEndpoints(self.path.clone()))
    }

    /// The settings that all members share, without a marker that would end the YAML document before them.
    pub(crate) fn common(&self) -> Result<String> {
        let file = self.path.join("common.yaml");
        let text = files::read(&file)?;
        if !text.contains("peer-transport-security") {
            return Err(Error::NoTls(file));
        }
        Ok(text.lines().filter(|line| line.trim_end() != "---").flat_map(|line| [line, "\n"]).collect())
    }

    pub(crate) fn write_member(&self, folder: &Path, host: &Host, configuration: &str) -> Result<()> {
        self.copy_authorities(folder)?;
        files::write(&folder.join("etcd.default"), &texts::unit_settings(&host.name), SECRET)?;
        files::write(&folder.join("etcd.yaml"), configuration, PUBLIC)
    }

    pub(crate) fn copy_authorities(&self, folder: &Path) -> Result<()> {
        files::create_directory(&folder.join("authority"))?;
        SIDES.into_iter().try_for_each(|side| write_authority(folder, side, &self.issuer(side)?, &self.trusted(side)?))
    }

    pub(crate) fn write_client(
        &self,
        folder: &Path,
        user: &str,
        endpoints: &[String],
        lifetime: Option<Duration>,
    ) -> Result<Issued> {
        set_endpoints(folder, endpoints)?;
        let issued = self.renew_client(folder, user, lifetime)?;
        let holder = if folder == self.path { Holder::Operator } else { Holder::Application };
        files::write(&folder.join("env"), &texts::env(user, fastrand::u64(..), holder), PUBLIC)?;
        Ok(issued)
    }

    /// Without a `lifetime`, the certificate gets that of its predecessor.
    pub(crate) fn renew_client(&self, folder: &Path, user: &str, lifetime: Option<Duration>) -> Result<Issued> {
        let issuer = self.issuer("client")?;
        files::write(&folder.join("ca.pem"), &self.trusted("client")?, PUBLIC)?;
        Ok(issuer.issue(&pair(folder), &subject(folder, user, lifetime), SystemTime::now())?)
    }

    /// A client of the cluster as root. The certificate is renewed if that is due.
    fn root_client(&self) -> Result<Client> {
        self.issuer("client")?.renew(&pair(&self.path), &subject(&self.path, ROOT_USER, None), SystemTime::now())?;
        self.client(self.endpoints()?, trusted_file(&self.path, "client"))
    }

    /// A client of the cluster as root, and the members.
    pub(crate) async fn connect(&self) -> Result<(Client, Vec<Member>)> {
        let client = self.root_client()?;
        let members = client
            .member_list(MemberListRequest { linearizable: true })
            .await
            .map_err(|source| Error::Unreachable { endpoints: self.path.join("endpoints"), source })?;
        Ok((client, members.members))
    }

    /// The members, if one answers soon. Without a quorum, its own list is used.
    ///
    /// Fails if the members have an authority that this folder lacks. Its files would undo a rotation.
    pub(crate) async fn members_if_running(&self) -> Result<Option<Vec<Member>>> {
        let client = self.root_client()?.with_timeout(Some(SHORT_TIMEOUT));
        // All endpoints are asked at once. A member that was just removed has an outdated list, and no quorum.
        let each = client.endpoints().iter().map(|url| client.at(url)).collect::<quorate_client::Result<Vec<_>>>()?;
        let asked = each.iter().map(|one| Box::pin(one.member_list(MemberListRequest { linearizable: true })));
        let (current, local) = tokio::join!(select_ok(asked), client.member_list(MemberListRequest::default()));
        match current.map(|(list, _)| list).or(local) {
            Ok(list) => Ok(Some(list.members)),
            Err(error) if troubles(&error).iter().any(is_unknown_authority) => Err(Error::Outdated(self.path.clone())),
            Err(_) => Ok(None),
        }
    }

    /// A client as root that trusts the `authorities` in a file.
    pub(crate) fn client(&self, endpoints: Vec<String>, authorities: PathBuf) -> Result<Client> {
        let Pair { certificate, key } = pair(&self.path);
        let tls = Tls::default().with_authorities(authorities).with_pair(certificate, key);
        Client::new(Config::to(endpoints).with_tls(tls).with_timeout(TIMEOUT)).map_err(Error::Connection)
    }
}

/// Whether no trusted authority has signed the certificate of the endpoint.
fn is_unknown_authority(trouble: &Trouble) -> bool {
    matches!(
        trouble.source().and_then(|source| source.downcast_ref::<HandshakeError>()),
        Some(HandshakeError::Refused(
            Refusal::UnknownAuthority { .. } | Refusal::SelfSigned { .. } | Refusal::OtherKey { .. }
        ))
    )
}

fn write_authority(folder: &Path, side: &str, issuer: &Issuer, trusted: &str) -> Result<()> {
    let (public, secret) = (trusted_file(folder, side), issuer_file(folder, side));
    Ok(tls::replace_files(&[(&public, trusted, PUBLIC), (&secret, &issuer.to_pem(), SECRET)])?)
}

fn subject(folder: &Path, user: &str, lifetime: Option<Duration>) -> Subject {
    let lifetime = lifetime.or_else(|| pair(folder).lifetime()).unwrap_or(LIFETIME_DEFAULT);
    Subject { name: user.to_owned(), hosts: Vec::new(), lifetime }
}
