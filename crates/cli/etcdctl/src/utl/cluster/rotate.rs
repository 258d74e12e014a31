//! `cluster rotate`
//!
//! | step | signs | trusted |
//! |---|---|---|
//! | before | old | old |
//! | `rotate` | new, with a cross-certificate from old | old and new |
//! | `rotate --finish` | new | new |
//!
//! Neighbouring steps accept each other, so the files of one step can reach hosts and clients in any order.

use std::time::{Duration, SystemTime};

use clap::ArgMatches;
use futures_util::future::join_all;
use inspect::words::list;
use proto::etcdserverpb::Member;
use tls::Issuer;

use super::admin::{Admin, SIDES, authority_name, issuer_file};
use super::flags::{self, FINISH, FORCE};
use super::texts::word;
use super::update;
use crate::fail::{Exit, Failure, Result, troubles};
use crate::out;

/// The lines of this metric are 1 for each file of `authority/` that is from the first step.
const ROTATION_METRIC: &str = "quorate_tls_rotation_in_progress{";
/// A member reads its files once a second.
const CHECKS_MAX: usize = 8;
const CHECK_PAUSE: Duration = Duration::from_millis(250);

pub async fn run(matches: &ArgMatches) -> Result<()> {
    let (is_finish, is_forced) = (FINISH.is_on(matches), FORCE.is_on(matches));
    if !flags::words(matches)?.is_empty() {
        return Err(Failure::arguments("rotate takes no arguments; give the admin folder with --admin"));
    }
    let admin = Admin::open(matches)?;
    let [peer, client] = SIDES.map(|side| admin.issuer(side).map(|issuer| issuer.has_predecessor()));
    let (has_begun, is_in_progress) = (peer?, client?);
    let members =
        admin.members_if_running().await.or_else(|failure| if is_forced { Ok(None) } else { Err(failure) })?;
    let summary = match (is_finish, is_in_progress) {
        (false, false) => begin(&admin).map(|()| "Created new authorities. The old ones are still trusted.")?,
        (false, true) => "A rotation is in progress. The old authorities are still trusted.",
        (true, true) => {
            if !is_forced {
                check_members(&admin).await?;
            }
            finish(&admin).map(|()| "Retired the old authorities.")?
        }
        (true, false) if has_begun => {
            return Err(Failure::new(
                Exit::Error,
                "the first step was interrupted; run `etcdutl cluster rotate` again",
            ));
        }
        (true, false) => "No rotation is in progress.",
    };
    let renewed = update::renew(&admin, update::neighbours(&admin)?, members, None)?;
    out::write(format!("{summary}\n{renewed}").as_bytes())?;
    let copy = format!(
        "1. Copy the files in {} over those in the folder `authority` on each host, and keep\n   their owner. \
         No restart is needed.",
        word(&admin.path.join("authority"))
    );
    out::line(&match is_finish {
        false => format!(
            "\n{copy}\n2. Give each client its new ca.pem, cert.pem and key.pem. For a folder that is not listed \
             above, run\n   `etcdutl cluster renew FOLDER`. Restart clients that read these files only once.\n3. Run \
             `etcdutl cluster rotate --finish`."
        ),
        true => format!(
            "\n{copy}\n2. Give each client its new ca.pem, so that it no longer trusts the old authority.\n3. Open \
             connections continue. If a key was stolen, restart the members one at a time.\n4. Check the hosts \
             with `etcdctl doctor --production`, and replace your backup of these folders."
        ),
    })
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
async fn check_members(admin: &Admin) -> Result<()> {
    let (_, members) = admin.connect().await?;
    let (started, new): (Vec<&Member>, Vec<&Member>) = members.iter().partition(|it| !it.client_urls.is_empty());
    for url in new.iter().flat_map(|member| &member.peer_urls) {
        out::warning(&format!("the member at {url} has not started; copy its folder again before it does"));
    }
    let checked = join_all(started.into_iter().map(|member| problem(admin, member))).await;
    let problems: Vec<String> = checked.into_iter().filter_map(Result::transpose).collect::<Result<_>>()?;
    if problems.is_empty() {
        return Ok(());
    }
    let text = format!(
        "the new authority is missing on {}; nothing was changed. Copy the files in {} to the hosts \
         first. --force goes on without a member, which is then cut off until it has the files",
        list(&problems),
        admin.path.join("authority").display(),
    );
    Err(Failure::new(Exit::Error, text))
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
