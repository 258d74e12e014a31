//! Forwards changes of the membership to a leader, as a member of etcd or of an older build does.

use crate::http1::{self, Connection};
use crate::{Member, peer_port};
use prost::Message as _;
use proto::raftpb::{ConfChange, ConfChangeType, Entry, EntryType, Message, MessageType};

/// The addition of a learner, without a record of `--max-learners`.
pub fn learner(id: u64, peer_url: &str) -> Vec<u8> {
    with_learner(ConfChangeType::ConfChangeAddLearnerNode, id, id, peer_url)
}

/// The removal of the lost member `old`, which names its successor.
pub fn removal(old: u64, successor: u64, peer_url: &str) -> Vec<u8> {
    with_learner(ConfChangeType::ConfChangeRemoveNode, old, successor, peer_url)
}

fn with_learner(kind: ConfChangeType, node_id: u64, id: u64, peer_url: &str) -> Vec<u8> {
    let context = format!(r#"{{"id":{id},"peerURLs":["{peer_url}"],"isLearner":true}}"#).into();
    ConfChange { id: 0, r#type: kind.into(), node_id, context }.encode_to_vec()
}

/// Forwards an encoded `change` in the name of the member `from`.
pub async fn forward(leader: &Member, from: u64, change: Vec<u8>) {
    forward_over(http1::connect(leader.peer_port).await.expect("the leader is listening"), leader, from, change).await;
}

/// Like [`forward`], over this connection to the peer port.
pub async fn forward_over(connection: impl Connection, leader: &Member, from: u64, change: Vec<u8>) {
    let header = leader.status().await.and_then(|status| status.header).expect("the leader is running");
    let entries = vec![Entry { r#type: EntryType::EntryConfChange.into(), data: change.into(), ..Entry::default() }];
    let message =
        Message { r#type: MessageType::MsgProp.into(), to: header.member_id, from, entries, ..Message::default() };
    let request = peer_port::raft_request(header.cluster_id, &message);
    assert_eq!(http1::send(connection, request).await.expect("a response").status, 204);
}
