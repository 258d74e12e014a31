//! The Auth service: users, roles and permissions. `Authenticate` is in `login`.
//!
//! As in etcd's client, a change is never retried once a member may have applied it.

use bytes::Bytes;
use proto::authpb::{Permission, UserAddOptions};
use proto::etcdserverpb::{
    AuthDisableRequest, AuthDisableResponse, AuthEnableRequest, AuthEnableResponse, AuthRoleAddRequest,
    AuthRoleAddResponse, AuthRoleDeleteRequest, AuthRoleDeleteResponse, AuthRoleGetRequest, AuthRoleGetResponse,
    AuthRoleGrantPermissionRequest, AuthRoleGrantPermissionResponse, AuthRoleListRequest, AuthRoleListResponse,
    AuthRoleRevokePermissionRequest, AuthRoleRevokePermissionResponse, AuthStatusRequest, AuthStatusResponse,
    AuthUserAddRequest, AuthUserAddResponse, AuthUserChangePasswordRequest, AuthUserChangePasswordResponse,
    AuthUserDeleteRequest, AuthUserDeleteResponse, AuthUserGetRequest, AuthUserGetResponse, AuthUserGrantRoleRequest,
    AuthUserGrantRoleResponse, AuthUserListRequest, AuthUserListResponse, AuthUserRevokeRoleRequest,
    AuthUserRevokeRoleResponse,
};
use proto::methods::path;

use crate::Client;
use crate::call::Retry;
use crate::error::Result;

impl Client {
    /// Enables authentication. The user `root` must exist and have the role `root`.
    pub async fn auth_enable(&self) -> Result<AuthEnableResponse> {
        self.unary(path::AUTH_ENABLE, Retry::Never, AuthEnableRequest {}).await
    }

    /// Disables authentication.
    pub async fn auth_disable(&self) -> Result<AuthDisableResponse> {
        self.unary(path::AUTH_DISABLE, Retry::Never, AuthDisableRequest {}).await
    }

    /// Whether authentication is on.
    pub async fn auth_status(&self) -> Result<AuthStatusResponse> {
        self.unary(path::AUTH_STATUS, Retry::Safe, AuthStatusRequest {}).await
    }

    /// Adds a user with a password and no roles.
    pub async fn user_add(&self, name: &str, password: &str) -> Result<AuthUserAddResponse> {
        let options = Some(UserAddOptions { no_password: false });
        let request =
            AuthUserAddRequest { name: name.to_owned(), password: password.to_owned(), options, ..Default::default() };
        self.unary(path::USER_ADD, Retry::Never, request).await
    }

    /// Adds a user who is identified only by the common name of a client certificate.
    pub async fn user_add_without_password(&self, name: &str) -> Result<AuthUserAddResponse> {
        let options = Some(UserAddOptions { no_password: true });
        let request = AuthUserAddRequest { name: name.to_owned(), options, ..Default::default() };
        self.unary(path::USER_ADD, Retry::Never, request).await
    }

    /// The roles of a user.
    pub async fn user_get(&self, name: &str) -> Result<AuthUserGetResponse> {
        let request = AuthUserGetRequest { name: name.to_owned() };
        self.unary(path::USER_GET, Retry::Safe, request).await
    }

    /// The names of all users.
    pub async fn user_list(&self) -> Result<AuthUserListResponse> {
        self.unary(path::USER_LIST, Retry::Safe, AuthUserListRequest {}).await
    }

    /// Deletes a user.
    pub async fn user_delete(&self, name: &str) -> Result<AuthUserDeleteResponse> {
        let request = AuthUserDeleteRequest { name: name.to_owned() };
        self.unary(path::USER_DELETE, Retry::Never, request).await
    }

    /// Changes a user's password. Clients that were created with the old one cannot log in again.
    pub async fn user_change_password(&self, name: &str, password: &str) -> Result<AuthUserChangePasswordResponse> {
        let request = AuthUserChangePasswordRequest {
            name: name.to_owned(),
            password: password.to_owned(),
            ..Default::default()
        };
        self.unary(path::USER_CHANGE_PASSWORD, Retry::Never, request).await
    }

    /// Grants a role to a user.
    pub async fn user_grant_role(&self, name: &str, role: &str) -> Result<AuthUserGrantRoleResponse> {
        let request = AuthUserGrantRoleRequest { user: name.to_owned(), role: role.to_owned() };
        self.unary(path::USER_GRANT_ROLE, Retry::Never, request).await
    }

    /// Revokes a role from a user.
    pub async fn user_revoke_role(&self, name: &str, role: &str) -> Result<AuthUserRevokeRoleResponse> {
        let request = AuthUserRevokeRoleRequest { name: name.to_owned(), role: role.to_owned() };
        self.unary(path::USER_REVOKE_ROLE, Retry::Never, request).await
    }

    /// Adds a role without permissions.
    pub async fn role_add(&self, role: &str) -> Result<AuthRoleAddResponse> {
        let request = AuthRoleAddRequest { name: role.to_owned() };
        self.unary(path::ROLE_ADD, Retry::Never, request).await
    }

    /// The permissions of a role.
    pub async fn role_get(&self, role: &str) -> Result<AuthRoleGetResponse> {
        let request = AuthRoleGetRequest { role: role.to_owned() };
        self.unary(path::ROLE_GET, Retry::Safe, request).await
    }

    /// The names of all roles.
    pub async fn role_list(&self) -> Result<AuthRoleListResponse> {
        self.unary(path::ROLE_LIST, Retry::Safe, AuthRoleListRequest {}).await
    }

    /// Deletes a role, and revokes it from all users.
    pub async fn role_delete(&self, role: &str) -> Result<AuthRoleDeleteResponse> {
        let request = AuthRoleDeleteRequest { role: role.to_owned() };
        self.unary(path::ROLE_DELETE, Retry::Never, request).await
    }

    /// Grants a permission to a role. It replaces a permission with the same key and range end.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> quorate_client::Result<()> {
    /// use quorate_client::authpb::{Permission, permission::Type};
    ///
    /// let (key, range_end) = quorate_client::range::prefix_range(b"app/");
    /// let permission = Permission { perm_type: Type::Readwrite.into(), key, range_end };
    /// client.role_grant_permission("app", permission).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn role_grant_permission(
        &self,
        role: &str,
        permission: Permission,
    ) -> Result<AuthRoleGrantPermissionResponse> {
        let request = AuthRoleGrantPermissionRequest { name: role.to_owned(), perm: Some(permission) };
        self.unary(path::ROLE_GRANT_PERMISSION, Retry::Never, request).await
    }

    /// Revokes the permission with exactly this key and range end from a role.
    pub async fn role_revoke_permission(
        &self,
        role: &str,
        key: Bytes,
        range_end: Bytes,
    ) -> Result<AuthRoleRevokePermissionResponse> {
        let request = AuthRoleRevokePermissionRequest { role: role.to_owned(), key, range_end };
        self.unary(path::ROLE_REVOKE_PERMISSION, Retry::Never, request).await
    }
}
