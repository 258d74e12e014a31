//! Access to users and roles, tokens and password hashing.

use super::{Error, Handle};
use auth::{Passwords, Tokens};
use proto::etcdserverpb::{AuthRoleAddRequest, InternalRaftRequest};
use store::Refusal;
use store::auth::{Auth, Caller};
use telemetry::audit;
use tls::Holder;

impl Handle {
    /// Reads the users and roles of the latest View, without cloning it.
    pub fn with_auth<T>(&self, read: impl FnOnce(&Auth) -> T) -> T {
        read(self.0.view.load().auth())
    }

    /// Whether authentication is enabled in the latest View.
    pub fn is_auth_enabled(&self) -> bool {
        self.with_auth(Auth::is_enabled)
    }

    /// Adds a revocation to the replicated state, unless that has it.
    ///
    /// # Errors
    /// If the proposal fails.
    pub async fn revoke(&self, holder: &Holder) -> Result<(), Error> {
        let (role, header) = (holder.revocation(), Some(Caller::root().header()));
        let auth_role_add = Some(AuthRoleAddRequest { name: role.clone() });
        let proposed =
            async { self.propose(InternalRaftRequest { header, auth_role_add, ..Default::default() }).await };
        match Box::pin(audit::unrecorded(proposed)).await {
            Err(Error::Refused(Refusal::RoleAlreadyExist)) => Ok(()),
            added => added.map(|_| self.audit_own_action("Certificate.Revoke", &[("role", &role)])),
        }
    }

    /// Issues and resolves tokens.
    pub fn tokens(&self) -> &Tokens {
        &self.0.tokens
    }

    /// Hashes and verifies passwords.
    pub fn passwords(&self) -> &Passwords {
        &self.0.passwords
    }
}
