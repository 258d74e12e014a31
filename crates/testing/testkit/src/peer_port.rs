//! Requests to a member's peer port, in the name of another member.

use crate::{Member, http1};
use bytes::Bytes;
use http::Request;
use prost::Message as _;
use proto::raftpb::Message;

/// A request such as `GET /members`, with the headers that name its sender and with `more`.
pub fn request(line: &str, (cluster_id, from): (u64, u64), more: &[(&str, &str)], body: &[u8]) -> Request<Bytes> {
    let (method, path) = line.split_once(' ').expect("a method and a path");
    let (cluster_id, from) = (format!("{cluster_id:x}"), format!("{from:x}"));
    let headers = [
        ("x-server-from", from.as_str()),
        ("x-server-version", "3.7.0"),
        ("x-min-cluster-version", "3.0.0"),
        ("x-etcd-cluster-id", &cluster_id),
    ];
    http1::request(method, path, &[&headers[..], more].concat(), body)
}

/// The request with which members send one message without a stream.
pub(crate) fn raft_request(cluster_id: u64, message: &Message) -> Request<Bytes> {
    request("POST /raft", (cluster_id, message.from), &[], &message.encode_to_vec())
}

/// Posts one raft message. Returns the status code.
pub async fn post(member: &Member, cluster_id: u64, message: &Message) -> u16 {
    http1::ask(member.peer_port, raft_request(cluster_id, message)).await.status.as_u16()
}
