//! etcd's log lines about users and roles, derived from the states before and after a batch of entries.
//!
//! They contain no hash and, unlike etcd's, no key.

use crate::logging::{self, Level, Note};
use proto::authpb::{Permission, Role, User};
use std::collections::HashSet;
use store::auth::Auth;

/// Logs the differences between two states.
pub(super) fn log_changes(before: &Auth, after: &Auth) {
    let mut notes = Vec::new();
    for role in after.roles() {
        role_notes(before.role(text(&role.name)), role, &mut notes);
    }
    for user in after.users() {
        user_notes(before.user(text(&user.name)), user, &mut notes);
    }
    for user in before.users().filter(|user| after.user(text(&user.name)).is_none()) {
        notes.push(user_note("deleted a user", user));
    }
    for role in before.roles().filter(|role| after.role(text(&role.name)).is_none()) {
        notes.push(role_note("deleted a role", role));
    }
    match (before.is_enabled(), after.is_enabled()) {
        (false, true) => notes.push(Note::new(Level::Info, "enabled authentication")),
        (true, false) => notes.push(Note::new(Level::Info, "disabled authentication")),
        _ => {}
    }
    notes.iter().for_each(logging::emit);
}

fn user_notes(before: Option<&User>, user: &User, notes: &mut Vec<Note>) {
    match before {
        None => notes.push(user_note("added a user", user)),
        Some(before) if before == user => return,
        Some(before) if before.password != user.password => notes.push(user_note("changed a password of a user", user)),
        Some(_) => {}
    }
    let old = before.map_or(&[][..], |before| &before.roles);
    // A user's roles are sorted.
    for role in user.roles.iter().filter(|role| old.binary_search(role).is_err()) {
        notes.push(user_note("granted a role to a user", user).with("added-role-name", role.as_str()));
    }
    for role in old.iter().filter(|role| user.roles.binary_search(role).is_err()) {
        notes.push(user_note("revoked a role from a user", user).with("revoked-role-name", role.as_str()));
    }
}

fn role_notes(before: Option<&Role>, role: &Role, notes: &mut Vec<Note>) {
    match before {
        None => notes.push(role_note("created a role", role)),
        Some(before) if before == role => return,
        Some(_) => {}
    }
    let old = before.map_or(&[][..], |before| &before.key_permission);
    let granted: HashSet<_> = old.iter().map(|old| (range(old), old.perm_type)).collect();
    for new in role.key_permission.iter().filter(|new| !granted.contains(&(range(new), new.perm_type))) {
        // etcd calls the role a user in this line.
        let note = Note::new(Level::Info, "granted/updated a permission to a user").with("user-name", text(&role.name));
        notes.push(note.with("permission-name", new.perm_type().as_str_name()));
    }
    let kept: HashSet<_> = role.key_permission.iter().map(range).collect();
    let revoked = old.iter().filter(|old| !kept.contains(&range(old)));
    notes.extend(revoked.map(|_| role_note("revoked a permission on range", role)));
}

fn range(permission: &Permission) -> (&[u8], &[u8]) {
    (&permission.key, &permission.range_end)
}

fn user_note(message: &'static str, user: &User) -> Note {
    Note::new(Level::Info, message).with("user-name", text(&user.name))
}

fn role_note(message: &'static str, role: &Role) -> Note {
    Note::new(Level::Info, message).with("role-name", text(&role.name))
}

/// Names come from protobuf strings, so they are UTF-8.
fn text(name: &[u8]) -> &str {
    std::str::from_utf8(name).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn messages(notes: &[Note]) -> Vec<&str> {
        assert!(!format!("{notes:?}").contains("secret"), "{notes:?}");
        notes.iter().map(|note| &note.message[..]).collect()
    }

    #[test]
    fn changes_of_a_user_are_logged_without_the_hash() {
        let before = User { name: "joe".into(), password: "secret-1".into(), roles: vec!["a".into()], options: None };
        let after = User { password: "secret-2".into(), roles: vec!["b".into()], ..before.clone() };
        let mut notes = Vec::new();
        user_notes(Some(&before), &before, &mut notes);
        user_notes(Some(&before), &after, &mut notes);
        assert_eq!(
            messages(&notes),
            ["changed a password of a user", "granted a role to a user", "revoked a role from a user"]
        );
    }

    #[test]
    fn changes_of_a_role_are_logged_without_keys() {
        let permission = |key: &'static str, perm_type| Permission { key: key.into(), perm_type, ..Default::default() };
        let role = |key_permission| Role { name: "app".into(), key_permission };
        let before = role(vec![permission("secret-a", 0), permission("secret-b", 0)]);
        let mut notes = Vec::new();
        role_notes(None, &role(Vec::new()), &mut notes);
        role_notes(Some(&before), &role(vec![permission("secret-a", 1)]), &mut notes);
        assert_eq!(
            messages(&notes),
            ["created a role", "granted/updated a permission to a user", "revoked a permission on range"]
        );
    }
}
