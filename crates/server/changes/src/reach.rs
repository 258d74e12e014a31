//! The `revert` that undoes a load. Its two revisions select the keys, so its prefix may be wide.

use std::collections::BTreeMap;

use bytes::Bytes;
use cmdline::fail::Result;
use past::{Scope, Writer};
use proto::etcdserverpb::RangeRequest;
use quorate_client::{Client, Code};
use syntax::shell_operand;

use super::plan::Plan;
use crate::advice;

/// The commands that cover the changes of a plan.
pub struct Undo {
    groups: Vec<Group>,
    deletes: bool,
    /// The revision just before the first write.
    before: i64,
}

/// The keys of one command.
struct Group {
    /// The beginning that they share.
    shared: Bytes,
    scope: Scope,
}

impl Undo {
    /// Finds the fewest prefixes that the user may read.
    pub async fn prepare(client: &Client, plan: &Plan<'_>) -> Result<Undo> {
        let keys = || plan.changes().map(|change| change.key().clone());
        let mut undo = Undo { groups: Vec::new(), deletes: plan.counts.created > 0, before: 0 };

        let mut pending = groups(keys(), 0);
        while let Some(group) = pending.pop() {
            let (key, range_end) = group.scope.range(&group.shared);
            match client.range(RangeRequest { key, range_end, count_only: true, ..RangeRequest::default() }).await {
                Err(error) if error.code() == Some(Code::PermissionDenied) && group.scope == Scope::Prefix => {
                    let within = keys().filter(|key| key.starts_with(&group.shared));
                    pending.extend(groups(within, group.shared.len() + 1));
                }
                response => {
                    undo.before = response?.header.unwrap_or_default().revision;
                    undo.groups.push(group);
                }
            }
        }

        undo.groups.reverse();
        Ok(undo)
    }

    /// The command for a load whose last write is not known.
    pub fn unbounded(&self) -> String {
        self.command(&format!("--rev {}", self.before))
    }

    /// The command for what `writer` has written, if it has written anything.
    pub fn of_writes(&self, writer: &Writer) -> Option<String> {
        let revisions = writer.revisions()?;
        Some(self.command(&format!("--rev {} --until-rev {}", revisions.start() - 1, revisions.end())))
    }

    fn command(&self, revisions: &str) -> String {
        let delete_new = if self.deletes { " --delete-new" } else { "" };
        let revert = |group: &Group| {
            // An argument cannot contain a zero byte.
            let length = group.shared.iter().take_while(|byte| **byte != 0).count();
            let is_whole = group.scope == Scope::Key && length == group.shared.len();
            let prefix = if is_whole { "" } else { " --prefix" };
            let command = advice::command(&format!("etcdctl revert {revisions}{prefix}{delete_new}"));
            format!("{command} {}", shell_operand(&group.shared[..length]))
        };
        self.groups.iter().map(revert).collect::<Vec<_>>().join(" && ")
    }
}

/// Groups keys by their first `length` bytes.
fn groups(keys: impl Iterator<Item = Bytes>, length: usize) -> Vec<Group> {
    let mut groups = BTreeMap::<Bytes, Group>::new();
    for key in keys {
        let widen = |group: &mut Group| {
            group.shared.truncate(group.shared.iter().zip(&key).take_while(|(a, b)| a == b).count());
            group.scope = Scope::Prefix;
        };
        let first = Group { shared: key.clone(), scope: Scope::Key };
        groups.entry(key.slice(..length.min(key.len()))).and_modify(widen).or_insert(first);
    }
    groups.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_has_the_beginning_that_its_keys_share() {
        let of = |keys: &'static str, length| {
            let groups = groups(keys.split(' ').map(Bytes::from), length);
            let star = |group: &Group| if group.scope == Scope::Key { "" } else { "*" };
            groups.iter().map(|group| format!("{}{} ", group.shared.escape_ascii(), star(group))).collect::<String>()
        };
        assert_eq!(of("/a/b", 0), "/a/b ");
        assert_eq!(of("/ /a/b/1 /a/b/2 /c/d", 0), "/* ");
        assert_eq!(of("/ /a/b/1 /a/b/2 /c/d", 2), "/ /a/b/* /c/d ");
    }
}
