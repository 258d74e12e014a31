//! The parts of a start that remain when the member already runs.

use super::errors::{longer_list, unwritable};
use super::local::remember_run;
use super::survey::Surveyor;
use crate::StartError;
use config::Config;
use disk::OsDisk;
use member::first_start;
use member::log::Identity;
use member::start::{self, Elsewhere, Flags, Questions, Return, Survey};
use node::Handle;
use std::time::Duration;
use store::roster::{Member, Roster};

/// How often a member that waits for its first leader asks its peers. Another cluster sends it nothing that it accepts.
const SURVEY_INTERVAL: Duration = Duration::from_secs(1);
/// How often a removed member with `--auto-rejoin` asks for a peer that confirms the removal, and the pause in between.
const CONFIRMATIONS_MAX: usize = 4;
const CONFIRMATION_PAUSE: Duration = Duration::from_millis(500);

/// For a member that has learned of its removal. Returns an error if its next start can join under a new id, and leaves
/// the first-start marker, so that this start asks the peers.
pub async fn check_replaced(surveyor: Surveyor<'_>, disk: &OsDisk, handle: &Handle) -> Result<(), StartError> {
    let config = surveyor.config;
    let flags = super::flags::of(config, None);
    let member_id = handle.settings().member_id;

    let is_first_start = handle.peers().is_checking_first_start();
    if is_first_start {
        remember_run(config, member_id);
    } else if !flags.auto_rejoin {
        return Ok(());
    }

    // A member that has bootstrapped its removed id again may be ahead of the addition.
    let has_bootstrapped = is_first_start && !flags.joins;
    if !has_bootstrapped && !may_return(surveyor, &flags, handle).await {
        return Ok(());
    }

    if !is_first_start {
        // A start with intact files asks no peer, and would only learn of its removal again.
        first_start::begin(disk, first_start::Role::Joiner).map_err(|fault| unwritable(config, fault))?;
    }
    let message = format!(
        "--data-dir {} holds member {member_id:x}, which was removed: start again to join in place of it",
        config.data_dir.display()
    );
    Err(StartError::Removed { member_id: member_id.0, message })
}

async fn may_return(surveyor: Surveyor<'_>, flags: &Flags, handle: &Handle) -> bool {
    let questions = Questions::of_running(flags, handle.view().roster());

    for round in 1.. {
        let mut survey = Survey::default();
        surveyor.ask(flags, &questions, &mut survey).await;

        match start::may_return(flags, identity(handle), &survey) {
            Return::Possible => return true,
            // A service manager does not restart a removed member, so one slow response must not decide.
            Return::Unconfirmed if flags.auto_rejoin && round < CONFIRMATIONS_MAX => {
                tokio::time::sleep(CONFIRMATION_PAUSE).await;
            }
            Return::Unconfirmed | Return::Impossible => break,
        }
    }
    false
}

/// For a member that waits for its first leader. Resolves when only another start can [end
/// that](start::listed_elsewhere).
pub async fn until_listed_elsewhere(surveyor: Surveyor<'_>, handle: &Handle) -> StartError {
    let flags = super::flags::of(surveyor.config, None);
    let questions = Questions::of_running(&flags, &Roster::default());
    let own = identity(handle);

    while flags.auto_rejoin && awaits_first_leader(handle) {
        tokio::time::sleep(SURVEY_INTERVAL).await;
        let mut survey = Survey::default();
        surveyor.ask(&flags, &questions, &mut survey).await;

        let elsewhere = start::listed_elsewhere(&flags, own, handle.view().roster(), &survey);
        match elsewhere.filter(|_| awaits_first_leader(handle)) {
            None => {}
            Some(Elsewhere::LongerList(url)) => return longer_list(&url),
            Some(Elsewhere::Listed(id)) => {
                let message =
                    format!("cluster {id:x} has begun already, and lists this member: start again to join it");
                return StartError::Removed { member_id: own.member_id.0, message };
            }
        }
    }
    std::future::pending().await
}

/// Removes the marker of `etcdutl cluster restore`, which must be gone before a peer can see this member run. A start
/// without a leader keeps it.
pub async fn use_restore(config: &Config, handle: &Handle, disk: &OsDisk) -> Result<(), StartError> {
    if !handle.view().roster().members().any(Member::has_run) {
        handle.until_leader().await;
        if handle.is_stopping() {
            return std::future::pending().await;
        }
    }
    member::boot::use_restore(disk).map_err(|fault| unwritable(config, fault))
}

fn awaits_first_leader(handle: &Handle) -> bool {
    handle.peers().is_checking_first_start() && handle.status().leader_changes == 0
}

fn identity(handle: &Handle) -> Identity {
    Identity { member_id: handle.settings().member_id, cluster_id: handle.settings().cluster_id }
}
