//! Finds the caller of a request from its credentials, and asks a View whether the caller may proceed.
//!
//! Store decides about permissions (`View::may`). This module only chooses the View, because this member may lag behind
//! the cluster (`docs/decisions/011-permissions.md`). It must never log a token.

use crate::handle::{Error, Handle, View};
use crate::shares::Length;
use bytes::Bytes;
use fair::Flow;
use member::ids::MemberId;
use parking_lot::Mutex;
use std::net::IpAddr;
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use store::Refusal;
use store::auth::{Caller, Operation, ROOT};
use telemetry::audit::{self, Verdict};
use telemetry::logging::throttle::Throttle;

/// How a request identifies its caller.
#[derive(Clone, Copy)]
pub enum Credentials<'a> {
    /// Neither a token nor a certificate with a user name.
    None,
    /// A token. It takes precedence over a certificate, even if it is invalid.
    Token(&'a Bytes),
    /// The common name of a verified certificate.
    CommonName(&'a str),
    /// A verified certificate that names no user, in a request for the member list through the gateway.
    MemberListCertificate,
}

/// How recent the users and roles must be that decide about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// The request is served without a quorum. A refusal is confirmed by a read round if that is possible.
    Local,
    /// The request is checked again when its entry is applied, or in the View that it reads, or it has had its round
    /// with another request. Only a refusal needs a read round.
    Rechecked,
    /// No later check would notice that this member lags. A read round comes first.
    Confirmed,
    /// The same, but the request must not wait for a slow disk. If this member lags, only a refusal needs the round.
    Prompt,
}

/// The credentials of a request at this member.
#[derive(Clone, Copy)]
pub struct Access<'a> {
    /// This member.
    pub handle: &'a Handle,
    /// What the request carries.
    pub credentials: Credentials<'a>,
    /// Its connection.
    pub flow: &'a Flow,
}

impl Access<'_> {
    /// Whether [`Access::authorize`] would allow everything at once.
    ///
    /// Once the user root exists, the entry that enables authentication may be committed and not applied here yet.
    pub fn is_unrestricted(self, freshness: Freshness) -> bool {
        self.handle.with_auth(|auth| match freshness {
            Freshness::Confirmed | Freshness::Prompt => !auth.is_enabled() && auth.user(ROOT).is_none(),
            Freshness::Local | Freshness::Rechecked => !auth.is_enabled(),
        })
    }

    /// Returns the caller and the View that allows the operation. The caller is nobody while authentication is off.
    ///
    /// # Errors
    /// If the token is invalid, the operation is not allowed, or a required read round fails.
    pub async fn authorize(self, operation: Operation<'_>, freshness: Freshness) -> Result<(Caller, View), Error> {
        if freshness == Freshness::Prompt && !self.is_unrestricted(freshness) {
            Box::pin(self.catch_up_unless_slow()).await?;
        }
        if (freshness != Freshness::Confirmed || self.is_unrestricted(freshness))
            && let Ok(allowed) = self.decide(operation).await
        {
            return Ok(allowed);
        }
        match freshness {
            Freshness::Local => _ = self.catch_up().await,
            Freshness::Rechecked | Freshness::Confirmed | Freshness::Prompt => self.handle.linearizable().await?,
        }
        Ok(self.decide(operation).await?)
    }

    /// Waits for a read round, unless this member turns out to lag.
    async fn catch_up_unless_slow(self) -> Result<(), Error> {
        let mut round = std::pin::pin!(self.handle.linearizable());
        while !self.handle.status().is_lagging {
            if let Ok(outcome) = tokio::time::timeout(self.handle.settings().heartbeat_interval, &mut round).await {
                return outcome;
            }
        }
        Ok(())
    }

    /// Tries to apply all committed entries, for at most the request timeout. Without a leader, only a token from a
    /// login that this member has not applied yet is worth the wait. Returns whether it has caught up.
    pub async fn catch_up(self) -> bool {
        let handle = self.handle;
        let leader = handle.status().leader;
        // After a failure the local state decides.
        if self.is_login_unapplied() {
            handle.linearizable().await.is_ok()
        } else {
            leader != MemberId::NONE
                && matches!(handle.unless_leader_changes(leader, handle.linearizable()).await, Some(Ok(_)))
        }
    }

    /// Whether the token is from a login that this member has not applied yet.
    pub fn is_login_unapplied(self) -> bool {
        let login = self.token().and_then(|token| self.handle.tokens().index_of(token));
        login.is_some_and(|index| index > self.handle.view().applied())
    }

    /// Whether the token is from a login without an entry, whose password may have been out of date.
    pub fn has_local_token(self) -> bool {
        self.token().is_some_and(auth::Tokens::is_local)
    }

    /// Whether it is such a token, and has expired or is from another member.
    pub async fn has_unknown_local_token(self) -> bool {
        self.has_local_token() && self.decide(Operation::Authenticated).await.is_err()
    }

    /// The user whom the credentials name. Empty if they are invalid, or authentication is off.
    pub async fn user(self) -> String {
        self.decide(Operation::Open).await.map(|(caller, _)| caller.user).unwrap_or_default()
    }

    /// The token, if there is one and it is text.
    fn token(&self) -> Option<&str> {
        match self.credentials {
            Credentials::Token(token) => std::str::from_utf8(token).ok(),
            _ => None,
        }
    }

    /// Decides in the current View.
    async fn decide(self, operation: Operation<'_>) -> Result<(Caller, View), Refusal> {
        // Tokens are revoked before the View is published, so a revoked token never gets that View's revision.
        let view = self.handle.view();
        if !view.auth().is_enabled() {
            return Ok((Caller::default(), view));
        }
        let revision = view.auth().revision();
        let caller = match self.credentials {
            Credentials::MemberListCertificate if matches!(operation, Operation::Authenticated) => {
                return Ok((Caller::default(), view));
            }
            Credentials::None | Credentials::MemberListCertificate => Caller::default(),
            Credentials::CommonName(name) => Caller { user: name.to_owned(), revision },
            Credentials::Token(_) => {
                let token = self.token().ok_or(Refusal::InvalidAuthToken)?;
                let bearer = self.handle.tokens().resolve(self.flow, token, revision).await;
                let bearer = bearer.ok_or(Refusal::InvalidAuthToken)?;
                if bearer.is_outdated(view.auth(), operation) {
                    return Err(Refusal::AuthOldRevision);
                }
                bearer.caller
            }
        };
        // etcd lets a certificate without a user grant and revoke leases.
        if self.handle.settings().is_generated
            && !matches!(operation, Operation::Open)
            && !caller.user.is_empty()
            && view.auth().user(&caller.user).is_none()
        {
            return Err(Refusal::PermissionDenied);
        }
        // A lease without keys needs no permission, but it does need a user.
        if matches!(operation, Operation::WriteLease(_) | Operation::RenewLease(_) | Operation::ReadLease(_)) {
            view.may(&caller, Operation::Authenticated)?;
        }
        if matches!(operation, Operation::ListLeases) && view.lease_count() > net::ELEMENTS_INLINE_MAX {
            let check = move || view.may(&caller, Operation::ListLeases).map(|()| (caller, view));
            return Box::pin(self.handle.shares().read(self.flow, Length::Long, check)).await;
        }
        view.may(&caller, operation)?;
        Ok((caller, view))
    }
}

/// A caller whose auth revision never becomes old. It has whatever permissions `user` has at the time of a check.
pub fn lasting(user: &str) -> Caller {
    Caller { user: user.to_owned(), revision: u64::MAX }
}

/// The name in a login, if it may be logged. An unknown name may be a password in the wrong field.
pub fn known_user<'a>(handle: &Handle, name: &'a str) -> Option<&'a str> {
    handle.with_auth(|auth| auth.user(name).map(|_| name))
}

/// Records in the audit log that a password was right, in a call that gets no line of its own.
pub fn audit_password_check() {
    if let Some(login) = audit::current().filter(|call| !call.is_recorded()).map(|call| call.step()) {
        login.record(|details| details.text("action", "login"));
        login.end(Verdict::Ok);
    }
}

/// Warns about a failed login, at most once a second.
pub fn log_failed_login(handle: &Handle, address: Option<IpAddr>, name: &str, error: &Error) {
    static WARNINGS: LazyLock<Mutex<Throttle>> = LazyLock::new(|| Mutex::new(Throttle::new(Duration::from_secs(1))));
    let due = WARNINGS.lock().due("login", Instant::now());
    let Some(suppressed) = due else { return };
    let user = known_user(handle, name);
    let remote = address.map(|address| address.to_string());
    tracing::warn!(user, remote, %error, "suppressed-lines" = suppressed, "invalid authentication was requested");
}
