//! Keeps authentication off beside a release of etcd that checks permissions differently.

use super::Handle;
use super::version::label;
use store::roster::Member;
use syntax::{Version, version};

impl Handle {
    /// Why authentication must not be enabled now, and the remedy. Members of etcd apply that entry, so it can only be
    /// refused before it is proposed.
    pub fn obstacle_to_auth(&self) -> Option<String> {
        let view = self.view();
        if view.auth().is_enabled() {
            return None;
        }

        let cluster = self.version_state().known;
        let mut others = view.roster().members().filter(|member| member.id != self.settings().member_id);
        others.find_map(|member| obstacle(member, self.peers().version_of(member.id), cluster))
    }
}

/// A member that is down counts with its last known version, because it applies the entries when it returns.
fn obstacle(member: &Member, server: Option<Version>, cluster: Option<Version>) -> Option<String> {
    let label = label(member);
    let Some(server) = server else {
        // The cluster version stays below Quorate's until a migration is finished.
        let own = Version::parse(version::SERVER)?.cluster();
        let is_migrating = cluster.is_some_and(|cluster| (version::OLDEST_ETCD..own).contains(&cluster));
        return (is_migrating && member.has_run())
            .then(|| format!("{label} is unreachable, and may run an old release of etcd; start or remove it first"));
    };

    let required = server.required_upgrade()?;
    Some(format!(
        "{label} runs etcd {server}, which checks permissions differently; upgrade it to {required} or later, or switch \
         it to Quorate first"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_version_is_an_obstacle_only_during_a_migration() {
        let new = Member::default();
        let served = Member { client_urls: vec!["http://m2:2379".to_owned()], ..new.clone() };

        for (member, server, cluster, is_obstacle) in [
            (&served, "3.5.32", "3.5.0", true),
            (&new, "3.7.0", "3.7.0", true),
            (&served, "3.5.33", "3.5.0", false),
            (&served, "", "3.5.0", true),
            (&served, "", "3.6.0", true),
            (&served, "", "3.7.0", false),
            (&served, "", "3.0.0", false),
            (&new, "", "3.5.0", false),
        ] {
            let found = obstacle(member, Version::parse(server), Version::parse(cluster));
            assert_eq!(found.is_some(), is_obstacle, "{server:?} in a cluster of {cluster}: {found:?}");
        }
    }
}
