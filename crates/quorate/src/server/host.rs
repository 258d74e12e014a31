//! The program around a member.
//!
//! A library must leave the process alone, but the program `etcd` has to notify systemd, exit on a fault and start an
//! archiver. The member therefore calls its host at these steps, and does not know which host it has.

use super::lifecycle_log;
use crate::boot::initial_restore::Backup;
use crate::{Failure, options};
use config::{Config, InitialRestore};
use disk::OsDisk;
use futures_util::future::{BoxFuture, LocalBoxFuture};
use net::{Edge, descriptors};
use node::{Handle, Running, tasks};
use os::threads::guarded;
use std::sync::Arc;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// The steps of a member that depend on the program around it. The defaults suit a library. The member's own threads
/// call these methods, and wait for them.
pub trait Host: Send + Sync {
    /// The commit of this build, for the log.
    fn commit(&self) -> &str {
        "unknown"
    }

    /// Whether clients may see the command line of the process and take CPU profiles of it.
    fn shows_process(&self) -> bool {
        false
    }

    /// Whether port 0 in an advertised client URL stands for the port that was assigned.
    fn fills_in_ports(&self) -> bool {
        true
    }

    /// The first step on the member's thread.
    fn begin(&self, config: &Config) {
        lifecycle_log::process_flags(config);
    }

    /// The member may begin a cluster with this id, which lacks any writes after `revision`. An error is the
    /// reason to refuse the start.
    fn check_bootstrap<'a>(
        &self,
        _config: &'a Config,
        _cluster_id: u64,
        _revision: i64,
    ) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }

    /// Reads the backup with which the cluster begins. Fails if [`Host::record_restore`] has ever succeeded.
    fn read_backup<'a>(
        &self,
        _config: &'a Config,
        _restore: &'a InitialRestore,
    ) -> LocalBoxFuture<'a, Result<Backup, String>> {
        Box::pin(async { Err("only the program etcd can read a backup".to_owned()) })
    }

    /// Records outside the data directories that the restored cluster begins.
    fn record_restore<'a>(&self, _config: &'a Config) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }

    /// The data is loaded. From now on, the member should be shut down gracefully.
    fn opened(&self) {}

    /// Limits the connections, before the first one is accepted.
    fn limit_connections(&self) {
        spawn(descriptors::divide(crate::boot::tuning::connections_max));
    }

    /// Starts the tasks that may change keys, members and alarms.
    fn start_upkeep(&self, config: &Config, running: &Running, disk: &OsDisk) {
        spawn_upkeep(config, running, disk);
    }

    /// Starts the archiver, which waits for `ready` before it works.
    fn start_archiver(
        &self,
        config: &Config,
        _handle: &Handle,
        _edge: &Arc<Edge>,
        _ready: BoxFuture<'static, ()>,
    ) -> Option<Archiver> {
        if config.archive_location.is_some() {
            tracing::warn!("--archive-location is ignored, because only the program etcd can start an archiver");
        }
        None
    }

    /// Resolves when the member must stop because it was removed from its cluster.
    fn removed(&self, running: &Running, disk: &OsDisk) -> BoxFuture<'static, ()> {
        let (changes, removed) = (running.roster_changes.clone(), running.removed.clone());
        Box::pin(tasks::removed(running.handle.clone(), disk.clone(), changes, removed))
    }

    /// The member is about to serve clients.
    fn ready(&self) {}

    /// See [`node::OnHalt`].
    fn halted(&self, _failure: Option<&Failure>) {}
}

/// The host of [`Server::start`](crate::Server::start).
pub(super) struct Library;

impl Host for Library {}

/// The task that supervises an archiver.
pub struct Archiver {
    /// Asks the task to let the archiver store its last changes.
    pub stop: oneshot::Sender<()>,
    /// Aborting it kills the archiver.
    pub task: JoinHandle<()>,
}

pub(super) fn spawn(task: impl Future<Output = ()> + Send + 'static) {
    tokio::spawn(guarded(task));
}

fn spawn_upkeep(config: &Config, running: &Running, disk: &OsDisk) {
    let handle = &running.handle;
    spawn(tasks::compare_member_lists(handle.clone()));
    spawn(tasks::compare_keys(handle.clone(), disk.clone()));
    spawn(tasks::warn_of_old_etcd(handle.clone()));
    spawn(tasks::check_possible_loss(handle.clone(), disk.clone()));
    spawn(tasks::complete_replacements(handle.clone()));
    if config.auto_disarm_nospace {
        spawn(tasks::auto_disarm_nospace(handle.clone(), running.committed_at_start));
        spawn(api::free_kubernetes_history(handle.clone()));
    }
    if config.auto_promote_learners {
        spawn(tasks::promote_learners(handle.clone()));
    }
    if let Some(retention) = options::retention(config) {
        spawn(tasks::auto_compact(handle.clone(), retention));
    }
    if config.enable_v2 {
        spawn(v2::upkeep(handle.clone(), !config.is_retention_given));
    }
}
