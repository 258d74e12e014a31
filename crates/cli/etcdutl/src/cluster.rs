//! `cluster`: sets up a secure cluster as folders of ordinary files, and maintains them. etcd has no such commands.
//!
//! The crates `provision` and `rollout` do the work. Results are printed only after all folders are written, because a
//! closed pipe ends the command.

mod adopt;
mod apply;
mod flags;
mod recover;
mod report;
mod restore;
mod status;

use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use crate::archive_flags::{self, RECIPIENT, RETAIN};
use clap::ArgMatches;
use cmdline::dispatch::block_on;
use cmdline::fail::{Failure, Result};
use cmdline::flag::Flag;
use cmdline::spec::CommandSpec;
use cmdline::text::names;
use provision::{Access, Admin, Application, Changes, Checks, Choices, Existing, Host, MemberRole, Step};

use self::flags::{
    ADD_NAME, ADMIN, ARCHIVE, AUTHORITY, CA_KEY, COPY_CREDENTIALS, FINISH, FOR_ETCD, FORCE, GATEWAY, KEEP_ROLES,
    LIFETIME, NEW_IDENTITY, OUTPUT, PLAIN, PREFIX, READ_ONLY, REPLACE, REPLICA, ROOT, SKIP_CLIENTS, UNENCRYPTED,
    admin_path, new_directory, non_empty, output,
};
use self::report::{failure, warn};
use crate::args::paths;

const INIT: CommandSpec = CommandSpec {
    long: "\
Writes a folder for each member, and the folder `admin` for the operator. The cluster has mutual TLS, authentication,
compaction and automatic rejoin. The members' certificates need no attention for ten years. No host is contacted
before apply.

A host is a name or an IP address. Its port is the client port, 2379 by default, and the peer port is the next one.

Examples:
  etcdutl cluster init --output prod m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3 --archive /mnt/backup --new-identity key.txt
  etcdutl cluster init --output trial m1=localhost:2379 m2=localhost:2389 m3=localhost:2399
",
    ..CommandSpec::new("init --output <dir> <name>=<host>[:port]... [options]", "Writes the files of a new cluster")
        .flags(&[
            Flag { help: "Required. The directory for the folders. It must be new or empty.", ..OUTPUT },
            ARCHIVE,
            Flag {
                help: "How far back the archive stays restorable, such as 30d, 6mo or forever (default: 7d)",
                ..RETAIN
            },
            Flag { help: "Encrypt the archive for these public keys of age (age1...)", ..RECIPIENT },
            NEW_IDENTITY,
            UNENCRYPTED,
            COPY_CREDENTIALS,
            AUTHORITY,
            Flag {
                help: "Let members renew all their certificates, with this lifetime. Some clients cannot use those",
                ..LIFETIME
            },
            Flag { help: "Give the client ports plain certificates also with --authority", ..PLAIN },
        ])
};
const ADD_MEMBER: CommandSpec = CommandSpec {
    long: "Adds a learner to the running cluster, and writes its folder. The leader promotes it when it has \
           caught up. A replica gets no vote, and serves clients.\n",
    ..CommandSpec::new("add-member <name>=<host>[:port] [options]", "Adds a host to the cluster")
        .flags(&[ADMIN, OUTPUT, REPLICA])
};
const ADD_CLIENT: CommandSpec = CommandSpec {
    long: "\
Creates a user and a role with this name in the running cluster, and writes a folder with the user's certificate.

Examples:
  etcdutl cluster add-client app --prefix /app/
  etcdutl cluster add-client kube-apiserver --root
  etcdutl cluster add-client patroni --prefix /service/ --gateway
",
    ..CommandSpec::new("add-client <name> --prefix <prefix> [options]", "Gives an application a user and a certificate")
        .flags(&[ADMIN, OUTPUT, PREFIX, READ_ONLY, ROOT, KEEP_ROLES, REPLACE, GATEWAY, LIFETIME])
};
const REMOVE_MEMBER: CommandSpec = CommandSpec {
    long: "Removes the member from the running cluster, if it is still one, and revokes all certificates of its host. \
           This cannot be undone.\n",
    ..CommandSpec::new("remove-member <name> [options]", "Removes a host, and takes its access away").flags(&[ADMIN])
};
const REMOVE_CLIENT: CommandSpec = CommandSpec {
    long: "Revokes all certificates of an application in the running cluster, and deletes its user and its role. Its \
           data stays. This cannot be undone.\n",
    ..CommandSpec::new("remove-client <name> [options]", "Takes the access of an application away").flags(&[ADMIN])
};
const RENEW: CommandSpec = CommandSpec {
    long: "Gives a client's folder a new certificate, and a member's folder the current authorities and the \
           common settings. If the cluster runs, they also get its current members. Without arguments, it renews the \
           admin folder and all folders of the cluster beside it.\n",
    ..CommandSpec::new("renew [folder]... [options]", "Brings folders up to date, with new certificates for clients")
        .flags(&[
            ADMIN,
            Flag { help: "The lifetime of the certificates (default: as before)", ..LIFETIME },
            ADD_NAME,
            PLAIN,
            FOR_ETCD,
            CA_KEY,
        ])
};
const ROTATE: CommandSpec = CommandSpec {
    long: "Replaces both authorities in two steps, without downtime. The first adds new ones. The second, --finish, \
           retires the old ones. Run apply after each. Both can be repeated.\n",
    ..CommandSpec::new("rotate [options]", "Replaces the certificate authorities").flags(&[
        ADMIN,
        AUTHORITY,
        PLAIN,
        FINISH,
        SKIP_CLIENTS,
        FORCE,
    ])
};

/// The commands.
pub const COMMAND: CommandSpec = CommandSpec::new("cluster <subcommand>", "Sets up a secure cluster, and maintains it")
    .subcommands(&[
        INIT,
        adopt::COMMAND,
        apply::APPLY,
        status::COMMAND,
        ADD_MEMBER,
        ADD_CLIENT,
        REMOVE_MEMBER,
        REMOVE_CLIENT,
        RENEW,
        ROTATE,
        restore::COMMAND,
        recover::COMMAND,
        apply::INSTALL,
    ]);

/// Runs one of the commands.
pub fn run(command: &str, matches: &ArgMatches) -> Result<()> {
    match command {
        "init" => init(matches),
        "adopt" => adopt::run(matches),
        "apply" => apply::apply(matches),
        "install" => apply::install(matches),
        "status" => status::run(matches),
        "recover" => recover::run(matches),
        "add-member" => block_on(add_member(matches)),
        "add-client" => block_on(add_client(matches)),
        "remove-member" => block_on(remove_member(matches)),
        "remove-client" => block_on(remove_client(matches)),
        "renew" => block_on(renew(matches)),
        "restore" => block_on(restore::run(matches)),
        _ => block_on(rotate(matches)),
    }
}

fn init(matches: &ArgMatches) -> Result<()> {
    let output = new_directory(matches)?;
    let hosts = Host::parse_all(&flags::words(matches)?).map_err(failure)?;
    let archive = flags::single(&ARCHIVE, matches)?;
    let archive = archive.as_deref().map(provision::archive_location).transpose().map_err(failure)?;
    let mut choices = Choices {
        lifetime: flags::lifetime(matches)?,
        authority: non_empty(&AUTHORITY, matches)?.map(PathBuf::from),
        is_plain: PLAIN.is_on(matches),
        variables: flags::variables(archive.as_deref(), matches)?,
        archive,
        retain: archive_flags::retain(matches)?,
        recipients: archive_flags::recipients(matches)?,
        is_unencrypted: UNENCRYPTED.is_on(matches),
    };

    // The key exists before any folder names it.
    let identity = non_empty(&NEW_IDENTITY, matches)?.map(PathBuf::from);
    if let Some(file) = &identity {
        choices.recipients.push(write_identity(file, &output, &choices)?);
    }

    let hidden = identity.as_deref().map_or(Ok(()), provision::hide_from_git);
    let folders = hidden.and_then(|()| provision::init(&output, &hosts, &choices, &warn)).map_err(failure);
    let folders = folders.inspect_err(|_| identity.iter().for_each(|file| drop(std::fs::remove_file(file))))?;
    report::init(&output, &hosts, &folders, &choices, identity.as_deref())
}

/// Creates a file with a new key of age, and returns the public key.
fn write_identity(file: &Path, output: &Path, choices: &Choices) -> Result<String> {
    let absolute = std::path::absolute(file)?;
    if choices.archive.is_none() {
        return Err(Failure::arguments("--new-identity needs --archive"));
    } else if absolute.starts_with(std::path::absolute(output)?) {
        return Err(Failure::arguments(
            "the key must outlast a loss of the folders; give --new-identity a file outside --output",
        ));
    } else if choices.archive.as_ref().is_some_and(|archive| absolute.starts_with(archive)) {
        return Err(Failure::arguments(
            "whoever reads the archive would have its key; give --new-identity a file outside --archive",
        ));
    }

    let (text, recipient) = archive::Identities::generate();
    let created = std::fs::File::options().write(true).create_new(true).mode(0o600).open(file);
    created.and_then(|mut it| it.write_all(text.as_bytes()).and_then(|()| it.sync_all())).map_err(|error| {
        let reason = syntax::go::system_error(&error);
        let exists = error.kind() == std::io::ErrorKind::AlreadyExists;
        let advice = if exists { ". To use that key, give its public key to --recipient" } else { "" };
        Failure::arguments(format!("cannot create {}: {reason}{advice}", file.display()))
    })?;
    Ok(recipient)
}

async fn add_member(matches: &ArgMatches) -> Result<()> {
    let [text] = names(matches, "give one new member, such as m4=10.0.0.4")?;
    let host = Host::parse(&text).map_err(failure)?;
    let admin = admin(matches)?;
    let role = if REPLICA.is_on(matches) { MemberRole::Replica } else { MemberRole::Voter };
    let added = provision::add_member(&admin, &host, role, output(matches)?, &warn).await.map_err(failure)?;
    report::added_member(&admin, &host, role, &added)
}

async fn add_client(matches: &ArgMatches) -> Result<()> {
    let [user] = names(matches, "give the name of one application, such as: add-client app --prefix /app/")?;
    provision::check_name(&user).map_err(failure)?;
    let prefix = flags::single(&PREFIX, matches)?;
    let is_read_only = READ_ONLY.is_on(matches);
    let lifetime = flags::lifetime(matches)?;
    let existing = match (REPLACE.is_on(matches), KEEP_ROLES.is_on(matches)) {
        (true, _) => Existing::Replaced,
        (false, true) => Existing::Kept,
        (false, false) => Existing::Checked,
    };
    let access = match (prefix, ROOT.is_on(matches)) {
        (Some(prefix), false) if is_read_only => Access::Read(prefix),
        (Some(prefix), false) => Access::ReadWrite(prefix),
        (None, true) if !is_read_only => Access::Root,
        (None, false) if !is_read_only && existing != Existing::Checked => Access::Unchanged,
        _ => {
            return Err(Failure::arguments(
                "give either --prefix PREFIX, optionally with --read-only, or --root. An existing user can have --keep-roles",
            ));
        }
    };
    let application = Application::new(&user, access.clone(), existing, GATEWAY.is_on(matches)).map_err(failure)?;
    let admin = admin(matches)?;
    let added = provision::add_client(&admin, &application, output(matches)?, lifetime, &warn).await;
    report::added_client(&user, &access, existing, GATEWAY.is_on(matches), &added.map_err(failure)?)
}

async fn remove_member(matches: &ArgMatches) -> Result<()> {
    let [name] = names(matches, "give the name of one member, such as: remove-member m1")?;
    let admin = admin(matches)?;
    report::removed_member(&admin, &name, provision::remove_member(&admin, &name, &warn).await.map_err(failure)?)
}

async fn remove_client(matches: &ArgMatches) -> Result<()> {
    let [user] = names(matches, "give the name of one application, such as: remove-client app")?;
    provision::remove_client(&admin(matches)?, &user, &warn).await.map_err(failure)?;
    report::removed_client(&user)
}

async fn renew(matches: &ArgMatches) -> Result<()> {
    let (lifetime, mut admin) = (flags::lifetime(matches)?, admin(matches)?);
    let changes = Changes {
        lifetime,
        names: ADD_NAME.list(matches),
        is_for_etcd: FOR_ETCD.is_on(matches),
        makes_plain: PLAIN.is_on(matches),
        keys: CA_KEY.list(matches).into_iter().map(PathBuf::from).collect(),
    };
    let renewed = provision::renew(&mut admin, &paths(matches), &changes, &warn).await.map_err(failure)?;
    report::renewed(&admin, &renewed, &changes)
}

async fn rotate(matches: &ArgMatches) -> Result<()> {
    let step = if FINISH.is_on(matches) { Step::Finish } else { Step::Begin };
    let checks = match (FORCE.is_on(matches), SKIP_CLIENTS.is_on(matches)) {
        (true, _) => Checks::Skipped,
        (false, true) => Checks::MembersOnly,
        (false, false) => Checks::Required,
    };
    let authority = non_empty(&AUTHORITY, matches)?.map(PathBuf::from);
    if !flags::words(matches)?.is_empty() {
        return Err(Failure::arguments("rotate takes no arguments; give the admin folder with --admin"));
    }
    let mut admin = admin(matches)?;
    if PLAIN.is_on(matches) {
        admin.choose_plain_certificates();
    }
    let (rotation, renewed) =
        provision::rotate(&mut admin, step, authority.as_deref(), checks, &warn).await.map_err(failure)?;
    report::rotated(&admin, step, rotation, &renewed)
}

/// Opens and locks the folder that `--admin` or the environment names.
fn admin(matches: &ArgMatches) -> Result<Admin> {
    let path = admin_path(matches)?;
    let path = path.ok_or_else(|| Failure::arguments("give the admin folder with --admin, or load its file env"))?;
    Admin::open(&path).map_err(failure)
}
