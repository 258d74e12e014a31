//! The `revert` that undoes a load. It also reverts what others write below its prefix, so that prefix is narrow.

use bytes::Bytes;

use super::plan::Plan;
use crate::advice;
use crate::print::keys::argument;

/// More commands than this are replaced by one.
const COMMANDS_MAX: usize = 8;

/// The keys of one command.
#[derive(Debug, PartialEq)]
struct Group {
    /// The beginning that they share. An argument cannot contain a zero byte, so it ends before one.
    shared: Bytes,
    is_whole_key: bool,
}

/// The command line that returns to a revision before the load.
pub fn command(plan: &Plan, revision: i64) -> String {
    let delete_new = if plan.counts.created > 0 { " --delete-new" } else { "" };
    let revert = |group: &Group| {
        let prefix = if group.is_whole_key { "" } else { " --prefix" };
        let command = advice::command(&format!("etcdctl revert --rev {revision}{prefix}{delete_new}"));
        format!("{command} {}", argument(&group.shared))
    };
    groups(plan.changes().map(|change| change.key().clone())).iter().map(revert).collect::<Vec<_>>().join(" && ")
}

/// Keys that differ in the first part of their path get separate groups, because one would cover the whole cluster.
fn groups(keys: impl Iterator<Item = Bytes>) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    let mut is_split = true;
    for key in keys {
        match groups.iter_mut().find(|group| !is_split || first_part(&group.shared) == first_part(&key)) {
            Some(group) => group.add(&key),
            None => groups.push(Group::new(key)),
        }
        if groups.len() > COMMANDS_MAX {
            let others = groups.split_off(1);
            others.iter().for_each(|other| groups[0].add(&other.shared));
            is_split = false;
        }
    }
    groups
}

/// Such as `/app/`, or the whole key.
fn first_part(key: &[u8]) -> &[u8] {
    let end = key.iter().skip(1).position(|byte| *byte == b'/');
    end.map_or(key, |end| &key[..end + 2])
}

impl Group {
    fn new(key: Bytes) -> Group {
        let length = key.iter().take_while(|byte| **byte != 0).count();
        Group { is_whole_key: length == key.len(), shared: key.slice(..length) }
    }

    fn add(&mut self, key: &[u8]) {
        self.shared.truncate(self.shared.iter().zip(key).take_while(|(a, b)| a == b).count());
        self.is_whole_key = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_share_a_command_if_they_share_the_first_part_of_their_path() {
        let of = |keys: &'static str| {
            let groups = groups(keys.split(' ').map(Bytes::from));
            let star = |group: &Group| if group.is_whole_key { "" } else { "*" };
            groups.iter().map(|group| format!("{}{} ", group.shared.escape_ascii(), star(group))).collect::<String>()
        };
        assert_eq!(of("/a/b"), "/a/b ");
        assert_eq!(of("/a/b/1 /a/b/2 /c/d e"), "/a/b/* /c/d e ");
        assert_eq!(of("/a/b\0c"), "/a/b* ");
        assert_eq!(of("k1 k2 k3 k4 k5 k6 k7 k8 k9 ka"), "k* ");
    }
}
