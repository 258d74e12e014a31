//! Sends raft messages to a member's peer port.

use prost::Message as _;
use proto::raftpb::Message;
use testkit::{Member, http1};

/// Posts one message, as members do without a stream. Returns the status code.
pub async fn post(member: &Member, cluster_id: u64, message: &Message) -> u16 {
    let (from, cluster_id) = (format!("{:x}", message.from), format!("{cluster_id:x}"));
    let headers = [
        ("x-server-from", from.as_str()),
        ("x-server-version", "3.7.0"),
        ("x-min-cluster-version", "3.0.0"),
        ("x-etcd-cluster-id", &cluster_id),
    ];
    let request = http1::request("POST", "/raft", &headers, message.encode_to_vec());
    http1::ask(member.peer_port, request).await.status.as_u16()
}
