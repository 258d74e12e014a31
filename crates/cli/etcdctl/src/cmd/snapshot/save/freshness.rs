//! Checks that a member has all writes that its cluster has acknowledged. It serves a snapshot even if it does not.

use std::time::Duration;

use proto::etcdserverpb::RangeRequest;
use proto::quoratepb::Observation;
use proto::status::STARTING;
use quorate_client::{Client, Code};
use syntax::go;

use crate::global::Session;
use crate::surveyor::Surveyor;

/// The status request and the confirmation each get half of `--command-timeout`, but at most this long.
const TIMEOUT_MAX: Duration = Duration::from_secs(10);
/// The interval at which a learner is asked for its position.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const NEVER_CURRENT: &str = "has had no quorum since its start, or has another history";
const CORRUPT: &str = "is stopped by the alarm CORRUPT, so other members may have different data";

/// Why a member may lack writes.
pub struct Doubt {
    /// The rest of a sentence that begins with the member.
    pub cause: String,
    pub kind: Kind,
}

/// What is known of such a member.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// It has had a quorum in this run, and has applied the entries up to this index.
    WasCurrent(u64),
    /// This applies to every learner that runs etcd, also a healthy one. It does not name its leader's URLs.
    LearnerOfEtcd,
    /// Nothing shows how old its data is, or that it is right.
    Unknown,
}

impl Doubt {
    /// Whether the snapshot is the best that can be had. Installers save one from a survivor to recover a lost quorum.
    pub async fn is_tolerable(&self, session: &Session) -> bool {
        match self.kind {
            Kind::WasCurrent(applied) => {
                observations(session, limit(session) / 3).await.iter().all(|member| member.committed <= applied)
            }
            Kind::LearnerOfEtcd => true,
            Kind::Unknown => false,
        }
    }
}

fn limit(session: &Session) -> Duration {
    TIMEOUT_MAX.min(session.command_timeout / 2)
}

/// Checks the only endpoint of the session. After success, a new snapshot has all writes from before the check.
pub async fn check(session: &Session) -> Result<(), Doubt> {
    let limit = limit(session);
    let client = session.client.clone().with_timeout(Some(limit));
    let status = client.status().await.map_err(|error| Doubt {
        cause: format!("could not be checked, because it did not report its status ({error})"),
        kind: Kind::Unknown,
    })?;

    if status.is_learner && matches!(client.is_quorate().await, Ok(false)) {
        let cause = "could not be checked, because it is a learner that runs etcd".to_owned();
        return Err(Doubt { cause, kind: Kind::LearnerOfEtcd });
    }

    let is_starting = status.errors.iter().any(|error| error == STARTING);
    let checked = match (status.leader, status.refuses_clients()) {
        (0, _) if !is_starting => {
            Err("has no leader, so it is cut off, has another history, or the cluster has no quorum".to_owned())
        }
        (_, false) => confirm_voter(&client, limit).await,
        (_, true) => confirm_learner(session, status.raft_applied_index, limit / 3).await,
    };

    checked.map_err(|cause| match cause.as_str() {
        _ if is_starting => Doubt { cause: NEVER_CURRENT.to_owned(), kind: Kind::Unknown },
        CORRUPT => Doubt { cause, kind: Kind::Unknown },
        _ => Doubt { cause, kind: Kind::WasCurrent(status.raft_applied_index) },
    })
}

/// A member reports its leader for an election timeout after it was cut off. Only a linearizable read is proof.
async fn confirm_voter(client: &Client, limit: Duration) -> Result<(), String> {
    match client.range(RangeRequest { key: "health".into(), count_only: true, ..RangeRequest::default() }).await {
        Err(error) if error.code() == Some(Code::DeadlineExceeded) => Err(format!(
            "has not confirmed its data with a leader and a quorum within {}, so it is cut off or lags behind",
            go::Duration::from(limit)
        )),
        Err(error) if error.has_message("etcdserver: corrupt cluster") => Err(CORRUPT.to_owned()),
        Err(error) if error.code() != Some(Code::PermissionDenied) => {
            Err(format!("cannot confirm its data with a leader and a quorum ({error})"))
        }
        _ => Ok(()),
    }
}

/// A learner refuses linearizable reads, so it must reach the leader's commit index. `limit` applies to each step.
async fn confirm_learner(session: &Session, mut applied: u64, limit: Duration) -> Result<(), String> {
    let leaders = observations(session, limit).await.into_iter().filter(|member| member.is_leader);
    let committed = leaders.map(|leader| leader.committed).max();
    let committed =
        committed.ok_or("could not be checked, because it is a learner and the position of its leader is unknown")?;
    let catch_up = async {
        while applied < committed {
            tokio::time::sleep(POLL_INTERVAL).await;
            applied = session.client.status().await.map_or(applied, |status| status.raft_applied_index);
        }
    };
    let caught_up = tokio::time::timeout(limit, catch_up).await;
    caught_up.map_err(|_| format!("is a learner, and lags behind its leader (entry {applied} of {committed})"))
}

/// The state of each member that answers.
async fn observations(session: &Session, limit: Duration) -> Vec<Observation> {
    let Ok(mut surveyor) = Surveyor::new(session, limit) else { return Vec::new() };
    if surveyor.discover().await.is_ok() {
        surveyor.survey().await;
    }
    surveyor.members.into_iter().filter_map(|member| member.observation).collect()
}
