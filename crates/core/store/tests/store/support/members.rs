//! Entries that change the roster.

use prost::Message;
use proto::etcdserverpb::InternalRaftRequest as Request;
use proto::membershippb as mb;
use proto::raftpb::{ConfChange, ConfChangeType};
use store::roster::{Member, member_to_json, promotion_to_json};
use store::{Entry, EntryKind, MemberId};

use super::{entry, request};

/// A change of the member with this id, as etcd proposes it.
#[derive(Clone, Copy, Debug)]
pub enum Change {
    Voter(u64),
    Learner(u64),
    Promote(u64),
    Remove(u64),
    /// A removal that names a successor.
    Replace(u64, u64),
    /// The member publishes the name `m` and its id.
    Publish(u64),
}

pub fn member(id: u64, is_learner: bool) -> Member {
    Member { id: MemberId(id), peer_urls: vec![format!("http://m{id}:2380")], is_learner, ..Member::default() }
}

pub fn change(index: u64, change: Change) -> Entry {
    use ConfChangeType::*;
    let configuration = |kind: ConfChangeType, node_id, context: Vec<u8>| {
        let change = ConfChange { id: index, r#type: kind.into(), node_id, context: context.into() };
        Entry { kind: EntryKind::ConfChange, data: change.encode_to_vec().into(), ..entry(index, request()) }
    };
    match change {
        Change::Voter(id) => configuration(ConfChangeAddNode, id, member_to_json(&member(id, false))),
        Change::Learner(id) => configuration(ConfChangeAddLearnerNode, id, member_to_json(&member(id, true))),
        Change::Promote(id) => configuration(ConfChangeAddNode, id, promotion_to_json(MemberId(id))),
        Change::Remove(id) => configuration(ConfChangeRemoveNode, id, Vec::new()),
        Change::Replace(id, next) => configuration(ConfChangeRemoveNode, id, member_to_json(&member(next, true))),
        Change::Publish(member_id) => {
            let member_attributes = Some(mb::Attributes { name: format!("m{member_id}"), client_urls: Vec::new() });
            let publish = mb::ClusterMemberAttrSetRequest { member_id, member_attributes };
            entry(index, Request { cluster_member_attr_set: Some(publish), ..request() })
        }
    }
}

/// The first entries of a log.
pub fn changes(changes: &[Change]) -> Vec<Entry> {
    (1..).zip(changes).map(|(index, one)| change(index, *one)).collect()
}
