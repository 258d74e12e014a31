//! The ways in which bytes from a peer reach a member.

/// How an input is used. Its first byte selects this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryPoint {
    /// All bytes of a connection to the peer port.
    Connection,
    /// The body of a valid request: method and path.
    Request(&'static str, &'static str),
    /// All bytes of the response to this request.
    Response(PeerRequest),
    /// The body of a valid response.
    Body(PeerRequest),
}

/// A request from this member to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerRequest {
    KeepAlive,
    TimeToLive,
    Chain,
    Cluster,
    Probe,
    Snapshot,
    Appends,
    Messages,
}

/// Add new ones at the end: the stored corpus depends on the order.
pub const ENTRY_POINTS: [EntryPoint; 19] = [
    EntryPoint::Connection,
    EntryPoint::Request("POST", "/raft"),
    EntryPoint::Request("POST", "/raft/snapshot"),
    EntryPoint::Request("GET", "/members/hashkv"),
    EntryPoint::Request("POST", "/leases"),
    EntryPoint::Request("POST", "/leases/internal"),
    EntryPoint::Response(PeerRequest::KeepAlive),
    EntryPoint::Response(PeerRequest::TimeToLive),
    EntryPoint::Response(PeerRequest::Chain),
    EntryPoint::Response(PeerRequest::Cluster),
    EntryPoint::Response(PeerRequest::Probe),
    EntryPoint::Response(PeerRequest::Snapshot),
    EntryPoint::Response(PeerRequest::Appends),
    EntryPoint::Response(PeerRequest::Messages),
    EntryPoint::Body(PeerRequest::KeepAlive),
    EntryPoint::Body(PeerRequest::TimeToLive),
    EntryPoint::Body(PeerRequest::Chain),
    EntryPoint::Body(PeerRequest::Cluster),
    EntryPoint::Body(PeerRequest::Probe),
];

/// The input byte that selects an entry point.
pub fn number(entry_point: EntryPoint) -> u8 {
    ENTRY_POINTS.iter().position(|other| *other == entry_point).expect("a listed entry point") as u8
}
