//! Black-box tests of a cluster's guarantees, with real processes on loopback, real disks and real kills.
//!
//! Each test file covers one guarantee. `records` is a shared helper.

#![cfg_attr(not(feature = "all"), allow(dead_code, unused_imports, reason = "clippy checks with the feature"))]

mod records;

mod catch_up;
mod cold_reads;
mod corruption;
mod damage;
mod discovery;
mod draining;
mod embedded;
mod fair_shares;
mod first_quorum;
#[cfg(feature = "all")]
mod flushes;
mod full_disk;
mod histories;
mod invalid_peers;
mod joining;
mod leader_loss;
mod leases;
mod library;
mod locks;
mod majority;
mod membership;
mod memory_limit;
mod migration;
mod not_ready;
mod notify;
mod outages;
mod playground;
mod proxies;
mod reclaim;
mod refusals;
mod rejoin;
mod removed;
mod repair;
mod replaced_files;
mod replay;
mod replicas;
mod requests;
mod require_leader;
mod resize;
mod restarts;
mod rollback;
mod round_trips;
mod safe_stop;
mod sizes;
mod slow_peers;
mod space;
mod stale_peers;
mod stdout;
mod stopped;
mod stopping;
mod syncs;
mod terms;
mod timeouts;
mod unread_log;
mod v2;
mod wal_dir;
mod warnings;
mod watching;
mod watching_eagerly;
mod watching_stalled;
#[cfg(feature = "all")]
mod with_etcd;

use std::time::Duration;

/// The timing of tests that wait for several election timeouts without a leader.
const SHORT: [&str; 4] = ["--heartbeat-interval", "50", "--election-timeout", "400"];
/// The election timeout in [`SHORT`].
const SHORT_ELECTION: Duration = Duration::from_millis(400);
