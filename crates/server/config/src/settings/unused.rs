//! Validates flags that have no effect yet. Values that etcd rejects are rejected here too, so that a working
//! configuration stays valid when the flag is implemented.

use crate::flags::Values;

/// Rejects the values that etcd rejects.
pub(super) fn check(values: &Values) -> Result<(), String> {
    if values.text("discovery-fallback") == "proxy" {
        return Err("v2 proxy is deprecated, and --discovery-fallback can't be configured as \"proxy\"".to_owned());
    }
    Ok(())
}
