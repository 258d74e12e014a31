//! What the programs of this project need besides the public API. It may change in any version.

pub use crate::boot::initial_restore::Backup;
pub use crate::flags::parse as parse_flags;
pub use crate::secure::{HTTP, HTTP1, pair};
pub use crate::server::host::{Archiver, Host};
pub use crate::server::lifecycle_log::closing as log_closing;

pub mod bind {
    pub use crate::bind::{BindError, Options, port};
}

pub mod notify {
    pub use crate::notify::{enable_progress, ready};
}
