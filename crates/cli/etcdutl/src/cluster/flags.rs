//! The flags and arguments of the commands.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::archive_flags::refuse_ambiguity;
use clap::ArgMatches;
use cmdline::fail::{Failure, Result};
use cmdline::flag::{Flag, Kind};
use cmdline::spec::arguments;
use cmdline::text::utf8;
use provision::Admin;

use super::report::failure;

pub const OUTPUT: Flag = Flag::text("output", "", "The new folder (default: beside the admin folder)");
pub const ADMIN: Flag = Flag::text("admin", "", "The admin folder (default: $ETCDUTL_ADMIN, which its file env sets)");
pub const ARCHIVE: Flag =
    Flag::text("archive", "", "Back up continuously to this directory or bucket (s3://, gs:// or az://)");
pub const LIFETIME: Flag = Flag::text("cert-lifetime", "", "The lifetime of the certificate (default: 365d)");
pub const PREFIX: Flag = Flag::text("prefix", "", "Allow the keys that begin with this");
pub const READ_ONLY: Flag = Flag::switch("read-only", "Allow only reading them");
pub const ROOT: Flag = Flag::switch("root", "Allow everything, as Kubernetes needs");
pub const KEEP_ROLES: Flag = Flag::switch("keep-roles", "Issue a certificate for an existing user, and show its roles");
pub const REPLICA: Flag = Flag::switch("replica", "Add a member that serves clients, and has no vote");
pub const REPLACE: Flag =
    Flag::switch("replace", "Like --keep-roles, but end the user's old certificates and password");
pub const PLAIN: Flag =
    Flag::switch("plain-certs", "Give the client ports plain certificates, which members do not renew themselves");
pub const REHEARSAL: Flag =
    Flag::switch("rehearsal", "Write a copy for spare hosts, which leaves the original and its archive alone");
pub const FINISH: Flag = Flag::switch("finish", "Retire the old authorities");
pub const FORCE: Flag = Flag::switch("force", "Go on although that may cut off members or clients");
pub const SKIP_CLIENTS: Flag = Flag::switch("skip-clients", "Finish although clients still use old certificates");
pub const AUTHORITY: Flag =
    Flag::text("authority", "", "Your own authority for the client port: a PEM file with its chain and its key");
pub const CA_KEY: Flag =
    Flag::new("ca-key", Kind::Texts, "", "The keys of an adopted cluster's authorities, which then issue from admin");
pub const GATEWAY: Flag = Flag::switch("gateway", "Add a password and a certificate for JSON clients, such as Patroni");
pub const ADD_NAME: Flag = Flag::new("add-name", Kind::Texts, "", "Further names or addresses of the given hosts");
pub const FOR_ETCD: Flag =
    Flag::switch("for-etcd", "Also write certificates for etcd into the folder tls of each host");
pub const COPY_CREDENTIALS: Flag =
    Flag::switch("copy-credentials", "Give the members this shell's variables for the archive's store, such as AWS_*");
pub const NEW_IDENTITY: Flag =
    Flag::text("new-identity", "", "Encrypt the archive for a new key, and write that to this file");
pub const UNENCRYPTED: Flag = Flag::switch("unencrypted", "Let the archive have no encryption");
pub const SSH: Flag = Flag::new(
    "ssh",
    Kind::Texts,
    "",
    "USER@ for all hosts, or MEMBER=DESTINATION for one. It is recorded in admin/ssh",
);
pub const LOST: Flag = Flag::new("lost", Kind::Texts, "", "The names or addresses of hosts that are off, and stay so");
pub const PROGRAM: Flag =
    Flag::text("program", "", "The static program etcd or the Debian package for the hosts (default: this program)");

/// The text of `admin/archive.env`, if `--copy-credentials` asks for one.
pub fn variables(location: Option<&str>, matches: &ArgMatches) -> Result<Option<String>> {
    let all = std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    COPY_CREDENTIALS.is_on(matches).then(|| provision::store_variables(location, all)).transpose().map_err(failure)
}

/// Opens the admin folder in the directory of the first argument, or else that of `--admin` or the environment. Returns
/// the other arguments too.
pub fn admin_of_directory(matches: &ArgMatches) -> Result<(Admin, Vec<String>)> {
    let mut words = words(matches)?;
    let is_directory = words.first().is_some_and(|word| !word.contains('=') || Path::new(word).is_dir());
    if is_directory && ADMIN.is_given(matches) {
        return Err(Failure::arguments("give either the directory or --admin"));
    }

    let directory = is_directory.then(|| PathBuf::from(words.remove(0)));
    let path = match directory {
        Some(directory) if directory.join("common.yaml").exists() => directory,
        Some(directory) => directory.join("admin"),
        None => admin_path(matches)?
            .ok_or_else(|| Failure::arguments("give the directory that `cluster init` has written"))?,
    };
    Ok((Admin::open(&path).map_err(failure)?, words))
}

/// `--cert-lifetime` in whole seconds, if it is given.
pub fn lifetime(matches: &ArgMatches) -> Result<Option<Duration>> {
    let Some(text) = non_empty(&LIFETIME, matches)? else { return Ok(None) };
    refuse_ambiguity(&LIFETIME, matches)?;
    let period = period::parse(&text).filter(|period| tls::ISSUED_LIFETIMES.contains(period));
    let invalid =
        || Failure::arguments(format!("--cert-lifetime {text:?} is not a period from 2s to 3650d, such as 90d"));
    Ok(Some(Duration::from_secs(period.ok_or_else(invalid)?.as_secs())))
}

/// Like [`non_empty`], for a flag of which a user may expect several values to count.
pub fn single(flag: &Flag, matches: &ArgMatches) -> Result<Option<String>> {
    let values = flag.values(matches);
    if values.iter().any(|value| *value != values[0]) {
        let advice =
            if flag.name == PREFIX.name { "Add others with `etcdctl role grant-permission`" } else { "Give one" };
        return Err(Failure::arguments(format!(
            "--{} is given several times, but takes one value. {advice}",
            flag.name
        )));
    }
    non_empty(flag, matches)
}

/// The value of a flag, if it is given. An empty one may come from an unset variable, and is refused.
pub fn non_empty(flag: &Flag, matches: &ArgMatches) -> Result<Option<String>> {
    match flag.is_given(matches).then(|| flag.value(matches)) {
        Some(text) if text.is_empty() => Err(Failure::arguments(format!("--{} is empty; give a value", flag.name))),
        Some(text) if text.starts_with("~/") && flag.name != PREFIX.name => Err(Failure::arguments(format!(
            "--{} begins with ~, which the shell has not expanded; write $HOME",
            flag.name
        ))),
        value => Ok(value),
    }
}

pub fn words(matches: &ArgMatches) -> Result<Vec<String>> {
    arguments(matches).into_iter().map(utf8).collect()
}

pub fn admin_path(matches: &ArgMatches) -> Result<Option<PathBuf>> {
    let variable = || std::env::var_os(provision::ADMIN_VARIABLE).filter(|path| !path.is_empty()).map(PathBuf::from);
    Ok(non_empty(&ADMIN, matches)?.map(PathBuf::from).or_else(variable))
}

pub fn new_directory(matches: &ArgMatches) -> Result<PathBuf> {
    output(matches)?.ok_or_else(|| Failure::arguments("give the directory for the new folders with --output DIR"))
}

pub fn output(matches: &ArgMatches) -> Result<Option<PathBuf>> {
    Ok(non_empty(&OUTPUT, matches)?.map(PathBuf::from))
}
