//! The user as which a thread accesses files.

use rustix::thread::{
    CapabilitySet, CapabilitySets, Gid, Uid, capabilities, set_capabilities, set_thread_res_gid, set_thread_res_uid,
};
use std::io;

/// Sets the effective user and group of the calling thread, in a process of root. The user 0 restores its privileges.
///
/// As another user, the thread can write only where that user can. It keeps root's capabilities to read any file and
/// to use reserved disk space.
///
/// # Errors
/// If the process lacks the privilege. The group may have changed.
pub fn set_thread_user(user: u32, group: u32) -> io::Result<()> {
    set_thread_res_uid(None, Uid::ROOT, None)?;
    set_thread_res_gid(None, Gid::from_raw(group), None)?;
    set_thread_res_uid(None, Uid::from_raw(user), None)?;
    let sets = capabilities(None)?;
    let kept = sets.permitted & (CapabilitySet::DAC_READ_SEARCH | CapabilitySet::SYS_RESOURCE);
    Ok(set_capabilities(None, CapabilitySets { effective: sets.effective | kept, ..sets })?)
}
