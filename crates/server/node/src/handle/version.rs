//! The cluster version: reading it, the versions of the members, and raising it at an operator's request.

use super::reference::Reference;
use super::{Error, Handle};
use futures_util::future::join_all;
use member::start::Versions;
use proto::etcdserverpb::InternalRaftRequest;
use proto::membershippb::ClusterVersionSetRequest;
use proto::quoratepb::key_comparison::Outcome;
use std::time::{Duration, Instant};
use store::roster::Member;
use syntax::{Version, version};

/// How long the members may take to apply a new version. It is below the default timeout of `etcdctl`.
const APPLY_TIMEOUT: Duration = Duration::from_secs(3);
/// The interval at which they are asked meanwhile.
const APPLY_INTERVAL: Duration = Duration::from_millis(50);
/// How often the keys are compared before a migration is refused. A compaction or a restart can spoil a comparison.
const COMPARISONS_MAX: usize = 3;

/// The replicated state that concerns versions.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct VersionState {
    /// The cluster version, if it is decided.
    pub known: Option<Version>,
    /// The target of the downgrade in progress.
    pub target: Option<Version>,
}

impl Handle {
    /// Raises the cluster version to this server's. Returns when all reachable members have applied it. Idempotent.
    ///
    /// # Errors
    /// If a downgrade is in progress, or the version must be raised and a member is older, is unreachable
    /// or has other keys.
    pub async fn finish_migration(&self) -> Result<Version, Error> {
        let own = Version::parse(version::SERVER).expect("our own version parses").cluster();
        self.linearizable().await?;
        let state = self.version_state();
        let refuse = |reason: String| Err(Error::Other(format!("cannot raise the cluster version: {reason}")));
        if state.target.is_some() {
            return refuse("a downgrade is in progress; end it with `etcdctl downgrade cancel`".to_owned());
        }
        if state.known < Some(own) {
            let obstacle = |(member, versions): &(Member, Option<Versions>)| match versions {
                None => Some(format!("{} is unreachable (start or remove it)", label(member))),
                Some(Versions { server, .. }) if *server < own => {
                    Some(format!("{} runs etcd {server} (switch it to Quorate)", label(member)))
                }
                Some(_) => None,
            };
            let obstacles: Vec<String> = self.member_versions().await.iter().filter_map(obstacle).collect();
            if !obstacles.is_empty() {
                return refuse(obstacles.join("; "));
            }
            if let Some(obstacle) = self.compare_keys().await? {
                return refuse(obstacle);
            }
            self.set_cluster_version(own).await?;
        }
        self.await_version_applied(own).await.map(|()| own)
    }

    /// Returns the obstacle, unless all members have this one's keys. The finish ends the way back to etcd, whose old
    /// releases may have diverged.
    async fn compare_keys(&self) -> Result<Option<String>, Error> {
        let mut open: Vec<Member> = self.view().roster().members().cloned().collect();
        open.retain(|member| member.id != self.settings().member_id);
        let mut obstacle = None;

        for _ in 0..COMPARISONS_MAX {
            if open.is_empty() {
                return Ok(None);
            }
            let own = Reference::of(self.view()).await.map_err(Error::Other)?;
            let comparisons = join_all(open.iter().map(|member| own.compare(self, member.id))).await;

            let mut unequal = open.into_iter().zip(comparisons).collect::<Vec<_>>();
            unequal.retain(|(_, comparison)| comparison.outcome() != Outcome::Equal);
            obstacle = unequal.first().map(|(member, comparison)| match comparison.outcome() {
                Outcome::Different => format!(
                    "{} has other keys than {}; `etcdctl doctor` has the next step",
                    label(member),
                    self.settings().name
                ),
                _ => format!(
                    "the keys of {} were not compared: {}; repeat the command",
                    label(member),
                    comparison.reason
                ),
            });
            open = unequal.into_iter().map(|(member, _)| member).collect();
        }
        Ok(obstacle)
    }

    async fn await_version_applied(&self, version: Version) -> Result<(), Error> {
        let deadline = Instant::now() + APPLY_TIMEOUT;
        loop {
            let members = self.member_versions().await;
            let is_behind = |versions: Versions| versions.cluster < Some(version);
            let Some((member, _)) = members.iter().find(|(_, versions)| versions.is_some_and(is_behind)) else {
                return Ok(());
            };
            if Instant::now() >= deadline {
                return Err(Error::Other(format!(
                    "the cluster version is {version}, but {} has not applied it yet; repeat the command to wait \
                     longer",
                    label(member)
                )));
            }
            tokio::time::sleep(APPLY_INTERVAL).await;
        }
    }

    pub(crate) fn version_state(&self) -> VersionState {
        let view = self.view();
        let downgrade = view.roster().downgrade().filter(|downgrade| downgrade.enabled);
        VersionState {
            known: view.roster().cluster_version().and_then(Version::parse),
            target: downgrade.and_then(|downgrade| Version::parse(&downgrade.target_version)),
        }
    }

    pub(crate) async fn set_cluster_version(&self, version: Version) -> Result<(), Error> {
        let request = InternalRaftRequest {
            cluster_version_set: Some(ClusterVersionSetRequest { ver: version.to_string() }),
            ..InternalRaftRequest::default()
        };
        self.propose(request).await?;
        tracing::info!(cluster_version = %version, "set cluster version");
        Ok(())
    }

    /// All members with the versions that they report now. An unreachable member has none.
    pub(crate) async fn member_versions(&self) -> Vec<(Member, Option<Versions>)> {
        let members: Vec<Member> = self.view().roster().members().cloned().collect();
        let mut all = Vec::with_capacity(members.len());
        for member in members {
            let versions = self.versions_of(&member).await;
            all.push((member, versions));
        }
        all
    }

    async fn versions_of(&self, member: &Member) -> Option<Versions> {
        if member.id == self.settings().member_id {
            return Some(Versions { server: Version::parse(version::SERVER)?, cluster: self.version_state().known });
        }
        // Without a link, a member of another cluster may be responding at its URL.
        self.peers().active_since(member.id)?;
        for url in &member.peer_urls {
            if let Some(versions) = peer::fetch_versions(self.peers().dialer(), url, self.peers().dial_timeout()).await
            {
                return Some(versions);
            }
        }
        None
    }
}

pub(super) fn label(member: &Member) -> String {
    match member.name.as_str() {
        "" => format!("member {:x}", member.id),
        name => format!("member {:x} ({name})", member.id),
    }
}
