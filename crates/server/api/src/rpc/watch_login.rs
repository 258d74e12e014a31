//! The login of a watch stream, which outlasts its token, but not its password.
//!
//! A member that cannot serve checks a password against users that may be old, and issues a local token. The cluster may
//! have changed that password already, so the stream must show nothing that followed the change. Once the member has
//! caught up and still knows the same password, the login is as good as any other.

use super::answer::refused;
use bytes::Bytes;
use grpc::{Code, Status};
use node::access::{Access, Credentials, Freshness};
use node::{Error, Handle, View};
use store::Refusal;
use store::auth::Operation;
use tokio::time::sleep;

/// The user of a stream with a token, and the password for which that token was valid.
pub(super) struct Login {
    user: String,
    password_hash: Option<Bytes>,
    is_local: bool,
    /// Whether the password is known to have been right at the time of the login.
    pub is_confirmed: bool,
}

impl Login {
    /// `None` without a token.
    pub async fn of(access: Access<'_>) -> Result<Option<Login>, Error> {
        let Credentials::Token(_) = access.credentials else { return Ok(None) };
        // The hash comes from the View that has accepted the token. A later one could have a new password.
        let (caller, view) = access.authorize(Operation::Authenticated, Freshness::Local).await?;
        let (password_hash, is_local) = (hash_in(&view, &caller.user), access.has_local_token());
        Ok(Some(Login { user: caller.user, password_hash, is_local, is_confirmed: !is_local }))
    }

    /// Whether the user has the same password in `view`.
    pub fn is_current(&self, view: &View) -> bool {
        hash_in(view, &self.user) == self.password_hash
    }

    /// Ends a stream whose password has changed. The same one may have been set again, so its client should resume.
    pub fn ending(&self) -> Status {
        match self.is_confirmed {
            true => Status::new(Code::Unavailable, "etcdserver: the password has changed; log in again"),
            false => refused(Refusal::InvalidAuthToken),
        }
    }

    /// What stands for a local token in later requests. That token expires early, and a stream cannot get another.
    pub fn substitute(&self, handle: &Handle) -> Option<Credentials<'_>> {
        (self.is_local && self.is_current(&handle.view())).then_some(Credentials::CommonName(&self.user))
    }
}

fn hash_in(view: &View, user: &str) -> Option<Bytes> {
    view.auth().password_hash(user).ok().flatten()
}

/// Resolves when this member has applied all that was committed before the first poll.
pub(super) async fn until_caught_up(handle: &Handle) {
    loop {
        handle.until_diversion(|diversion| diversion.is_none()).await;
        if handle.linearizable().await.is_ok() {
            return;
        }
        sleep(handle.settings().heartbeat_interval).await;
    }
}
