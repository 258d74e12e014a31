//! Quorate takes over a data directory that etcd wrote, and continues as the same member.
//!
//! Needs the feature `real-etcd`, and the directories with the programs of etcd 3.7 and 3.5 in `QUORATE_ETCD_37_BIN` and
//! `QUORATE_ETCD_BIN`.

#![cfg(feature = "real-etcd")]


mod pending;
mod restored;
mod taken_over;
