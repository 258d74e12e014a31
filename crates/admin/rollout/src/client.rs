//! Uses a member as a client does, with the certificates on the operator's machine.
//!
//! The host only relays the bytes of TLS to its client port. It therefore never gets the operator's key, and the
//! operator's machine needs no route to the member.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::{Compare, PutRequest, RangeRequest, RequestOp, TxnRequest, request_op};
use provision::{ClientFolder, Login};
use quorate_client::{Client, Code};
use syntax::Url;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixListener;

use crate::gather::Rollout;
use crate::link::Link;
use crate::wire::Request;

/// It is never written.
const KEY: &str = "quorate-apply-probe";
/// A member that refuses a value of this size is of no use.
const VALUE_BYTES: usize = 1024;
/// Each takes a handshake before and after every restart.
const APPLICATIONS_MAX: usize = 10;
/// How long the client may add to what it sends, before the host is asked again.
const GATHERING: Duration = Duration::from_millis(5);

impl Rollout<'_> {
    /// Reads, and sends a write whose condition is false. That passes the limits, the quota and consensus, and changes
    /// nothing. Succeeds if the member cannot be tried.
    pub(crate) fn read_and_write(&mut self, number: usize) -> Result<(), String> {
        let never = Compare {
            key: KEY.into(),
            target: CompareTarget::Version.into(),
            result: CompareResult::Less.into(),
            target_union: Some(TargetUnion::Version(0)),
            ..Compare::default()
        };
        let put = PutRequest { key: KEY.into(), value: vec![0; VALUE_BYTES].into(), ..PutRequest::default() };
        let success = vec![RequestOp { request: Some(request_op::Request::RequestPut(put)) }];

        let work = async |client: Client| {
            client.range(RangeRequest { key: KEY.into(), ..RangeRequest::default() }).await?;
            client.txn(TxnRequest { compare: vec![never], success, failure: Vec::new() }).await.map(drop)
        };
        self.as_client(number, None, work).unwrap_or(Ok(()))
    }

    /// The folders of the applications that this member admits.
    pub(crate) fn admitted(&mut self, number: usize) -> Vec<ClientFolder> {
        let Some(admin) = self.operator.as_ref().map(|operator| operator.admin) else { return Vec::new() };
        let folders = admin.client_folders().unwrap_or_default().into_iter().filter(|it| it.path != admin.path());
        folders.take(APPLICATIONS_MAX).filter(|folder| self.admits(number, folder).is_ok()).collect()
    }

    /// An application has no permission for the key, but must get far enough to be told so.
    pub(crate) fn admits(&mut self, number: usize, folder: &ClientFolder) -> Result<(), String> {
        let work = async |client: Client| match client
            .range(RangeRequest { key: KEY.into(), ..RangeRequest::default() })
            .await
        {
            Err(error) if error.code() != Some(Code::PermissionDenied) => Err(error),
            _ => Ok(()),
        };
        self.as_client(number, Some(&folder.path), work).unwrap_or(Ok(()))
    }

    /// The users of the cluster with their roles, if this member tells them.
    pub(crate) fn users(&mut self, number: usize) -> Option<BTreeMap<String, Vec<String>>> {
        let work = async |client: Client| {
            let names = client.user_list().await?.users;
            let users = futures_util::future::try_join_all(names.iter().map(|name| client.user_get(name))).await?;
            Ok(names.into_iter().zip(users.into_iter().map(|user| user.roles)).collect())
        };
        self.as_client(number, None, work)?.ok()
    }

    /// `folder` is that of an application, or else the operator's. `None` without an admin folder,
    /// or if the program on the host cannot relay.
    pub(crate) fn as_client<T>(
        &mut self,
        number: usize,
        folder: Option<&Path>,
        work: impl AsyncFnOnce(Client) -> quorate_client::Result<T>,
    ) -> Option<Result<T, String>> {
        let admin = self.operator.as_ref()?.admin;
        let host = &self.situation.hosts[number];
        if !host.facts()?.can_relay {
            return None;
        }
        let link = self.links[number].as_mut()?;

        let settings = crate::files::settings(&host.wanted()?.files)?;
        let urls = settings.get("advertise-client-urls").unwrap_or_default();
        let login = admin.login(folder.unwrap_or(admin.path())).map_err(|error| error.to_string());
        Some(login.and_then(|login| through(link, &login, urls, work)))
    }
}

/// Does work as a client of the member behind a link, which advertises these URLs.
pub(crate) fn through<T>(
    link: &mut Link,
    login: &Login,
    urls: &str,
    work: impl AsyncFnOnce(Client) -> quorate_client::Result<T>,
) -> Result<T, String> {
    // The host prefers a port with TLS too.
    let urls = urls.split(',').flat_map(|url| Url::parse(url.trim())).filter(|url| !url.is_unix());
    let url = urls.min_by_key(|url| !url.is_secure()).ok_or("it advertises no TCP port for clients")?;

    let session = async {
        let directory = tempfile::tempdir()?;
        let socket = directory.path().join("member");
        let listener = UnixListener::bind(&socket)?;
        let endpoint = format!("{}://{}", if url.is_secure() { "unixs" } else { "unix" }, socket.display());
        let client = login.client(vec![endpoint], Some(url.host())).map_err(io::Error::other)?;

        tokio::select! {
            result = work(client) => result.map_err(|error| io::Error::other(provision::reason(&error))),
            error = relay(&listener, link) => Err(error),
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.and_then(|runtime| runtime.block_on(session)).map_err(|error| error.to_string())
}

/// Passes one connection after the other through the link. Returns only if that fails.
async fn relay(listener: &UnixListener, link: &mut Link) -> io::Error {
    loop {
        if let Err(error) = relay_one(listener, link).await {
            return error;
        }
    }
}

async fn relay_one(listener: &UnixListener, link: &mut Link) -> io::Result<()> {
    let (mut stream, _) = listener.accept().await?;
    let mut is_first = true;
    loop {
        let mut bytes = Vec::with_capacity(1 << 16);
        if let Ok(Ok(0) | Err(_)) = tokio::time::timeout(GATHERING, stream.read_buf(&mut bytes)).await {
            return Ok(());
        }

        let request = Request::Relay { is_first, bytes: BASE64_STANDARD.encode(bytes) };
        let (answer, is_open): (String, bool) = link.call(&request).map_err(io::Error::other)?;
        let answer = BASE64_STANDARD.decode(answer).map_err(io::Error::other)?;
        is_first = false;
        if stream.write_all(&answer).await.is_err() || !is_open {
            return Ok(());
        }
    }
}
