//! Black-box tests of a cluster's guarantees, with real processes on loopback, real disks and real kills.
//!
//! `harness` starts and stops processes. `load` writes and records acknowledged writes. Each test file covers one
//! guarantee. Tests wait for conditions with a timeout, never for a fixed time.

mod checkpoints;
mod guide;
mod import;
mod peer_protocol;

#[cfg(feature = "real-etcd")]
mod auth_entries;
#[cfg(feature = "real-etcd")]
mod auth_off;
mod catch_up;
mod corruption;
mod damage;
#[cfg(feature = "real-etcd")]
mod fenced;
mod first_quorum;
mod full_disk;
mod invalid_peers;
mod joining;
mod leader_loss;
#[cfg(feature = "real-etcd")]
mod learners;
mod leases;
mod locks;
#[cfg(feature = "real-etcd")]
mod locks_compared;
mod majority;
mod membership;
#[cfg(feature = "real-etcd")]
mod mixed;
mod not_ready;
mod notify;
mod odd_sizes;
mod playground;
mod quiet;
mod refusals;
mod requests;
mod require_leader;
mod restarts;
#[cfg(feature = "real-etcd")]
mod since_3_5;
mod space;
mod stopped;
mod stopping;
mod timeouts;
mod wal_dir;
mod watching;
