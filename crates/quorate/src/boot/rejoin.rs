//! Sends the request of a member that needs a new id, and reports the result. `member::start` decides when.

use super::errors::unreadable;
use super::peer_ports::PeerPorts;
use super::survey::Surveyor;
use super::{data_dir, repair_log};
use crate::StartError;
use config::Config;
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use member::ids::MemberId;
use member::rejoin::is_successor;
use member::start::{Plan, RejoinCall, Reply};
use peer::{Callback, RejoinError};

/// Sends the request, and listens at this member's peer URLs meanwhile, where the leader looks for the sender.
///
/// # Errors
/// If this member's URLs are in use, or its ports cannot be opened.
pub async fn ask_leader(surveyor: Surveyor<'_>, ports: &PeerPorts<'_>, call: &RejoinCall) -> Result<Reply, StartError> {
    // This process serves no member list yet, so an answer at its own URLs comes from the member that it would have
    // removed.
    let own = join_all(call.request.peer_urls.iter().map(|url| surveyor.peer(url))).await;
    if let Some(running) = own.iter().flatten().next() {
        return Err(StartError::Config(format!(
            "cannot rejoin (--auto-rejoin): a member is still running at {}. If this configuration is a copy, give it its \
             own --name and --initial-advertise-peer-urls, and add it with `etcdctl member add`",
            running.url
        )));
    }

    let (callback, _files) = ports.open().await?;
    Ok(match callback.during(ask_all(surveyor, &callback, call)).await {
        Ok(id) => Reply::Granted(id),
        Err(error) => Reply::Refused { reason: error.to_string(), is_final: error.is_final() },
    })
}

/// Returns the leader's answer, or else the most specific error.
async fn ask_all(
    Surveyor { config, dialer }: Surveyor<'_>,
    callback: &Callback,
    call: &RejoinCall,
) -> Result<MemberId, RejoinError> {
    let timeout = 2 * member::limits::request_timeout(config.election_timeout);
    let requests = call.urls.iter().map(|url| peer::request_rejoin(dialer, callback, url, call, timeout));
    let mut answers: FuturesUnordered<_> = requests.collect();

    let mut errors = Vec::new();
    while let Some(answer) = answers.next().await {
        match answer {
            // Only the leader decides, so waiting for peers that are slow or down adds nothing.
            Ok(_) | Err(RejoinError::Refused { .. }) => return answer,
            Err(error) => errors.push(error),
        }
    }
    Err(errors.into_iter().min().expect("the leader is asked only if a peer answers"))
}

/// If the plan has a new id, sets the old files aside. Records a repair if the member had lost its data, and not if an
/// operator has only removed and added it.
pub fn replace(config: &Config, plan: &Plan) -> Result<(), StartError> {
    let Some(replacement) = &plan.replacement else { return Ok(()) };
    let id = plan.identity.member_id;
    let cause = &replacement.cause;

    let disk = data_dir::open(config)?;
    let is_repair = replacement.has_lost_data || is_successor(id);
    let has_damage = is_repair && member::boot::repair::has_damage(&disk);
    let files = plan.set_aside(&disk).map_err(|fault| unreadable(config, fault))?;
    tracing::info!("local-member-id" = format!("{id:x}"), cause, files, "joining the cluster under a new id");

    // A start that failed later may already have recorded this rejoin. The record has the id only in its cause.
    let prefix = format!("now member {id:x}: ");
    let is_recorded = files.is_none() && repair_log::last_cause(config).is_some_and(|last| last.starts_with(&prefix));
    if is_repair && !is_recorded {
        repair_log::record(config, repair_log::Kind::Rejoin, &format!("{prefix}{cause}"), has_damage, files.as_deref());
    }
    Ok(())
}
