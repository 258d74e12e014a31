//! The settings on which a start depends.

use crate::boot::{Start, repair};
use crate::ids::MemberId;
use crate::log::Identity;
use prost::Message;
use proto::raftpb::{ConfChange, ConfChangeType};
use store::roster::{self, Member, identity};

/// The settings of a member, as far as its start depends on them.
#[derive(Clone, Debug, Default)]
pub struct Flags {
    /// `--name`
    pub name: String,
    /// `--initial-advertise-peer-urls`, which may be the default.
    pub advertised_urls: Vec<String>,
    /// Whether the operator has given that flag.
    pub has_advertised_urls: bool,
    /// The initial members. A member that has data starts even if the list is invalid, so it may be missing.
    pub initial: Option<InitialCluster>,
    /// Whether a discovery provides the initial members.
    pub uses_discovery: bool,
    /// `--initial-cluster-token`
    pub token: String,
    /// `--initial-cluster-state=existing`
    pub joins: bool,
    /// `--force-new-cluster`
    pub is_forced: bool,
    /// `--strict-first-start`
    pub is_strict: bool,
    /// `--begin-anew`
    pub begins_anew: bool,
    /// `--auto-repair`
    pub auto_repair: bool,
    /// `--auto-rejoin`
    pub auto_rejoin: bool,
    /// `--max-learners`
    pub learners_max: usize,
    /// `--initial-restore-from`
    pub initial_restore: Option<InitialRestore>,
}

/// Who restores the backup with which a cluster begins (`docs/decisions/033-initial-restore.md`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InitialRestore {
    /// This member, which is the first by name.
    ByThisMember,
    /// Another member. This one must not vote for an empty cluster meanwhile.
    ByFirstMember,
}

/// The cluster that `--initial-cluster` and the token derive.
#[derive(Clone, Debug)]
pub struct InitialCluster {
    /// The cluster id.
    pub id: u64,
    /// The members, ordered by id.
    pub members: Vec<Member>,
    /// The one of them that starts.
    pub me: Member,
}

impl InitialCluster {
    /// Derives the ids as etcd does, from the names and peer URLs in `listed`. Returns `None` if `name` is not listed.
    pub fn derive(listed: impl Iterator<Item = (String, Vec<String>)>, name: &str, token: &str) -> Option<Self> {
        let mut members = Vec::new();
        for (name, peer_urls) in listed {
            let id = identity::member_id(&peer_urls, token, None);
            members.push(Member { id, name, peer_urls, ..Member::default() });
        }
        members.sort_by_key(|member| member.id);

        let ids: Vec<MemberId> = members.iter().map(|member| member.id).collect();
        let me = members.iter().find(|member| member.name == name)?.clone();
        Some(InitialCluster { id: identity::cluster_id(&ids), members, me })
    }

    /// The ids of the member that starts.
    pub fn identity(&self) -> Identity {
        Identity { member_id: self.me.id, cluster_id: self.id }
    }

    /// The first entries of this cluster, encoded as in etcd.
    pub(super) fn bootstrap(&self) -> Start {
        let additions = self.members.iter().map(|member| ConfChange {
            r#type: ConfChangeType::ConfChangeAddNode.into(),
            node_id: member.id.0,
            context: roster::member_to_json(member).into(),
            ..ConfChange::default()
        });
        Start::New(additions.map(|addition| addition.encode_to_vec().into()).collect())
    }
}

impl Flags {
    /// The URLs at which the cluster lists this member. One that joins need not advertise those with which it was
    /// added.
    pub fn own_urls(&self) -> &[String] {
        match &self.initial {
            Some(initial) if !self.has_advertised_urls => &initial.me.peer_urls,
            _ => &self.advertised_urls,
        }
    }

    /// The peer URLs of the other initial members.
    pub fn other_urls(&self) -> impl Iterator<Item = &String> {
        let members = self.initial.iter().flat_map(|initial| &initial.members);
        members.filter(|member| member.name != self.name).flat_map(|member| &member.peer_urls)
    }

    /// The options of a repair. The ids in `store` do not matter.
    pub fn repair_options(&self, store: store::Settings) -> repair::Options {
        let identity = self.initial.as_ref().map(InitialCluster::identity);
        repair::Options { store, identity, is_forced: self.is_forced }
    }

    /// Whether damaged files may be given up for a new id. A forced start asks to continue with these very files.
    pub(super) fn may_replace_damaged(&self) -> bool {
        self.auto_rejoin && !self.is_forced
    }
}
