//! `member add`

use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::spec::{CommandSpec, arguments};
use proto::etcdserverpb::MemberAddResponse;
use quorate_client::{Client, Code};

use super::peer_urls::split;
use crate::global::Session;
use crate::print::Answer;
use crate::print::joining::JoinSettings;

const PEER_URLS: Flag = Flag::text("peer-urls", "", "comma separated peer URLs for the new member.");
const LEARNER: Flag = Flag::switch("learner", "indicates if the new member is raft learner");
const REPLICA: Flag = Flag::switch("replica", "add a learner that serves clients, and is never promoted automatically");

/// The command.
pub const COMMAND: CommandSpec = CommandSpec::new("add <memberName> [options]", "Adds a member into the cluster")
    .flags(&[PEER_URLS, LEARNER, REPLICA]);

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let name = match arguments(matches).as_slice() {
        [] => return Err(Failure::arguments("member name not provided")),
        [name] => String::from_utf8_lossy(name).into_owned(),
        all => return Err(Failure::arguments(too_many(all))),
    };
    let typed = PEER_URLS.value(matches);
    let urls = split(&typed)?;
    let session = Session::open(matches).await?;
    let client = session.timed();
    let response = if REPLICA.is_on(matches) {
        replica(&client, urls).await?
    } else if LEARNER.is_on(matches) {
        client.member_add_as_learner(urls).await?
    } else {
        client.member_add(urls).await?
    };
    let id = response.member.as_ref().map_or(0, |member| member.id);
    let joining = JoinSettings::new(id, &name, &typed, &response.members);
    if let Some(warning) = joining.warning() {
        out::warning(&warning);
    }
    session.style.show(&Answer::MemberAdd(response, joining))
}

/// Adds a replica, and explains the error of a member that knows none.
pub(super) async fn replica(client: &Client, urls: Vec<String>) -> Result<MemberAddResponse> {
    client.member_add_as_replica(urls).await.map_err(|error| match error.code() {
        Some(Code::Unimplemented) => Failure::new(
            Exit::Error,
            "cannot add a replica: this endpoint runs etcd, or a build of Quorate without replicas. Switch or upgrade \
             all members first",
        ),
        _ => error.into(),
    })
}

fn too_many(arguments: &[Vec<u8>]) -> String {
    let words = arguments.iter().map(|word| String::from_utf8_lossy(word));
    let urls = words.filter(|word| word.to_lowercase().starts_with("http"));
    let hints: String = urls.map(|url| format!(", did you mean --peer-urls={url}")).collect();
    format!("too many arguments{hints}")
}
