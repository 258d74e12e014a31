//! Users, roles and tokens in clusters of real processes.
//!
//! Every test uses marked passwords, keys and values, and ends with a search for them in all diagnostic output
//! (`secrets`). Which request needs which permission is the subject of `permissions`.

mod fixture;
pub mod secrets;
mod session;

mod backups;
mod certificates;
mod diagnostics;
mod gateway;
mod guide;
mod promotion;
mod recovery;
mod services;
mod tokens;
mod v2;
mod watches;

#[cfg(feature = "all")]
mod with_etcd {
    mod mixed;
}
