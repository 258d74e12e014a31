//! Keeps replicas from harming the voters, and holds their lag.

use super::version::label;
use super::{Answer, Error, Handle};
use futures_util::future::join_all;
use member::ids::MemberId;
use member::replica_lag::Lag;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use store::roster::{Member, REPLICAS_MAX};

/// This is below the default timeout of `etcdctl`.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Default)]
struct Lags(Mutex<BTreeMap<MemberId, Lag>>);

impl Handle {
    /// The last measurement of each replica, if this member leads. A follower may lag itself, or miss a replica that the
    /// leader reaches.
    pub fn replica_lags(&self) -> BTreeMap<MemberId, Lag> {
        if self.leads() { self.extension::<Lags>().0.lock().clone() } else { BTreeMap::new() }
    }

    pub(crate) fn set_replica_lags(&self, lags: BTreeMap<MemberId, Lag>) {
        *self.extension::<Lags>().0.lock() = lags;
    }

    /// The number of ordinary learners that the cluster may have. Members of etcd count replicas against their flag.
    pub(crate) fn learners_max(&self) -> usize {
        let counted = if self.peers().etcd_members().is_empty() { 0 } else { self.view().roster().replicas().count() };
        self.settings().max_learners.saturating_sub(counted)
    }

    /// The alarm stops the writes of all members. A replica with a smaller quota than the leader's only refuses its own.
    pub(super) async fn may_raise_no_space(&self, cost: u64) -> bool {
        let status = self.status();
        if !status.is_replica() {
            return true;
        }

        match self.observe(status.leader, ANSWER_TIMEOUT).await {
            Answer::Quorate(leader) => (1..=self.view().size_in_use_bytes() + cost).contains(&leader.quota_bytes),
            Answer::Etcd | Answer::None => false,
        }
    }

    /// Refuses a further replica, unless all members that can lead show that they know replicas. Any other could
    /// promote it, or refuse the learner that a new voter needs.
    pub(super) async fn check_new_replica(&self) -> Result<(), Error> {
        let refuse = |reason: String| Err(Error::Other(format!("cannot add a replica: {reason}")));
        if self.view().roster().replicas().count() >= REPLICAS_MAX {
            return refuse(format!("the cluster has {REPLICAS_MAX}, which is the limit; remove one first"));
        }

        let has_started = |member: &Member| member.has_run() || self.peers().active_since(member.id).is_some();
        let may_lead = |member: &&Member| !member.is_replica() && (!member.is_learner || has_started(member));
        let mut others: Vec<Member> = self.view().roster().members().filter(may_lead).cloned().collect();
        others.retain(|member| member.id != self.settings().member_id);

        let obstacles = join_all(others.iter().map(|member| self.obstacle_to_replicas(member))).await;
        let obstacles: Vec<String> = obstacles.into_iter().flatten().collect();
        if obstacles.is_empty() { Ok(()) } else { refuse(obstacles.join("; ")) }
    }

    async fn obstacle_to_replicas(&self, member: &Member) -> Option<String> {
        let reason = match self.observe(member.id, ANSWER_TIMEOUT).await {
            Answer::Quorate(observation) if observation.knows_replicas => return None,
            Answer::Quorate(_) => "runs a build of Quorate without replicas (upgrade it)",
            Answer::Etcd => "runs etcd (switch it to Quorate)",
            Answer::None => "is unreachable (start or remove it)",
        };
        Some(format!("{} {reason}", label(member)))
    }
}
