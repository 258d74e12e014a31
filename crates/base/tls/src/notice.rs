//! What a restored cluster tells the one that it has replaced. `issuer/notice.rs` signs and checks it.

/// What a notice says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The cluster of its signer is replaced. That must be a generated authority, because another may serve several.
    OwnCluster,
    /// The cluster of the member with this id is replaced.
    ClusterOf(u64),
}

impl Notice {
    /// The member whose cluster it concerns, unless it concerns all that trust its signer.
    pub fn member(self) -> Option<u64> {
        if let Notice::ClusterOf(id) = self { Some(id) } else { None }
    }

    /// No host or application can have such a name, because it has spaces and does not begin with `member`.
    pub(crate) fn name(self) -> String {
        match self {
            Notice::OwnCluster => "this cluster is replaced".to_owned(),
            Notice::ClusterOf(id) => format!("cluster of {id:x} is replaced"),
        }
    }

    /// The notice with this common name.
    pub(crate) fn parse(name: &str) -> Option<Notice> {
        match name.strip_suffix(" is replaced")? {
            "this cluster" => Some(Notice::OwnCluster),
            other => u64::from_str_radix(other.strip_prefix("cluster of ")?, 16).ok().map(Notice::ClusterOf),
        }
    }
}
