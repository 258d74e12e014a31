//! The model of users and roles: the effect and response of each request of the Auth service.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use proto::authpb::Permission;
use proto::authpb::permission::Type;
use proto::etcdserverpb::InternalRaftRequest;
use std::collections::{BTreeMap, BTreeSet};
use store::Refusal;

/// The name of the administrator, and of the role that permits everything.
pub const ROOT: &str = "root";

/// Users, roles, and whether authentication is enabled.
#[derive(Clone, Debug, PartialEq)]
pub struct Accounts {
    /// Whether permissions are checked.
    pub enabled: bool,
    /// The auth revision.
    pub revision: u64,
    /// Users by name.
    pub users: BTreeMap<String, User>,
    /// The permissions of each role, ordered by first key.
    pub roles: BTreeMap<String, Vec<Permission>>,
}

/// A user.
#[derive(Clone, Debug, PartialEq)]
pub struct User {
    /// The hash of the password; `None` for a user without password.
    pub password: Option<Vec<u8>>,
    /// The granted roles.
    pub roles: BTreeSet<String>,
}

/// A response of the Auth service without its header.
#[derive(Clone, Debug, PartialEq)]
pub enum AuthResponse {
    /// The response has only a header.
    Empty,
    /// The state of authentication.
    Status {
        /// Whether it is enabled.
        enabled: bool,
        /// The auth revision.
        revision: u64,
    },
    /// Names of users or roles.
    Names(Vec<String>),
    /// The permissions of a role.
    Permissions(Vec<Permission>),
    /// A successful login. The edge adds the token.
    Login,
}

impl Default for Accounts {
    fn default() -> Accounts {
        Accounts { enabled: false, revision: 1, users: BTreeMap::new(), roles: BTreeMap::new() }
    }
}

impl Accounts {
    /// Whether the user exists and has the role.
    pub fn has_role(&self, user: &str, role: &str) -> bool {
        self.users.get(user).is_some_and(|user| user.roles.contains(role))
    }

    /// Applies a permitted request. Returns `None` if it belongs to another service.
    pub(super) fn apply(&mut self, request: &InternalRaftRequest) -> Result<Option<AuthResponse>, Refusal> {
        if self.switch(request)? || self.change_user(request)? || self.change_role(request)? {
            return Ok(Some(AuthResponse::Empty));
        }
        self.read(request)
    }

    /// Enables or disables authentication. Returns false for other requests.
    fn switch(&mut self, request: &InternalRaftRequest) -> Result<bool, Refusal> {
        if request.auth_enable.is_some() {
            require(self.users.contains_key(ROOT), Refusal::RootUserNotExist)?;
            require(self.has_role(ROOT, ROOT), Refusal::RootRoleNotExist)?;
            // etcd raises the revision only when authentication is disabled.
            self.enabled = true;
        } else if request.auth_disable.is_some() {
            self.revision += u64::from(self.enabled);
            self.enabled = false;
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Changes a user. Returns false for other requests.
    fn change_user(&mut self, request: &InternalRaftRequest) -> Result<bool, Refusal> {
        if let Some(add) = &request.auth_user_add {
            require(!self.users.contains_key(&add.name), Refusal::UserAlreadyExist)?;
            let has_password = add.options.is_none_or(|options| !options.no_password);
            let password = has_password.then(|| decode(&add.hashed_password));
            self.users.insert(add.name.clone(), User { password, roles: BTreeSet::new() });
        } else if let Some(delete) = &request.auth_user_delete {
            require(!self.enabled || delete.name != ROOT, Refusal::InvalidAuthMgmt)?;
            self.users.remove(&delete.name).ok_or(Refusal::UserNotFound)?;
        } else if let Some(change) = &request.auth_user_change_password {
            if let Some(password) = &mut self.users.get_mut(&change.name).ok_or(Refusal::UserNotFound)?.password {
                *password = decode(&change.hashed_password);
            }
        } else if let Some(grant) = &request.auth_user_grant_role {
            let user = self.users.get_mut(&grant.user).ok_or(Refusal::UserNotFound)?;
            require(grant.role == ROOT || self.roles.contains_key(&grant.role), Refusal::RoleNotFound)?;
            if !user.roles.insert(grant.role.clone()) {
                return Ok(true);
            }
        } else if let Some(revoke) = &request.auth_user_revoke_role {
            require(!self.enabled || revoke.name != ROOT || revoke.role != ROOT, Refusal::InvalidAuthMgmt)?;
            let user = self.users.get_mut(&revoke.name).ok_or(Refusal::UserNotFound)?;
            require(user.roles.remove(&revoke.role), Refusal::RoleNotGranted)?;
        } else {
            return Ok(false);
        }
        self.revision += 1;
        Ok(true)
    }

    /// Changes a role. Returns false for other requests.
    fn change_role(&mut self, request: &InternalRaftRequest) -> Result<bool, Refusal> {
        if let Some(add) = &request.auth_role_add {
            require(!self.roles.contains_key(&add.name), Refusal::RoleAlreadyExist)?;
            self.roles.insert(add.name.clone(), Vec::new());
        } else if let Some(delete) = &request.auth_role_delete {
            require(!self.enabled || delete.role != ROOT, Refusal::InvalidAuthMgmt)?;
            self.roles.remove(&delete.role).ok_or(Refusal::RoleNotFound)?;
            for user in self.users.values_mut() {
                user.roles.remove(&delete.role);
            }
        } else if let Some(grant) = &request.auth_role_grant_permission {
            let new = grant.perm.clone().ok_or(Refusal::PermissionNotGiven)?;
            let is_valid = new.range_end.is_empty() || new.range_end == "\0" || new.key < new.range_end;
            require(is_valid, Refusal::InvalidAuthMgmt)?;
            let held = self.roles.get_mut(&grant.name).ok_or(Refusal::RoleNotFound)?;
            // The load grants no two ranges with the same first key.
            held.retain(|old| old.key != new.key);
            held.insert(held.partition_point(|old| old.key < new.key), new);
        } else if let Some(revoke) = &request.auth_role_revoke_permission {
            let held = self.roles.get_mut(&revoke.role).ok_or(Refusal::RoleNotFound)?;
            let place = held.iter().position(|old| old.key == revoke.key && old.range_end == revoke.range_end);
            held.remove(place.ok_or(Refusal::PermissionNotGranted)?);
        } else {
            return Ok(false);
        }
        self.revision += 1;
        Ok(true)
    }

    fn read(&self, request: &InternalRaftRequest) -> Result<Option<AuthResponse>, Refusal> {
        Ok(Some(if request.auth_status.is_some() {
            AuthResponse::Status { enabled: self.enabled, revision: self.revision }
        } else if request.auth_user_list.is_some() {
            AuthResponse::Names(self.users.keys().cloned().collect())
        } else if request.auth_role_list.is_some() {
            AuthResponse::Names(self.roles.keys().cloned().collect())
        } else if let Some(get) = &request.auth_user_get {
            AuthResponse::Names(self.users.get(&get.name).ok_or(Refusal::UserNotFound)?.roles.iter().cloned().collect())
        } else if let Some(get) = &request.auth_role_get {
            let held = self.roles.get(&get.role).ok_or(Refusal::RoleNotFound)?;
            let everything = Permission { perm_type: Type::Readwrite.into(), key: "".into(), range_end: "\0".into() };
            AuthResponse::Permissions(if get.role == ROOT { vec![everything] } else { held.clone() })
        } else if let Some(login) = &request.authenticate {
            require(self.enabled, Refusal::AuthNotEnabled)?;
            require(self.users.get(&login.name).is_some_and(|user| user.password.is_some()), Refusal::AuthFailed)?;
            AuthResponse::Login
        } else {
            return Ok(None);
        }))
    }
}

pub(super) fn require(condition: bool, otherwise: Refusal) -> Result<(), Refusal> {
    if condition { Ok(()) } else { Err(otherwise) }
}

fn decode(hashed_password: &str) -> Vec<u8> {
    STANDARD.decode(hashed_password).expect("the load sends base64")
}
