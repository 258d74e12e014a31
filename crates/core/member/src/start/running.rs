//! Tells a running member whether its next start would take another id. It then exits, so that it is started again.

use super::flags::Flags;
use super::place::{Place, is_original};
use super::survey::{Claim, Survey};
use crate::log::Identity;
use crate::rejoin::{self, Data, Request, Step};
use store::roster::{Roster, identity};

/// Whether a member that has learned of its removal can join again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Return {
    /// No peer that has answered knows of the removal.
    Unconfirmed,
    /// The cluster has a place for it under another id.
    Possible,
    /// An operator has removed it for good.
    Impossible,
}

/// Why a member that waits for its first leader would wait forever.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Elsewhere {
    /// This cluster has another id for it.
    Listed(u64),
    /// The peer at this URL waits with a longer list. Only a new process can have that list in its flags.
    LongerList(String),
}

/// For a member that may have been removed.
pub fn may_return(flags: &Flags, own: Identity, survey: &Survey) -> Return {
    let claim = Claim::new(Data::Intact(own.member_id), Some(own.cluster_id), flags.own_urls());

    match Place::find(flags, claim, survey).step {
        Step::Start => Return::Unconfirmed,
        Step::Ask(Request { old: None, .. }) => Return::Impossible,
        Step::Join(_) | Step::Ask(_) => Return::Possible,
    }
}

/// For a member with `--auto-rejoin` that has had no leader in its first start.
///
/// After a change of the size, the flags derive a cluster that will never begin. A member that has started before it
/// was added, or while its peers were down, would wait for that one forever.
pub fn listed_elsewhere(flags: &Flags, own: Identity, roster: &Roster, survey: &Survey) -> Option<Elsewhere> {
    if own.member_id == identity::member_id(&flags.advertised_urls, &flags.token, None) {
        let longer = survey.peers.iter().find(|peer| rejoin::is_outgrown(roster, &peer.members));
        if let Some(peer) = longer
            && flags.is_strict
            && survey.is_blank()
        {
            return Some(Elsewhere::LongerList(peer.url.clone()));
        }

        let mut begun = survey.outside(own.cluster_id).filter(|peer| peer.has_begun());
        if let Some(peer) = begun.find(|peer| is_original(flags, &flags.advertised_urls, peer)) {
            return Some(Elsewhere::Listed(peer.cluster_id));
        }
    }

    // A joining member that has restarted before its first entries calls no peer, so none reports that it was removed
    // and added again.
    let is_added_again = roster.members().len() == 0 && may_return(flags, own, survey) == Return::Possible;
    is_added_again.then_some(Elsewhere::Listed(own.cluster_id))
}
