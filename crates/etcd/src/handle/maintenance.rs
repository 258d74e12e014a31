//! Maintenance operations: defragmentation, the quota alarm and downgrades.

use super::{Error, Handle, Unavailable};
use crate::run::store_worker::StoreJob;
use crate::version::Version;
use proto::etcdserverpb::InternalRaftRequest;
use proto::membershippb::DowngradeInfoSetRequest;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use store::Refusal;
use tokio::sync::oneshot;

/// How long a request waits for defragmentation, which then continues in the background. `etcdctl` waits for 5 seconds.
const DEFRAGMENT_TIMEOUT: Duration = Duration::from_secs(4);

impl Handle {
    /// Reclaims as much disk space as possible. The member keeps serving requests.
    ///
    /// # Errors
    /// When the member stops.
    pub async fn defragment(&self) -> Result<(), Error> {
        let (started, before) = (Instant::now(), self.view().size_bytes());
        tracing::info!("current-db-size-bytes" = before, "starting defragment");
        let (done, ended) = oneshot::channel();
        self.0.store.put(StoreJob::Defragment(done)).map_err(|_| Unavailable::Stopped)?;
        let message = match tokio::time::timeout(DEFRAGMENT_TIMEOUT, ended).await {
            Ok(Ok(())) => "finished defragment",
            Ok(Err(_)) => return Err(Unavailable::Stopped.into()),
            Err(_) => "defragmentation continues in the background",
        };
        let view = self.view();
        tracing::info!(
            "current-db-size-bytes-diff" = view.size_bytes().cast_signed() - before.cast_signed(),
            "current-db-size-bytes" = view.size_bytes(),
            "current-db-size-in-use-bytes" = view.size_in_use_bytes(),
            took = ?started.elapsed(),
            "{message}"
        );
        Ok(())
    }

    /// Whether this member has raised the NOSPACE alarm because of its quota. An operator may have raised it too.
    pub fn is_over_quota(&self) -> bool {
        self.0.over_quota.load(Ordering::Relaxed)
    }

    /// Records whether this member's NOSPACE alarm is due to its quota.
    pub fn set_over_quota(&self, is_over: bool) {
        self.0.over_quota.store(is_over, Ordering::Relaxed);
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
        self.view().roster().cluster_version().and_then(Version::parse)
    }

    fn is_downgraded(&self) -> bool {
        self.view().roster().downgrade().is_some_and(|downgrade| downgrade.enabled)
    }
}

/// Parses `X.Y` or `X.Y.Z`, ignoring the patch version.
fn target_version(text: &str) -> Result<Version, Refusal> {
    let version = Version::parse(text).or_else(|| Version::parse(&format!("{text}.0")));
    version.map(Version::cluster).ok_or(Refusal::WrongDowngradeVersionFormat)
}
