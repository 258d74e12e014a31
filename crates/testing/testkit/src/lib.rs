//! What tests and test tools share: one launcher, cluster, ledger and relay, and ports, certificates and waiting.
//!
//! Functions for tests panic on failure. Those that `bench`, `chaos` and `compat` use return errors. No shipped program
//! depends on this crate.

pub mod archiver;
pub mod certificates;
pub mod changes;
pub mod clock;
mod cluster;
pub mod command;
pub mod damage;
pub mod dns;
mod durable;
pub mod grpc;
pub mod http1;
pub mod http2;
pub mod http2_frames;
mod keys;
pub mod ledger;
pub mod load;
pub mod log;
pub mod manual;
mod member;
mod no_ipv6;
mod paths;
pub mod peer_port;
mod ports;
mod process;
mod programs;
pub mod relay;
mod release;
mod requests;
mod seccomp;
mod slow_disk;
pub mod small_disk;
pub mod terminal;
pub mod tier;
pub mod v2;
mod wait;

pub use cluster::{Cluster, ELECTION, ELECTIONS, STABLE, STABLE_ELECTION};
pub use keys::{appears, disappears, keys, keys_below};
pub use log::{Log, Stopped};
pub use member::Member;
pub use no_ipv6::without_ipv6;
pub use paths::{Scratch, new_directory, project_root};
pub use ports::Ports;
pub use process::Process;
pub use programs::{etcd_3_5, etcd_3_5_newest, etcd_3_6, etcd_3_7, our_program, ours, released};
pub use release::Release;
pub use requests::{get_request, grant_lease, put, put_eventually, put_leased, put_request};
pub use slow_disk::SlowDisk;
pub use wait::{POLL, TIMEOUT, assert_in_time, in_time, poll, until, within};
