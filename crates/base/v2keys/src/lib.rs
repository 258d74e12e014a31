//! How the keys and directories of API version 2 are stored as keys of version 3 (`docs/format.md`).
//!
//! The server and the command that copies keys from etcd share this format. Everything here is a pure function.

mod path;
mod record;

pub use path::Path;
pub use record::{Action, Record};

/// All keys of this format begin with this prefix.
pub const PREFIX: &str = "/quorate/v2/";
/// The first key after those with the [`PREFIX`].
pub const PREFIX_END: &str = "/quorate/v20";
/// The key of the latest removal that was not a plain deletion. Its value is the name of the [`Action`].
pub const REMOVAL: &str = "/quorate/v2/removal";
/// The key of a decimal number that is added to the names of in-order keys. A copy sets it to the index of its source,
/// so that new keys sort after the copied ones.
pub const OFFSET: &str = "/quorate/v2/offset";
/// The most names in the path of a request. A write may have to create a directory for each.
pub const DEPTH_MAX: usize = 256;
/// The cause of the error for all requests while the cluster has a member with a store of its own for this API.
pub const MIXED_CLUSTER: &str = "API version 2 is not served while a member runs etcd 3.5, which has separate v2 keys; \
                                 copy them with `etcdctl copy-v2`, then replace all members of that version";
