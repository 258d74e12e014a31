//! `cluster init`

use std::path::{Path, PathBuf};

use clap::ArgMatches;
use inspect::words::{count, list};

use super::admin::Admin;
use super::files;
use super::flags::{self, ARCHIVE, LIFETIME_DEFAULT, OUTPUT, non_empty};
use super::host::Host;
use super::texts::{self, word};
use crate::fail::{Failure, Result};
use crate::out;

pub fn run(matches: &ArgMatches) -> Result<()> {
    let output = non_empty(&OUTPUT, matches)?.map(PathBuf::from);
    let output =
        output.ok_or_else(|| Failure::arguments("give the directory for the new folders with --output DIR"))?;
    let hosts = hosts(&flags::words(matches)?).map_err(Failure::arguments)?;
    let archive = non_empty(&ARCHIVE, matches)?.as_deref().map(location).transpose()?;
    let token = format!("cluster-{:016x}", fastrand::u64(..));
    let common = texts::common(&token, flags::lifetime(matches)?.unwrap_or(LIFETIME_DEFAULT), archive.as_deref());
    let initial: Vec<String> = hosts.iter().map(|host| format!("{}={}", host.name, host.peer_url())).collect();
    let folders: Vec<PathBuf> = hosts.iter().map(|host| output.join(&host.name)).collect();
    let members: Vec<(&Host, &Path)> = hosts.iter().zip(folders.iter().map(PathBuf::as_path)).collect();

    files::create_folder(&output, || {
        let endpoints: Vec<String> = hosts.iter().map(Host::client_url).collect();
        let admin = Admin::create(output.join("admin"), &common, &endpoints)?;
        members.iter().try_for_each(|(host, folder)| {
            admin.write_member(folder, host, &texts::configuration(host, &initial.join(","), "new", &common))
        })
    })?;

    if let Some(advice) = size_advice(hosts.len() as u64) {
        out::warning(&advice);
    }
    let names: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
    let backup = match &archive {
        None => "There is no backup yet. Set archive-location in each etcd.yaml, or use --archive.".to_owned(),
        Some(bucket) if bucket.starts_with("s3://") => {
            format!("For the backup to {bucket}, each member needs the AWS_* variables; see its etcd.default.")
        }
        Some(directory) => format!(
            "The backup goes to {directory}. Mount that from another machine on every host, writable for the \
 members, which need the same uid."
        ),
    };
    out::line(&format!(
        "Wrote {}, with folders for {}, and admin for you.\n\
         Each folder has the keys of the authorities, and so gives full access. Keep them private.\n\
         {backup}\n\n{}\n2. The cluster begins when all members run. Check it:\n\n     . {}\n     etcdctl doctor --production",
        output.display(),
        list(&names),
        texts::start_steps(&members),
        word(&output.join("admin/env")),
    ))
}

fn hosts(words: &[String]) -> std::result::Result<Vec<Host>, String> {
    let mut hosts: Vec<Host> = Vec::new();
    for word in words {
        let host = Host::parse(word)?;
        hosts.iter().try_for_each(|other| host.check_beside(&other.name, &[other.client_url(), other.peer_url()]))?;
        hosts.push(host);
    }
    match hosts.is_empty() {
        true => Err("give the members, such as m1=10.0.0.1 m2=10.0.0.2 m3=10.0.0.3".to_owned()),
        false => Ok(hosts),
    }
}

/// The location for the members. Only they can check it, and it must not hold a secret.
fn location(text: &str) -> Result<String> {
    match text.strip_prefix("s3://") {
        Some(rest) if rest.split('/').next().is_some_and(|it| !it.is_empty() && !it.contains(['@', ':'])) => {
            Ok(text.to_owned())
        }
        _ if text.contains("://") || text.starts_with("s3:") => Err(Failure::arguments(
            "--archive must be a directory or s3://bucket/prefix. The server and the keys of S3 go into \
             AWS_* variables",
        )),
        None if text.contains('=') && !text.contains('/') => {
            Err(Failure::arguments(format!("--archive has no location: {text:?} looks like a member")))
        }
        _ => Ok(std::path::absolute(text).map_err(files::failed("use", Path::new(text)))?.display().to_string()),
    }
}

/// The advice of the quorum table in `docs/guides/availability.md`.
fn size_advice(members: u64) -> Option<String> {
    let (quorum, failures) = (members / 2 + 1, count((members - 1) / 2, "failure"));
    match members {
        1 => Some("a single member tolerates no failure. Use 3, 5 or 7, except for development".to_owned()),
        _ if members.is_multiple_of(2) => Some(format!(
            "{members} members need a quorum of {quorum} and tolerate {failures}, no more than {}. An even number can \
             also split into halves without a quorum. Use 3, 5 or 7",
            members - 1
        )),
        _ => None,
    }
}
