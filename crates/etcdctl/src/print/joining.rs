//! The settings for starting a newly added member.

use std::fmt;

use proto::etcdserverpb::Member;

use crate::go::quote;

/// The settings of a new member, shown as the variables that etcd reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinSettings {
    name: String,
    cluster: String,
    peer_urls: String,
}

impl JoinSettings {
    /// The settings for member `id` of `members`, under the given name. `peer_urls` is printed as typed.
    pub fn new(id: u64, name: &str, peer_urls: &str, members: &[Member]) -> Self {
        let pairs = members.iter().flat_map(|member| {
            let name = if member.id == id { name } else { &member.name };
            member.peer_urls.iter().map(move |url| format!("{name}={url}"))
        });
        let cluster = pairs.collect::<Vec<String>>().join(",");
        JoinSettings { name: name.to_owned(), cluster, peer_urls: peer_urls.to_owned() }
    }
}

impl fmt::Display for JoinSettings {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quoted = |text: &str| quote(text.as_bytes());
        writeln!(out, "ETCD_NAME={}", quoted(&self.name))?;
        writeln!(out, "ETCD_INITIAL_CLUSTER={}", quoted(&self.cluster))?;
        writeln!(out, "ETCD_INITIAL_ADVERTISE_PEER_URLS={}", quoted(&self.peer_urls))?;
        writeln!(out, "ETCD_INITIAL_CLUSTER_STATE=\"existing\"")
    }
}
