//! Tests that run the real etcd, beside Quorate or in one cluster with it.

mod auth_entries;
mod auth_off;
mod comparison;
mod fenced;
mod learners;
mod locks_compared;
mod migration;
mod mixed;
mod old_release;
mod round_trips;
mod since_3_5;
mod v2;
