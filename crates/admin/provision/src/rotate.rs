//! Replaces both authorities in two steps, without downtime.
//!
//! | step | signs | trusted |
//! |---|---|---|
//! | before | old | old |
//! | [`Step::Begin`] | new, with a cross-certificate from old | old and new |
//! | [`Step::Finish`] | new | new |
//!
//! Neighbouring steps accept each other, so the files of one step can reach hosts and clients in any order.

use std::time::{Duration, SystemTime};

use futures_util::future::join_all;
use proto::etcdserverpb::Member;
use tls::Issuer;

use crate::admin::{Admin, SIDES, authority_name, issuer_file};
use crate::error::{Error, Result, Warn, Warning, troubles};
use crate::update::{self, Renewed};

/// The lines of this metric are 1 for each file of `authority/` that is from the first step.
const ROTATION_METRIC: &str = "quorate_tls_rotation_in_progress{";
/// A member reads its files once a second.
const CHECKS_MAX: usize = 8;
const CHECK_PAUSE: Duration = Duration::from_millis(250);

/// A step of a rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Add new authorities.
    Begin,
    /// Retire the old ones.
    Finish,
}

/// Whether [`rotate()`] checks the authorities of the running members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checks {
    /// It refuses a step that would cut a member off.
    Required,
    /// It takes the step anyway.
    Skipped,
}

/// What a step has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rotation {
    /// It created new authorities.
    Begun,
    /// Nothing, because the new authorities exist already.
    InProgress,
    /// It retired the old authorities.
    Finished,
    /// Nothing, because there are no old authorities to retire.
    NotInProgress,
}

/// Takes a step unless it has been taken, and then renews the admin folder and the cluster's folders beside it.
pub async fn rotate(admin: &Admin, step: Step, checks: Checks, warn: Warn<'_>) -> Result<(Rotation, Renewed)> {
    let [peer, client] = SIDES.map(|side| admin.issuer(side).map(|issuer| issuer.has_predecessor()));
    let (has_begun, is_in_progress) = (peer?, client?);
    let members = match admin.members_if_running().await {
        Err(_) if checks == Checks::Skipped => None,
        members => members?,
    };
    let rotation = match step {
        Step::Begin if is_in_progress => Rotation::InProgress,
        Step::Begin => begin(admin).map(|()| Rotation::Begun)?,
        Step::Finish if is_in_progress => {
            if checks == Checks::Required {
                check_members(admin, warn).await?;
            }
            finish(admin).map(|()| Rotation::Finished)?
        }
        Step::Finish if has_begun => return Err(Error::RotationInterrupted),
        Step::Finish => Rotation::NotInProgress,
    };
    Ok((rotation, update::renew_folders(admin, update::neighbours(admin, warn)?, members, None)?))
}

fn begin(admin: &Admin) -> Result<()> {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let previous = admin.path.join(format!("previous/{}", now.as_millis()));
    admin.copy_authorities(&previous)?;
    for side in SIDES {
        let old = admin.issuer(side)?;
        if !old.has_predecessor() {
            let new = Issuer::generate(&issuer_file(&admin.path, side), &authority_name(side), Some(&old))?;
            admin.set_authority(side, &new, &new.added_to(admin.trusted(side)?.as_bytes()))?;
        }
    }
    Ok(())
}

fn finish(admin: &Admin) -> Result<()> {
    SIDES.into_iter().try_for_each(|side| {
        let mut issuer = admin.issuer(side)?;
        let trusted = issuer.retire_predecessor(admin.trusted(side)?.as_bytes());
        admin.set_authority(side, &issuer, &trusted)
    })
}

/// Checks that every member has the files of the first step. One without them would be cut off.
async fn check_members(admin: &Admin, warn: Warn<'_>) -> Result<()> {
    let (_, members) = admin.connect().await?;
    let (started, new): (Vec<&Member>, Vec<&Member>) = members.iter().partition(|it| !it.client_urls.is_empty());
    for url in new.iter().flat_map(|member| &member.peer_urls) {
        warn(Warning::NotStarted(url.clone()));
    }
    let checked = join_all(started.into_iter().map(|member| problem(admin, member))).await;
    let problems: Vec<String> = checked.into_iter().filter_map(Result::transpose).collect::<Result<_>>()?;
    if problems.is_empty() {
        return Ok(());
    }
    Err(Error::AuthorityMissing { members: problems, authority: admin.path.join("authority") })
}

async fn problem(admin: &Admin, member: &Member) -> Result<Option<String>> {
    // The issuer's file has no certificate of the old authority.
    let client = admin.client(member.client_urls.clone(), issuer_file(&admin.path, "client"))?;
    let has_all_files = async || {
        // Unlike a page, a call is repeated until the member has issued its certificate.
        client.status().await?;
        let is_complete =
            |page: String| page.lines().filter(|it| it.starts_with(ROTATION_METRIC)).all(|it| it.ends_with(" 1"));
        for _ in 1..CHECKS_MAX {
            if client.metrics().await.is_ok_and(is_complete) {
                return Ok(true);
            }
            tokio::time::sleep(CHECK_PAUSE).await;
        }
        client.metrics().await.map(is_complete)
    };
    let reason = match has_all_files().await {
        Ok(true) => return Ok(None),
        Ok(false) => "only some of its files are new".to_owned(),
        Err(error) => troubles(&error).first().map_or_else(|| error.to_string(), |trouble| trouble.reason.clone()),
    };
    Ok(Some(format!("{} ({reason})", member.name)))
}
