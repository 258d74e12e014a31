//! Reads a running cluster from its hosts, and writes its folders. No host is changed.

use std::io::Write;
use std::path::Path;

use proto::etcdserverpb::{Member, MemberListRequest, StatusResponse};
use provision::{Admin, Adopted, Login, address_in};
use quorate_client::Client;
use serde_json::Value;
use syntax::version::{OLDEST_ETCD, SERVER, Version};

use crate::client::through;
use crate::destinations::Destinations;
use crate::error::{Error, Result, failed};
use crate::link::Link;
use crate::payload::Payload;
use crate::situation::Unlinked;
use crate::wire::{Facts, Process, Request};
use crate::{Report, files};

/// What `adopt` has found on one host.
pub struct AdoptedHost {
    /// The name of its member.
    pub name: String,
    /// Such as `etcd 3.6.18 in etcd.service on 10.0.0.1`.
    pub description: String,
    /// What a switch does not keep.
    pub notes: Vec<String>,
}

/// A host and its member's answers.
struct Examined<'a> {
    destination: &'a str,
    process: Process,
    status: StatusResponse,
    members: Vec<Member>,
}

/// Writes the folders of the cluster on these `hosts`, which are destinations of ssh, into `output`.
pub fn adopt(
    hosts: &[String],
    mut login: Login,
    program: Option<&Path>,
    output: &Path,
    progress: Report<'_>,
) -> Result<Vec<AdoptedHost>> {
    if provision::check_unused(output).is_err() {
        return Err(Error::Argument(format!(
            "{} is no new or empty directory; give another --output",
            output.display()
        )));
    }
    hosts.iter().try_for_each(|host| Destinations::check(host))?;
    let payloads = Payload::find(program)?;
    let mut authorities = tempfile::NamedTempFile::new().map_err(failed("write in", &std::env::temp_dir()))?;

    let mut found = Vec::new();
    for host in hosts {
        let mut link = Link::open(host, host, &payloads).map_err(|unlinked| match unlinked {
            Unlinked::Unreachable(reason) => Error::Failed(format!("{host} cannot be reached ({reason})")),
            Unlinked::Unusable(reason) => Error::Failed(format!("{host} cannot be used: {reason}")),
        })?;
        progress(&format!("examining {host}"));
        let process = discover(host, &mut link)?;

        // The authority of the clients is usually that of the members too.
        let [_, trusted] = &process.trusted;
        if login.authorities.is_none() && !trusted.is_empty() {
            authorities.write_all(trusted.as_bytes()).map_err(failed("write", authorities.path()))?;
            login.authorities = Some(authorities.path().to_owned());
        }
        let (status, members) = ask(host, &mut link, &process, &login)?;
        found.push(Examined { destination: host, process, status, members });
    }

    let members = members(&found)?;
    let adopted = Vec::from_iter(found.iter().zip(&members).map(|(it, member)| Adopted {
        member: member.clone(),
        settings: it.process.settings.clone(),
        unit: it.process.unit.clone(),
        variables: it.process.variables.clone(),
        names: it.process.names.clone(),
        trusted: it.process.trusted.clone(),
    }));
    let addresses = addresses(&members)?;

    provision::adopt(output, found[0].status.header.unwrap_or_default().cluster_id, &adopted, &login)?;
    Destinations::of_hosts(addresses.into_iter().zip(hosts.iter().cloned()))
        .write(&Admin::open(&output.join("admin"))?)?;
    Ok(found.into_iter().zip(members).map(|(it, member)| describe(it, member)).collect())
}

fn discover(host: &str, link: &mut Link) -> Result<Process> {
    let location = Path::new(provision::STATE_DIRECTORY).join(files::SETTINGS);
    let facts: Facts = link.call(&Request::Facts { location, names: Default::default() })?;
    if !facts.record.files.is_empty() || facts.former.is_some() {
        return Err(Error::Failed(format!("{host} is managed by `etcdutl cluster apply` already. Use its folders")));
    }

    let process: Option<Process> = link.call(&Request::Discover)?;
    let process = process.ok_or_else(|| Error::Failed(format!("{host} runs no etcd. Start its member first")))?;
    match &process.obstacles[..] {
        [] => Ok(process),
        obstacles => Err(Error::Failed(format!("{host} cannot be managed: {}", obstacles.join(". Also, ")))),
    }
}

/// A learner tells no list.
fn ask(host: &str, link: &mut Link, process: &Process, login: &Login) -> Result<(StatusResponse, Vec<Member>)> {
    let work = async |client: Client| {
        let status = client.status().await?;
        if status.is_learner {
            return Ok((status, Vec::new()));
        }

        // This needs the role root, as a snapshot does.
        client.role_list().await?;
        Ok((status, client.member_list(MemberListRequest { linearizable: true }).await?.members))
    };

    let urls = process.settings.get("advertise-client-urls").and_then(Value::as_str);
    let (status, members) = through(link, login, urls.unwrap_or("http://localhost:2379"), work).map_err(|reason| {
        Error::Failed(format!(
            "cannot use the member on {host} as a client ({reason}). Check that `etcdctl role list` works with the same \
             --cacert, --cert, --key and --user, or with their variables"
        ))
    })?;

    let newest = Version::parse(SERVER).map(Version::cluster);
    if !Version::parse(&status.version).is_some_and(|it| it >= OLDEST_ETCD && Some(it.cluster()) <= newest) {
        return Err(Error::Failed(format!(
            "{host} runs etcd {}, and Quorate takes over only from 3.5 to 3.7. Upgrade it first",
            status.version
        )));
    }
    Ok((status, members))
}

/// The member of each host, if these are all members of one cluster.
fn members(found: &[Examined<'_>]) -> Result<Vec<Member>> {
    let list = found.iter().map(|it| &it.members).find(|list| !list.is_empty()).cloned().unwrap_or_default();
    let cluster = |it: &Examined<'_>| it.status.header.unwrap_or_default().cluster_id;
    if let Some(other) = found.iter().find(|it| cluster(it) != cluster(&found[0])) {
        let [one, other] = [found[0].destination, other.destination];
        return Err(Error::Argument(format!("{one} and {other} belong to different clusters; give the hosts of one")));
    }

    let mut rest = list;
    let mut members = Vec::new();
    for Examined { destination, status, .. } in found {
        let at = rest.iter().position(|member| member.id == status.header.unwrap_or_default().member_id);
        let twice = || Error::Argument(format!("{destination} is given twice, or without any member that votes"));
        members.push(rest.remove(at.ok_or_else(twice)?));
    }
    match rest.first() {
        None => Ok(members),
        Some(Member { id, name, peer_urls, .. }) => Err(Error::Argument(format!(
            "the cluster also has the member {} at {}. Give its host too, or remove it with `etcdctl member remove {id:x}`",
            syntax::go::quote(name.as_bytes()),
            peer_urls.join(",")
        ))),
    }
}

/// The other commands know a host by the address in its first peer URL.
fn addresses(members: &[Member]) -> Result<Vec<String>> {
    let mut addresses = Vec::new();
    for member in members {
        let address = address_in(&member.peer_urls.join(",")).filter(|address| !addresses.contains(address));
        addresses.push(address.ok_or_else(|| {
            Error::Failed(format!("the first peer URL of the member {:x} names no host of its own", member.id))
        })?);
    }
    Ok(addresses)
}

fn describe(Examined { destination, process, status, .. }: Examined<'_>, member: Member) -> AdoptedHost {
    let program = if process.former.release.is_some() { format!("etcd {}", status.version) } else { "Quorate".into() };
    let data = process.former.data_dir.display();
    let description = format!("{program} in {} on {destination}, with its data in {data}", process.former.unit);
    AdoptedHost { name: member.name, description, notes: process.notes }
}
