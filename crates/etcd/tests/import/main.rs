//! Quorate takes over a data directory that etcd wrote, and continues as the same member.
//!
//! Needs the feature `real-etcd`, and the directories with the programs of etcd 3.7 and 3.5 in `QUORATE_ETCD_37_BIN` and
//! `QUORATE_ETCD_BIN`.

#![cfg(feature = "real-etcd")]

#[path = "../cluster/harness.rs"]
#[allow(dead_code, reason = "each test program uses its own part")]
mod harness;
#[path = "../cluster/load.rs"]
#[allow(dead_code, reason = "each test program uses its own part")]
mod load;

mod pending;
mod restored;
mod taken_over;
