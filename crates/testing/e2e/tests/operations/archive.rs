//! `etcdctl archive run`, and the commands that read an archive. Expected states come from range requests to the cluster.

mod changes;
mod damage;
pub mod encryption;
mod histories;
mod initial_restore;
mod keys;
mod outages;
mod retention;
mod stores;
pub mod support;
mod timelines;
mod times;
mod users;

#[cfg(feature = "all")]
pub mod with_tools {
    mod azure;
    mod proxy;
    pub mod s3;
    mod tunnel;
}
