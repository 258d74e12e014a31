//! `member resize`: adds or removes members until the cluster has those of a list. etcd has no such command.
//!
//! Each step follows from the current members, so the command can be interrupted and repeated. The reasons are in
//! `docs/decisions/032-size.md`.

mod plan;

use std::collections::BTreeSet;
use std::time::Duration;

use clap::ArgMatches;
use cmdline::cancellation::{Cancellation, Cancelled};
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::{Flag, Kind};
use cmdline::format::Format;
use cmdline::out;
use cmdline::spec::{CommandSpec, arguments};
use futures_util::future::join_all;
use proto::etcdserverpb::{Member, MemberListRequest};
use quorate_client::{Client, Config, ErrorKind};
use serde_json::Value;

use self::plan::{List, Step};
use super::replace::liveness::{Liveness, probe};
use super::replace::plan::describe;
use super::replace::waiting::{WaitReporter, Waiting};
use super::replace::{PAUSE, StepError, TOO_MANY_LEARNERS};
use super::successors;
use crate::global::Session;

const PREVIOUS: Flag = Flag::text("previous", "", "file with the list that was deployed last; see above");
const ADD_ONLY: Flag = Flag::switch("add-only", "remove no member");
const TIMEOUT: Flag = Flag::new("timeout", Kind::Duration, "0s", "how long to wait (if 0, until interrupted)");
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(5);

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Adds or removes members, one at a time, until the cluster has those of a list

The list has the form of --initial-cluster. New members are added as learners; start them with this list, and
with --initial-cluster-state=existing. All members need --auto-rejoin and --auto-promote-learners. A voter is removed
only if all that remain are running. Replicas stay as they are. The command can be interrupted and repeated.

--previous is for tools that run the command before each deployment. Only members in that file are removed. If it does
not exist, nothing is changed, and a cluster that runs without TLS must match the list. A deployment may be the repair
of a cluster, so one that does not answer causes only a warning, unless the new list drops a member.
",
    ..CommandSpec::new("resize <name=peerURL,...> [options]", "Adds or removes members to match a list")
        .flags(&[ADD_ONLY, PREVIOUS, TIMEOUT])
};

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let [list] = arguments(matches).try_into().map_err(|_| {
        Failure::arguments("member resize expects one argument: all wanted members, as NAME=PEER-URL,...")
    })?;
    let wanted = List::parse(&String::from_utf8_lossy(&list)).map_err(Failure::arguments)?;
    let path = PREVIOUS.value(matches);
    if ADD_ONLY.is_on(matches) {
        if !path.is_empty() {
            return Err(Failure::arguments("give either --add-only or --previous"));
        }
        return resize(matches, connect(matches).await?, &wanted, Some(&wanted)).await;
    }
    if path.is_empty() {
        return resize(matches, connect(matches).await?, &wanted, None).await;
    }
    let previous = match std::fs::read(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            check_takeover(&wanted).await?;
            return out::line(&format!("{path} does not exist, so the members stay as they are."));
        }
        file => {
            file.map_err(|error| error.to_string()).and_then(|file| List::parse(&syntax::text::decode_lossy(&file)))
        }
    };
    let previous = previous.map_err(|reason| Failure::arguments(format!("--previous {path}: {reason}")))?;
    if !wanted.includes(&previous) && !previous.includes(&wanted) {
        return Err(Failure::arguments(format!(
            "the list changes peer URLs, as turning TLS on or off does, and the members would lose each other. Keep the \
             previous URLs, or copy the data to a new cluster. {}",
            if_gone(&path)
        )));
    }
    match connect(matches).await {
        // With the same list, the deployment may be what makes the credentials valid.
        Err(failure) if wanted == previous || (wanted.includes(&previous) && is_unanswered(&failure)) => {
            let cause = failure.text.unwrap_or_default();
            out::warning(&format!("{cause}; if a member is missing when the cluster is back, deploy again"));
            Ok(())
        }
        Err(mut failure) => {
            if is_unanswered(&failure) {
                failure.text = failure.text.map(|text| format!("{text}. {}", if_gone(&path)));
            }
            Err(failure.because(&format!("cannot change the members from the previous list in {path}")))
        }
        Ok(client) => resize(matches, client, &wanted, Some(&previous)).await,
    }
}

/// The advice for a list that has outlasted its cluster. The chart mounts it in a directory with the ConfigMap's name.
fn if_gone(path: &str) -> String {
    format!(
        "If no cluster with that list has ever served, or its data is gone, delete {path}, or the ConfigMap that it comes from"
    )
}

/// Refuses a first deployment over a running cluster with other members. It asks the peer ports without TLS, because the
/// credentials may not exist yet. Usually nothing runs there.
async fn check_takeover(wanted: &List) -> Result<()> {
    let fetch = async |url: &String| {
        let client = Client::new(Config::to([url.replacen("https:", "http:", 1)])).ok()?;
        let page = client.with_timeout(Some(TAKEOVER_TIMEOUT)).members_page().await.ok()?;
        let members: Vec<Value> = serde_json::from_str(&page).ok()?;
        let urls = members.iter().filter_map(|member| member["peerURLs"].as_array()).flatten();
        Some(urls.filter_map(|url| Some(url.as_str()?.to_owned())).collect::<BTreeSet<_>>())
    };
    let urls = wanted.urls();
    let lists: Vec<_> = join_all(urls.iter().map(fetch)).await.into_iter().flatten().collect();
    // A member that lags may have an older list.
    match lists.first().filter(|_| !lists.contains(&urls)) {
        None => Ok(()),
        Some(running) => Err(Failure::arguments(format!(
            "a cluster already runs with the peer URLs {running:?}. Take it over with the same size and without TLS, and \
             change the size afterwards"
        ))),
    }
}

fn is_unanswered(failure: &Failure) -> bool {
    use ErrorKind::{NoLeader, NotReady, Timeout, Unavailable};
    matches!(failure.kind, Some(NoLeader | NotReady | Timeout | Unavailable))
}

/// A client of a cluster that has a quorum.
async fn connect(matches: &ArgMatches) -> Result<Client> {
    let session = Session::without_login(matches, &[]).await?;
    if session.style.format != Format::Simple {
        return Err(Failure::new(Exit::BadFeature, "member resize supports only simple as output format"));
    }
    let listed = async {
        session.log_in(&session.client).await?;
        members(&session.timed()).await.map_err(Failure::from)
    };
    listed.await.map_err(|failure| failure.because("no majority has listed the members"))?;
    Ok(session.timed())
}

async fn members(client: &Client) -> quorate_client::Result<Vec<Member>> {
    Ok(client.member_list(MemberListRequest { linearizable: true }).await?.members)
}

async fn resize(matches: &ArgMatches, mut client: Client, wanted: &List, previous: Option<&List>) -> Result<()> {
    let timeout = Some(TIMEOUT.duration(matches).to_std()).filter(|timeout| !timeout.is_zero());
    let mut reporter = WaitReporter::default();
    let why_kept = if ADD_ONLY.is_on(matches) { "of --add-only" } else { "the previous list lacks it too" };
    let steps = async {
        loop {
            match step(&mut client, wanted, previous, why_kept).await {
                Ok(true) => return Ok(()),
                Ok(false) => reporter.reset(),
                Err(StepError::Failure(failure)) => return Err(failure),
                Err(StepError::Waiting(waiting)) => {
                    reporter.report(waiting)?;
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    };
    let ended = Cancellation::new(timeout)?.or(steps).await;
    ended.unwrap_or_else(|cancelled| {
        let why = reporter.last().map_or_else(|| "the change is not complete".to_owned(), Waiting::to_string);
        let exit = if let Cancelled::Signal(number) = cancelled { Exit::Stopped(number) } else { Exit::Error };
        Err(Failure::new(exit, format!("{why}. Run the same command again to resume")))
    })
}

/// Takes one step. Returns whether none was left.
async fn step(
    client: &mut Client,
    wanted: &List,
    previous: Option<&List>,
    why_kept: &str,
) -> std::result::Result<bool, StepError> {
    let mut members = members(client).await?;
    members.extend(successors::unlisted(client, &members).await);
    members.retain(|member| !member.is_replica() || wanted.has(member));
    match plan::next(&members, wanted, previous).map_err(|reason| Failure::new(Exit::Error, reason))? {
        Step::RemoveLearner(learner) => remove(client, learner).await?,
        Step::RemoveVoter { leaving, staying } => {
            // The given endpoints may all be leaving.
            let mut urls = running_urls(client, &staying).await?;
            urls.extend(client.endpoints().iter().cloned());
            *client = client.to(urls)?;
            remove_voter(client, &leaving, staying[0]).await?;
        }
        Step::Add(name, urls) => match client.member_add_as_learner(urls.to_vec()).await {
            Ok(_) => {
                // A deployment tool starts the member itself.
                let advice = if previous.is_none() {
                    " Start it with --initial-cluster-state=existing and --auto-rejoin."
                } else {
                    ""
                };
                out::line(&format!("Added {name} as a learner at {}.{advice}", urls.join(",")))?;
            }
            Err(error) if error.has_message(TOO_MANY_LEARNERS) => return Err(Waiting::Learners.into()),
            Err(error) => return Err(error.into()),
        },
        Step::Done => {
            for member in members.iter().filter(|member| !wanted.has(member)) {
                out::warning(&format!("member {} stays, because {why_kept}", describe(member)));
            }
            let voters = members.iter().filter(|member| !member.is_learner).count();
            out::line(&format!("Done. Voters: {voters}, learners: {}.", members.len() - voters))?;
            return Ok(true);
        }
    }
    Ok(false)
}

/// A client URL of each member, if they all serve a linearizable read. They then have every acknowledged write.
async fn running_urls(client: &Client, staying: &[&Member]) -> Result<BTreeSet<String>> {
    let mut urls = BTreeSet::new();
    for member in staying {
        let refusal = |why| {
            let member = describe(member);
            Failure::new(Exit::Error, format!("no voter can be removed until member {member} is healthy ({why})"))
        };
        let (url, status) = match probe(client, member).await {
            Liveness::Reachable(url, status) => (url, status),
            Liveness::Unreachable(why) => return Err(refusal(why)),
        };
        // The members that leave might be the ones with the right data.
        if !status.errors.is_empty() {
            return Err(refusal(status.errors.join("; ")));
        }
        members(&client.to_members([&url])?).await.map_err(|error| refusal(error.to_string()))?;
        urls.insert(url);
    }
    Ok(urls)
}

/// Removes one voter. One that is down goes first, because the quorum may need the others until then.
async fn remove_voter(client: &Client, leaving: &[&Member], heir: &Member) -> std::result::Result<(), StepError> {
    let probes = join_all(leaving.iter().map(|&member| async move { (member, probe(client, member).await) })).await;
    let serves = |liveness: &Liveness| matches!(liveness, Liveness::Reachable(_, status) if status.errors.is_empty());
    let (member, liveness) = probes.into_iter().min_by_key(|(_, liveness)| serves(liveness)).expect("a voter leaves");
    match &liveness {
        // A member that is asked to remove itself first sends its clients to the others.
        Liveness::Reachable(url, status) if serves(&liveness) => {
            let own = client.to_members([url])?;
            if status.leader == member.id {
                own.move_leader(heir.id).await.map_err(|error| Waiting::after(&error))?;
            }
            // That takes its --removal-delay, which is not known here. The keepalive notices a member that hangs.
            remove(&own.with_timeout(None), member).await
        }
        _ => remove(client, member).await,
    }
}

async fn remove(client: &Client, member: &Member) -> std::result::Result<(), StepError> {
    client.member_remove(member.id).await?;
    Ok(out::line(&format!("Removed member {} at {}.", describe(member), member.peer_urls.join(",")))?)
}
