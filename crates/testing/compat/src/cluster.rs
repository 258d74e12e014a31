//! The members and the proxy of one side.

use crate::lane::{Kind, Lane, Proxied};
use anyhow::Result;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use testkit::{Cluster, Member, Release, STABLE};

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

/// Starts a cluster, and the gRPC proxy of a single member if the lane has one. `ours` selects the members that run
/// Quorate.
pub fn start(programs: &Programs, scratch: &Path, ours: &[bool], lane: Lane) -> Result<(Cluster, Option<Member>)> {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let token = format!("quorate-compat-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
    let directory = scratch.join(&token);
    std::fs::create_dir_all(&directory)?;

    let chosen = ours.iter().map(|&ours| if ours { &programs.ours } else { &programs.real });
    let mut cluster = Cluster::with_defaults(chosen.cloned().collect(), directory, None);
    for (member, &ours) in cluster.members.iter_mut().zip(ours) {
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
    cluster.start_all();

    if !lane.proxied.is_some_and(|proxied| ours[0] || proxied == Proxied::Both) {
        return Ok((cluster, None));
    }
    let member = &cluster.members[0];
    let mut proxy = Member::proxy(
        "grpc-proxy",
        member.program.clone(),
        &cluster.directory,
        cluster.ports.port(2),
        &[member.endpoint()],
    );
    // The member's limit is under test.
    proxy.flags(&["--max-send-bytes", "4194304"]);
    proxy.try_start()?;
    Ok((cluster, Some(proxy)))
}
