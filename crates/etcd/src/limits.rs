//! Resource limits of the process: open files and locked memory.

use quorate::StartError;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the soft limit on open files to the hard limit, as the Go runtime does for etcd.
pub fn raise_open_files() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::warn!(%error, "cannot raise the limit of open files (ulimit -n)");
    }
}

/// Locks all current and future memory of this process, so that it is not swapped out.
///
/// # Errors
/// If the limit on locked memory is finite. The process would reach it later and abort.
pub fn lock_memory() -> Result<(), StartError> {
    let maximum = getrlimit(Resource::Memlock).maximum;
    // Any process may raise its soft limit to the hard limit.
    let is_unlimited = maximum.is_none() && setrlimit(Resource::Memlock, Rlimit { current: None, maximum }).is_ok();
    let advice = "set RLIMIT_MEMLOCK to unlimited (LimitMEMLOCK=infinity in the systemd unit, --ulimit memlock=-1 in \
                  Docker, ulimit -l unlimited in a shell), or give the process the capability CAP_IPC_LOCK";
    if !is_unlimited && !os::may_exceed_lock_limit() {
        let limit = maximum.map_or_else(|| "too low".to_owned(), |bytes| format!("{bytes} bytes"));
        return Err(StartError::Limit(format!(
            "--memory-mlock: the limit on locked memory (RLIMIT_MEMLOCK) is {limit}; {advice}"
        )));
    }
    os::lock_memory()
        .map_err(|error| StartError::Limit(format!("--memory-mlock: memory cannot be locked: {error}; {advice}")))
}
