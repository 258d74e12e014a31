//! The two ports of a member, each of which has its own authority.

use std::fmt;

/// A port with its authority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Port {
    /// For other members.
    Peer,
    /// For applications and operators.
    Client,
}

impl Port {
    /// In the order of their changes. The state of the last therefore decides whether a rotation is in progress.
    pub const BOTH: [Port; 2] = [Port::Peer, Port::Client];
}

/// As in the names of files and authorities.
impl fmt::Display for Port {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Port::Peer => "peer",
            Port::Client => "client",
        })
    }
}
