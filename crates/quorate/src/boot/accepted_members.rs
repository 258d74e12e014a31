//! Tells a joining member the results of earlier additions, which its own `--max-learners` might not reproduce.

use super::plan::Plan;
use super::refusals::PEER_TIMEOUT;
use futures_util::stream::{FuturesUnordered, StreamExt};
use member::ids::MemberId;
use net::Dialer;
use store::AcceptedMembers;

/// Asks which ids the cluster has accepted. A joining member may receive the log from its first entry.
pub async fn accepted_members(dialer: &Dialer, plan: &Plan) -> AcceptedMembers {
    let (me, cluster_id) = (plan.identity.member_id, plan.identity.cluster_id);
    let ask = |url: String| async move {
        // Both answers come from one peer and in this order, so that no id falls between them.
        let list = peer::fetch_cluster(dialer, &url, PEER_TIMEOUT).await.ok()?;
        let ids: Vec<MemberId> = list.members.iter().map(|member| member.id).collect();
        (list.id == cluster_id && ids.contains(&me)).then_some(())?;
        let removed = peer::try_fetch_removed(dialer, &url, PEER_TIMEOUT).await?;
        Some(AcceptedMembers::of_peer(me, ids.into_iter(), Some(removed)))
    };
    let peers = plan.join_members.iter().filter(|member| member.id != me && member.has_run());
    let mut answers: FuturesUnordered<_> = peers.flat_map(|member| member.peer_urls.clone()).map(ask).collect();
    while let Some(answer) = answers.next().await {
        if let Some(complete) = answer {
            return complete;
        }
    }
    AcceptedMembers::of_peer(me, plan.join_members.iter().map(|member| member.id), None)
}
