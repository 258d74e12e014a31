//! `cluster rotate` and `cluster renew`.
//!
//! | step | signs | trusted |
//! |---|---|---|
//! | before | old | old |
//! | `rotate` | new, with a cross-certificate from old | old and new |
//! | `rotate --finish` | new | new |
//!
//! Neighbouring steps accept each other, so the files of one step can reach hosts and clients in any order.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use clap::ArgMatches;
use futures_util::future::join_all;
use inspect::words::list;
use proto::etcdserverpb::Member;
use tls::Issuer;

use super::admin::{Admin, Purpose, SIDES, authority_name, issuer_file};
use super::files;
use super::flags::{self, FINISH, FORCE};
use super::texts::{self, word};
use crate::fail::{Exit, Failure, Result, troubles};
use crate::out;
use crate::utl::args::paths;

pub fn renew(matches: &ArgMatches) -> Result<()> {
    let (lifetime, admin) = (flags::lifetime(matches)?, Admin::open(matches)?);
    let given = |folder: PathBuf| match admin.purpose_of(&folder) {
        Some(purpose) => Ok((folder, purpose)),
        None => Err(Failure::arguments(format!(
            "{} is not a readable folder of a member or a client of the cluster of {}",
            folder.display(),
            admin.path.display()
        ))),
    };
    let folders: Vec<_> = paths(matches).into_iter().map(given).collect::<Result<_>>()?;
    renew_folders(&admin, if folders.is_empty() { neighbours(&admin)? } else { folders }, lifetime)?;
    out::line("\nGive each client its new files. Members renew their own certificates.")
}

pub async fn run(matches: &ArgMatches) -> Result<()> {
    let (is_finish, is_forced) = (FINISH.is_on(matches), FORCE.is_on(matches));
    if !flags::words(matches)?.is_empty() || (is_forced && !is_finish) {
        return Err(Failure::arguments("rotate takes no arguments, and --force only together with --finish"));
    }
    let admin = Admin::open(matches)?;
    let [peer, client] = SIDES.map(|side| admin.issuer(side).map(|issuer| issuer.has_predecessor()));
    let (has_begun, is_in_progress) = (peer?, client?);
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
    out::line(summary)?;
    renew_folders(&admin, neighbours(&admin)?, None)?;
    let copy = format!(
        "1. Copy the files in {} over those in the folder `authority` on each host, and keep\n   their owner. No restart \
         is needed.",
        word(&admin.path.join("authority"))
    );
    out::line(&match is_finish {
        false => format!(
            "\n{copy}\n2. Give each client its new ca.pem, cert.pem and key.pem. For a folder that is not listed above, \
             run\n   `etcdutl cluster renew FOLDER`. Restart clients that read these files only once.\n3. Run `etcdutl \
             cluster rotate --finish`."
        ),
        true => format!(
            "\n{copy}\n2. Give each client its new ca.pem, so that it no longer trusts the old authority.\n3. Open \
             connections continue. If a key was stolen, restart the members one at a time.\n4. Check the hosts with `etcdctl doctor --production`."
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

/// Checks that every member has a certificate of the new authority. One without would be cut off.
async fn check_members(admin: &Admin) -> Result<()> {
    let (_, members) = admin.connect().await?;
    let problem = async |member: &Member| {
        // The issuer's file has no certificate of the old authority.
        let client = admin.client(member.client_urls.clone(), issuer_file(&admin.path, "client"))?;
        Ok::<_, Failure>(client.status().await.err().map(|error| {
            let reason = troubles(&error).first().map_or_else(|| error.to_string(), |trouble| trouble.reason.clone());
            format!("{} ({reason})", member.name)
        }))
    };
    let started = members.iter().filter(|member| !member.client_urls.is_empty());
    let problems: Vec<String> =
        join_all(started.map(problem)).await.into_iter().filter_map(Result::transpose).collect::<Result<_>>()?;
    if problems.is_empty() {
        return Ok(());
    }
    let text = format!(
        "no certificate of the new authority is presented by {}; nothing was changed. Copy the files in {} to the hosts \
         first. --force goes on without a member, which is then cut off until it has the files",
        list(&problems),
        admin.path.join("authority").display(),
    );
    Err(Failure::new(Exit::Error, text))
}

/// The folders of the cluster beside the admin folder, and that one. Those of other owners get no keys unasked.
fn neighbours(admin: &Admin) -> Result<Vec<(PathBuf, Purpose)>> {
    let owner = fs::metadata(&admin.path).map_err(files::failed("read", &admin.path))?.uid();
    let entries = admin.path.parent().and_then(|parent| fs::read_dir(parent).ok()).into_iter().flatten().flatten();
    let own = entries.filter(|entry| entry.metadata().is_ok_and(|found| found.is_dir() && found.uid() == owner));
    // A copy of the admin folder is a backup, and stays as it is.
    let mut folders: Vec<PathBuf> =
        own.map(|entry| entry.path()).filter(|it| !it.join("common.yaml").exists()).collect();
    folders.sort();
    folders.insert(0, admin.path.clone());
    Ok(folders.into_iter().filter_map(|folder| admin.purpose_of(&folder).map(|purpose| (folder, purpose))).collect())
}

fn renew_folders(admin: &Admin, folders: Vec<(PathBuf, Purpose)>, lifetime: Option<Duration>) -> Result<()> {
    for (folder, purpose) in folders {
        let what = match purpose {
            Purpose::Member => admin.copy_authorities(&folder).map(|()| "the current authorities".to_owned())?,
            Purpose::Client(user) => {
                let expiry = texts::time(admin.renew_client(&folder, &user, lifetime)?.not_after);
                format!("a new certificate for the user {user}, until {expiry}")
            }
        };
        out::line(&format!("{}: {what}", folder.display()))?;
    }
    Ok(())
}
