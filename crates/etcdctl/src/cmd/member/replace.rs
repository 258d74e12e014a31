//! `member replace`: a new member in place of an old one. etcd has no such command.
//!
//! Every round lists the members, and `plan` finds the next step from them and from notes in the cluster about what has
//! begun. So the command can be ended and started again at any point, also on another machine.

mod life;
mod mistakes;
mod note;
mod plan;
mod waiting;

use std::time::Duration;

use clap::ArgMatches;
use client::Client;
use proto::etcdserverpb::{Member, MemberListRequest};
use tokio::time::sleep;

use self::life::Life;
use self::mistakes::{doubtful, in_the_way, taken, unknown_learner};
use self::plan::{Meant, Step, called};
use self::waiting::{Told, Waiting};
use super::peer_urls::split;
use crate::cmd::limit::{Cut, Limit};
use crate::fail::{Exit, Failure, Result};
use crate::flag::{Flag, Kind};
use crate::global::Session;
use crate::go;
use crate::out;
use crate::print::joining::Joining;
use crate::print::{Answer, Format};
use crate::verb::{Verb, arguments};

const NAME: Flag = Flag::text("name", "", "name of the new member (default: that of the old one, or one like it)");
const TIMEOUT: Flag =
    Flag::new("timeout", Kind::Duration, "0s", "how long to wait for the new member (if 0, until interrupted)");

/// The command.
pub const VERB: Verb = Verb {
    long: "\
Replaces a member by a new one at other peer URLs, or at the same

The old member is given by its id or name, the peer URLs of the new one with commas between them. The command prints
the settings to start the new member with, and waits until it has all data. An old member that answers is removed last.
One that does not answer, or whose URLs the new one needs, is removed first.

The command can be interrupted at any point. Started again within 30 days, it goes on from there.
",
    ..Verb::new("replace <memberID or name> <peerURLs> [options]", "Replaces a member by a new one")
        .flags(&[NAME, TIMEOUT])
};

/// Time between two looks at the cluster: it does not tell when a member has started or caught up.
const PAUSE: Duration = Duration::from_secs(1);

/// Runs it.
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
    let mut limit = Limit::new(timeout)?;
    let name = NAME.value(matches);
    let client = session.timed();
    let mut work = Work {
        session,
        client,
        typed,
        urls,
        name,
        old: None,
        is_noted: false,
        added: None,
        new: None,
        can_resume: true,
        has_promoted: false,
        told: Told::default(),
    };
    let ended = limit.or(work.run(&old)).await;
    ended.unwrap_or_else(|cut| Err(work.unfinished(cut, timeout.unwrap_or_default())))
}

/// A replacement.
struct Work {
    session: Session,
    client: Client,
    /// The URLs of the new member as they were typed, and each of them.
    typed: String,
    urls: Vec<String>,
    /// The wished name of the new member; empty if it does not matter.
    name: String,
    /// The old member as it was found.
    old: Option<Member>,
    /// Whether this replacement has begun, in this run or by a note in the cluster.
    is_noted: bool,
    /// The id of the learner that this run has added.
    added: Option<u64>,
    /// The id of the new member, once it is known to be there for the old one.
    new: Option<u64>,
    /// Whether the cluster has taken all notes. An alarm can keep it from that.
    can_resume: bool,
    /// Whether this run has given the new member its vote.
    has_promoted: bool,
    told: Told,
}

impl Work {
    async fn run(&mut self, old: &str) -> Result<()> {
        let members = self.members().await?;
        match plan::find(&members, old, &self.urls).map_err(Failure::arguments)? {
            Meant::Old(member) => {
                self.is_noted = self.is_begun(&format!("{:x}", member.id)).await?;
                self.old = Some(member.clone());
            }
            Meant::Nobody => self.is_noted = self.is_begun(old).await?,
            // Interrupted before the old member was removed.
            Meant::Either(either) if self.is_begun(&format!("{:x}", either.id)).await? => {
                (self.old, self.is_noted) = (Some(either.clone()), true);
            }
            // The new member. One that does not answer may have been lost again.
            Meant::Either(either) if self.is_begun(old).await? && !self.is_lost(either).await => self.is_noted = true,
            Meant::Either(either) => return Err(Failure::arguments(doubtful(either, &self.typed))),
        }
        if self.name.is_empty() {
            let is_id = go::number::parse_uint(old.as_bytes(), 16).is_ok();
            let typed = if is_id { "" } else { old };
            self.name = self.old.as_ref().map_or(typed, |old| &old.name).to_owned();
        }
        let mut has_shown_settings = false;
        loop {
            let done = match self.members().await {
                Ok(members) => self.step(&members, &mut has_shown_settings).await,
                Err(error) => Err(error.into()),
            };
            match done {
                Ok(true) => return Ok(()),
                Ok(false) => self.told.forget(),
                Err(Obstacle::Failure(failure)) => return Err(failure),
                Err(Obstacle::Waiting(waiting)) => {
                    self.told.tell(waiting)?;
                    sleep(PAUSE).await;
                }
            }
        }
    }

    async fn is_begun(&self, old: &str) -> client::Result<bool> {
        note::has_begun(&self.client, old, &self.urls).await
    }

    /// Whether the new member, where it is there beside the old one, was added to take its place.
    ///
    /// A learner that was added for no other member counts as such. A voter needs the note: if the URL is wrong, or another
    /// replacement has used it since, a healthy member would be removed.
    async fn is_own(&mut self, members: &[Member]) -> std::result::Result<bool, Obstacle> {
        let id = self.old.as_ref().map(|old| old.id);
        let old = members.iter().find(|member| Some(member.id) == id);
        let (Some(old), Some(new)) = (old, plan::newcomer(members, id, &self.urls)) else {
            return Ok(self.is_noted);
        };
        if self.new == Some(new.id) {
            return Ok(true);
        }
        if !note::is_pair(&self.client, old.id, new.id).await? {
            for other in members.iter().filter(|other| ![old.id, new.id].contains(&other.id)) {
                if note::is_pair(&self.client, other.id, new.id).await? {
                    return Err(Failure::arguments(taken(new, other)).into());
                }
            }
            if !new.is_learner {
                return Ok(false);
            }
            let is_written = note::write_pair(&self.client, old.id, new.id).await?;
            // During an alarm the note of another replacement may be missing or unreadable. If both replacements used
            // this learner, two members would be removed for it.
            if !is_written && self.added != Some(new.id) {
                return Err(Failure::arguments(unknown_learner(new, old)).into());
            }
            self.can_resume &= is_written;
        }
        self.new = Some(new.id);
        Ok(true)
    }

    /// Whether a voter does not answer. A learner may not have started yet.
    async fn is_lost(&self, member: &Member) -> bool {
        !member.is_learner && matches!(life::ask(&self.client, member).await, Life::Silent(_))
    }

    async fn members(&self) -> client::Result<Vec<Member>> {
        Ok(self.client.member_list(MemberListRequest { linearizable: true }).await?.members)
    }

    /// Does what comes next; whether that was all.
    async fn step(&mut self, members: &[Member], has_shown_settings: &mut bool) -> std::result::Result<bool, Obstacle> {
        let old = self.old.as_ref().map(|old| old.id);
        let has_begun = self.is_own(members).await?;
        let step = plan::next(members, old, &self.urls, has_begun).map_err(Failure::arguments)?;
        if let Some(old) = &self.old
            && !self.is_noted
        {
            self.can_resume &= note::write_begun(&self.client, old, &self.urls).await?;
            self.is_noted = true;
        }
        match step {
            Step::Begin(old) => self.begin(old, members).await?,
            Step::MakeRoom(old) => {
                out::line(&format!("Member {} is removed first: the new one needs its URLs.", called(old)))?;
                self.remove(old, members).await?;
            }
            Step::Add => self.add(members).await?,
            Step::Promote(new) => {
                if new.name.is_empty() && !*has_shown_settings {
                    *has_shown_settings = true;
                    self.show_settings(new, members)?;
                }
                self.promote(new).await?;
            }
            Step::Retire { new, .. } if new.name.is_empty() => return Err(Waiting::NotStarted.into()),
            Step::Retire { old, new } => {
                // One that was promoted just now has shown that it is there.
                if !self.has_promoted
                    && let Life::Silent(why) = life::ask(&self.client, new).await
                {
                    return Err(Waiting::Unreachable(why, old.id).into());
                }
                self.hand_over(old, new).await;
                self.remove(old, members).await?;
            }
            Step::Done(new) => {
                let urls = new.peer_urls.join(",");
                let text = match &self.old {
                    Some(old) => format!("Member {} is replaced by member {} at {urls}.", called(old), called(new)),
                    None => format!("Member {} at {urls} has its vote: the replacement is complete.", called(new)),
                };
                out::line(&text)?;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Adds the new member beside the old one, or removes that first if it is dead.
    ///
    /// It may only be out of reach from here. The cluster knows: it takes no member in while one is missing that it needs.
    async fn begin(&mut self, old: &Member, members: &[Member]) -> std::result::Result<(), Obstacle> {
        let life = life::ask(&self.client, old).await;
        match (self.add(members).await, life) {
            // etcd before 3.7 takes no member in while any voter is missing, and this one may only be out of reach from here.
            (Err(Obstacle::Waiting(Waiting::Unhealthy)), Life::Silent(why))
                if self.others_answer(old, members).await =>
            {
                out::line(&format!("Member {} does not answer ({why}): it is removed first.", called(old)))?;
                self.remove(old, members).await
            }
            (added, _) => {
                added?;
                Ok(out::line(&format!("Member {} stays until the new one has its data.", called(old)))?)
            }
        }
    }

    /// Whether all other voters can be reached.
    async fn others_answer(&self, old: &Member, members: &[Member]) -> bool {
        for other in members.iter().filter(|member| member.id != old.id && !member.is_learner) {
            if matches!(life::ask(&self.client, other).await, Life::Silent(_)) {
                return false;
            }
        }
        true
    }

    async fn add(&mut self, members: &[Member]) -> std::result::Result<(), Obstacle> {
        const TOO_MANY: &str = "etcdserver: too many learner members in cluster";
        let learner = members.iter().find(|member| member.is_learner);
        let response = match (self.client.member_add_as_learner(self.urls.clone()).await, learner) {
            (Err(error), Some(learner)) if error.says(TOO_MANY) => {
                return Err(Failure::new(Exit::Error, in_the_way(learner)).into());
            }
            (response, _) => response?,
        };
        let id = response.member.as_ref().map_or(0, |member| member.id);
        self.added = Some(id);
        let cluster = response.header.map_or(0, |header| header.cluster_id);
        Ok(out::line(&format!("Member {id:16x} added as learner to cluster {cluster:16x}"))?)
    }

    /// Shows what to start the new member with, as `member add` does.
    fn show_settings(&self, new: &Member, members: &[Member]) -> Result<()> {
        let own = format!("{:x}", new.id);
        let wished = if self.name.is_empty() { &own } else { &self.name };
        let name = plan::name(members, new.id, wished);
        let joining = Joining::new(new.id, &name, &self.typed, members);
        let other = if self.name.is_empty() { " Any other name that is free will do, too." } else { "" };
        out::line(&format!("\n{joining}\nStart the new member with these settings and an empty data directory.{other}"))
    }

    async fn promote(&mut self, new: &Member) -> std::result::Result<(), Obstacle> {
        const BEHIND: &str = "etcdserver: can only promote a learner member which is in sync with leader";
        let response = match self.client.member_promote(new.id).await {
            Err(error) if error.says(BEHIND) => return Err(self.behind(new).await.into()),
            other => other?,
        };
        self.has_promoted = true;
        Ok(self.session.style.show(&Answer::MemberPromote(new.id, response))?)
    }

    /// Why the new member cannot have its vote yet.
    async fn behind(&self, new: &Member) -> Waiting {
        if new.name.is_empty() {
            return Waiting::NotStarted;
        }
        match (life::ask(&self.client, new).await, self.client.status().await) {
            (Life::Silent(why), _) => Waiting::Silent(why),
            (Life::Answers(_, own), Ok(other)) => {
                Waiting::Lacks(other.raft_index.saturating_sub(own.raft_applied_index))
            }
            _ => Waiting::Lacks(0),
        }
    }

    /// Makes the new member lead if the old one does, so that clients need not wait for an election.
    async fn hand_over(&self, old: &Member, new: &Member) {
        if let Life::Answers(url, status) = life::ask(&self.client, old).await
            && status.leader == old.id
            && let Ok(leader) = self.client.at(&url)
        {
            // Without it there is an election.
            drop(leader.move_leader(new.id).await);
        }
    }

    async fn remove(&mut self, old: &Member, members: &[Member]) -> std::result::Result<(), Obstacle> {
        self.client = self.without(old, members).await?;
        let response = self.client.member_remove(old.id).await?;
        Ok(self.session.style.show(&Answer::MemberRemove(old.id, response))?)
    }

    /// A client that also knows another member: the old one, which is about to end, may be the only one that was given.
    async fn without(&self, old: &Member, members: &[Member]) -> Result<Client> {
        for other in members.iter().filter(|other| other.id != old.id && !other.is_learner) {
            if let Life::Answers(url, _) = life::ask(&self.client, other).await {
                let given = self.session.client.endpoints().iter().cloned();
                return Ok(self.client.to(given.chain([url]))?);
            }
        }
        Ok(self.client.clone())
    }

    /// How the command ends that was interrupted, or took too long.
    fn unfinished(&self, cut: Cut, timeout: Duration) -> Failure {
        let again = if self.can_resume {
            "The same command goes on from here"
        } else {
            "The same command goes on from here, or says how to complete the replacement"
        };
        let why = self.told.last().map_or_else(|| "it is not complete".to_owned(), Waiting::to_string);
        match cut {
            Cut::Signal(number) => {
                out::complain(format_args!("Interrupted. {again}."));
                Failure::silent(Exit::Stopped(number))
            }
            Cut::Late => {
                let timeout = go::Duration::from(timeout);
                Failure::new(Exit::Error, format!("{why} after {timeout}. {again}"))
            }
        }
    }
}

/// Why a step was not done.
enum Obstacle {
    /// It may be done later.
    Waiting(Waiting),
    /// It cannot be done.
    Failure(Failure),
}

impl From<Waiting> for Obstacle {
    fn from(waiting: Waiting) -> Self {
        Obstacle::Waiting(waiting)
    }
}

impl From<Failure> for Obstacle {
    fn from(failure: Failure) -> Self {
        Obstacle::Failure(failure)
    }
}

impl From<client::Error> for Obstacle {
    fn from(error: client::Error) -> Self {
        Waiting::of(&error).map_or_else(|| Obstacle::Failure(error.into()), Obstacle::Waiting)
    }
}
