//! Refuses to be the first member of Quorate in a running cluster that has users and an old release of etcd.
//!
//! Those releases check fewer permissions, so any user could make the members differ. Once Quorate runs in the cluster,
//! switching the other members is the way out, and is never refused. Neither is a restart.
//!
//! A peer that does not answer counts as stopped. If it is not, the comparison of the keys finds any difference.

use super::import;
use super::survey::Surveyor;
use crate::StartError;
use futures_util::stream::{FuturesUnordered, StreamExt};
use member::log::Identity;
use node::Handle;
use store::roster::{Member, Roster};
use syntax::Version;
use syntax::version::REQUIRED_ETCD;

/// What answers at a peer URL.
enum Program {
    Quorate,
    /// With its version, if it tells.
    Etcd(Option<Version>),
}

/// For a member whose import has not begun. Writes nothing.
///
/// # Errors
/// One line that names the cause and the remedy.
pub async fn check_import(surveyor: Surveyor<'_>) -> Result<(), StartError> {
    let config = surveyor.config;
    let source = import::due(config)?.filter(|source| source.may_have_auth && !config.force_new_cluster);
    let Some(source) = source else { return Ok(()) };

    let Some(obstacle) = obstacle(surveyor, source.identity, &source.roster).await else { return Ok(()) };
    Err(StartError::Import(format!(
        "{obstacle}, or stop all members of etcd before you start the first one with Quorate. Nothing was changed, so \
         etcd can run on --data-dir {} again",
        config.data_dir.display()
    )))
}

/// For a new member that has not served yet. It knows of the users only once the leader has sent its data.
///
/// # Errors
/// One line that names the cause and the remedy.
pub async fn check_join(surveyor: Surveyor<'_>, handle: &Handle) -> Result<(), StartError> {
    let identity = Identity { member_id: handle.settings().member_id, cluster_id: handle.settings().cluster_id };
    let roster = Roster::clone(handle.view().roster());
    let is_joining =
        !roster.get(identity.member_id).is_some_and(Member::has_run) && roster.members().any(Member::has_run);
    if !is_joining || !handle.is_auth_enabled() {
        return Ok(());
    }

    let Some(obstacle) = obstacle(surveyor, identity, &roster).await else { return Ok(()) };
    Err(StartError::Join(format!(
        "{obstacle} and start this member again. Or run `etcdctl member remove {:x}`, stop all members of etcd, and \
         start Quorate on their data",
        identity.member_id
    )))
}

/// The cause and the first remedy, if another member runs an old release and none runs Quorate.
async fn obstacle(surveyor: Surveyor<'_>, identity: Identity, roster: &Roster) -> Option<String> {
    let urls = roster.members().filter(|member| member.id != identity.member_id).flat_map(|member| &member.peer_urls);
    let mut answers: FuturesUnordered<_> =
        urls.map(async |url| (url, program(surveyor, url, identity.cluster_id).await)).collect();

    let mut obstacle = None;
    while let Some((url, program)) = answers.next().await {
        match program {
            Some(Program::Quorate) => return None,
            Some(Program::Etcd(version)) => obstacle = obstacle.or_else(|| describe(url, version)),
            None => {}
        }
    }
    obstacle
}

/// `None` if no member of this cluster answers.
async fn program(surveyor: Surveyor<'_>, url: &str, cluster_id: u64) -> Option<Program> {
    let peer = surveyor.peer(url).await.ok().filter(|peer| peer.cluster_id == cluster_id)?;
    if peer.summary.is_some() {
        return Some(Program::Quorate);
    }
    Some(Program::Etcd(surveyor.versions(url).await.map(|(_, versions)| versions.server)))
}

/// `None` for a release that checks permissions as Quorate does.
fn describe(url: &str, version: Option<Version>) -> Option<String> {
    let (release, required) = match version {
        Some(version) => (format!("etcd {version}, which"), version.required_upgrade()?.to_string()),
        None => {
            let all = REQUIRED_ETCD.map(|required| required.to_string()).join(", ");
            ("etcd and does not tell its version. An old release".to_owned(), all)
        }
    };

    Some(format!(
        "authentication is enabled, and the member at {url} runs {release} checks permissions differently from Quorate, \
         so the members' keys could diverge. Upgrade all members of etcd to {required} or later"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_and_unknown_releases_are_obstacles() {
        let described = |version| describe("http://m2:2380", Version::parse(version));

        assert!(described("3.6.13").is_some_and(|text| text.contains("etcd 3.6.13") && text.contains("to 3.6.14 or")));
        assert!(described("").is_some_and(|text| text.contains("does not tell") && text.contains("3.5.33, 3.6.14")));
        assert_eq!(["3.5.33", "3.6.14", "3.7.1"].map(described), [None, None, None]);
    }
}
