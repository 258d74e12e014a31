//! The background tasks of a member. They use it through its [`Handle`](crate::Handle), as a client does.

pub(crate) mod chain;
mod changes;
mod cluster;
mod cluster_events;
mod cluster_version;
mod compactor;
mod history;
mod initial_auth;
mod key_comparison;
mod leaderless;
mod markers;
mod member_lists;
pub(crate) mod monitor;
mod old_etcd;
mod possible_loss;
mod replacements;
mod replica_lag;
mod revocations;
mod safe_stop;
mod upkeep;
pub(crate) mod write_window;

pub use cluster::{
    await_missing_quorum, await_promotion, await_version, awaits_promotion, complete_first_start, create_initial_links,
    follow_roster, forget_removal, publish, removed, replaced,
};
pub use cluster_events::record_cluster_events;
pub use cluster_version::maintain_version;
pub use compactor::{Retention, auto_compact};
pub use history::confirm_history;
pub use initial_auth::{enable_initial_auth, is_pending as is_initial_auth_pending};
pub use key_comparison::compare_keys;
pub use leaderless::{report_awaited, report_missing_leader};
pub use member_lists::compare_member_lists;
pub use old_etcd::warn_of_old_etcd;
pub use possible_loss::check_possible_loss;
pub use replacements::complete_replacements;
pub use replica_lag::measure_replicas;
pub use revocations::replicate_revocations;
pub use safe_stop::{await_safe_stop, safe_stop_progress};
pub use upkeep::{auto_disarm_nospace, disarm_absent_members, promote_learners};
