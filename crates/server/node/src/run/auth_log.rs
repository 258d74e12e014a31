//! etcd's log lines about users and roles, derived from the states before and after a batch of entries.
//!
//! They contain no hash and, unlike etcd's, no key.

use proto::authpb::{Permission, Role, User};
use std::collections::HashSet;
use store::auth::Auth;
use telemetry::logging::{self, Level, Record};

/// Logs the differences between two states.
pub(super) fn log_changes(before: &Auth, after: &Auth) {
    if !tracing::event_enabled!(tracing::Level::INFO) {
        return;
    }
    let mut records = Vec::new();
    let mut deleted_roles = Vec::new();
    for change in before.role_changes(after) {
        match change {
            [old, Some(role)] => role_records(old, role, &mut records),
            [old, None] => deleted_roles.extend(old.map(|role| role_record("deleted a role", role))),
        }
    }
    for change in before.user_changes(after) {
        match change {
            [old, Some(user)] => user_records(old, user, &mut records),
            [old, None] => records.extend(old.map(|user| user_record("deleted a user", user))),
        }
    }
    records.append(&mut deleted_roles);
    match (before.is_enabled(), after.is_enabled()) {
        (false, true) => records.push(Record::new(Level::Info, "enabled authentication")),
        (true, false) => records.push(Record::new(Level::Info, "disabled authentication")),
        _ => {}
    }
    records.iter().for_each(logging::emit);
}

fn user_records(before: Option<&User>, user: &User, records: &mut Vec<Record>) {
    match before {
        None => records.push(user_record("added a user", user)),
        Some(before) if before.password != user.password => {
            records.push(user_record("changed a password of a user", user))
        }
        Some(_) => {}
    }
    let old = before.map_or(&[][..], |before| &before.roles);
    // A user's roles are sorted.
    for role in user.roles.iter().filter(|role| old.binary_search(role).is_err()) {
        records.push(user_record("granted a role to a user", user).with("added-role-name", role.as_str()));
    }
    for role in old.iter().filter(|role| user.roles.binary_search(role).is_err()) {
        records.push(user_record("revoked a role from a user", user).with("revoked-role-name", role.as_str()));
    }
}

fn role_records(before: Option<&Role>, role: &Role, records: &mut Vec<Record>) {
    if before.is_none() {
        records.push(role_record("created a role", role));
    }
    let old = before.map_or(&[][..], |before| &before.key_permission);
    let granted: HashSet<_> = old.iter().map(|old| (range(old), old.perm_type)).collect();
    for new in role.key_permission.iter().filter(|new| !granted.contains(&(range(new), new.perm_type))) {
        // etcd calls the role a user in this line.
        let record =
            Record::new(Level::Info, "granted/updated a permission to a user").with("user-name", text(&role.name));
        records.push(record.with("permission-name", new.perm_type().as_str_name()));
    }
    let kept: HashSet<_> = role.key_permission.iter().map(range).collect();
    let revoked = old.iter().filter(|old| !kept.contains(&range(old)));
    records.extend(revoked.map(|_| role_record("revoked a permission on range", role)));
}

fn range(permission: &Permission) -> (&[u8], &[u8]) {
    (&permission.key, &permission.range_end)
}

fn user_record(message: &'static str, user: &User) -> Record {
    Record::new(Level::Info, message).with("user-name", text(&user.name))
}

fn role_record(message: &'static str, role: &Role) -> Record {
    Record::new(Level::Info, message).with("role-name", text(&role.name))
}

/// Names come from protobuf strings, so they are UTF-8.
fn text(name: &[u8]) -> &str {
    std::str::from_utf8(name).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn messages(records: &[Record]) -> Vec<&str> {
        assert!(!format!("{records:?}").contains("secret"), "{records:?}");
        records.iter().map(|record| &record.message[..]).collect()
    }

    #[test]
    fn changes_of_a_user_are_logged_without_the_hash() {
        let before = User { name: "joe".into(), password: "secret-1".into(), roles: vec!["a".into()], options: None };
        let after = User { password: "secret-2".into(), roles: vec!["b".into()], ..before.clone() };
        let mut records = Vec::new();
        user_records(Some(&before), &before, &mut records);
        user_records(Some(&before), &after, &mut records);
        assert_eq!(
            messages(&records),
            ["changed a password of a user", "granted a role to a user", "revoked a role from a user"]
        );
    }

    #[test]
    fn changes_of_a_role_are_logged_without_keys() {
        let permission = |key: &'static str, perm_type| Permission { key: key.into(), perm_type, ..Default::default() };
        let role = |key_permission| Role { name: "app".into(), key_permission };
        let before = role(vec![permission("secret-a", 0), permission("secret-b", 0)]);
        let mut records = Vec::new();
        role_records(None, &role(Vec::new()), &mut records);
        role_records(Some(&before), &role(vec![permission("secret-a", 1)]), &mut records);
        assert_eq!(
            messages(&records),
            ["created a role", "granted/updated a permission to a user", "revoked a permission on range"]
        );
    }
}
