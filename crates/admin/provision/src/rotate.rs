//! Replaces both authorities in two steps, without downtime.
//!
//! | step | signs | trusted |
//! |---|---|---|
//! | before | old | old |
//! | [`Step::Begin`] | new, with a cross-certificate from old | old and new |
//! | [`Step::Finish`] | new | new |
//!
//! Neighbouring steps accept each other, so the files of one step can reach hosts and clients in any order.
//! A company's authority gets no cross-certificate, which its path length may not allow. Clients accept it through the
//! company's root, but hosts need their files before the clients.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use futures_util::future::join_all;
use proto::etcdserverpb::Member;
use proto::quoratepb::{ClientCertificate, Identities, MemberSurvey, SurveyRequest};
use tls::{Issuer, authority_ids};

use crate::admin::{
    Admin, LIFETIME_DEFAULT, ROOT_USER, authority_name, issuer_file, pair, read_authority, trusted_file,
    write_authority,
};
use crate::error::{Error, Result, Warn, Warning, troubles};
use crate::folders::{self, Folder};
use crate::port::Port;
use crate::running::{self, Running};
use crate::update::{self, Changes, Renewed};
use crate::{files, issue};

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

/// Whom a step of [`rotate()`] must not cut off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checks {
    /// Neither a member nor a client.
    Required,
    /// No member.
    MembersOnly,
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
/// `authority` is the file of a company's new authority for the client port.
pub async fn rotate(
    admin: &mut Admin,
    step: Step,
    authority: Option<&Path>,
    checks: Checks,
    warn: Warn<'_>,
) -> Result<(Rotation, Renewed)> {
    admin.check_client_keys("a rotation")?;
    if !admin.is_secure(Port::Peer) {
        return Err(Error::NotRotated("a rotation needs TLS at the peer port, which this cluster lacks".to_owned()));
    }

    let given = authority.map(read_authority).transpose()?;
    let has_begun = is_rotating(admin, Port::Peer)?;
    let is_in_progress = is_rotating(admin, Port::Client)?;
    let current = admin.issuer(Port::Client)?.id();
    if given.as_ref().is_some_and(|it| it.id() != current) && (is_in_progress || step == Step::Finish) {
        return Err(Error::NotRotated(
            "--authority is for the first step, after any earlier rotation is finished".to_owned(),
        ));
    }

    let running = match Running::if_reachable(admin).await {
        Err(_) if checks == Checks::Skipped => None,
        running => running?,
    };
    let mut folders = folders::all(admin, running.as_ref(), warn)?;
    if admin.trusts_shared_keys()?
        && let Some(running) = &running
    {
        folders.extend(folders::for_remaining_members(admin, running, &folders)?);
    }

    let rotation = match step {
        Step::Begin if is_in_progress => Rotation::InProgress,
        Step::Begin => {
            if checks != Checks::Skipped {
                check_begin(admin, running.as_ref())?;
            }
            begin(admin, given, &folders, checks, warn)?;
            Rotation::Begun
        }
        Step::Finish if is_in_progress => {
            check_finish(admin, running.as_ref(), checks, warn).await?;
            finish(admin, warn)?;
            Rotation::Finished
        }
        Step::Finish if has_begun => return Err(Error::RotationInterrupted),
        Step::Finish => Rotation::NotInProgress,
    };
    Ok((rotation, update::renew_folders(admin, folders, running.as_ref(), &Changes::default(), warn)?))
}

fn check_begin(admin: &Admin, running: Option<&Running>) -> Result<()> {
    let of_etcd = running.map(Running::members_of_etcd).unwrap_or_default();
    if !of_etcd.is_empty() {
        return Err(Error::MembersOfEtcd(of_etcd));
    }
    let identities = running.iter().flat_map(|it| &it.survey).filter_map(inspect::identities_of);
    if admin.adoption.is_some() && identities.into_iter().any(|it| it.host.is_empty()) {
        let reason = "a member still has the certificates from before the adoption. Run `etcdutl cluster apply` first";
        return Err(Error::NotRotated(reason.to_owned()));
    }
    if has_other_rotation(admin, running)? {
        return Err(Error::Outdated(admin.path.clone()));
    }
    Ok(())
}

/// The last step cuts off each member and client that has missed the first.
async fn check_finish(admin: &Admin, running: Option<&Running>, checks: Checks, warn: Warn<'_>) -> Result<()> {
    let survey = match checks {
        Checks::Skipped => running.map(|it| it.survey.clone()).unwrap_or_default(),
        Checks::Required | Checks::MembersOnly => check_members(admin, warn).await?,
    };

    match old_clients(admin, &survey)? {
        users if users.is_empty() => {}
        users if checks == Checks::Required => return Err(Error::OldClients(users)),
        users => warn(Warning::ClientsCutOff(users)),
    }
    Ok(())
}

/// Whether another copy of the admin folder has begun a rotation.
fn has_other_rotation(admin: &Admin, running: Option<&Running>) -> Result<bool> {
    let mut known = authority_ids(admin.trusted(Port::Client)?.as_bytes());
    known.extend(admin.previous(Port::Client).iter().map(Issuer::id));
    let observed = running.iter().flat_map(|it| &it.survey).filter_map(|it| it.observation.as_ref());
    let rotating = observed.filter(|it| it.is_rotating).filter_map(|it| it.identities.as_ref());
    Ok(rotating.flat_map(|it| &it.client_authorities).any(|id| !known.contains(id)))
}

fn is_rotating(admin: &Admin, port: Port) -> Result<bool> {
    Ok(admin.issuer(port)?.has_predecessor() || !admin.retiring(port)?.is_empty())
}

fn begin(admin: &Admin, mut given: Option<Issuer>, folders: &[Folder], checks: Checks, warn: Warn<'_>) -> Result<()> {
    let mut successors = Vec::new();
    for port in Port::BOTH {
        if !is_rotating(admin, port)? {
            let given = if port == Port::Client { given.take() } else { None };
            successors.push((port, successor(admin, port, given, folders, checks, warn)?));
        }
    }

    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    admin.copy_authorities(&admin.path.join(format!("previous/{}", now.as_millis())))?;

    for (port, new) in successors {
        let before = admin.trusted(port)?;
        let after = new.added_to(before.as_bytes());

        // Hosts and clients get their files in any order, so this step must end no trust.
        let kept = authority_ids(after.as_bytes());
        assert!(authority_ids(before.as_bytes()).iter().all(|id| kept.contains(id)), "all authorities stay trusted");
        write_authority(&admin.path, port, &new, &after)?;
    }
    Ok(())
}

/// The next authority, if both steps can be taken with it.
fn successor(
    admin: &Admin,
    port: Port,
    given: Option<Issuer>,
    folders: &[Folder],
    checks: Checks,
    warn: Warn<'_>,
) -> Result<Issuer> {
    let old = admin.issuer(port)?;
    let generate = |old| Issuer::generate(&issuer_file(&admin.path, port), &authority_name(port), old);
    let mut new = match given {
        Some(new) => new,
        None if port == Port::Client && !old.is_generated() && checks != Checks::Skipped => {
            let reason =
                "the cluster has your own authority. Give its successor with --authority, or let --force generate one";
            return Err(Error::NotRotated(reason.to_owned()));
        }
        None => generate(Some(&old))?,
    };
    if port == Port::Peer {
        new.add_missing_notices(&old, &admin.common()?.replaced_members())?;
    }

    if admin.previous(port).iter().chain([&old]).any(|it| it.is_trusted(new.added_to(b"").as_bytes())) {
        let reason = "old certificates would be valid for the new authority. It needs a new key, and must not be above an old one";
        return Err(Error::NotRotated(reason.to_owned()));
    }

    // With shared keys, clients got only the authorities that the members trust.
    let trusted = if port == Port::Client && !admin.has_shared_keys()? {
        admin.trusted_by_clients()?
    } else {
        admin.trusted(port)?
    };

    let mut refusal = None;
    for Folder { holder, names, .. } in folders.iter().filter(|folder| !folder.is_client()) {
        let issuer = issue::host_issuer(admin, &new, port, holder, names, LIFETIME_DEFAULT);
        let issuer = issuer.map_err(|error| Error::NotRotated(error.to_string()))?;
        refusal = refusal.or(issuer.check_trusted(&trusted).err());
    }

    match refusal {
        None => Ok(new),
        Some(error) if checks != Checks::Skipped => Err(Error::NotRotated(format!(
            "{port}s would not trust the new authority ({error}). Add its root to their trusted authorities, and then \
             use --force"
        ))),
        Some(_) => {
            warn(Warning::NotTrusted(port));
            // A cross-certificate that is not valid would lock the operator out.
            Ok(if new.has_predecessor() { generate(None)? } else { new })
        }
    }
}

fn finish(admin: &Admin, warn: Warn<'_>) -> Result<()> {
    for port in Port::BOTH {
        let (issuer, trusted) = finished(admin, port)?;
        assert!(issuer.is_trusted(trusted.as_bytes()), "the new authority stays trusted");

        if authority_ids(trusted.as_bytes()).len() > 1 {
            warn(Warning::OtherAuthorities(trusted_file(&admin.path, port)));
        }
        write_authority(&admin.path, port, &issuer, &trusted)?;
    }
    Ok(())
}

/// The issuer and the trusted authorities after the last step.
fn finished(admin: &Admin, port: Port) -> Result<(Issuer, String)> {
    let mut issuer = admin.issuer(port)?;
    let trusted = issuer.retire(&admin.retiring(port)?, admin.trusted(port)?.as_bytes());
    Ok((issuer, trusted))
}

/// The users that still use a certificate which the last step ends. That step renews the operator's own.
fn old_clients(admin: &Admin, survey: &[MemberSurvey]) -> Result<Vec<String>> {
    let [before, after] =
        [admin.trusted(Port::Client)?, finished(admin, Port::Client)?.1].map(|it| authority_ids(it.as_bytes()));
    let own = pair(&admin.path).read().map(|(_, info)| info.serial).unwrap_or_default();
    let is_ended = |it: &&ClientCertificate| {
        before.contains(&it.anchor)
            && !after.contains(&it.anchor)
            && !after.contains(&it.issuer)
            && it.serial != own
            && (it.is_open || it.user != ROOT_USER)
    };
    let name = |it: &ClientCertificate| {
        let user = if it.user.is_empty() { &it.serial } else { &it.user };
        format!("{} ({} connection)", syntax::go::escaped(user), if it.is_open { "an open" } else { "its latest" })
    };
    Ok(Vec::from_iter(
        inspect::used_certificates(survey).into_iter().filter(is_ended).map(name).collect::<BTreeSet<_>>(),
    ))
}

/// Checks that every member has the files of the first step. One without them would be cut off. Returns what each
/// has told about itself.
async fn check_members(admin: &Admin, warn: Warn<'_>) -> Result<Vec<MemberSurvey>> {
    let running = Running::connect(admin).await?;
    let is_silent = |member: &&Member| running.identities(member).is_some_and(|it| it.is_peer_port_rotating.is_none());
    if let Some(member) = running.members.iter().find(is_silent) {
        return Err(Error::NotRotated(format!(
            "{} cannot tell whether it has the new files. Upgrade it first",
            member.name
        )));
    }

    let (started, new): (Vec<&Member>, Vec<&Member>) =
        running.members.iter().partition(|it| !it.client_urls.is_empty());
    for url in new.iter().flat_map(|member| &member.peer_urls) {
        warn(Warning::NotStarted(url.clone()));
    }

    let authority = admin.issuer(Port::Client)?;
    let trusted = admin.path.join("new-ca.pem");
    files::write(&trusted, &authority.added_to(b""), files::PUBLIC)?;
    let checked = join_all(started.into_iter().map(|member| check_member(admin, member, &authority, &trusted))).await;
    fs::remove_file(&trusted).map_err(files::failed("remove", &trusted))?;

    let problems: Vec<String> = checked.iter().filter_map(|it| it.as_ref().err().cloned()).collect();
    if problems.is_empty() {
        Ok(checked.into_iter().flatten().flatten().collect())
    } else {
        Err(Error::AuthorityMissing(problems))
    }
}

/// The file `trusted` has only the new `authority`. An error has the member's name and the reason.
async fn check_member(
    admin: &Admin,
    member: &Member,
    authority: &Issuer,
    trusted: &Path,
) -> std::result::Result<Vec<MemberSurvey>, String> {
    let problem = |reason: &dyn std::fmt::Display| format!("{} ({reason})", member.name);
    let client = running::client(admin, update::client_urls(admin, member), trusted.to_owned())
        .map_err(|error| problem(&error))?;

    let is_peer_new = admin.issuer(Port::Peer).is_ok_and(|it| it.has_predecessor());

    for _ in 0..CHECKS_MAX {
        // The call is repeated until the member has issued its certificate.
        let surveyed = running::survey(&client, SurveyRequest { local: true, ..SurveyRequest::default() }).await;
        let survey = surveyed.map_err(|error| match troubles(&error).first() {
            Some(it) if running::is_unknown_authority(it) => problem(&"its certificate is from the old one"),
            Some(it) => problem(&it.reason),
            None => problem(&error),
        })?;

        // A member of etcd tells nothing, and is judged by its certificate alone.
        if survey.iter().filter_map(inspect::identities_of).all(|it| has_new_files(it, authority, is_peer_new)) {
            return Ok(survey);
        }
        tokio::time::sleep(CHECK_PAUSE).await;
    }
    Err(problem(&"only some of its files are new"))
}

fn has_new_files(member: &Identities, authority: &Issuer, is_peer_new: bool) -> bool {
    member.client_authorities.contains(&authority.id()) && (!is_peer_new || member.is_peer_port_rotating())
}
