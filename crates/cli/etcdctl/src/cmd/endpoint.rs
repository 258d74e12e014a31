//! `endpoint`: health, status and hash of each endpoint.
//!
//! Each endpoint gets its own client, because the results are specific to one member.

use std::sync::Arc;
use std::time::Instant;

use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result, troubles};
use cmdline::flag::Flag;
use cmdline::progress::Progress;
use cmdline::spec::CommandSpec;
use cmdline::{log, out};
use proto::etcdserverpb::{AlarmType, MemberListRequest, RangeRequest};
use quorate_client::{Client, Trouble};
use syntax::go;

use super::no_leader::{explain, is_unavailable};
use crate::certificate;
use crate::global::Session;
use crate::print::{Answer, Health};

/// Also a flag of `defrag`.
pub const CLUSTER: Flag = Flag::switch("cluster", "use all endpoints from the cluster member list");
const REV: Flag = Flag::int("rev", "maximum revision to hash (default: latest revision)");

/// The advice for a caller who gives a member as an argument.
pub const USE_ENDPOINTS: &str = "Select members with --endpoints";

/// The commands.
pub const COMMAND: CommandSpec = CommandSpec {
    shared: &[CLUSTER],
    ..CommandSpec::new("endpoint <subcommand>", "Endpoint related commands").subcommands(&[
        CommandSpec::new(
            "health",
            "Checks the healthiness of endpoints specified in `--endpoints` flag",
        )
        .reading(0, USE_ENDPOINTS),
        CommandSpec {
            long: "\
When --write-out is set to simple, this command prints out comma-separated status lists for each endpoint.
The items in the lists are endpoint, ID, version, storage version, db size, in use, percentage not in use, quota, is leader, is learner, raft term, raft index, raft applied index, errors, downgrade target version, downgrade enabled.
",
            ..CommandSpec::new(
                "status",
                "Prints out the status of endpoints specified in `--endpoints` flag",
            )
            .reading(0, USE_ENDPOINTS)
        },
        CommandSpec::new(
            "hashkv",
            "Prints the KV history hash for each endpoint in --endpoints",
        )
        .flags(&[REV])
        .reading(0, USE_ENDPOINTS),
    ])
};

/// `endpoint health`
pub async fn health(matches: &ArgMatches) -> Result<()> {
    let session = Arc::new(Session::without_login(matches, &[CLUSTER]).await?);
    let mut checks = Vec::new();
    for endpoint in endpoints(&session, matches).await? {
        let session = session.clone();
        checks.push(tokio::spawn(async move { check(&session, endpoint).await }));
    }
    let (mut all, mut failures) = (Vec::new(), Vec::new());
    for check in checks {
        let (health, failure) = check.await.map_err(|error| Failure::new(Exit::Error, error))?;
        all.push(health);
        failures.push(failure);
    }
    let unhealthy = all.iter().any(|health| !health.error.is_empty());
    let may_lack_leader = failures.iter().all(|failure| failure.as_ref().is_some_and(is_unavailable));
    let mut failing: Vec<Trouble> = failures.into_iter().flatten().flat_map(|failure| failure.troubles).collect();
    if may_lack_leader {
        explain(&session, &mut failing).await;
    }
    log::troubles(&failing);
    session.style.show(&Answer::Health(all))?;
    if unhealthy {
        return Err(explained(Failure::new(Exit::Error, "unhealthy cluster"), &session, &failing));
    }
    Ok(())
}

/// These commands have their own clients, and have logged their troubles already.
fn explained(mut failure: Failure, session: &Session, troubles: &[Trouble]) -> Failure {
    let endpoints: Vec<String> = troubles.iter().map(|trouble| trouble.endpoint.clone()).collect();
    certificate::explain_refusal(&mut failure, &session.certificate, &endpoints, troubles);
    failure
}

/// An endpoint is healthy if a linearizable read succeeds or is denied permission, and no alarm is active.
async fn check(session: &Session, endpoint: String) -> (Health, Option<Failure>) {
    let connect = async {
        let client = session.timed().at(&endpoint)?;
        session.log_in(&client).await.map(|()| client)
    };
    let client = match connect.await {
        Ok(client) => client,
        Err(failure) => {
            let error = failure.text.clone().unwrap_or_default();
            return (Health { endpoint, error, took: String::new() }, Some(failure));
        }
    };
    let started = Instant::now();
    let read = client.range(RangeRequest { key: "health".into(), ..RangeRequest::default() });
    let failed = read.await.err().filter(|error| !error.has_message("etcdserver: permission denied"));
    let took = go::Duration::from(started.elapsed()).to_string();
    let error = match &failed {
        Some(error) => error.to_string(),
        None => alarms(&client).await,
    };
    (Health { endpoint, error, took }, failed.map(Failure::from))
}

/// Describes the active alarms. Empty if there are none.
async fn alarms(client: &Client) -> String {
    let Ok(response) = client.alarm_list().await else {
        return "Unable to fetch the alarm list".to_owned();
    };
    let name = |alarm| match AlarmType::try_from(alarm) {
        Ok(AlarmType::Nospace) => "NOSPACE ",
        Ok(AlarmType::Corrupt) => "CORRUPT ",
        _ => "UNKNOWN ",
    };
    match response.alarms.as_slice() {
        [] => String::new(),
        alarms => {
            let names: String = alarms.iter().map(|member| name(member.alarm)).collect();
            format!("Active Alarm(s): {names}")
        }
    }
}

/// `endpoint status`
pub async fn status(matches: &ArgMatches) -> Result<()> {
    let session = open(matches, &[CLUSTER]).await?;
    let mut all = Vec::new();
    let mut failed = false;
    let mut failing = Vec::new();
    let is_cluster = session.is_on(&CLUSTER, matches)?;
    for endpoint in endpoints(&session, matches).await? {
        // Given endpoints may belong to different clusters, so each needs its own login.
        let client = if is_cluster { session.timed().to_members([&endpoint]) } else { session.timed().at(&endpoint) };
        let call = async { client?.status().await };
        match call.await {
            Ok(response) => all.push((endpoint, response)),
            Err(error) => {
                log::troubles(troubles(&error));
                out::error_line(format_args!("Failed to get the status of endpoint {endpoint} ({error})"));
                failed = true;
                failing.extend_from_slice(troubles(&error));
            }
        }
    }
    session.style.show(&Answer::Status(all))?;
    if failed {
        return Err(explained(Failure::silent(Exit::Error), &session, &failing));
    }
    Ok(())
}

/// `endpoint hashkv`
pub async fn hash_kv(matches: &ArgMatches) -> Result<()> {
    let session = open(matches, &[CLUSTER]).await?;
    let revision = REV.number(matches);
    let mut all = Vec::new();
    let mut failed = None;
    for endpoint in endpoints(&session, matches).await? {
        let _progress = Progress::new(format!("hashing the history at {endpoint}"));
        let call = async { session.timed().at(&endpoint)?.hash_kv(revision).await };
        match call.await {
            Ok(response) => all.push((endpoint, response)),
            Err(error) => {
                log::troubles(troubles(&error));
                out::error_line(format_args!("Failed to get the hash of endpoint {endpoint} ({error})"));
                let failure = Failure::new(Exit::Error, &error).of_kind(error.kind());
                failed = Some(explained(failure, &session, troubles(&error)));
            }
        }
    }
    session.style.show(&Answer::HashKv(all))?;
    failed.map_or(Ok(()), Err)
}

/// Opens a session. With `--cluster` the login is left to [`endpoints`], where a failure has another exit code.
pub async fn open(matches: &ArgMatches, shared: &[Flag]) -> Result<Session> {
    let session = Session::without_login(matches, shared).await?;
    if !session.is_on(&CLUSTER, matches)? {
        session.log_in(&session.client).await?;
    }
    Ok(session)
}

/// The endpoints given, or those of all members.
pub async fn endpoints(session: &Session, matches: &ArgMatches) -> Result<Vec<String>> {
    if !session.is_on(&CLUSTER, matches)? {
        return Ok(session.client.endpoints().to_vec());
    }
    session.log_in(&session.client).await.map_err(|failure| failure.exiting(Exit::Error))?;
    let request = MemberListRequest { linearizable: true };
    let listed = session.timed().member_list(request).await;
    let listed = listed.map_err(|error| {
        let what = "failed to fetch endpoints from etcd cluster member list";
        Failure::new(Exit::Error, format!("{what}: {error}")).caused_by(&error)
    })?;
    let urls = listed.members.iter().flat_map(|member| match session.credentials {
        Some(_) => session.client.preferred_urls(&member.client_urls),
        None => member.client_urls.iter().collect(),
    });
    Ok(urls.cloned().collect())
}
