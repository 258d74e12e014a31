//! The message for each refusal of `member::start`. It is one line that names the cause and the remedy.

use super::errors::{self, advice_to_add, refused};
use super::{initial_restore, learners};
use crate::StartError;
use config::{Config, Discovery};
use member::boot::dirs;
use member::rejoin::{Objection, Request};
use member::start::{Mismatch, Obstacle, Plan, Refusal};
use syntax::url;

/// `damage` is the error that has led to a repair, if there was one.
pub fn error(config: &Config, refusal: Refusal, damage: Option<StartError>) -> StartError {
    let data_dir = config.data_dir.display();

    match refusal {
        Refusal::Unrepaired => damage.expect("only damaged files are left unrepaired"),
        Refusal::NoImage { identity, cause, reasons } => {
            reworded(damage, errors::no_image(config, identity, &cause, &reasons))
        }
        Refusal::BeyondRepair { identity, cause, has_peers, can_force } => {
            reworded(damage, errors::beyond_repair(config, identity, &cause, has_peers, can_force))
        }
        Refusal::LeftoverForce => refused(config, leftover_force(config)),
        Refusal::InterruptedRejoin(files) => {
            let message = format!(
                "--data-dir {data_dir} has only files that were set aside ({files}), as after an interrupted rejoin, and the \
                 flags name no other member: list all members in --initial-cluster, with --initial-cluster-state existing. \
                 To create an empty cluster, move the data directory aside"
            );
            refused(config, message)
        }
        Refusal::OldEtcd { url, version, is_cluster_version } => StartError::Join(format!(
            "the member at {url} (--initial-cluster) {} {version}, and Quorate cannot be in one cluster with etcd before \
             3.5: upgrade all members to etcd 3.5 first",
            if is_cluster_version { "has the cluster version" } else { "runs etcd" }
        )),
        Refusal::Join(mismatch) => wrong_join(config, mismatch),
        Refusal::DataLost { member, url } => errors::lost_data(config, &member, &url),
        Refusal::LastCopy { cause, objection } => refused(config, last_copy(config, &cause, objection)),
        Refusal::Removed { cause, id, own_urls } => {
            let message = format!(
                "data directory {data_dir}: {cause}; the member has been permanently removed from the cluster: {}",
                advice_to_add(config, &own_urls)
            );
            StartError::Removed { member_id: id.0, message }
        }
        Refusal::NoNewId { cause, request, obstacle } => no_new_id(config, &cause, &request, &obstacle),
        Refusal::Exchanged { stored, stored_name, owner, url } => {
            let message = format!(
                "--data-dir {data_dir} holds member {stored:x} ({}), but at --initial-advertise-peer-urls {} the cluster has \
                 member {:x} ({}), according to {url}: were the data directories of two members exchanged, or their flags?",
                stored_name.as_deref().unwrap_or("not listed"),
                url::to_strings(&config.initial_advertise_peer_urls).join(","),
                owner.id,
                owner.name
            );
            refused(config, message)
        }
        Refusal::UsedRestore(url) => {
            let message = format!(
                "this member has the data of an earlier restore, and the peer at {url} shows that the cluster has gone on \
                 since. Move {data_dir} aside, and start the member without it. If only a minority has later data, run \
                 `etcdctl doctor` there"
            );
            refused(config, message)
        }
        Refusal::LongerList(url) => errors::longer_list(&url),
        Refusal::BegunWithoutRestore => initial_restore::refusal(
            config,
            "this member has started without the flag: omit it, or delete the data of all members",
        ),
        Refusal::TooFewLearners(learners) => {
            initial_restore::refusal(config, &format!("all members need --max-learners={learners} or more"))
        }
    }
}

/// The error for a plan that [begins](Plan::begins_at) without writes which a backup has.
pub fn behind_archive(config: &Config, plan: &Plan, reason: &str) -> StartError {
    let message = match plan.is_initialized {
        true => format!("this member would begin again with the data of an earlier restore, but {reason}"),
        false => format!("this member has no data and would begin an empty cluster, but {reason}"),
    };
    refused(config, message)
}

/// The error for the same damaged file, with what a repair has found.
fn reworded(damage: Option<StartError>, message: String) -> StartError {
    let Some(StartError::Damaged { part, path, .. }) = damage else { unreachable!("only damage leads to a repair") };
    StartError::Damaged { part, path, message }
}

fn leftover_force(config: &Config) -> String {
    format!(
        "--force-new-cluster is still set from the last start, and would separate this member from any other voters: \
         remove the flag. If there are none, or they are lost for good, delete {} and keep the flag",
        config.data_dir.join(dirs::FORCED).display()
    )
}

fn wrong_join(config: &Config, mismatch: Mismatch) -> StartError {
    let flag =
        if matches!(config.discovery, Some(Discovery::Srv { .. })) { "--discovery-srv" } else { "--initial-cluster" };

    StartError::Join(match mismatch {
        Mismatch::NoPeer(reasons) => format!(
            "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs \
             ({flag}, --initial-cluster-state existing): {}",
            if reasons.is_empty() { "no other member is named".to_owned() } else { reasons.join("; ") }
        ),
        Mismatch::Count { named, listed, unlisted } => format!(
            "error validating peerURLs: member count is unequal: {flag} names {named}, the cluster has {listed}{}",
            unlisted
                .map(|urls| format!("; add this member first: {}", advice_to_add(config, &urls)))
                .unwrap_or_default()
        ),
        Mismatch::Unlisted(urls) => format!(
            "error validating peerURLs: the cluster has no member with the peer URLs {} of {flag}; add this member first: {}",
            urls.join(","),
            advice_to_add(config, &urls)
        ),
        Mismatch::Learners(count) => return StartError::Config(learners::too_many(config, count)),
    })
}

fn last_copy(config: &Config, cause: &str, objection: Objection) -> String {
    let keep = match objection {
        Objection::Restored => {
            "To complete the restore, stop all members, restore the backup on each of them, also on this one, and only then \
             start them (docs/guides/backup.md)"
        }
        Objection::Apart { .. } => {
            "To continue with this data instead, stop all members, and restore what `etcdutl salvage` saves from it \
             (docs/guides/repair.md, \"Salvage\")"
        }
    };

    format!(
        "data directory {}: {cause}. --auto-rejoin does not replace this member, because {objection}. {keep}. To continue \
         with the data of the others, move {} aside{}, and start this member again",
        config.data_dir.display(),
        config.data_dir.join("member").display(),
        if config.wal_dir.is_some() { ", and also the directory log in --wal-dir" } else { "" }
    )
}

fn no_new_id(config: &Config, cause: &str, request: &Request, obstacle: &Obstacle) -> StartError {
    let start = format!("data directory {}: {cause}", config.data_dir.display());
    let urls = request.peer_urls.join(",");

    let Some(id) = request.old else {
        let add = advice_to_add(config, &request.peer_urls);
        return StartError::Join(format!("{start}; cannot rejoin at {urls}: {obstacle}. For a new member, {add}"));
    };
    let message = format!(
        "{start}; member {id:x} has already been bootstrapped, and cannot rejoin: {obstacle}. To replace it yourself, run \
         `etcdctl member replace {id:x} {}`, and start it again",
        syntax::shell_word(&urls)
    );
    StartError::DataLost { member_id: id.0, message }
}
