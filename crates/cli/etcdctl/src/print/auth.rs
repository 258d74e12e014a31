//! Users, roles and permissions in plain text. Keys are written verbatim, also with `--hex`.

use bytes::Bytes;
use proto::authpb::Permission;
use proto::authpb::permission::Type;
use quorate_client::range::{FROM_KEY, prefix_end};

/// A change of a user or a role.
#[derive(Clone, Debug)]
pub enum AuthChange {
    /// `user add`
    UserAdded(String),
    /// `user delete`
    UserDeleted(String),
    /// `user passwd`
    PasswordChanged,
    /// `user grant-role`
    RoleGranted { user: String, role: String },
    /// `user revoke-role`
    RoleRevoked { user: String, role: String },
    /// `role add`
    RoleAdded(String),
    /// `role delete`
    RoleDeleted(String),
    /// `role grant-permission` to this role
    PermissionGranted(String),
    /// `role revoke-permission`, with the key as typed
    PermissionRevoked { role: String, key: Bytes, range_end: Bytes },
}

/// The line that confirms a change.
pub fn change(change: &AuthChange) -> Vec<u8> {
    match change {
        AuthChange::UserAdded(user) => format!("User {user} created\n").into(),
        AuthChange::UserDeleted(user) => format!("User {user} deleted\n").into(),
        AuthChange::PasswordChanged => "Password updated\n".into(),
        AuthChange::RoleGranted { user, role } => format!("Role {role} is granted to user {user}\n").into(),
        AuthChange::RoleRevoked { user, role } => format!("Role {role} is revoked from user {user}\n").into(),
        AuthChange::RoleAdded(role) => format!("Role {role} created\n").into(),
        AuthChange::RoleDeleted(role) => format!("Role {role} deleted\n").into(),
        AuthChange::PermissionGranted(role) => format!("Role {role} updated\n").into(),
        AuthChange::PermissionRevoked { role, key, range_end } => {
            let start = if range_end.is_empty() { "Permission of key " } else { "Permission of range " };
            [start.as_bytes(), &keys(key, range_end), b" is revoked from role ", role.as_bytes(), b"\n"].concat()
        }
    }
}

/// A user's roles.
pub fn user(name: &str, roles: &[String]) -> Vec<u8> {
    let roles: String = roles.iter().flat_map(|role| [" ", role]).collect();
    format!("User: {name}\nRoles:{roles}\n").into()
}

/// A role's permissions.
pub fn role(name: &str, permissions: &[Permission]) -> Vec<u8> {
    // Old servers list no permissions for the role `root`.
    let everything = [Permission { perm_type: Type::Readwrite.into(), key: Bytes::new(), range_end: FROM_KEY }];
    let permissions = if name == "root" && permissions.is_empty() { &everything } else { permissions };
    let mut out = format!("Role {name}\n").into_bytes();
    for (title, kind) in [("KV Read:\n", Type::Read), ("KV Write:\n", Type::Write)] {
        out.extend(title.as_bytes());
        let kinds = [kind, Type::Readwrite].map(i32::from);
        for Permission { key, range_end, .. } in permissions.iter().filter(|one| kinds.contains(&one.perm_type)) {
            out.push(b'\t');
            out.extend(keys(key, range_end));
            if !key.is_empty() && prefix_end(key) == range_end {
                out.extend([b" (prefix ", &key[..], b")"].concat());
            }
            out.push(b'\n');
        }
    }
    out
}

fn keys(key: &[u8], range_end: &[u8]) -> Vec<u8> {
    match range_end {
        [] => key.to_vec(),
        [0] => [b"[", key, b", <open ended>"].concat(),
        _ => [b"[", key, b", ", range_end, b")"].concat(),
    }
}
