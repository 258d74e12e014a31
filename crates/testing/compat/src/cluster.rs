//! A cluster of Quorate and etcd processes. Dropping it kills them and removes their directory.

use crate::lane::{Kind, Lane, Proxied};
use anyhow::Result;
use std::path::{Path, PathBuf};
use testkit::{Member, Ports, Release, STABLE};

/// The paths of the two programs.
#[derive(Clone, Debug)]
pub struct Programs {
    /// Quorate.
    pub ours: PathBuf,
    /// The real etcd.
    pub real: PathBuf,
    /// The release of the real etcd.
    pub release: Release,
}

/// Members that form one cluster.
pub struct Cluster {
    /// The members, whether they run or not.
    pub members: Vec<Member>,
    /// The gRPC proxy of a single member.
    pub proxy: Option<Member>,
    directory: PathBuf,
    _ports: Ports,
}

impl Cluster {
    /// Starts a cluster. `ours` selects the members that run Quorate.
    pub fn start(programs: &Programs, scratch: &Path, ours: &[bool], lane: Lane) -> Result<Cluster> {
        let ports = Ports::reserve();
        let token = format!("quorate-compat-{}-{}", std::process::id(), ports.port(0));
        let directory = scratch.join(&token);
        std::fs::create_dir_all(&directory)?;
        let chosen = ours.iter().map(|&ours| if ours { &programs.ours } else { &programs.real });
        let mut members = Member::initial_members(chosen.cloned().collect(), &directory, &ports, None);
        for (member, &ours) in members.iter_mut().zip(ours) {
            member.flags(&["--log-level", "warn", "--initial-cluster-token", &token]);
            member.flags(&["--max-request-bytes", &lane.limits.request_bytes.to_string()]);
            member.flags(&["--max-txn-ops", &lane.limits.txn_ops.to_string()]);
            // A single member cannot lose its leadership, and mixed lanes wait for elections. Both keep the defaults.
            if lane.kind == Kind::Three {
                member.flags(&STABLE);
            }
            if ours {
                // Each notification is compared as the answer to one request.
                member.flags(&["--watch-eager-progress=false"]);
            } else {
                member.disable_syncs();
            }
        }
        let has_proxy = lane.proxied.is_some_and(|proxied| ours[0] || proxied == Proxied::Both);
        let proxy = has_proxy.then(|| {
            let (program, endpoints) = (members[0].program.clone(), [members[0].endpoint()]);
            let mut proxy = Member::proxy("grpc-proxy", program, &directory, ports.port(2), &endpoints);
            // The member's limit is under test.
            proxy.flags(&["--max-send-bytes", "4194304"]);
            proxy
        });
        let mut cluster = Cluster { members, proxy, directory, _ports: ports };
        cluster.restart()?;
        cluster.proxy.iter_mut().try_for_each(Member::try_start)?;
        Ok(cluster)
    }

    /// Starts all members that are not running.
    pub fn restart(&mut self) -> Result<()> {
        Ok(self.members.iter_mut().filter(|member| !member.is_running()).try_for_each(Member::try_start)?)
    }

    /// The number of members.
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Whether a member was started and not killed.
    pub fn is_running(&self, at: usize) -> bool {
        self.members[at].is_running()
    }

    /// Describes a member that has exited unexpectedly.
    pub fn ended(&mut self) -> Option<String> {
        self.members.iter_mut().chain(&mut self.proxy).find_map(Member::describe_exit)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.proxy = None;
        self.members.clear();
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}
