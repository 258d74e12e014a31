//! All cases of a start, in one table. The first that applies decides.

use super::decision::{Action, Decision, Mismatch, Refusal, RejoinCall};
use super::flags::Flags;
use super::local::{Files, LocalState, Stage, Unreadable};
use super::plan::Plan;
use super::situation::Situation;
use super::survey::{Reply, Survey, Versions};
use super::wait::{Obstacle, Wait};
use crate::boot::progress::is_only_voter;
use crate::first_start::OTHER_TOKEN;
use crate::rejoin::{self, Data, Objection, Step};
use syntax::version::{MIN_CLUSTER, OLDEST_ETCD, Version};

/// A case without which a later one would do harm. The simulator omits each in turn, and its checkers must notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the function of each case documents it")]
pub enum Guard {
    LeftoverForce,
    InterruptedRejoin,
    OldEtcd,
    EarlierRun,
    UndoneRestore,
    OtherHistory,
    Ahead,
    DataLost,
    UnheardPeer,
    EarlierSize,
    OtherToken,
    Exchanged,
    UsedRestore,
}

type Case = fn(&Situation<'_>) -> Option<Decision>;

#[rustfmt::skip]
const CASES: &[(Option<Guard>, Case)] = &[
    // The guard                     The case              The decision
    (None,                           unread_logs),         // read the logs
    (Some(Guard::LeftoverForce),     leftover_force),      // refuse
    // Damaged files
    (None,                           damage),              // repair, fetch an image, or refuse
    // No files, or those of a first start
    (Some(Guard::InterruptedRejoin), interrupted_rejoin),  // refuse
    (Some(Guard::OldEtcd),           old_etcd),            // refuse
    (None,                           longer_list),         // abandon the bootstrap
    (None,                           join),                // open
    (Some(Guard::EarlierRun),        earlier_run),         // record it
    (None,                           wrong_join),          // refuse
    // A member that needs a new id
    (Some(Guard::UndoneRestore),     undone_restore),      // refuse
    (Some(Guard::OtherHistory),      other_history),       // refuse
    (None,                           new_id),              // set the files aside, and open
    (Some(Guard::Ahead),             ahead),               // wait
    (Some(Guard::DataLost),          data_lost),           // refuse
    (None,                           no_id),               // ask the leader, wait, or refuse
    // A member that would begin a cluster
    (None,                           impossible_restore),  // refuse
    (Some(Guard::UnheardPeer),       unheard_peer),        // wait
    (None,                           initial_restore),     // restore, or refuse
    (Some(Guard::EarlierSize),       earlier_size),        // record it
    (Some(Guard::OtherToken),        other_token),         // record it, and wait
    // A member with data
    (Some(Guard::Exchanged),         exchanged),           // refuse
    (Some(Guard::UsedRestore),       used_restore),        // refuse
    (None,                           restart),             // open
    // All that remains
    (None,                           bootstrap),           // open
];

impl Guard {
    /// All guards, in the order of the table.
    pub fn all() -> impl Iterator<Item = Guard> {
        CASES.iter().filter_map(|(guard, _)| *guard)
    }
}

/// Decides the next step of a start, as if the table lacked the `omitted` guard. An empty member must have
/// [`Flags::initial`].
pub(super) fn decide(omitted: Option<Guard>, flags: &Flags, local: &LocalState, peers: &Survey) -> Decision {
    let situation = Situation::new(flags, local, peers);
    let mut cases = CASES.iter().filter(|(guard, _)| guard.is_none() || *guard != omitted);
    cases.find_map(|(_, case)| case(&situation)).expect("the table has a case for each kind of directory")
}

/// A later case depends on the logs.
fn unread_logs(it: &Situation<'_>) -> Option<Decision> {
    let may_be_exchanged = it.local.logs.is_none() && it.owner_of_urls().is_some();
    (it.local.lacks_logs(it.flags) || may_be_exchanged).then(|| Action::ReadLogs.into())
}

/// `--force-new-cluster` is meant for one start. If it stays while the cluster grows again, the next restart removes
/// the other members on this member alone, and both sides then take writes.
fn leftover_force(it: &Situation<'_>) -> Option<Decision> {
    let stored = it.local.stored().filter(|stored| stored.was_forced && it.flags.is_forced)?;

    // Both rosters count. An addition may be committed without this log showing it, and a removal may never be.
    let me = stored.identity.member_id;
    let rosters = it.local.logs.as_ref()?.rosters.as_ref();
    let is_alone = rosters.is_ok_and(|both| is_only_voter(&both.committed, me) && is_only_voter(&both.newest, me));
    (!is_alone).then(|| Refusal::LeftoverForce.into())
}

/// The remedies for damage are tried in the order of what they need: the member's own files, one peer, and a quorum
/// that gives it a new id.
fn damage(it: &Situation<'_>) -> Option<Decision> {
    let damage = it.local.damage().filter(|damage| !damage.needs_new_id(it.flags))?;
    let is_lost = damage.is_lost(it.flags);
    let may_examine = if is_lost { it.flags.may_replace_damaged() } else { it.flags.auto_repair };
    let urls = damage.other_urls(it.flags);
    let cause = damage.cause.clone();

    Some(match (&damage.stage, damage.identity) {
        (Stage::Found, _) if may_examine => Action::Repair.into(),
        (&Stage::NeedsImage(index_min), Some(identity)) => Action::FetchImage { identity, index_min, urls }.into(),
        (Stage::NoImage { reasons, .. }, Some(identity)) => {
            Refusal::NoImage { identity, cause, reasons: reasons.clone() }.into()
        }
        (&Stage::BeyondRepair { can_force }, identity) if !is_lost => {
            Refusal::BeyondRepair { identity, cause, has_peers: !urls.is_empty(), can_force }.into()
        }
        _ => Refusal::Unrepaired.into(),
    })
}

/// The logs were set aside, and the record of the peers is lost. As a cluster of one, the member would serve an empty
/// store to the clients of its cluster.
fn interrupted_rejoin(it: &Situation<'_>) -> Option<Decision> {
    let Files::SetAside(folder) = &it.local.files else { return None };

    let is_alone = !it.flags.joins && it.flags.other_urls().next().is_none();
    is_alone.then(|| Refusal::InterruptedRejoin(folder.clone()).into())
}

/// Members of etcd before 3.5 panic on entries that this server proposes.
fn old_etcd(it: &Situation<'_>) -> Option<Decision> {
    for (url, Versions { server, cluster }) in &it.survey.versions {
        // A new cluster has the minimum version until all its members have started.
        let cluster = cluster.filter(|cluster| Some(*cluster) != Version::parse(MIN_CLUSTER));

        let (version, is_cluster_version) = match cluster {
            _ if *server < OLDEST_ETCD => (*server, false),
            Some(cluster) if cluster < OLDEST_ETCD => (cluster, true),
            _ => continue,
        };
        return Some(Refusal::OldEtcd { url: url.clone(), version, is_cluster_version }.into());
    }
    None
}

/// The list has grown before the cluster began. `rejoin/outgrown.rs` says why the longer one prevails.
fn longer_list(it: &Situation<'_>) -> Option<Decision> {
    if !it.flags.auto_rejoin || !it.flags.is_strict {
        return None;
    }
    let initial = it.changed_list()?;

    let is_outgrown = rejoin::is_outgrown(it.local.roster()?, &initial.members);
    (is_outgrown && it.local.logs.as_ref()?.is_bootstrap).then(|| Action::AbandonBootstrap.into())
}

/// An operator has added this member, and its flags describe the cluster.
fn join(it: &Situation<'_>) -> Option<Decision> {
    if it.survey.earlier.is_some() {
        return None;
    }
    let plan = it.join.as_ref()?.as_ref().ok()?;

    // A successor may have been replaced in turn, which only the leader knows for sure.
    let needs_leader = it.flags.auto_rejoin && rejoin::is_successor(plan.identity.member_id);
    (!needs_leader).then(|| plan.clone().into())
}

/// A peer shows that this member has lost its data. At the next start that peer may be down, and the member would begin
/// under its old id.
fn earlier_run(it: &Situation<'_>) -> Option<Decision> {
    let place = it.place.as_ref()?;

    let id = match (&it.join, place.claim.data) {
        (Some(Err(Refusal::DataLost { member, .. })), _) => member.id,
        (_, Data::FirstStart(id)) if place.request().is_some() => id,
        (_, Data::Empty) => place.earlier_run()?.0.id,
        _ => return None,
    };
    (it.local.has_run != Some(id)).then(|| Action::RecordRun(id).into())
}

/// The flags of a joining member do not describe the cluster, and no other id can be expected.
fn wrong_join(it: &Situation<'_>) -> Option<Decision> {
    if it.survey.earlier.is_some() {
        return None;
    }
    let refusal = it.join.as_ref()?.as_ref().err()?;

    let may_get_id = match refusal {
        Refusal::Join(Mismatch::Learners(_)) => false,
        _ if it.flags.auto_rejoin => it.flags.other_urls().next().is_some(),
        // The flags may be those of a member that `etcdctl member replace` has removed.
        Refusal::Join(_) => it.survey.peers.iter().any(|peer| peer.removed.as_ref().is_some_and(|ids| !ids.is_empty())),
        _ => false,
    };
    (!may_get_id).then(|| refusal.clone().into())
}

/// A rejoin would replace a backup that was just restored with the data of the other members.
fn undone_restore(it: &Situation<'_>) -> Option<Decision> {
    let objection = it.objection().filter(|objection| *objection == Objection::Restored)?;
    Some(Refusal::LastCopy { cause: it.cause(), objection }.into())
}

/// A rejoin would set aside what may be the last copy of another history.
fn other_history(it: &Situation<'_>) -> Option<Decision> {
    let objection = it.objection().filter(|objection| matches!(objection, Objection::Apart { .. }))?;
    Some(Refusal::LastCopy { cause: it.cause(), objection }.into())
}

/// The leader or an operator has made a place for this member.
fn new_id(it: &Situation<'_>) -> Option<Decision> {
    // The plan needs a member list. If the peers have failed since the leader's reply, a later round provides one.
    let place = it.displaced().filter(|place| !place.peers.is_empty())?;

    let id = match (&it.survey.reply, &place.step) {
        (Some(Reply::Granted(id)), _) | (_, Step::Join(id)) => *id,
        _ => return None,
    };
    Some(it.replacement(place, id).into())
}

/// The files have committed entries that no peer has. The request for a new id would remove their owner.
fn ahead(it: &Situation<'_>) -> Option<Decision> {
    let (own, peers) = it.summaries()?;
    rejoin::is_ahead(&own, &peers).then(|| Wait::Rejoin { cause: it.cause(), obstacle: Obstacle::Ahead }.into())
}

/// The member has forgotten its votes, and may not ask for a new id (`docs/decisions/006-lost-data.md`).
fn data_lost(it: &Situation<'_>) -> Option<Decision> {
    if it.flags.auto_rejoin {
        return None;
    }

    let (member, peer) = it.displaced()?.earlier_run()?;
    Some(Refusal::DataLost { member: member.clone(), url: peer.url.clone() }.into())
}

/// The member still needs an id. It waits for a quorum without a limit, and for an operator only briefly.
fn no_id(it: &Situation<'_>) -> Option<Decision> {
    let place = it.displaced()?;
    let request = place.request().expect("a member that may join has a case of its own").clone();

    let obstacle = match (&it.survey.reply, place.claim.cluster_id, request.old) {
        // Without the flag, the member takes a place at its URLs that has never been used.
        (.., Some(id)) if !it.flags.auto_rejoin && request.stored != Some(id) => {
            return Some(it.replacement(place, id).into());
        }
        _ if !it.flags.auto_rejoin => Obstacle::NotAdded,
        (Some(Reply::Refused { reason, is_final }), ..) => {
            Obstacle::Leader { reason: reason.clone(), is_final: *is_final }
        }
        (_, Some(cluster_id), _) if !place.peers.is_empty() => {
            let urls = place.peers.iter().map(|peer| peer.url.clone()).collect();
            // Stored files are those of a first start, and files are set aside only after a new id was granted.
            let is_empty = match it.local.files {
                Files::Empty | Files::Stored(_) | Files::SetAside(_) | Files::Rejoining(_) => true,
                Files::Damaged(_) => false,
            };
            return Some(Action::AskLeader(RejoinCall { request, cluster_id, urls, is_empty }).into());
        }
        (_, cluster_id, _) => Obstacle::NoPeer(it.survey.failures_for(cluster_id)),
    };

    let cause = it.cause();
    if !obstacle.is_final() || !it.survey.is_past_grace {
        return Some(Wait::Rejoin { cause, obstacle }.into());
    }

    let is_listed = |id| place.peers.iter().all(|peer| peer.members.iter().any(|member| member.id == id));
    let is_removed = |id| place.peers.iter().any(|peer| peer.removed.iter().flatten().any(|removed| *removed == id));
    Some(match (&it.join, request.old, request.stored) {
        (Some(Err(refusal)), ..) if !it.flags.auto_rejoin => refusal.clone().into(),
        (_, None, Some(id)) if is_removed(id) || (obstacle == Obstacle::NotAdded && !is_listed(id)) => {
            Refusal::Removed { cause, id, own_urls: request.peer_urls }.into()
        }
        _ => Refusal::NoNewId { cause, request, obstacle }.into(),
    })
}

/// The member should restore a backup, but it or a peer has made a first start that the restored cluster cannot
/// replace.
fn impossible_restore(it: &Situation<'_>) -> Option<Decision> {
    let initial = it.pending_restore()?;

    let longer = it.survey.peers.iter().find(|peer| peer.members.len() > initial.members.len());
    match longer {
        Some(peer) if it.survey.is_blank() => Some(Refusal::LongerList(peer.url.clone()).into()),
        _ => it.local.has_member().then(|| Refusal::BegunWithoutRestore.into()),
    }
}

/// A backup would take the place of a cluster whose only survivor is down.
fn unheard_peer(it: &Situation<'_>) -> Option<Decision> {
    let initial = it.pending_restore()?;

    // A peer that has not loaded its members yet looks blank too.
    let doubtful = it.survey.of_cluster(initial.id).find(|peer| peer.members.is_empty() || !peer.is_blank());
    let reason = match doubtful {
        Some(peer) => format!("{}: it may have data", peer.url),
        None => it.survey.failures_for(Some(initial.id)).into_iter().next()?,
    };
    Some(Wait::Restore(reason).into())
}

/// The first member restores as a cluster of one, and then adds the others as learners.
fn initial_restore(it: &Situation<'_>) -> Option<Decision> {
    let initial = it.pending_restore()?;

    let learners = initial.members.len() - 1;
    Some(if it.flags.learners_max < learners {
        Refusal::TooFewLearners(learners).into()
    } else {
        Action::Restore.into()
    })
}

/// An initial member serves a cluster with the same token, so the list probably describes a new size of that one. The
/// record makes the first start strict, so that a majority of new members does not begin a cluster of its own.
fn earlier_size(it: &Situation<'_>) -> Option<Decision> {
    if it.local.has_run.is_some() {
        return None;
    }
    let initial = it.pending_cluster()?;

    let mut strangers = it.survey.outside(initial.id);
    let has_earlier = strangers.any(|peer| peer.report().precedes_bootstrap(&peer.url, &it.flags.token));
    has_earlier.then(|| Action::RecordRun(initial.me.id).into())
}

/// An initial member has data of a cluster with another token, in which this member has its place. The token may have
/// changed by mistake, and the clients of that cluster would find an empty store.
fn other_token(it: &Situation<'_>) -> Option<Decision> {
    if it.flags.begins_anew || it.flags.initial_restore.is_some() {
        return None;
    }
    let initial = it.pending_cluster()?;
    let own_urls = &it.place.as_ref()?.claim.own_urls;

    let peer = it.survey.outside(initial.id).find(|peer| {
        // No member has run in a cluster that was just restored.
        let is_restored = peer.summary.as_ref().is_some_and(|summary| summary.lineage.is_restored());
        let has_data_of_mine = peer.member_at(own_urls).is_some_and(|member| member.has_run() || is_restored);
        has_data_of_mine && !peer.report().matches(own_urls, &it.flags.token)
    })?;

    // Without the record, a restart of that peer would end the wait.
    Some(match it.local.has_run {
        Some(OTHER_TOKEN) => Wait::OtherCluster { url: peer.url.clone(), cluster_id: peer.cluster_id }.into(),
        _ => Action::RecordRun(OTHER_TOKEN).into(),
    })
}

/// One member's data is at another member's address. Both would be unreachable, and would have the same name.
fn exchanged(it: &Situation<'_>) -> Option<Decision> {
    let (peer, owner) = it.owner_of_urls()?;
    let identity = it.local.stored()?.identity;
    let roster = it.local.logs.as_ref()?.rosters.as_ref().map(|rosters| &rosters.committed);

    // The files and the peer must agree, because either can be out of date.
    if roster.is_ok_and(|roster| !roster.members().any(|member| it.owns_urls(identity, member))) {
        return None;
    }

    // The successor of a damaged member has the same address. If only the old log is back, the store is the
    // successor's.
    let listed = peer.members.iter().find(|member| member.id == identity.member_id);
    let is_outdated = match roster {
        Ok(roster) => roster.is_removed(identity.member_id),
        Err(unreadable) => *unreadable == Unreadable::Damage,
    };
    if listed.is_none() && is_outdated && it.flags.auto_rejoin {
        return None;
    }

    let stored_name = listed.map(|member| member.name.clone());
    let owner = Box::new(owner.clone());
    Some(Refusal::Exchanged { stored: identity.member_id, stored_name, owner, url: peer.url.clone() }.into())
}

/// The operator keeps the folders of `etcdutl cluster restore`, and may copy them to the hosts again after the next
/// loss. A majority of such members would serve the state of that restore under the id of the real cluster. Other
/// restores may go back on purpose, so only this command marks its data.
fn used_restore(it: &Situation<'_>) -> Option<Decision> {
    let identity = it.local.unused_restore().and(it.local.stored())?.identity;

    let peer = it.survey.of_cluster(identity.cluster_id).find(|peer| {
        let awaits_me = peer.members.iter().any(|member| member.id == identity.member_id && !member.has_run());
        peer.has_begun() && (!awaits_me || it.flags.is_forced)
    })?;
    Some(Refusal::UsedRestore(peer.url.clone()).into())
}

/// The member continues with its data.
fn restart(it: &Situation<'_>) -> Option<Decision> {
    let stored = it.local.stored()?;

    let plan = Plan {
        is_initialized: true,
        is_restored: stored.is_restored,
        has_run: it.local.has_run,
        has_other_list: it.changed_list().is_some(),
        begins_at: it.local.unused_restore().and_then(|_| it.known_revision(stored.identity.cluster_id)),
        ..Plan::new(stored.identity, it.restart_mode(stored.identity))
    };
    Some(plan.into())
}

/// The member begins the cluster that its flags describe, or enters it as an initial member that is late.
fn bootstrap(it: &Situation<'_>) -> Option<Decision> {
    let initial = it.founded()?;
    assert!(it.local.is_empty(), "a bootstrap replaces no logs");

    let begins_at = it.pending_cluster().map(|_| 1);
    Some(Plan { begins_at, has_run: it.local.has_run, ..Plan::new(initial.identity(), initial.bootstrap()) }.into())
}
