//! Maintenance operations: compaction, defragmentation, the quota alarm and downgrades.

use super::{Error, Handle, Unavailable};
use crate::run::store_worker::StoreJob;
use member::ids::MemberId;
use parking_lot::MutexGuard;
use proto::etcdserverpb::InternalRaftRequest;
use proto::membershippb::DowngradeInfoSetRequest;
use proto::quoratepb::KeyComparison;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use store::{AlarmKind, Refusal};
use syntax::Version;
use tokio::sync::oneshot;

/// An alarm is disarmed only if `1 / FREE_SHARE` of the quota is free. Without this margin, the alarm would flap in a
/// cluster that stays near its quota.
pub const FREE_SHARE: u64 = 20;

impl Handle {
    /// Reclaims as much disk space as possible. The member keeps serving requests. The work continues if the future is
    /// dropped.
    ///
    /// # Errors
    /// When the member stops.
    pub async fn defragment(&self) -> Result<(), Error> {
        self.await_store(StoreJob::Defragment).await
    }

    /// Waits until the applied compaction to `revision` has removed its data.
    ///
    /// # Errors
    /// When the member stops.
    pub async fn await_compaction(&self, revision: i64) -> Result<(), Error> {
        self.await_store(|done| StoreJob::AwaitCompaction(revision, done)).await
    }

    async fn await_store(&self, job: impl FnOnce(oneshot::Sender<()>) -> StoreJob) -> Result<(), Error> {
        let (done, ended) = oneshot::channel();
        self.0.store.put(job(done)).map_err(|_| Unavailable::Stopped)?;
        ended.await.map_err(|_| Unavailable::Stopped.into())
    }

    /// For each peer, whether it has the keys that this member has inherited.
    pub fn comparisons(&self) -> MutexGuard<'_, BTreeMap<MemberId, KeyComparison>> {
        self.0.comparisons.lock()
    }

    /// The size in use below which this member's NOSPACE alarm may be disarmed. `None` if the quota has not caused the
    /// alarm: an operator may raise it too.
    pub(crate) fn disarm_threshold(&self) -> Option<u64> {
        Some(self.0.disarm_threshold.load(Ordering::Relaxed)).filter(|bytes| *bytes > 0)
    }

    /// The size in use below which the NOSPACE alarms of a full `quota` end, as far as this member knows. Another member
    /// needs less if it has refused a write of more than `1 / FREE_SHARE` of the quota.
    pub fn size_that_ends_alarms(&self, quota: u64) -> u64 {
        let me = self.0.settings.member_id;
        let is_raised = self.view().alarms().iter().any(|it| it.kind == AlarmKind::NO_SPACE && it.member == me);
        match self.disarm_threshold() {
            Some(threshold) if is_raised => threshold,
            _ => quota - quota / FREE_SHARE,
        }
    }

    /// Replaces [`Handle::disarm_threshold`].
    pub(crate) fn set_disarm_threshold(&self, bytes: Option<u64>) {
        self.0.disarm_threshold.store(bytes.unwrap_or(0), Ordering::Relaxed);
    }

    /// Records that the quota has caused this member's NOSPACE alarm, by refusing a write with this cost.
    pub(crate) fn record_over_quota(&self, cost: u64) {
        let threshold = |quota| disarm_threshold(quota, self.view().size_in_use_bytes(), cost);
        self.set_disarm_threshold(Some(self.0.settings.quota_bytes.map_or(u64::MAX, threshold)));
    }

    /// Validates a downgrade to `target` (`X.Y`). Returns the current cluster version and the parsed target.
    ///
    /// # Errors
    /// If `target` is malformed or not the previous minor version, or a downgrade is in progress.
    pub async fn check_downgrade(&self, target: &str) -> Result<(Version, Version), Error> {
        let target = target_version(target)?;
        if self.cluster_version().is_none() {
            return Err(Refusal::ClusterVersionUnavailable.into());
        }
        self.linearizable().await?;
        let current = self.cluster_version().ok_or(Refusal::ClusterVersionUnavailable)?;
        if (current.major, Some(current.minor)) != (target.major, target.minor.checked_add(1)) {
            return Err(Refusal::InvalidDowngradeTargetVersion.into());
        }
        match self.is_downgraded() {
            true => Err(Refusal::DowngradeInProcess.into()),
            false => Ok((current, target)),
        }
    }

    /// Starts a downgrade. Returns the current cluster version.
    ///
    /// # Errors
    /// As [`Handle::check_downgrade`].
    pub async fn begin_downgrade(&self, target: &str) -> Result<Version, Error> {
        let (current, target) = self.check_downgrade(target).await?;
        self.set_downgrade(Some(target)).await?;
        Ok(self.cluster_version().unwrap_or(current))
    }

    /// Cancels the downgrade in progress, if any. Returns the current cluster version.
    ///
    /// # Errors
    /// When the cluster has no version yet.
    pub async fn cancel_downgrade(&self) -> Result<Version, Error> {
        let cancelled = async {
            self.linearizable().await?;
            if !self.is_downgraded() {
                return Err(Refusal::NoInflightDowngrade.into());
            }
            self.set_downgrade(None).await
        };
        // Like etcd, only log the error.
        if let Err(error) = cancelled.await {
            tracing::warn!(%error, "failed to cancel downgrade");
        }
        self.cluster_version().ok_or_else(|| Refusal::ClusterVersionUnavailable.into())
    }

    pub(crate) async fn set_downgrade(&self, target: Option<Version>) -> Result<(), Error> {
        let ver = target.map(|target| target.to_string()).unwrap_or_default();
        let request = InternalRaftRequest {
            downgrade_info_set: Some(DowngradeInfoSetRequest { enabled: target.is_some(), ver }),
            ..InternalRaftRequest::default()
        };
        self.propose(request).await.map(|_| ())
    }

    fn cluster_version(&self) -> Option<Version> {
        self.version_state().known
    }

    fn is_downgraded(&self) -> bool {
        self.view().roster().downgrade().is_some_and(|downgrade| downgrade.enabled)
    }
}

/// The refused write must fit again. If it is too large for that, half of the data must be gone.
fn disarm_threshold(quota: u64, in_use: u64, cost: u64) -> u64 {
    quota.saturating_sub(cost).max(in_use / 2).min(quota - quota / FREE_SHARE).max(1)
}

/// Parses `X.Y` or `X.Y.Z`, ignoring the patch version.
fn target_version(text: &str) -> Result<Version, Refusal> {
    let version = Version::parse(text).or_else(|| Version::parse(&format!("{text}.0")));
    version.map(Version::cluster).ok_or(Refusal::WrongDowngradeVersionFormat)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alarm_is_disarmed_only_after_space_is_freed() {
        assert_eq!(disarm_threshold(1_000, 995, 10), 950, "a twentieth must be free");
        assert_eq!(disarm_threshold(3_900_000, 3_000_000, 1_000_000), 2_900_000, "the write must fit");
        assert_eq!(disarm_threshold(1_000, 600, 5_000), 300, "the write never fits");
    }
}
