//! What follows a start that has found damage: a local repair, a snapshot from a peer, a rejoin, or a refusal.
//!
//! Damage would otherwise stop a member until an operator replaces it, although its other log or a peer has the data.
//! The remedies are tried in the order of what they need: the member's own files, one peer, and a quorum that changes
//! the membership. `member::boot::repair` decides what is safe. This module provides the locks, the peers and the
//! messages.
//!
//! Invariants:
//!
//! - The files are changed only under the locks, and before the member runs.
//! - A member gets a new id here only with `--auto-rejoin`.

mod image;

use super::errors::{self, unreadable};
use super::plan::{Plan, members_of};
use super::repair_log::{self, Kind};
use super::tuning::store_settings;
use super::{data_dir, discovery, rejoin, wal_dir};
use crate::{StartError, notify};
use config::{Config, Discovery};
use disk::OsDisk;
use image::FetchError;
use member::Fault;
use member::boot::repair::{self, Options, Outcome, Report};
use member::boot::rollback;
use member::ids::MemberId;
use member::log::Identity;
use net::Dialer;
use std::collections::BTreeSet;
use store::roster::Member;
use syntax::url;

/// Repairs the damage that `error` reports. Returns a plan if the member must continue under a new id. No port may be
/// bound, because peers and clients would wait for it, and the repair may open the peer ports itself.
///
/// # Errors
/// `error` itself if no repair applies. Otherwise the cause and the remedy.
pub async fn repair(config: &Config, dialer: &Dialer, error: StartError) -> Result<Option<Plan>, StartError> {
    let StartError::Damaged { part, path, .. } = error.clone() else { return Err(error) };
    let refusal = |message| StartError::Damaged { part, path, message };
    let disk = data_dir::open(config)?;
    // A forced start asks to continue with these files, which a rejoin would set aside.
    let may_rejoin = config.auto_rejoin && !config.force_new_cluster;
    let is_rolled_back = rollback::is_marked(&disk).map_err(|fault| unreadable(config, fault))?;
    // A log without any file may be on a volume that is not mounted, so no new log may take its place.
    let has_log = wal_dir::has_log(config);
    // No repair brings back the entries of a rolled-back member. Only a forced start accepts their loss.
    let is_lost = !has_log || (is_rolled_back && !config.force_new_cluster);
    if !(if is_lost { may_rejoin } else { config.auto_repair }) {
        return Err(error);
    }
    let _locks = data_dir::lock_parts(config, &disk)?;
    let _extension = notify::keep_extending_start("repairing damaged data");
    tracing::warn!(?part, "found damaged data; examining both logs");

    let options = options(config);
    let outcome = if has_log { repair::repair(&disk, &options) } else { Ok(without_log(&disk, &options)) };
    let (identity, urls, cause, can_force) = match outcome.map_err(|fault| failed(config, &disk, fault))? {
        Outcome::NotDamage => return Err(error),
        Outcome::Repaired(report) => {
            record(config, &report);
            return Ok(None);
        }
        Outcome::BeyondRepair { identity, peers, cause, can_force } => {
            (identity, peer_urls(config, peers).await, cause, can_force)
        }
        Outcome::NeedsImage { identity, index_min, peers, cause } => {
            let urls = peer_urls(config, peers).await;
            tracing::warn!(cause, "remote-peer-urls" = ?urls, "the repair needs a snapshot from a peer");
            match image::fetch(config, dialer, &disk, &options, (identity, index_min), &urls).await {
                Ok(report) => {
                    record(config, &report);
                    return Ok(None);
                }
                Err(FetchError::Local(fault)) => return Err(failed(config, &disk, fault)),
                // An operator may be replacing this member. Any other failure is no reason to give up its id: its vote
                // and its entries are intact, and the peers may only be down.
                Err(FetchError::Peers { is_removed: true, .. }) if may_rejoin => (Some(identity), urls, cause, false),
                Err(FetchError::Peers { reasons, .. }) => {
                    return Err(refusal(errors::no_image(config, identity, &cause, &reasons)));
                }
            }
        }
    };
    if may_rejoin && !urls.is_empty() {
        return rejoin::replace_damaged(config, dialer, &disk, identity, &urls, &cause).await.map(Some);
    }
    Err(if is_lost {
        error
    } else {
        refusal(errors::beyond_repair(config, identity, &cause, !urls.is_empty(), can_force))
    })
}

/// The error for a repair that has failed. If space is short, it names the files that were not deleted to make some.
fn failed(config: &Config, disk: &OsDisk, fault: Fault) -> StartError {
    let kept = if fault.is_full() { repair::kept_folders(disk).unwrap_or_default() } else { Vec::new() };
    let mut error = unreadable(config, fault);
    if let StartError::Directory { message, .. } = &mut error
        && !kept.is_empty()
    {
        *message = format!(
            "{message}. The repair has not deleted {}, which may hold the last copy of acknowledged writes: you can \
             move all of these to another file system",
            kept.join(", ")
        );
    }
    error
}

fn options(config: &Config) -> Options {
    let identity = config.join_cluster().ok().and_then(|cluster| {
        let (cluster_id, members) = members_of(&cluster, &config.initial_cluster_token);
        Some(Identity { member_id: members.values().find(|member| member.name == config.name)?.id, cluster_id })
    });
    let store = store_settings(config, Identity { member_id: MemberId::NONE, cluster_id: 0 });
    Options { store, identity, is_forced: config.force_new_cluster }
}

fn without_log(disk: &OsDisk, options: &Options) -> Outcome {
    let store = store::Store::open(&disk::Overlay::new(disk), member::boot::dirs::STORE, options.store.clone());
    let peers = store.map(|store| store.view().roster().members().cloned().collect()).unwrap_or_default();
    Outcome::BeyondRepair {
        identity: None,
        peers,
        cause: "the write-ahead log is missing".to_owned(),
        can_force: false,
    }
}

fn record(config: &Config, report: &Report) {
    let kind = match report.kind {
        repair::Kind::StoreFromLog => Kind::StoreFromLog,
        repair::Kind::StoreFromPeer => Kind::StoreFromPeer,
        repair::Kind::Wal => Kind::Wal,
    };
    repair_log::record(config, kind, &report.cause, report.files.as_deref());
}

/// The URLs of the other members. The `stored` ones and those in the flags may both be incomplete or out of date.
async fn peer_urls(config: &Config, stored: Vec<Member>) -> Vec<String> {
    let cluster = match &config.discovery {
        Some(srv @ Discovery::Srv { .. }) => discovery::discover(config, srv).await.ok().map(|found| found.cluster),
        _ => config.join_cluster().ok(),
    };
    let mut urls: BTreeSet<String> = cluster.iter().flat_map(|cluster| cluster.other_urls(&config.name)).collect();
    urls.extend(stored.into_iter().flat_map(|member| member.peer_urls));
    let own = url::to_strings(&config.initial_advertise_peer_urls);
    urls.into_iter().filter(|url| !own.contains(url)).collect()
}
