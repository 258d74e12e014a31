//! The caller of a request, and its permissions. Callers are the users of API version 3.
//!
//! A key needs the permission for its own key, and a directory that for all keys below it. A write also needs the
//! permission to read, because its response contains the previous node.

use crate::error::Error;
use crate::serving;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use fair::Flow;
use http::HeaderMap;
use http::header::AUTHORIZATION;
use node::access::{self, Access};
use node::{Handle, View};
use proto::etcdserverpb::DeleteRangeRequest;
use store::auth::{Caller, Operation};
use v2keys::Path;

/// What a request tells about its caller. It has no `Debug`, because it holds a password.
pub(crate) struct Credentials<'a> {
    pub handle: &'a Handle,
    /// The connection.
    pub flow: &'a Flow,
    common_name: Option<&'a str>,
    /// Takes precedence over the certificate, even if it is malformed.
    authorization: Option<Bytes>,
}

impl<'a> Credentials<'a> {
    pub fn new(
        handle: &'a Handle,
        flow: &'a Flow,
        common_name: Option<&'a str>,
        headers: &HeaderMap,
    ) -> Credentials<'a> {
        let authorization = headers.get(AUTHORIZATION).map(|value| Bytes::copy_from_slice(value.as_bytes()));
        Credentials { handle, flow, common_name, authorization }
    }

    /// The latest View, and the caller in it.
    ///
    /// # Errors
    /// If the password is wrong, or the member does not serve this API.
    pub async fn identify(&self) -> Result<Identified, Error> {
        let view = self.handle.view();
        serving::check(self.handle, &view)?;
        match &self.authorization {
            Some(header) if view.auth().is_enabled() => self.log_in(view, header).await,
            _ => Ok(Identified::new(view, self.common_name.unwrap_or_default())),
        }
    }

    /// Like [`Credentials::identify`], and checks the caller. A refusal is confirmed by a read round if that is
    /// possible, because this member may lag.
    pub async fn permit(&self, is_allowed: impl Fn(&Identified) -> bool) -> Result<Identified, Error> {
        let identified = self.identify().await?;
        if is_allowed(&identified) {
            return Ok(identified);
        }
        drop(identified);
        self.catch_up().await;
        Some(self.identify().await?).filter(is_allowed).ok_or_else(Error::unauthorized)
    }

    async fn log_in(&self, view: View, header: &[u8]) -> Result<Identified, Error> {
        let (user, password) = basic(header).ok_or_else(Error::unauthorized)?;
        if let Some(entry) = telemetry::audit::current() {
            entry.identify(access::known_user(self.handle, &user).unwrap_or_default());
        }
        let passwords = self.handle.passwords();
        if stored_hash(&view, &user).is_some_and(|hash| passwords.recalls(self.flow, &user, &password, &hash)) {
            return Ok(Identified::new(view, &user));
        }
        drop(view);
        self.catch_up().await;
        let hash = stored_hash(&self.handle.view(), &user);
        let verified = passwords.verify_and_remember(self.flow, &user, password, hash.clone()).await;
        let matches = verified.map_err(node::Error::from)?;
        let view = self.handle.view();
        if view.auth().is_enabled() && !(matches && stored_hash(&view, &user) == hash) {
            access::log_failed_login(self.handle, self.flow.address(), &user, &store::Refusal::AuthFailed.into());
            return Err(Error::unauthorized());
        }
        access::audit_password_check();
        Ok(Identified::new(view, &user))
    }

    async fn catch_up(&self) {
        Box::pin(Access { handle: self.handle, credentials: access::Credentials::None, flow: self.flow }.catch_up())
            .await;
    }
}

/// The user and the password of Basic authentication.
fn basic(header: &[u8]) -> Option<(String, String)> {
    let (scheme, encoded) = header.split_at_checked("Basic ".len())?;
    let decoded = BASE64_STANDARD.decode(encoded).ok()?;
    if !scheme.eq_ignore_ascii_case(b"Basic ") {
        return None;
    }
    let (user, password) = std::str::from_utf8(&decoded).ok()?.split_once(':')?;
    Some((user.to_owned(), password.to_owned()))
}

fn stored_hash(view: &View, user: &str) -> Option<Bytes> {
    view.auth().password_hash(user).ok().flatten()
}

/// What is at a path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Key,
    Directory,
}

impl Kind {
    pub fn directory_if(is_dir: bool) -> Kind {
        if is_dir { Kind::Directory } else { Kind::Key }
    }
}

/// What a request does to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Read,
    Write,
}

/// A View, and a caller at its auth revision.
pub(crate) struct Identified {
    pub view: View,
    pub caller: Caller,
}

impl Identified {
    /// An empty name stands for nobody.
    pub fn new(view: View, user: &str) -> Identified {
        let revision = if user.is_empty() { 0 } else { view.auth().revision() };
        Identified { caller: Caller { user: user.to_owned(), revision }, view }
    }

    pub fn may(&self, operation: Operation<'_>) -> bool {
        self.view.may(&self.caller, operation).is_ok()
    }

    /// Whether the caller may access a directory or a key at `path`.
    pub fn may_access(&self, mode: Mode, path: &Path, kind: Kind) -> bool {
        if !self.view.auth().is_enabled() {
            return true;
        }
        let (key, range_end) =
            if kind == Kind::Directory { path.descendants() } else { (path.key().clone(), Bytes::new()) };
        match mode {
            Mode::Read => self.may(Operation::Read { key: &key, range_end: &range_end }),
            Mode::Write => self.may(Operation::DeleteRange(&DeleteRangeRequest { key, range_end, prev_kv: true })),
        }
    }

    /// Whether the caller may learn what is at `path`.
    pub fn may_look_up(&self, mode: Mode, path: &Path) -> bool {
        self.may_access(mode, path, Kind::Key) || self.may_access(mode, path, Kind::Directory)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_may_contain_colons() {
        assert_eq!(basic(b"basic dTpwOnE="), Some(("u".to_owned(), "p:q".to_owned())));
        for malformed in ["", "Basic", "Basic ?", "Basic dQ==", "Token dTpw"] {
            assert_eq!(basic(malformed.as_bytes()), None, "{malformed}");
        }
    }
}
