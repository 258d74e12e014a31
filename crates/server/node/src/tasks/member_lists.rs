//! Warns when the member list of a peer differs from this member's. Such members can disagree about the quorum.

use crate::handle::Handle;
use member::ids::MemberId;
use net::http_client;
use std::collections::BTreeMap;
use std::time::Duration;
use store::roster::Member;
use syntax::member_list::MemberList;

/// The longest time between two comparisons. A change of the roster, such as the start of a member, also causes one.
const INTERVAL: Duration = Duration::from_secs(60);
/// The pause before a comparison, in which the peers usually apply the same change.
const DELAY: Duration = Duration::from_secs(1);

/// Compares the lists of all reachable peers with this member's, and logs each difference once.
pub async fn compare_member_lists(handle: Handle) {
    let mut changes = handle.roster_changes();
    let mut logged = BTreeMap::new();
    while !handle.is_stopping() {
        tokio::time::sleep(DELAY).await;
        changes.mark_unchanged();
        let peers = handle.peers().members();
        logged.retain(|id, _| peers.contains(id));
        for id in peers {
            let Some((own, other)) = current_lists(&handle, id).await else { continue };
            let Some(difference) = other.difference(&own) else {
                logged.remove(&id);
                continue;
            };
            if logged.insert(id, difference.clone()).as_ref() != Some(&difference) {
                tracing::warn!(
                    "remote-peer-id" = id.hex(),
                    difference,
                    advice = "compare all lists with `etcdctl migration status`, and replace the member whose list is wrong; \
                         move its data aside and keep it",
                    "the member list of a peer differs from this member's"
                );
            }
        }
        let _ = tokio::time::timeout(INTERVAL, changes.changed()).await;
    }
}

/// The lists of this member and of a peer. If they differ, both have applied the same changes of the membership.
/// Returns `None` if that cannot be established.
async fn current_lists(handle: &Handle, id: MemberId) -> Option<(MemberList, MemberList)> {
    handle.peers().active_since(id)?;
    let urls = handle.view().roster().get(id)?.peer_urls.clone();
    for url in &urls {
        let changes = *handle.roster_changes().borrow();
        let own = own_list(handle);
        let Some(other) = peer_list(handle, url).await else { continue };
        if own == other {
            return Some((own, other));
        }
        // etcd and Quorate answer this path after a linearizable read, so the peer then has all changes in `own`.
        let read =
            http_client::get(handle.peers().dialer(), url, "/downgrade/enabled", handle.peers().dial_timeout()).await;
        read.ok().filter(|response| response.status().is_success())?;
        let other = peer_list(handle, url).await?;
        // If `own` is still current, the peer has no later change either.
        handle.linearizable().await.ok()?;
        let is_current = changes == *handle.roster_changes().borrow() && own == own_list(handle);
        return is_current.then_some((own, other));
    }
    None
}

fn own_list(handle: &Handle) -> MemberList {
    list_of(handle.view().roster().members())
}

async fn peer_list(handle: &Handle, url: &str) -> Option<MemberList> {
    let cluster = peer::fetch_cluster(handle.peers().dialer(), url, handle.peers().dial_timeout()).await.ok()?;
    (cluster.id == handle.settings().cluster_id).then(|| list_of(cluster.members.iter()))
}

fn list_of<'a>(members: impl Iterator<Item = &'a Member>) -> MemberList {
    members.map(|member| (member.id.0, member.peer_urls.clone(), member.is_learner)).collect()
}
