//! `member`: cluster membership.

pub mod add;
pub mod lookup;
mod peer_urls;
mod promotion;
pub mod replace;
pub mod resize;
mod successors;

use clap::ArgMatches;
use cmdline::fail::{Failure, Result};
use cmdline::flag::Flag;
use cmdline::format::Format;
use cmdline::out;
use cmdline::spec::{CommandSpec, arguments};
use proto::etcdserverpb::{Member, MemberListRequest};

use self::lookup::ID_OR_NAME;
use self::peer_urls::split;
use crate::advice;
use crate::cmd::get::serializable;
use crate::global::Session;
use crate::print::Answer;

const CONSISTENCY: Flag = Flag::text("consistency", "l", "Linearizable(l) or Serializable(s)");
const PEER_URLS: Flag = Flag::text("peer-urls", "", "comma separated peer URLs for the updated member.");

/// The commands.
pub const COMMAND: CommandSpec = CommandSpec::new("member <subcommand>", "Membership related commands").subcommands(&[
    add::COMMAND,
    CommandSpec { long: ID_OR_NAME, ..CommandSpec::new("remove <memberID>", "Removes a member from the cluster") },
    CommandSpec { long: ID_OR_NAME, ..CommandSpec::new("update <memberID> [options]", "Updates a member in the cluster").flags(&[PEER_URLS]) },
    CommandSpec {
        long: "Promotes a non-voting learner member to a voting one in the cluster. It is given by its id or its name.\n",
        ..CommandSpec::new("promote <memberID>", "Promotes a non-voting member in the cluster")
    },
    replace::COMMAND,
    resize::COMMAND,
    CommandSpec {
        long: "\
When --write-out is set to simple, this command prints a comma-separated list for each member.
The items in the lists are ID, Status, Name, Peer Addrs, Client Addrs, Is Learner.
",
        ..CommandSpec::new("list", "Lists all members in the cluster").flags(&[CONSISTENCY]).without_arguments()
    },
]);

/// `member list`
pub async fn list(matches: &ArgMatches) -> Result<()> {
    let serializable = serializable(&CONSISTENCY.value(matches))?;
    let session = Session::open(matches).await?;
    let request = MemberListRequest { linearizable: !serializable };
    let response = session.timed().member_list(request).await?;
    let listed = response.members.clone();
    session.style.show(&Answer::Members(response))?;
    if matches!(session.style.format, Format::Simple | Format::Table) {
        warn_of_successors(&session, &listed).await;
    }
    Ok(())
}

/// Names the successors of lost members that are not added yet. They stay out of the standard output, from which scripts
/// build the initial cluster of a new member.
async fn warn_of_successors(session: &Session, listed: &[Member]) {
    for successor in successors::unlisted(&session.client, listed).await {
        let (id, urls) = (syntax::hex(successor.id), successor.peer_urls.join(","));
        out::warning(&advice::text(&format!(
            "member {id} is still to be added at {urls}, in place of one that has lost its data; \
             `etcdctl member remove {id}` cancels that"
        )));
    }
}

/// `member remove`
pub async fn remove(matches: &ArgMatches) -> Result<()> {
    let typed = argument(matches)?;
    let session = Session::open(matches).await?;
    let id = id(&session, &typed).await?;
    let host = generated_host(&session, id).await;

    let response = session.timed().member_remove(id).await?;
    if let Some(host) = host {
        out::warning(&format!(
            "the member's host still has access to all keys at the peer ports. Unless it is to join again, revoke it with \
             `etcdutl cluster remove-member {host}`"
        ));
    }
    session.style.show(&Answer::MemberRemove(id, response))
}

/// The name of a member's host as a word for a shell, in a cluster of `etcdutl cluster init`.
async fn generated_host(session: &Session, id: u64) -> Option<String> {
    crate::folder::of(session.certificate.as_ref())?;

    let listed = session.timed().member_list(MemberListRequest { linearizable: false }).await;
    let member = listed.into_iter().flat_map(|it| it.members).find(|it| it.id == id && !it.name.is_empty());
    Some(member.map_or("NAME".to_owned(), |it| syntax::shell_operand(it.name.as_bytes())))
}

/// `member update`
pub async fn update(matches: &ArgMatches) -> Result<()> {
    let typed = argument(matches)?;
    let urls = split(&PEER_URLS.value(matches))?;
    let session = Session::open(matches).await?;
    let id = id(&session, &typed).await?;
    let response = session.timed().member_update(id, urls).await?;
    session.style.show(&Answer::MemberUpdate(id, response))
}

/// `member promote`
pub async fn promote(matches: &ArgMatches) -> Result<()> {
    let typed = argument(matches)?;
    let session = Session::open(matches).await?;
    let id = id(&session, &typed).await?;
    let response = promotion::promote(&session, &session.timed(), id).await;
    if response.as_ref().is_err_and(|failed| failed.needs_leader) {
        out::warning(promotion::NEEDS_LEADER);
    }
    session.style.show(&Answer::MemberPromote(id, response.map_err(|failed| failed.error)?))
}

fn argument(matches: &ArgMatches) -> Result<Vec<u8>> {
    let [typed] = arguments(matches).try_into().map_err(|_| Failure::arguments("member ID is not provided"))?;
    Ok(typed)
}

async fn id(session: &Session, typed: &[u8]) -> Result<u64> {
    lookup::id_of(session, typed, |why| Failure::arguments(format!("bad member ID arg ({why}), expecting ID in Hex")))
        .await
}
