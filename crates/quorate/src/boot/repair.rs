//! Carries out the repairs that `member::start` chooses. This module provides the peers, the reports and the messages.
//!
//! The caller holds the locks of the files. No port may be bound, because peers and clients would wait for it, and a
//! repair may open the peer ports itself.

mod image;

use super::errors::unreadable;
use super::repair_log::{self, Kind};
use super::survey::Surveyor;
use super::{data_dir, discovery};
use crate::{StartError, notify};
use config::{Config, Discovery};
use disk::OsDisk;
use image::FetchError;
use member::Fault;
use member::boot::repair::{self, Options, Report};
use member::ids::Index;
use member::log::Identity;
use member::start::{Damage, Stage};

const STATUS: &str = "repairing damaged data";

/// Repairs the files with what they contain. Returns false if that does not suffice. `damage` then has the next stage.
pub async fn from_files(config: &Config, options: &Options, damage: &mut Damage) -> Result<bool, StartError> {
    let _extension = notify::keep_extending_start(STATUS);
    let disk = data_dir::open(config)?;

    if let Some(report) = damage.repair(&disk, options).map_err(|fault| failed(config, &disk, fault))? {
        record(config, &report);
        return Ok(true);
    }

    // A member with data has skipped its discovery, but the damage may have taken its peers.
    if let Some(srv @ Discovery::Srv { .. }) = &config.discovery
        && !matches!(damage.stage, Stage::NotDamage)
        && let Ok(found) = discovery::discover(config, srv).await
    {
        damage.peer_urls.extend(found.cluster.other_urls(&config.name));
    }
    Ok(false)
}

/// Replaces the store with the image of one of the peers at `urls`. Returns false as [`from_files`] does.
pub async fn from_peer(
    Surveyor { config, dialer }: Surveyor<'_>,
    options: &Options,
    damage: &mut Damage,
    wanted: (Identity, Index),
    urls: &[String],
) -> Result<bool, StartError> {
    let _extension = notify::keep_extending_start(STATUS);
    let disk = data_dir::open(config)?;
    tracing::warn!(cause = damage.cause, "remote-peer-urls" = ?urls, "the repair needs a snapshot from a peer");

    match image::fetch(config, dialer, &disk, options, wanted, urls).await {
        Ok(report) => {
            record(config, &report);
            Ok(true)
        }
        Err(FetchError::Local(fault)) => Err(failed(config, &disk, fault)),
        Err(FetchError::Peers { reasons, is_removed }) => {
            damage.stage = Stage::NoImage { reasons, is_removed };
            Ok(false)
        }
    }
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

fn record(config: &Config, report: &Report) {
    let kind = match report.kind {
        repair::Kind::StoreFromLog => Kind::StoreFromLog,
        repair::Kind::StoreFromPeer => Kind::StoreFromPeer,
        repair::Kind::Wal => Kind::Wal,
        repair::Kind::WalWithoutEnd => {
            tracing::warn!(
                "after-index" = report.applied.0,
                advice =
                    "that is expected in a copy of a running member. `etcdctl snapshot save` makes an exact backup",
                "the write-ahead log lacks its end; continuing without any writes of the last moments"
            );
            Kind::PossibleLoss
        }
    };
    repair_log::record(config, kind, &report.cause, report.has_damage, report.files.as_deref());
}
