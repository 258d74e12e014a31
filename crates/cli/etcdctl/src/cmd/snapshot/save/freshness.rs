//! Checks that a member has all writes that its cluster has acknowledged. It serves a snapshot even if it does not.

use std::time::Duration;

use proto::etcdserverpb::RangeRequest;
use quorate_client::{Client, Code};
use syntax::go;

use crate::global::Session;
use crate::surveyor::Surveyor;

/// The status request and the confirmation each get half of `--command-timeout`, but at most this long.
const TIMEOUT_MAX: Duration = Duration::from_secs(10);
/// The interval at which a learner is asked for its position.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The result for every learner that runs etcd, also a healthy one. It does not name its leader's URLs.
pub const LEARNER_OF_ETCD: &str = "could not be checked, because it is a learner that runs etcd";

/// Checks the only endpoint of the session. After success, a new snapshot has all writes from before the check.
///
/// # Errors
/// Why the member may lack writes, as the rest of a sentence that begins with the member.
pub async fn check(session: &Session) -> Result<(), String> {
    let limit = TIMEOUT_MAX.min(session.command_timeout / 2);
    let client = session.client.clone().with_timeout(Some(limit));
    let status = client.status().await;
    let status =
        status.map_err(|error| format!("could not be checked, because it did not report its status ({error})"))?;
    match (status.leader, status.is_learner) {
        (0, _) => Err("has no leader, so it is cut off, has another history, or the cluster has no quorum".to_owned()),
        (_, false) => confirm_voter(&client, limit).await,
        (_, true) if matches!(client.is_quorate().await, Ok(false)) => Err(LEARNER_OF_ETCD.to_owned()),
        (_, true) => confirm_learner(session, status.raft_applied_index, limit / 3).await,
    }
}

/// A member reports its leader for an election timeout after it was cut off. Only a linearizable read is proof.
async fn confirm_voter(client: &Client, limit: Duration) -> Result<(), String> {
    match client.range(RangeRequest { key: "health".into(), count_only: true, ..RangeRequest::default() }).await {
        Err(error) if error.code() == Some(Code::DeadlineExceeded) => Err(format!(
            "has not confirmed its data with a leader and a quorum within {}, so it is cut off or lags behind",
            go::Duration::from(limit)
        )),
        Err(error) if error.has_message("etcdserver: corrupt cluster") => {
            Err("is stopped by the alarm CORRUPT, so other members may have different data".to_owned())
        }
        Err(error) if error.code() != Some(Code::PermissionDenied) => {
            Err(format!("cannot confirm its data with a leader and a quorum ({error})"))
        }
        _ => Ok(()),
    }
}

/// A learner refuses linearizable reads, so it must reach the leader's commit index. `limit` applies to each step.
async fn confirm_learner(session: &Session, mut applied: u64, limit: Duration) -> Result<(), String> {
    let committed = commit_index(session, limit).await;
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

async fn commit_index(session: &Session, limit: Duration) -> Option<u64> {
    let mut surveyor = Surveyor::new(session, limit).ok()?;
    surveyor.discover().await.ok()?;
    surveyor.survey().await;
    let observations = surveyor.members.iter().filter_map(|member| member.observation.as_ref());
    observations.filter(|member| member.is_leader).map(|leader| leader.committed).max()
}
