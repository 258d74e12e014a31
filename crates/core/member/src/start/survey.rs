//! What the peers have answered in one round. They may lag, and may belong to several clusters.

use super::flags::Flags;
use crate::history::HistorySummary;
use crate::ids::MemberId;
use crate::rejoin::{Data, Report};
use store::roster::Member;
use syntax::Version;

/// The answers of one round.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// The peers that have sent a member list.
    pub peers: Vec<Peer>,
    /// Each other URL, with the reason.
    pub failures: Vec<String>,
    /// The URLs that have told their versions.
    pub versions: Vec<(String, Versions)>,
    /// The peer URLs of listed members that resolve to the advertised ones. One may have a host name, and the other its
    /// address.
    pub aliases: Vec<Vec<String>>,
    /// The result of the request for a new id.
    pub(super) reply: Option<Reply>,
    /// Whether [final](super::Obstacle::is_final) obstacles have lasted long enough to give up.
    pub(super) is_past_grace: bool,
    /// What earlier rounds have proven. The peer that has shown a loss may be unreachable by now.
    pub(super) earlier: Option<Claim>,
}

/// The answer at one peer URL.
#[derive(Clone, Debug)]
pub struct Peer {
    /// The URL.
    pub url: String,
    /// Its cluster.
    pub cluster_id: u64,
    /// Its member list.
    pub members: Vec<Member>,
    /// The removed ids, which must be fetched after the list, so that no id falls between the two. etcd does not tell
    /// them.
    pub removed: Option<Vec<MemberId>>,
    /// Its history. etcd and older builds show none.
    pub summary: Option<HistorySummary>,
}

/// The versions that a member reports.
#[derive(Clone, Copy, Debug)]
pub struct Versions {
    /// The version of its program.
    pub server: Version,
    /// The cluster version that it has applied, if any.
    pub cluster: Option<Version>,
}

/// What has become of a request for a new id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The member may join under this id.
    Granted(MemberId),
    /// The leader has refused, or has not answered.
    Refused {
        /// For the log.
        reason: String,
        /// Whether the member gives up if this persists.
        is_final: bool,
    },
}

/// What a member that may need a new id knows about itself.
#[derive(Clone, Debug)]
pub(super) struct Claim {
    pub data: Data,
    pub cluster_id: Option<u64>,
    /// Its peer URLs, as the cluster spells them once it has listed them.
    pub own_urls: Vec<String>,
    /// The peer URLs in the lists so far. The leader may have joined after the flags and the files were written.
    pub listed_urls: Vec<String>,
    /// Whether it takes the place of a member that had run, and whose data is lost.
    pub has_lost_data: bool,
}

impl Claim {
    pub fn new(data: Data, cluster_id: Option<u64>, own_urls: &[String]) -> Claim {
        Claim { data, cluster_id, own_urls: own_urls.to_vec(), listed_urls: Vec::new(), has_lost_data: false }
    }
}

impl Peer {
    /// The member with this id, if it has run.
    pub(super) fn seen_running(&self, id: MemberId) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id && member.has_run())
    }

    /// Whether a member has served in its cluster.
    pub(super) fn has_begun(&self) -> bool {
        self.members.iter().any(Member::has_run)
    }

    /// Whether it has nothing but a bootstrap.
    pub(super) fn is_blank(&self) -> bool {
        self.summary.as_ref().is_some_and(|summary| summary.lineage.is_blank())
    }

    /// The member at these peer URLs.
    pub(super) fn member_at(&self, urls: &[String]) -> Option<&Member> {
        self.members.iter().find(|member| member.is_at(urls))
    }

    pub(super) fn report(&self) -> Report {
        Report { members: self.members.clone(), removed: self.removed.clone().unwrap_or_default() }
    }
}

impl Survey {
    /// The peers of one cluster.
    pub(super) fn of_cluster(&self, id: u64) -> impl Iterator<Item = &Peer> {
        self.peers.iter().filter(move |peer| peer.cluster_id == id)
    }

    /// The peers of all other clusters.
    pub(super) fn outside(&self, id: u64) -> impl Iterator<Item = &Peer> {
        self.peers.iter().filter(move |peer| peer.cluster_id != id)
    }

    /// Whether a peer shows that a member has served in this cluster.
    pub(super) fn has_begun(&self, id: u64) -> bool {
        self.of_cluster(id).any(Peer::has_begun)
    }

    /// Whether no peer has more than a bootstrap.
    pub(super) fn is_blank(&self) -> bool {
        self.peers.iter().all(Peer::is_blank)
    }

    /// Each URL that has not answered for this cluster, with the reason.
    pub(super) fn failures_for(&self, id: Option<u64>) -> Vec<String> {
        let strangers = self.peers.iter().filter(|peer| Some(peer.cluster_id) != id);
        let strangers =
            strangers.map(|peer| format!("{}: it belongs to another cluster, {:x}", peer.url, peer.cluster_id));
        self.failures.iter().cloned().chain(strangers).collect()
    }

    /// Whether the URLs of `member` lead to the advertised ones.
    pub(super) fn is_advertised(&self, flags: &Flags, member: &Member) -> bool {
        member.is_at(&flags.advertised_urls) || self.aliases.contains(&member.peer_urls)
    }
}
