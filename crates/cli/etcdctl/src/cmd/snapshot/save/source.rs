//! Chooses the member from which a snapshot is saved.

use cmdline::fail::{Exit, Failure, Result, troubles};
use futures_util::future::{join_all, select_ok};

use super::freshness;
use crate::folder;
use crate::global::Session;

/// A session with one endpoint: the first that proves to be current, or else the one that has applied the most entries.
///
/// As in etcd, several endpoints are refused, unless they are known to belong to one cluster.
pub async fn choose(session: Session) -> Result<Session> {
    let endpoints = session.client.endpoints();
    if endpoints.len() == 1 {
        return Ok(session);
    } else if !folder::is_loaded() {
        let text = format!("snapshot must be requested to one selected node, not multiple [{}]", endpoints.join(" "));
        return Err(Failure::new(Exit::Interrupted, text));
    }
    let mut members = Vec::new();
    for endpoint in endpoints {
        let mut member = session.clone();
        member.client = session.client.to_members([endpoint])?;
        members.push(member);
    }
    let checks = members.iter().map(|it| Box::pin(async move { freshness::check(it).await.map(|()| it) }));
    if let Ok((current, _)) = select_ok(checks).await {
        return Ok(current.clone());
    }
    let statuses = join_all(members.iter().map(|it| async move { it.timed().status().await })).await;
    let answers = members.iter().zip(&statuses).filter_map(|(it, status)| Some((it, status.as_ref().ok()?)));
    if let Some((newest, _)) = answers.max_by_key(|(_, status)| status.raft_applied_index) {
        return Ok(newest.clone());
    }
    let errors: Vec<_> = statuses.iter().filter_map(|status| status.as_ref().err()).collect();
    let failure = Failure::new(Exit::Interrupted, errors[0]).because("no member has reported its status");
    Err(Failure { troubles: errors.into_iter().flat_map(troubles).cloned().collect(), ..failure })
}
