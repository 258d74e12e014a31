//! `admin/roles.yaml`: which members should vote, and which should be replicas.
//!
//! A member that the file does not name keeps its role, so folders without the file never change one.

use std::collections::BTreeMap;

use proto::etcdserverpb::Member;

use crate::admin::Admin;
use crate::error::{Error, Result};
use crate::files::{self, PUBLIC};
use crate::settings::Settings;

const FILE: &str = "roles.yaml";
const HEADING: &str = "# To change the role of a member, move its name, and run: etcdutl cluster apply\n";
const LISTS: [(&str, MemberRole); 2] = [("voters", MemberRole::Voter), ("replicas", MemberRole::Replica)];

/// What a member is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberRole {
    /// It counts for the quorum, or will when it has caught up.
    Voter,
    /// It serves clients, and has no vote.
    Replica,
}

/// The roles by the names of the hosts.
pub type Roles = BTreeMap<String, MemberRole>;

impl MemberRole {
    pub(crate) fn of(member: &Member) -> MemberRole {
        if member.is_replica() { MemberRole::Replica } else { MemberRole::Voter }
    }
}

impl Admin {
    /// The roles that the operator has chosen.
    pub fn roles(&self) -> Result<Roles> {
        let path = self.path.join(FILE);
        if path.exists() { parse(&Settings::read(&path)?, &path) } else { Ok(Roles::new()) }
    }

    /// Records the role of a host, or forgets it. The first replica creates the file, with the other `members`.
    pub(crate) fn record_role(&self, name: &str, role: Option<MemberRole>, members: &[Member]) -> Result<()> {
        let mut roles = self.roles()?;
        if roles.is_empty() {
            if role != Some(MemberRole::Replica) {
                return Ok(());
            }
            let named = members.iter().filter(|member| !member.name.is_empty());
            roles.extend(named.map(|member| (member.name.clone(), MemberRole::of(member))));
        }

        roles.remove(name);
        roles.extend(role.map(|role| (name.to_owned(), role)));
        self.write_roles(&roles)
    }

    /// Keeps the comments of an existing file.
    pub(crate) fn write_roles(&self, roles: &Roles) -> Result<()> {
        let path = self.path.join(FILE);
        let mut settings = if path.exists() { Settings::read(&path) } else { Settings::parse(&path, HEADING.into()) }?;

        for (key, role) in LISTS {
            let names = roles.iter().filter(|(_, other)| **other == role).map(|(name, _)| name.as_str());
            settings = settings.set(key, Some(&Vec::from_iter(names).join(",")))?;
        }
        files::write(&path, settings.text(), PUBLIC)
    }
}

fn parse(settings: &Settings, path: &std::path::Path) -> Result<Roles> {
    let invalid = |reason: String| Error::Yaml { path: path.to_owned(), reason };
    let mut roles = Roles::new();

    for (key, _) in settings.values().filter(|(key, _)| settings.has(key)) {
        let role = LISTS.into_iter().find_map(|(list, role)| (list == key).then_some(role));
        let Some((role, names)) = role.zip(settings.get(key)) else {
            return Err(invalid(format!("{key:?} is no list of names; write `voters: m1,m2,m3` and `replicas: r1`")));
        };

        for name in names.split([',', ' ', '\t']).filter(|name| !name.is_empty()) {
            if roles.insert(name.to_owned(), role).is_some_and(|earlier| earlier != role) {
                return Err(invalid(format!("{name:?} is both a voter and a replica; delete one of the two")));
            }
        }
    }

    // A repeated key hides the earlier line, so half of a swap would otherwise pass for a whole edit.
    match LISTS.into_iter().find(|(key, _)| settings.is_repeated(key)) {
        Some((key, _)) => {
            Err(invalid(format!("it has two lines for {key}; keep one for voters, and one for replicas")))
        }
        None => Ok(roles),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    fn read(text: &str) -> Result<Roles> {
        parse(&Settings::parse(Path::new(FILE), text.to_owned())?, Path::new(FILE))
    }

    #[test]
    fn lists_are_read_in_each_usual_form() {
        let expected = [("a", MemberRole::Voter), ("B", MemberRole::Voter), ("7", MemberRole::Replica)];
        let expected = Roles::from(expected.map(|(name, role)| (name.to_owned(), role)));

        for text in [
            "# To change the role of a member, move its name, and run: etcdutl cluster apply\nvoters: B,a\nreplicas: \"7\"\n",
            "Replicas: [7]\r\nVoters: [a, B] # Why.\r\n",
            "voters:\n- a\n- B\nreplicas: '7,'",
            "voters: a B\nreplicas: 7",
        ] {
            assert_eq!(read(text).unwrap(), expected, "{text}");
        }
        assert_eq!(read("voters:\nreplicas: ''").unwrap(), Roles::new());
    }

    #[test]
    fn an_unclear_edit_is_refused() {
        for (text, reason) in [
            ("voters: a\nreplicas: a", "both a voter and a replica"),
            ("voters: a\nvoters: b", "two lines for voters"),
            ("voter: a", "no list of names"),
            ("voters: {a: b}", "no list of names"),
        ] {
            assert!(read(text).unwrap_err().to_string().contains(reason), "{text}");
        }
    }
}
