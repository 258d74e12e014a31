//! `member replace`: replaces a member with a new one. etcd has no such command.
//!
//! Each round lists the members. `plan` derives the next step from that list and from progress markers stored in the
//! cluster. The command can therefore be interrupted at any point and resumed, even from another machine.

mod errors;
mod link;
pub mod liveness;
mod marker;
pub mod plan;
mod replica;
pub mod waiting;

use std::time::Duration;

use clap::ArgMatches;
use cmdline::cancellation::{Cancellation, Cancelled};
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::{Flag, Kind};
use cmdline::format::Format;
use cmdline::out;
use cmdline::spec::{CommandSpec, arguments};
use proto::etcdserverpb::{Member, MemberListRequest};
use proto::quoratepb::SurveyRequest;
use quorate_client::Client;
use syntax::{go, shell_word};
use tokio::time::sleep;

use self::errors::{already_claimed, ambiguous_name, learner_limit, unknown_learner};
use self::link::Link;
use self::liveness::Liveness;
use self::plan::{Lookup, Step, describe};
use self::waiting::{WaitReporter, Waiting};
use super::peer_urls::split;
use super::promotion::{self, Failed, NEEDS_LEADER, NOT_LEADER};
use crate::global::Session;
use crate::print::Answer;
use crate::print::joining::JoinSettings;

const NAME: Flag = Flag::text("name", "", "name of the new member (default: the old member's name, made unique)");
const TIMEOUT: Flag =
    Flag::new("timeout", Kind::Duration, "0s", "how long to wait for the new member (if 0, until interrupted)");

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Replaces a member with a new one, at the same or different peer URLs

Specify the old member by id or name, and the new member's peer URLs as a comma-separated list. The command prints
the settings for starting the new member, and waits until it has caught up. The old member is removed last,
unless it does not respond or the new member needs its URLs. In those cases it is removed first.

For a replica, the command adds a new replica, prints the remaining steps, and ends. It removes the old one only if
the new one needs its URLs.

The command can be interrupted at any point. Run it again within 30 days: it resumes, or prints the remaining steps.
",
    ..CommandSpec::new("replace <memberID or name> <peerURLs> [options]", "Replaces a member with a new one")
        .flags(&[NAME, TIMEOUT])
};

/// The polling interval. The cluster sends no notification when a member starts or catches up.
pub(super) const PAUSE: Duration = Duration::from_secs(1);
/// How many promotions in a row may miss the leader. An election causes that too.
const MISSES_MAX: u32 = 5;
pub(super) const TOO_MANY_LEARNERS: &str = "etcdserver: too many learner members in cluster";

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let arguments = arguments(matches);
    let [old, urls] = arguments.as_slice() else {
        return Err(Failure::arguments("member replace expects two arguments: a member ID or name, and peer URLs"));
    };
    let [old, typed] = [old, urls].map(|word| String::from_utf8_lossy(word).into_owned());
    let urls = split(&typed)?;
    let session = Session::open(matches).await?;
    if session.style.format != Format::Simple {
        return Err(Failure::new(Exit::BadFeature, "member replace supports only simple as output format"));
    }
    let timeout = Some(TIMEOUT.duration(matches).to_std()).filter(|timeout| !timeout.is_zero());
    let mut cancellation = Cancellation::new(timeout)?;
    let name = NAME.value(matches);
    let client = session.timed();
    let mut replacement = Replacement {
        session,
        client,
        typed,
        urls,
        name,
        needs_name: false,
        old: None,
        is_marked: false,
        added: None,
        new: None,
        can_resume: true,
        has_promoted: false,
        misses: 0,
        reporter: WaitReporter::default(),
    };
    let ended = cancellation.or(replacement.run(&old)).await;
    ended.unwrap_or_else(|cancelled| Err(replacement.unfinished(cancelled, timeout.unwrap_or_default())))
}

/// The state of one run.
struct Replacement {
    session: Session,
    client: Client,
    /// The peer URLs of the new member, as typed and as a list.
    typed: String,
    urls: Vec<String>,
    /// The preferred name of the new member, or empty.
    name: String,
    /// Whether the name comes only from the member list, which loses it with the old member.
    needs_name: bool,
    /// The old member, if it existed at the start of this run.
    old: Option<Member>,
    /// Whether this replacement has begun, in this run or according to a marker.
    is_marked: bool,
    /// The id of the learner that this run has added.
    added: Option<u64>,
    /// The id of the new member, once it is confirmed as the replacement of the old one.
    new: Option<u64>,
    /// Whether all markers were written. An alarm can prevent that.
    can_resume: bool,
    /// Whether this run has promoted the new member.
    has_promoted: bool,
    /// The promotions in a row that have missed the leader.
    misses: u32,
    reporter: WaitReporter,
}

impl Replacement {
    async fn run(&mut self, old: &str) -> Result<()> {
        let members = self.members().await?;
        match plan::find(&members, old, &self.urls).map_err(Failure::arguments)? {
            Lookup::Old(member) => {
                self.is_marked = self.is_begun(&format!("{:x}", member.id)).await?;
                self.old = Some(member.clone());
            }
            Lookup::NotFound => self.is_marked = self.is_begun(old).await?,
            // Interrupted before the old member was removed.
            Lookup::Ambiguous(candidate) if self.is_begun(&format!("{:x}", candidate.id)).await? => {
                (self.old, self.is_marked) = (Some(candidate.clone()), true);
            }
            // This is the new member, unless it is unreachable: then it may need replacing again.
            Lookup::Ambiguous(candidate) if self.is_begun(old).await? && !self.is_lost(candidate).await => {
                self.is_marked = true
            }
            Lookup::Ambiguous(candidate) => return Err(Failure::arguments(ambiguous_name(candidate, &self.typed))),
        }
        if self.name.is_empty() {
            let is_id = go::number::parse_uint(old.as_bytes(), 16).is_ok();
            let typed = if is_id { "" } else { old };
            self.name = self.old.as_ref().map_or(typed, |old| &old.name).to_owned();
            self.needs_name = is_id && !self.name.is_empty();
        }
        if let Some(old) = self.old.as_ref().filter(|old| old.is_replica()) {
            let added = replica::replace(&self.client, old, &self.urls).await?;
            return self.show_settings(&added.member.unwrap_or_default(), &added.members);
        }

        let mut has_shown_settings = false;
        loop {
            let done = match self.members().await {
                Ok(members) => self.step(&members, &mut has_shown_settings).await,
                Err(error) => Err(error.into()),
            };
            match done {
                Ok(true) => return Ok(()),
                Ok(false) => self.reporter.reset(),
                Err(StepError::Failure(failure)) => return Err(failure),
                Err(StepError::Waiting(waiting)) => {
                    self.reporter.report(waiting)?;
                    sleep(PAUSE).await;
                }
            }
        }
    }

    async fn is_begun(&self, old: &str) -> quorate_client::Result<bool> {
        marker::has_begun(&self.client, old, &self.urls).await
    }

    /// Whether the current membership belongs to this replacement. If both members exist, the new one must have been
    /// added for the old one.
    ///
    /// The proof is a marker, or that this run has added the learner. A learner without a marker may belong to another
    /// replacement, which has removed its old member first or runs during an alarm. Using it would remove two members.
    async fn owns_state(&mut self, members: &[Member]) -> std::result::Result<bool, StepError> {
        let id = self.old.as_ref().map(|old| old.id);
        let old = members.iter().find(|member| Some(member.id) == id);
        let (Some(old), Some(new)) = (old, plan::new_member(members, id, &self.urls)) else {
            return Ok(self.is_marked);
        };
        if self.new == Some(new.id) {
            return Ok(true);
        }
        if !marker::is_pair(&self.client, old.id, new.id).await? {
            for other in members.iter().filter(|other| ![old.id, new.id].contains(&other.id)) {
                if marker::is_pair(&self.client, other.id, new.id).await? {
                    return Err(Failure::arguments(already_claimed(new, other)).into());
                }
            }
            if !new.is_learner {
                return Ok(false);
            }
            if self.added != Some(new.id) {
                return Err(Failure::arguments(unknown_learner(new, old)).into());
            }
            self.can_resume &= marker::write_pair(&self.client, old.id, new.id).await?;
        }
        self.new = Some(new.id);
        Ok(true)
    }

    /// Whether the member is an unreachable voter. Learners do not count, because they may not have started yet.
    async fn is_lost(&self, member: &Member) -> bool {
        !member.is_learner && matches!(liveness::probe(&self.client, member).await, Liveness::Unreachable(_))
    }

    async fn members(&self) -> quorate_client::Result<Vec<Member>> {
        Ok(self.client.member_list(MemberListRequest { linearizable: true }).await?.members)
    }

    /// Executes the next step. Returns whether the replacement is complete.
    async fn step(
        &mut self,
        members: &[Member],
        has_shown_settings: &mut bool,
    ) -> std::result::Result<bool, StepError> {
        let old = self.old.as_ref().map(|old| old.id);
        let has_begun = self.owns_state(members).await?;
        let step = plan::next(members, old, &self.urls, has_begun).map_err(Failure::arguments)?;
        if let Some(old) = &self.old
            && !self.is_marked
        {
            self.can_resume &= marker::write_begun(&self.client, old, &self.urls).await?;
            self.is_marked = true;
        }
        match step {
            Step::Begin(old) => self.begin(old, members).await?,
            Step::FreeUrls(old) => {
                out::line(&format!("Member {} is removed first: the new one needs its URLs.", describe(old)))?;
                self.remove(old, members).await?;
            }
            Step::Add => self.add(members).await?,
            Step::Promote(new) => {
                if !*has_shown_settings && !self.has_started(new, members).await {
                    *has_shown_settings = true;
                    self.show_settings(new, members)?;
                }
                self.promote(new, members).await?;
            }
            Step::Retire { new, .. } if new.name.is_empty() => return Err(Waiting::Promoted.into()),
            Step::Retire { old, new } => {
                // A successful promotion already proves that the member is running.
                if !self.has_promoted
                    && let Liveness::Unreachable(why) = liveness::probe(&self.client, new).await
                {
                    return Err(Waiting::Unreachable(why, old.id).into());
                }
                self.transfer_leadership(old, new).await;
                self.remove(old, members).await?;
            }
            Step::Done(new) => {
                let urls = new.peer_urls.join(",");
                let text = match &self.old {
                    Some(old) => format!("Member {} is replaced by member {} at {urls}.", describe(old), describe(new)),
                    None => format!("Member {} at {urls} has its vote: the replacement is complete.", describe(new)),
                };
                out::line(&text)?;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Adds the new member, or first removes the old one if it is down.
    ///
    /// The old member may be unreachable only from this machine. It counts as down only if the cluster also refuses the
    /// addition as unhealthy.
    async fn begin(&mut self, old: &Member, members: &[Member]) -> std::result::Result<(), StepError> {
        let liveness = liveness::probe(&self.client, old).await;
        match (self.add(members).await, liveness) {
            // etcd before 3.7 refuses additions while any voter is down, so rule out the other voters.
            (Err(StepError::Waiting(Waiting::Unhealthy)), Liveness::Unreachable(why))
                if self.others_answer(old, members).await =>
            {
                let is_plain =
                    self.client.preferred_urls(&old.client_urls).iter().any(|url| self.client.is_downgrade(url));
                if is_plain && self.session.credentials.is_some() {
                    let text = format!(
                        "the cluster refuses a new member now, and member {} cannot be asked whether it runs ({why}). \
                         If it runs, try again. Otherwise remove it first, and then add the new one",
                        describe(old)
                    );
                    return Err(Failure::new(Exit::Error, text).into());
                }
                out::line(&format!("Member {} does not answer ({why}): it is removed first.", describe(old)))?;
                self.remove(old, members).await
            }
            (added, _) => {
                added?;
                Ok(out::line(&format!("Member {} stays until the new one has its data.", describe(old)))?)
            }
        }
    }

    /// Whether all other voters can be reached.
    async fn others_answer(&self, old: &Member, members: &[Member]) -> bool {
        for other in members.iter().filter(|member| member.id != old.id && !member.is_learner) {
            if matches!(liveness::probe(&self.client, other).await, Liveness::Unreachable(_)) {
                return false;
            }
        }
        true
    }

    async fn add(&mut self, members: &[Member]) -> std::result::Result<(), StepError> {
        let learner = members.iter().find(|member| member.is_ordinary_learner());
        let response = match (self.client.member_add_as_learner(self.urls.clone()).await, learner) {
            (Err(error), Some(learner)) if error.has_message(TOO_MANY_LEARNERS) => {
                return Err(Failure::new(Exit::Error, learner_limit(learner)).into());
            }
            (response, _) => response?,
        };
        let id = response.member.as_ref().map_or(0, |member| member.id);
        self.added = Some(id);
        let cluster = response.header.map_or(0, |header| header.cluster_id);
        Ok(out::line(&format!("Member {id:16x} added as learner to cluster {cluster:16x}"))?)
    }

    /// Whether the new member is known to have started. It must not be started again with an empty directory then.
    async fn has_started(&self, new: &Member, members: &[Member]) -> bool {
        let is_connected =
            async || matches!(link::observe(&self.client, members, new.id).await, Link::Up | Link::Snapshot { .. });
        !new.name.is_empty() || (self.added != Some(new.id) && is_connected().await)
    }

    /// Prints the settings for the new member, as `member add` does.
    fn show_settings(&self, new: &Member, members: &[Member]) -> Result<()> {
        let own = format!("{:x}", new.id);
        let preferred = if self.name.is_empty() { &own } else { &self.name };
        let name = plan::name(members, new.id, preferred);
        let joining = JoinSettings::new(new.id, &name, &self.typed, members);
        if let Some(warning) = joining.warning() {
            out::warning(&warning);
        }
        let unknown = " The old member's name is unknown, so the name is the new id. --name sets another.";
        let other = if self.name.is_empty() { unknown } else { "" };
        let start = "Start the new member with these settings and an empty data directory. Move any old data aside.";
        out::line(&format!("\n{joining}\n{start}{other}"))
    }

    async fn promote(&mut self, new: &Member, members: &[Member]) -> std::result::Result<(), StepError> {
        const BEHIND: &str = "etcdserver: can only promote a learner member which is in sync with leader";
        let misses = std::mem::take(&mut self.misses);
        let response = match promotion::promote(&self.session, &self.client, new.id).await {
            Err(failed) if failed.error.has_message(BEHIND) => return Err(self.lag_reason(new, members).await.into()),
            Err(Failed { error, needs_leader }) if needs_leader || error.has_message(NOT_LEADER) => {
                let why = if needs_leader { NEEDS_LEADER } else { NOT_LEADER };
                self.misses = misses + 1;
                if self.misses < MISSES_MAX {
                    return Err(Waiting::Cluster(why.to_owned(), quorate_client::ErrorKind::NotLeader).into());
                }
                let text = format!("{why}. Run the command again to resume{}", self.name_hint());
                return Err(Failure::new(Exit::Error, text).into());
            }
            other => other.map_err(|failed| failed.error)?,
        };
        self.has_promoted = true;
        Ok(self.session.style.show(&Answer::MemberPromote(new.id, response))?)
    }

    /// Why the new member cannot be promoted yet.
    async fn lag_reason(&self, new: &Member, members: &[Member]) -> Waiting {
        let link = link::observe(&self.client, members, new.id).await;
        let reason = self.progress(new, link).await;
        if matches!(link, Link::Down | Link::Unknown)
            && let Ok(survey) = self.client.survey(SurveyRequest::default()).await
        {
            return reason.with_tls_errors(&survey.members, new.id);
        }
        reason
    }

    async fn progress(&self, new: &Member, link: Link) -> Waiting {
        if new.name.is_empty() || matches!(link, Link::Snapshot { .. }) {
            return Waiting::on(link);
        }
        match (liveness::probe(&self.client, new).await, self.client.status().await) {
            (Liveness::Unreachable(why), _) if link != Link::Up => Waiting::Silent(why),
            (Liveness::Reachable(_, own), Ok(other)) => {
                Waiting::Behind(other.raft_index.saturating_sub(own.raft_applied_index))
            }
            (_, Err(error)) => Waiting::after(&error),
            _ => Waiting::CatchingUp,
        }
    }

    /// Transfers leadership to the new member if the old one leads, so that clients need not wait for an election.
    async fn transfer_leadership(&self, old: &Member, new: &Member) {
        if let Liveness::Reachable(url, status) = liveness::probe(&self.client, old).await
            && status.leader == old.id
            && let Ok(leader) = self.client.at(&url)
        {
            // If the transfer fails, an election follows the removal.
            drop(leader.move_leader(new.id).await);
        }
    }

    async fn remove(&mut self, old: &Member, members: &[Member]) -> std::result::Result<(), StepError> {
        self.client = self.client_with_fallback(old, members).await?;
        let response = self.client.member_remove(old.id).await?;
        Ok(self.session.style.show(&Answer::MemberRemove(old.id, response))?)
    }

    /// A client with another member as an additional endpoint, because the old member may be the only one given.
    async fn client_with_fallback(&self, old: &Member, members: &[Member]) -> Result<Client> {
        for other in members.iter().filter(|other| other.id != old.id && !other.is_learner) {
            if let Liveness::Reachable(url, _) = liveness::probe(&self.client, other).await {
                let given = self.session.client.endpoints().iter().cloned();
                return Ok(self.client.to(given.chain([url]))?);
            }
        }
        Ok(self.client.clone())
    }

    /// What a resumed run needs to print the same name, as a further sentence.
    fn name_hint(&self) -> String {
        if self.needs_name {
            format!(". Add --name={} to keep the name", shell_word(&self.name))
        } else {
            String::new()
        }
    }

    /// The failure for an interrupt or a timeout.
    fn unfinished(&self, cancelled: Cancelled, timeout: Duration) -> Failure {
        let advice = if self.can_resume {
            &format!("Run the same command again to resume{}", self.name_hint())
        } else {
            "Run the same command again to resume, or to see how to complete the replacement"
        };
        let why = self.reporter.last().map_or_else(|| "the replacement is not complete".to_owned(), Waiting::to_string);
        match cancelled {
            Cancelled::Signal(number) => {
                out::error_line(format_args!("Interrupted. {advice}."));
                Failure::silent(Exit::Stopped(number))
            }
            Cancelled::Timeout => {
                let timeout = go::Duration::from(timeout);
                let kind = self.reporter.last().and_then(Waiting::error_kind);
                Failure { kind, ..Failure::new(Exit::Error, format!("{why} after {timeout}. {advice}")) }
            }
        }
    }
}

/// Why a step failed.
pub(super) enum StepError {
    /// A temporary condition; the step is retried.
    Waiting(Waiting),
    /// A permanent error.
    Failure(Failure),
}

impl From<Waiting> for StepError {
    fn from(waiting: Waiting) -> Self {
        StepError::Waiting(waiting)
    }
}

impl From<Failure> for StepError {
    fn from(failure: Failure) -> Self {
        StepError::Failure(failure)
    }
}

impl From<quorate_client::Error> for StepError {
    fn from(error: quorate_client::Error) -> Self {
        Waiting::of(&error).map_or_else(|| StepError::Failure(error.into()), StepError::Waiting)
    }
}
