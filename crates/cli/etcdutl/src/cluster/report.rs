//! What the commands print: what was written or has failed, and the next steps of the operator.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use archive::Time;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::out;
use inspect::words::{count, list};
use provision::{
    Access, AddedClient, AddedMember, Admin, Changes, Choices, Error, Existing, Host, Layout, MemberRole, Port,
    Renewal, Renewed, Rotation, Step, VARIABLES_FILE, Warning,
};
use syntax::shell_path;

/// `identity` is the new file with the key of the archive.
pub fn init(
    output: &Path,
    hosts: &[Host],
    folders: &[PathBuf],
    choices: &Choices,
    identity: Option<&Path>,
) -> Result<()> {
    if let Some(advice) = size_advice(hosts.len() as u64) {
        out::warning(&advice);
    }

    let keep = |file: &Path| {
        format!("\nA restore needs the key in {}. Keep it safe, and away from the hosts.", file.display())
    };
    let encryption = identity.map(keep).unwrap_or_default();
    let names: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
    out::prose(&format!(
        "Wrote {}, with folders for {}, and admin for you.\n\
         Keep them private. Only admin has the keys of the authorities, and no host can replace it.\n\
         {}{encryption}\n\n{}",
        output.display(),
        list(&names),
        backup_advice(choices.archive.as_deref(), output),
        start(output, hosts, folders),
    ))
}

/// `old` is the admin folder whose authorities were kept.
pub fn restored(
    output: &Path,
    layout: &Layout<'_>,
    folders: &[PathBuf],
    revision: i64,
    archive: Option<&str>,
    old: Option<&Admin>,
) -> Result<()> {
    let clients = match old {
        Some(_) => "If the addresses have changed, give each application the file `endpoints` of its new folder.",
        None => "Then run `etcdutl cluster add-client` again for each application, with its old name and prefix.",
    };
    let hosts = &layout.hosts;
    let old_members = match layout.recovery {
        _ if hosts[0].address.is_loopback() => {
            "First stop all old members. If they are to keep running, restore with --rehearsal"
        }
        Some(_) => "apply stops the old members, and moves their data aside",
        None => {
            "apply stops the old members, and needs --replace-cluster while they have a quorum. If they are to keep \
             running, restore with --rehearsal"
        }
    };
    let add =
        |host: &Host| format!("\n     etcdctl member add {} --replica --peer-urls={}", host.name, host.peer_url());
    let replicas = match layout.replicas.iter().map(add).collect::<String>() {
        commands if commands.is_empty() => commands,
        commands => format!(
            "\n\nThe replicas join when the cluster runs. Without apply, add each before its start:\n{commands}"
        ),
    };

    out::prose(&format!(
        "\nWrote {}. The cluster continues at revision {revision}.\n\
         Its folders have all data and give full access. Keep them private.\n{}\n\n\
         These folders replace the old cluster. {old_members}.\n\
         From then on, use only the new folders, and load their admin/env in each shell.\n\n{}{replicas}\n\n{clients}",
        output.display(),
        backup_advice(archive, output),
        start(output, hosts, folders),
    ))
}

pub fn rehearsal(output: &Path, hosts: &[Host], folders: &[PathBuf]) -> Result<()> {
    out::prose(&format!(
        "\nWrote {}, for a rehearsal. Keep applications on the original cluster.\n\
         Its folders have all data. Keep them private.\n\
         The copy makes no backup, and has authorities of its own. To try an application, give it a folder with \
         `etcdutl cluster add-client NAME --keep-roles`.\n\n{}\n\n\
         Afterwards, stop these members, and delete their folders here and on the hosts.",
        output.display(),
        start(output, hosts, folders),
    ))
}

pub fn applied(admin: &Admin) -> Result<()> {
    out::prose(&format!(
        "\nThe hosts match their folders. Keep a current copy of these in a safe place.\n{}",
        check(admin.path())
    ))
}

/// Sentences without their full stops, as a list.
pub fn items(sentences: &[String]) -> String {
    sentences.iter().map(|sentence| format!("- {}.", sentence.trim_end_matches('.'))).collect::<Vec<_>>().join("\n")
}

fn backup_advice(archive: Option<&str>, output: &Path) -> String {
    let variables = output.join("admin").join(VARIABLES_FILE);
    match archive {
        None => "There is no backup yet. Set archive-location in admin/common.yaml, or use --archive.".to_owned(),
        Some(bucket) if bucket.contains("://") && variables.exists() => {
            format!("The backup goes to {bucket}. The members get the variables in {}.", variables.display())
        }
        Some(bucket) if bucket.contains("://") => {
            let names = if bucket.starts_with("s3:") { "AWS_*" } else { "store's" };
            format!("For the backup to {bucket}, write the {names} variables into {}.", variables.display())
        }
        Some(directory) => format!("The backup goes to {directory}. Mount that from another machine on every host."),
    }
}

/// The advice of the quorum table in `docs/guides/availability.md`.
pub fn size_advice(members: u64) -> Option<String> {
    let (quorum, failures) = (members / 2 + 1, count((members - 1) / 2, "failure"));
    match members {
        1 => Some("a single member tolerates no failure. Use 3, 5 or 7, except for development".to_owned()),
        _ if members.is_multiple_of(2) => Some(format!(
            "{members} members need a quorum of {quorum} and tolerate {failures}, no more than {} would. An even number \
             can also split into halves without a quorum. Use 3, 5 or 7",
            members - 1
        )),
        _ => None,
    }
}

pub fn added_member(admin: &Admin, host: &Host, role: MemberRole, added: &AddedMember) -> Result<()> {
    let AddedMember { folder, voters } = added;
    let is_beside = folder.canonicalize().is_ok_and(|folder| folder.parent() == admin.path().parent());
    let elsewhere = if is_beside { "" } else { " apply finds only the folders beside admin, so move it there." };
    let start = start(directory(admin), std::slice::from_ref(host), std::slice::from_ref(folder));

    if role == MemberRole::Replica {
        return out::prose(&format!(
            "Added {} as a replica, and wrote {}.{elsewhere}\n\n{start}\n\n\
             Applications near it can then use the endpoint {}.",
            host.name,
            folder.display(),
            host.client_url()
        ));
    }

    let even = if voters.is_multiple_of(2) { "\nThe number of members is even. Add or remove one more." } else { "" };
    out::prose(&format!(
        "Added {} as a learner, and wrote {}. It gets its vote when it has caught up.{elsewhere}\n\n{start}\n\n\
         Give each application its new file `endpoints`.{even}",
        host.name,
        folder.display(),
    ))
}

pub fn added_client(
    user: &str,
    access: &Access,
    existing: Existing,
    uses_gateway: bool,
    AddedClient { folder, expiry, ends_with_authority, kept_roles }: &AddedClient,
) -> Result<()> {
    let allowed = match (access, kept_roles) {
        (_, Some(roles)) if roles.is_empty() => "has no role, and may do nothing.".to_owned(),
        (_, Some(roles)) => format!("keeps these roles:\n  {}", roles.join("\n  ")),
        (Access::Read(prefix), _) => format!("may read the keys that begin with {prefix:?}."),
        (Access::ReadWrite(prefix), _) => format!("may read and write the keys that begin with {prefix:?}."),
        (Access::Root | Access::Unchanged, _) => "may do everything.".to_owned(),
    };
    if existing == Existing::Replaced {
        out::line(&format!(
            "The old certificates and any old password of {user} have ended. Replace your backup of the admin folder."
        ))?;
    }

    let renewal = match ends_with_authority {
        true => "The authority expires then too, so replace it with `etcdutl cluster rotate`.",
        false => "`etcdutl cluster renew` issues another.",
    };
    let expiry = time(*expiry);
    let files =
        if uses_gateway { "gateway-cert.pem, gateway-key.pem, the user's password" } else { "cert.pem, key.pem" };
    out::prose(&format!(
        "The user {user} {allowed}\nGive the folder {} to the application: ca.pem, {files} and the \
         endpoints. For etcdctl:\n\n     . {}\n\nThe certificate expires at {expiry}. {renewal}",
        folder.display(),
        shell_path(&folder.join("env")),
    ))
}

pub fn removed_member(admin: &Admin, name: &str, members: usize) -> Result<()> {
    let replacement = match size_advice(members as u64) {
        Some(_) => format!(
            "Add a host with `etcdutl cluster add-member`, because the cluster now has {}.\n",
            count(members as u64, "voter")
        ),
        None => String::new(),
    };
    if !admin.issues(Port::Peer) {
        return out::prose(&format!(
            "Removed {name}.\n{replacement}\nThen stop its member, and update the other hosts:\n\n{}",
            apply(directory(admin))
        ));
    }

    out::prose(&format!(
        "Removed {name}, and revoked the certificates of its host.\n{replacement}\n\
         Then stop its member, and update the other hosts:\n\n{}\n\n\
         Give each application its new file `endpoints`.\n\
         If the host had credentials of an archive, replace them: they can still delete it.\n\
         If it was stolen, also run `etcdutl cluster rotate`.",
        apply(directory(admin)),
    ))
}

pub fn removed_client(user: &str) -> Result<()> {
    out::line(&format!(
        "Removed {user}, and revoked its certificates. Its data stays.\nDelete its folder, and replace your backup of the \
         admin folder."
    ))
}

pub fn renewed(admin: &Admin, renewed: &Renewed, changes: &Changes) -> Result<()> {
    let is_issued = |(_, it): &(PathBuf, Renewal)| matches!(it, Renewal::Authorities { expiry: Some(_), .. });
    let hosts = match changes {
        Changes { is_for_etcd: true, .. } => {
            "Copy the `tls` of each host's folder to it, after its Quorate has stopped.".to_owned()
        }
        _ if !changes.keys.is_empty() => format!(
            "The admin folder now has the keys of the authorities. Restart the members with their new certificates:\n\n{}",
            apply(directory(admin))
        ),
        _ if changes.makes_plain || !changes.names.is_empty() || renewed.folders.iter().any(is_issued) => {
            format!("Give each host its new files. No restart is needed:\n\n{}", apply(directory(admin)))
        }
        _ if renewed.is_plain => "The certificates of the members need no renewal.".to_owned(),
        _ => "Members renew their own certificates.".to_owned(),
    };

    let has_clients = renewed.folders.iter().any(|(_, it)| matches!(it, Renewal::Certificate { .. }));
    let clients = if has_clients { "Give each client its new files before its old certificate expires.\n" } else { "" };
    let plain = if changes.makes_plain { "These folders now have plain certificates.\n" } else { "" };
    out::prose(&format!("{}\n{plain}{clients}{hosts}", folders(renewed)))
}

pub fn rotated(admin: &Admin, step: Step, rotation: Rotation, renewed: &Renewed) -> Result<()> {
    let summary = match rotation {
        Rotation::Begun => "Created new authorities. The old ones are still trusted.",
        Rotation::InProgress => "A rotation is in progress. The old authorities are still trusted.",
        Rotation::Finished => "Retired the old authorities. Each host stops trusting them when it gets its files.",
        Rotation::NotInProgress => "No rotation is in progress.",
    };
    let rest = match step {
        Step::Begin => {
            "2. Then give each client its new .pem files, and restart it, so that it connects with them. For a folder \
             that is not listed above, run `etcdutl cluster renew FOLDER`.\n\
             3. Run `etcdutl cluster rotate --finish`."
        }
        Step::Finish => {
            "2. Give each client its new files. It then rejects the old authority, unless your company's root signed \
             both.\n\
             3. Open connections continue. If a key was stolen, restart the members one at a time."
        }
    };
    out::prose(&format!(
        "{summary}\n{}\n1. Update the hosts, which needs no restart:\n\n{}\n\n{rest}",
        folders(renewed),
        apply(directory(admin)),
    ))
}

/// A line for each folder, and one about the lists of members.
fn folders(renewed: &Renewed) -> String {
    let mut lines = String::new();
    for (path, renewal) in &renewed.folders {
        let what = match renewal {
            Renewal::Authorities { names, expiry } => {
                let until = expiry.map(|end| format!(", with a certificate until {}", time(end))).unwrap_or_default();

                format!("the current authorities, for {}{until}", list(names))
            }
            Renewal::Certificate { user, expiry } => {
                format!("a new certificate for the user {user}, until {}", time(*expiry))
            }
        };
        lines += &format!("{}: {what}\n", path.display());
    }
    lines
        + match renewed.has_current_members {
            true => "Lists of members in these folders are now those of the running cluster.\n",
            false => {
                "The cluster does not answer, so the lists of members in these folders are unchanged.\n\
                      If it has moved, write its new URLs into admin/endpoints, and repeat this command.\n"
            }
        }
}

/// The directory with all folders.
fn directory(admin: &Admin) -> &Path {
    admin.path().parent().unwrap_or(admin.path())
}

fn apply(directory: &Path) -> String {
    format!("     etcdutl cluster apply {}", shell_path(directory))
}

fn check(admin: &Path) -> String {
    format!("Check the cluster:\n\n     . {}\n     etcdctl doctor --production", shell_path(&admin.join("env")))
}

/// The steps that start members from their `folders`, which are in `directory`.
fn start(directory: &Path, hosts: &[Host], folders: &[PathBuf]) -> String {
    if !hosts[0].address.is_loopback() {
        return format!("Install and start the members, over ssh:\n\n{}", apply(directory));
    }

    let start = |folder: &PathBuf| format!("     etcd --config-file {}\n", shell_path(&folder.join("etcd.yaml")));
    format!(
        "Start each member:\n\n{}\n{}",
        folders.iter().map(start).collect::<String>(),
        check(&directory.join("admin"))
    )
}

/// A time for a message.
fn time(time: SystemTime) -> Time {
    Time((inspect::seconds(time) * 1000.0) as i64)
}

pub fn warn(warning: Warning) {
    out::warning(&warning.to_string());
}

/// Chooses the exit code, and keeps the failed endpoints for the log.
pub fn failure(error: Error) -> Failure {
    let failure = Failure::new(Exit::Error, &error);
    match error {
        Error::Argument(_) | Error::NotAdmin(_) | Error::Skipped(..) => failure.exiting(Exit::BadArguments),
        Error::Connection(source) => failure.caused_by(&source).exiting(Exit::BadConnection),
        Error::Request(source)
        | Error::NotAdded(source)
        | Error::NotRemoved(source)
        | Error::Unreachable { source, .. }
        | Error::PendingLearner { source, .. } => failure.caused_by(&source),
        _ => failure,
    }
}
