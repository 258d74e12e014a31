//! `--memory-mlock` works only if the process may lock all of its memory.

use rustix::process::geteuid;
use rustix::thread::{CapabilitySet, capabilities, remove_capability_from_bounding_set, set_capabilities};
use std::path::PathBuf;
use testkit::{Cluster, Stopped};

/// Whether this thread may lock memory whatever its limit is.
fn is_privileged() -> bool {
    capabilities(None).expect("a thread has capabilities").effective.contains(CapabilitySet::IPC_LOCK)
}

/// Keeps the children of this thread from getting `CAP_IPC_LOCK`.
fn drop_privilege() {
    let mut sets = capabilities(None).expect("a thread has capabilities");
    sets.inheritable.remove(CapabilitySet::IPC_LOCK);
    set_capabilities(None, sets).expect("a capability can be dropped");
    if geteuid().is_root() && is_privileged() {
        remove_capability_from_bounding_set(CapabilitySet::IPC_LOCK).expect("root can drop a capability");
    }
}

#[test]
fn a_limit_on_locked_memory_fails_the_start() {
    let mut cluster = Cluster::plan("unlocked-memory", 1, &["--memory-mlock"]);
    let member = &mut cluster.members[0];
    let program = std::mem::replace(&mut member.program, PathBuf::from("sh")).display().to_string();
    member.arguments.splice(..0, ["-c".to_owned(), r#"ulimit -l 64; exec "$0" "$@""#.to_owned(), program]);
    // Capabilities belong to a thread, so other tests keep theirs.
    std::thread::scope(|scope| {
        scope.spawn(|| {
            drop_privilege();
            member.start();
        });
    });
    let Stopped { status, log: output, .. } = member.wait();
    assert_eq!(status.code(), Some(1));
    assert!(output.contains("the limit on locked memory (RLIMIT_MEMLOCK) is 65536 bytes"), "{output}");
}

#[cfg(feature = "all")]
mod privileged {
    use super::*;
    use rustix::process::{Resource, getrlimit};

    #[tokio::test]
    async fn memory_is_locked_where_the_limit_allows_it() {
        testkit::tier::require("privileged");
        let is_unlimited = getrlimit(Resource::Memlock).maximum.is_none();
        assert!(is_privileged() || is_unlimited, "run as root with CAP_IPC_LOCK, or with `ulimit -l unlimited`");
        let cluster = Cluster::start("locked-memory", 1, &["--memory-mlock"]).await;
        assert!(cluster.members[0].memory_bytes("VmLck") > 0);
    }
}
