//! Compares the flags of an empty member that joins with the lists of its peers.

use super::decision::{Mismatch, Refusal};
use super::flags::{Flags, InitialCluster};
use super::plan::Plan;
use super::survey::{Peer, Survey};
use crate::log::Identity;
use store::roster::Member;

/// The plan that the flags alone lead to.
pub(super) fn check(flags: &Flags, initial: &InitialCluster, survey: &Survey) -> Result<Plan, Refusal> {
    let mut refusal = None;

    // A peer that lags may lack this member, or list the one that it replaces at the same URLs. One usable list is
    // enough.
    for peer in &survey.peers {
        match check_list(flags, initial, peer, survey) {
            Ok(identity) => return Ok(Plan::join(identity, peer.members.clone(), survey)),
            Err(lost @ Refusal::DataLost { .. }) if !matches!(refusal, Some(Refusal::DataLost { .. })) => {
                refusal = Some(lost);
            }
            Err(other) => _ = refusal.get_or_insert(other),
        }
    }

    Err(refusal.unwrap_or_else(|| Refusal::Join(Mismatch::NoPeer(survey.failures.clone()))))
}

fn check_list(flags: &Flags, initial: &InitialCluster, peer: &Peer, survey: &Survey) -> Result<Identity, Refusal> {
    let mut me = peer.member_at(&initial.me.peer_urls);
    if me.is_none() && flags.uses_discovery {
        // A DNS record has a host name, but the member may have been added with its address.
        me = peer.members.iter().find(|member| survey.is_advertised(flags, member));
    }

    // The list may omit replicas, so that the settings of the voters need not change with them.
    let is_named = |member: &Member| initial.members.iter().any(|named| member.is_at(&named.peer_urls));
    let named = initial.members.len();
    let listed = peer.members.iter().filter(|member| !member.is_replica() || is_named(member)).count();
    if named != listed {
        let unlisted = me.is_none().then(|| initial.me.peer_urls.clone());
        return Err(Refusal::Join(Mismatch::Count { named, listed, unlisted }));
    }
    let me = me.ok_or_else(|| Refusal::Join(Mismatch::Unlisted(initial.me.peer_urls.clone())))?;

    let learners = peer.members.iter().filter(|member| member.is_ordinary_learner()).count();
    if learners > flags.learners_max {
        return Err(Refusal::Join(Mismatch::Learners(learners)));
    }

    // This peer may lag, so all lists are searched for an earlier run.
    for witness in survey.of_cluster(peer.cluster_id) {
        if let Some(member) = witness.seen_running(me.id) {
            return Err(Refusal::DataLost { member: member.clone(), url: witness.url.clone() });
        }
    }
    Ok(Identity { member_id: me.id, cluster_id: peer.cluster_id })
}
