//! What the commands print: what was written or has failed, and the next steps of the operator.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use archive::Time;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::out;
use inspect::words::{count, list};
use provision::{
    Access, AddedClient, AddedMember, Admin, Changes, Choices, Error, Existing, Host, Renewal, Renewed, Rotation,
    STATE_DIRECTORY, Step, Warning,
};
use syntax::shell_word;

const COPY_AUTHORITY: &str = "Give each host the files in `authority` of its own folder above, and keep their owner.";
const COPY_LISTS: &str = "Give each host the lines `initial-cluster` and `initial-cluster-state` of the etcd.yaml in its \
    folder.\n   Give each application its file `endpoints`.";

pub fn init(output: &Path, hosts: &[Host], folders: &[PathBuf], choices: &Choices) -> Result<()> {
    if let Some(advice) = size_advice(hosts.len() as u64) {
        out::warning(&advice);
    }
    let members: Vec<(&Host, &Path)> = hosts.iter().zip(folders.iter().map(PathBuf::as_path)).collect();
    let names: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
    let mut backup = backup_advice(choices.archive.as_deref());
    if choices.archive.is_some() && choices.recipients.is_empty() {
        backup += "\nEncrypt the backup before the first start (docs/guides/backup.md, \"Encrypt the archive\").";
    }
    out::line(&format!(
        "Wrote {}, with folders for {}, and admin for you.\n\
         Keep them private. Only admin has the keys of the authorities, and no host can replace it.\n\
         {backup}\n\n{}\n2. The cluster begins when all members run. Check it:\n\n     . {}\n     etcdctl doctor --production",
        output.display(),
        list(&names),
        start_steps(&members),
        word(&output.join("admin/env")),
    ))
}

/// `old` is the admin folder whose authorities were kept.
pub fn restored(
    output: &Path,
    hosts: &[Host],
    folders: &[PathBuf],
    revision: i64,
    archive: Option<&str>,
    old: Option<&Admin>,
) -> Result<()> {
    let members: Vec<(&Host, &Path)> = hosts.iter().zip(folders.iter().map(PathBuf::as_path)).collect();
    let clients = match old {
        Some(_) => {
            "If the addresses have changed, give each application the file `endpoints` of its new folder,\n   \
             or change them in its load balancer."
        }
        None => "Run `etcdutl cluster add-client` again for each application, with its old name and prefix.",
    };
    out::line(&format!(
        "\nWrote {}. The cluster continues at revision {revision}.\n\
         Its folders have all data and give full access. Keep them private.\n{}\n\n\
         These folders replace the old cluster. First stop all old members, and move their folders aside.\n\
         If it is to keep running, delete the new folders, and repeat this command with --rehearsal.\n\n{}\n\
         2. Check the cluster:\n\n     \
         . {}\n     etcdctl doctor --production\n\n\
         3. If the members run from copies, delete `data` from the folders here. No host may get this old state later.\n\
         4. {clients}",
        output.display(),
        backup_advice(archive),
        start_steps(&members),
        word(&output.join("admin/env")),
    ))
}

pub fn rehearsal(output: &Path, hosts: &[Host], folders: &[PathBuf]) -> Result<()> {
    let members: Vec<(&Host, &Path)> = hosts.iter().zip(folders.iter().map(PathBuf::as_path)).collect();
    out::line(&format!(
        "\nWrote {}, for a rehearsal. Keep applications on the original cluster.\n\
         Its folders have all data and give full access. Keep them private.\nThe copy makes no backup.\n\n{}\n\
         2. Check the copy, in a new shell:\n\n     . {}\n     etcdctl doctor\n\n\
         3. Afterwards, stop these members, and delete their folders here and on the hosts.",
        output.display(),
        start_steps(&members),
        word(&output.join("admin/env")),
    ))
}

fn backup_advice(archive: Option<&str>) -> String {
    match archive {
        None => "There is no backup yet. Set archive-location in each etcd.yaml, or use --archive.".to_owned(),
        Some(bucket) if bucket.contains("://") => {
            let variables = if bucket.starts_with("s3:") { "AWS_*" } else { "store's" };
            format!("For the backup to {bucket}, each member needs the {variables} variables; see its etcd.default.")
        }
        Some(directory) => format!(
            "The backup goes to {directory}. Mount that from another machine on every host, writable for the \
             members, which need the same uid."
        ),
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

pub fn added_member(admin: &Admin, host: &Host, AddedMember { folder, members }: &AddedMember) -> Result<()> {
    let even =
        if members.is_multiple_of(2) { "\n\nThe number of members is even. Add or remove one more." } else { "" };
    out::line(&format!(
        "Added {} as a learner, and wrote {}. It gets its vote when it has caught up.\n\n{}\n\
         2. Load the new endpoints, and check the cluster:\n\n     . {}\n     etcdctl doctor --production\n\n\
         3. {COPY_LISTS}{even}",
        host.name,
        folder.display(),
        start_steps(&[(host, folder.as_path())]),
        word(&admin.path().join("env")),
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
    out::line(&format!(
        "The user {user} {allowed}\nGive the folder {} to the application: ca.pem, {files} and the \
         endpoints. For etcdctl:\n\n     . {}\n\nThe certificate expires at {expiry}. {renewal}",
        folder.display(),
        word(&folder.join("env")),
    ))
}

pub fn removed_member(admin: &Admin, name: &str, members: usize) -> Result<()> {
    size_advice(members as u64).iter().for_each(|advice| out::warning(advice));
    out::line(&format!(
        "Removed {name}, and revoked the certificates of its host.\n\n\
         1. Stop and disable its member. When the others are healthy, delete its folder here and on its host,\n   \
         unless it may have writes that the cluster lacks, as after a lost majority.\n   \
         If the host was stolen, also run `etcdutl cluster rotate`.\n   \
         If it had credentials of an archive, replace them: they can still delete it.\n\
         2. {COPY_LISTS}\n\
         3. Replace your backup of the admin folder, and load the new endpoints:\n\n     . {}",
        word(&admin.path().join("env")),
    ))
}

pub fn removed_client(user: &str) -> Result<()> {
    out::line(&format!(
        "Removed {user}, and revoked its certificates. Its data stays.\nDelete its folder, and replace your backup of the \
         admin folder."
    ))
}

pub fn renewed(renewed: &Renewed, changes: &Changes) -> Result<()> {
    let is_issued = |(_, it): &(PathBuf, Renewal)| matches!(it, Renewal::Authorities { expiry: Some(_), .. });
    let hosts = match changes {
        Changes { is_for_etcd: true, .. } => {
            "Copy the `tls` of each host's folder to it, after its Quorate has stopped."
        }
        _ if changes.makes_plain || !changes.names.is_empty() || renewed.folders.iter().any(is_issued) => {
            COPY_AUTHORITY
        }
        _ if renewed.is_plain => "The certificates of the members need no renewal.",
        _ => "Members renew their own certificates.",
    };
    let has_clients = renewed.folders.iter().any(|(_, it)| matches!(it, Renewal::Certificate { .. }));
    let clients = if has_clients { "Give each client its new files. " } else { "" };
    let plain = if changes.makes_plain { "These folders now have plain certificates.\n" } else { "" };
    out::line(&format!("{}\n{plain}{clients}{hosts}", folders(renewed)))
}

pub fn rotated(step: Step, rotation: Rotation, renewed: &Renewed) -> Result<()> {
    let summary = match rotation {
        Rotation::Begun => "Created new authorities. The old ones are still trusted.",
        Rotation::InProgress => "A rotation is in progress. The old authorities are still trusted.",
        Rotation::Finished => "Retired the old authorities. Each host stops trusting them when it gets its files.",
        Rotation::NotInProgress => "No rotation is in progress.",
    };
    out::write(format!("{summary}\n{}", folders(renewed)).as_bytes())?;
    let copy = format!(
        "1. {COPY_AUTHORITY}\n   No restart is needed. Never copy admin/authority, which has the keys of the authorities."
    );
    out::line(&match step {
        Step::Begin => format!(
            "\n{copy}\n2. Then give each client its new .pem files. For a folder that is not listed \
             above, run\n   `etcdutl cluster renew FOLDER`. Restart each client, so that it connects with them.\n3. Run \
             `etcdutl cluster rotate --finish`."
        ),
        Step::Finish => format!(
            "\n{copy}\n2. Give each client its new files. It then rejects the old authority, unless your company's root signed both.\n3. Open \
             connections continue. If a key was stolen, restart the members one at a time.\n4. Check the hosts \
             with `etcdctl doctor --production`, and replace your backup of these folders."
        ),
    })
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

/// The numbered steps that start members from their folders.
fn start_steps(members: &[(&Host, &Path)]) -> String {
    let (first, folder) = members[0];
    if first.address.is_loopback() {
        let start =
            |(_, folder): &(&Host, &Path)| format!("     etcd --config-file {}\n", word(&folder.join("etcd.yaml")));
        return format!("1. Start each member:\n\n{}", members.iter().map(start).collect::<String>());
    }
    let copy = |(host, folder): &(&Host, &Path)| {
        format!("     scp -rp {} {}\n", word(folder), shell_word(&format!("{}:", host.address)))
    };
    let (copies, name) = (members.iter().map(copy).collect::<String>(), &first.name);
    let copied = word(folder.file_name().map_or(folder, Path::new));
    let others = if members.len() > 1 { format!(" On the other hosts, replace {name}.") } else { String::new() };
    format!(
        "\
1. Copy each folder to its host, and start the member there:

{copies}
   With the package's unit, as root.{others}

     mkdir -p {STATE_DIRECTORY} && mv -T {copied} {STATE_DIRECTORY}/{name} && chown -R etcd: {STATE_DIRECTORY}
     install -b -m 600 {STATE_DIRECTORY}/{name}/etcd.default /etc/default/etcd
     systemctl enable --now --no-block etcd

   Or without it:

     etcd --config-file {copied}/etcd.yaml
"
    )
}

/// A path for a printed command.
fn word(path: &Path) -> String {
    shell_word(&path.to_string_lossy())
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
