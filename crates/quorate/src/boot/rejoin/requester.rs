//! Executes the steps of [`member::rejoin::next`] until this member has an id.
//!
//! Peers may be down, lag, or belong to another cluster, and the leader can change during a replacement. Each round
//! therefore asks the peers again and derives its step from their lists. Only what was proven is carried over.
//!
//! Invariants:
//!
//! - Neither log is changed. The caller sets them aside once there is a new id.
//! - A member that has learned that its data is lost never starts under its old id.
//! - With `--auto-rejoin`, the files are compared with those of the peers before each request, because the request
//!   removes their id.

use super::survey::Survey;
use crate::boot::errors::{advice_to_add, lost_data, refused, unreadable};
use crate::boot::peer_ports::PeerPorts;
use crate::boot::plan::Plan;
use crate::boot::refusals::{remember_run, resolve};
use crate::{StartError, notify};
use backoff::Backoff;
use config::Config;
use disk::OsDisk;
use futures_util::stream::{FuturesUnordered, StreamExt};
use member::boot::Start;
use member::boot::repair::Contents;
use member::history::HistorySummary;
use member::ids::MemberId;
use member::log::Identity;
use member::rejoin::{self, Data, Objection, Refusal, Request, Step};
use net::Dialer;
use peer::{Callback, RejoinError};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use store::roster::{Member, identity};
use syntax::url;
use telemetry::logging::throttle::Throttle;

/// The pause between two rounds.
const BACKOFF: Backoff = Backoff { min: Duration::from_millis(50), max: Duration::from_millis(500) };
/// A final refusal must last this many election timeouts, up to [`GRACE_MAX`]. Meanwhile the leader may change, or
/// `etcdctl member replace` may add the new member.
const GRACE_ELECTIONS: u32 = 10;
const GRACE_MAX: Duration = Duration::from_secs(10);
/// How often the same reason for waiting is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(30);
/// The time that the service manager is asked to allow for a round.
const ROUND_TIMEOUT: Duration = Duration::from_secs(90);
/// How often a removed member with `--auto-rejoin` asks for a peer that confirms the removal.
const CONFIRMATIONS_MAX: usize = 4;
/// Why a member waits whose files are ahead of all peers.
const AHEAD: &str = "this member's files have committed entries that no responding member has: start the other members, \
    or see docs/guides/repair.md, \"The majority is lost\"";

/// A member that has a new id.
pub struct Admitted {
    pub plan: Plan,
    /// Whether it takes the place of a member that had run, and whose data is lost.
    pub has_lost_data: bool,
}

/// A member that may need a new id.
pub struct Requester<'a> {
    config: &'a Config,
    dialer: &'a Dialer,
    ports: PeerPorts<'a>,
    data: Data,
    /// Once it is known, it changes only if the flags have derived a wrong one, see [`Survey::original_cluster`].
    cluster_id: Option<u64>,
    /// This member's peer URLs, as the cluster spells them once it has listed them.
    pub own_urls: Vec<String>,
    /// The peer URLs from the flags, the files and the responses so far.
    peers: BTreeSet<String>,
    /// The data directory, if it has files that a new id would replace.
    pub files: Option<&'a OsDisk>,
    /// What those files show, once they have been read.
    contents: Option<Contents>,
}

impl<'a> Requester<'a> {
    /// `peers` may include this member's URLs.
    pub fn new(config: &'a Config, dialer: &'a Dialer, data: Data, cluster_id: Option<u64>, peers: &[String]) -> Self {
        // A joining member need not advertise the URLs with which it was added.
        let is_advertised = config.given_for_first_start.contains(&"initial-advertise-peer-urls");
        let named = config.join_cluster().ok().and_then(|mut cluster| cluster.members.remove(&config.name));
        let own_urls = named.as_ref().filter(|_| !is_advertised).unwrap_or(&config.initial_advertise_peer_urls);
        let (own_urls, peers) = (url::to_strings(own_urls), peers.iter().cloned().collect());
        let ports = PeerPorts::new(config);
        Requester { config, dialer, ports, data, cluster_id, own_urls, peers, files: None, contents: None }
    }

    /// Asks all known peers.
    pub async fn survey(&self) -> Survey {
        let others: Vec<String> = self.peers.iter().filter(|url| !self.own_urls.contains(url)).cloned().collect();
        Survey::take(self.dialer, &others).await
    }

    /// The next step according to `survey`, which is reduced to this member's cluster.
    async fn step(&mut self, survey: &mut Survey) -> Step {
        self.find_own_urls(survey);
        let token = &self.config.initial_cluster_token;
        let initial_id = identity::member_id(&self.own_urls, token, None);
        if let Some(derived) = self.cluster_id
            && self.config.auto_rejoin
            && self.data == Data::FirstStart(initial_id)
            && let Some(original) = survey.original_cluster(self.dialer, derived, &self.own_urls, self.config).await
        {
            (self.cluster_id, self.data) = (Some(original), Data::Empty);
        }
        self.cluster_id = self.cluster_id.or_else(|| self.only_cluster(survey));
        // A URL may now belong to another cluster, whose list proves nothing about this member.
        survey.retain(self.cluster_id.unwrap_or_default());
        // Only the leader grants a request, and it may have joined after the flags and the files were written.
        self.peers.extend(survey.members().flat_map(|member| member.peer_urls.clone()));
        let mut reports = survey.reports(self.dialer, self.data.id()).await;
        // etcd does not report removed ids. But all initial members are added before any member runs.
        for report in reports.iter_mut().filter(|_| self.data.id() == Some(initial_id)) {
            if report.members.iter().any(Member::has_run) && report.members.iter().all(|it| it.id != initial_id) {
                report.removed.push(initial_id);
            }
        }
        rejoin::next(self.data, &self.own_urls, &reports)
    }

    /// The cluster may list a host name where the flags have its address, or the reverse.
    fn find_own_urls(&mut self, survey: &Survey) {
        let mut named = survey.members().filter(|member| !member.has_run() || member.name == self.config.name);
        if !survey.members().any(|member| member.is_at(&self.own_urls))
            && let Some(me) = named.find(|member| self.config.is_advertised_with(&member.peer_urls, &resolve))
        {
            self.own_urls.clone_from(&me.peer_urls);
        }
    }

    /// The only cluster that lists this member or, if none does, the only one that responds.
    fn only_cluster(&self, survey: &Survey) -> Option<u64> {
        let is_me = |member: &Member| member.is_at(&self.own_urls);
        let is_listed = survey.members().any(is_me);
        let mut lists = survey.lists.iter().filter(|(_, list)| !is_listed || list.members.iter().any(is_me));
        lists.next().map(|(_, list)| list.id).filter(|&id| lists.all(|(_, list)| list.id == id))
    }

    /// For a member that has learned of its removal: whether the cluster has a place for it under another id.
    pub async fn may_return(mut self) -> bool {
        for round in 1.. {
            let mut survey = self.survey().await;
            match self.step(&mut survey).await {
                // A service manager does not restart a removed member, so one slow response must not decide.
                Step::Start if self.config.auto_rejoin && round < CONFIRMATIONS_MAX => {
                    tokio::time::sleep(BACKOFF.max).await;
                }
                Step::Start | Step::Ask(Request { old: None, .. }) => break,
                Step::Join(_) | Step::Ask(_) => return true,
            }
        }
        false
    }

    /// Returns the plan to join under a new id, or `None` if the first `survey` shows no need for one. The wait for a
    /// quorum has no time limit.
    ///
    /// # Errors
    /// If only an operator can continue.
    pub async fn run(mut self, mut survey: Survey, cause: &str) -> Result<Option<Admitted>, StartError> {
        let grace = GRACE_MAX.min(GRACE_ELECTIONS * self.config.election_timeout);
        let (mut pause, mut final_since, mut warnings) = (BACKOFF.min, None, Throttle::new(LOG_INTERVAL));
        let mut has_lost_data = false;
        loop {
            let request = match self.step(&mut survey).await {
                Step::Start => return Ok(None),
                Step::Join(id) => {
                    if self.config.auto_rejoin {
                        self.check_files(&survey, cause)?;
                    }
                    return Ok(Some(Admitted { plan: self.plan(id, &survey), has_lost_data }));
                }
                Step::Ask(request) => request,
            };
            let old = request.old.or(request.stored);
            let ran = survey.lists.iter().find_map(|(url, list)| Some((list.has_run(old?)?, url)));
            if let (Data::FirstStart(id), _) | (Data::Empty, Some(&(&Member { id, .. }, _))) = (self.data, ran.as_ref())
            {
                // After a restart, the peer that knows this may be down, and the member would begin under its old id.
                remember_run(self.config, id);
            }
            // The peer that has shown the loss may be unreachable in the next round.
            self.data = request.stored.or(ran.map(|(me, _)| me.id)).map_or(Data::Empty, Data::Lost);
            has_lost_data |= ran.is_some();
            let is_ahead = self.config.auto_rejoin && self.check_files(&survey, cause)?;
            let answer = match ran {
                _ if is_ahead => Err(RejoinError::Failed(AHEAD.to_owned())),
                _ if self.config.auto_rejoin => self.ask(&survey, &request).await?,
                Some((me, url)) => return Err(lost_data(self.config, me, url)),
                None => request.old.ok_or_else(|| Refusal::NotMember.into()),
            };
            let error = match answer {
                Ok(id) => return Ok(Some(Admitted { plan: self.plan(id, &survey), has_lost_data })),
                Err(error) => error,
            };
            // Only an unbroken series of final refusals counts, because a new leader or an operator may change the
            // answer.
            final_since = error.is_final().then(|| final_since.unwrap_or_else(Instant::now));
            if final_since.is_some_and(|since| since.elapsed() >= grace) {
                return Err(self.refusal(&request, cause, &error));
            }
            let reason = error.to_string();
            if warnings.due(&reason, Instant::now()).is_some() {
                tracing::warn!(cause, reason, "waiting to rejoin the cluster");
            }
            notify::extend_start(ROUND_TIMEOUT, &format!("waiting to rejoin the cluster: {reason}"));
            tokio::time::sleep(pause).await;
            pause = BACKOFF.after(pause);
            survey = self.survey().await;
        }
    }

    /// Sends `request`, and listens at the peer URLs meanwhile, where the leader looks for its sender.
    ///
    /// # Errors
    /// If this member's URLs are in use, or its ports cannot be opened.
    async fn ask(&self, survey: &Survey, request: &Request) -> Result<Result<MemberId, RejoinError>, StartError> {
        // This process serves no member list yet, so an answer at its own URLs comes from the member that it would have
        // removed.
        if let Some((url, _)) = Survey::take(self.dialer, &self.own_urls).await.lists.first() {
            return Err(StartError::Config(format!(
                "cannot rejoin (--auto-rejoin): a member is still running at {url}. If this configuration is a copy, \
                 give it its own --name and --initial-advertise-peer-urls, and add it with `etcdctl member add`"
            )));
        }
        let (callback, _files) = self.ports.open().await?;
        Ok(callback.during(self.ask_all(&callback, survey, request)).await)
    }

    /// Asks all peers in `survey`. Returns the leader's answer, or else the most specific error.
    async fn ask_all(&self, callback: &Callback, survey: &Survey, request: &Request) -> Result<MemberId, RejoinError> {
        let timeout = 2 * member::limits::request_timeout(self.config.election_timeout);
        let mut answers: FuturesUnordered<_> = (survey.lists.iter())
            .map(|(url, list)| peer::request_rejoin(self.dialer, callback, url, list.id, request.clone(), timeout))
            .collect();
        let mut errors = Vec::new();
        while let Some(answer) = answers.next().await {
            match answer {
                // Only the leader decides, so waiting for peers that are slow or down adds nothing.
                Ok(_) | Err(RejoinError::Refused { .. }) => return answer,
                Err(error) => errors.push(error),
            }
        }
        Err(errors.into_iter().min().unwrap_or_else(|| {
            RejoinError::Failed(format!(
                "no other member responds ({}): start them, or see docs/guides/repair.md, \"The majority is lost\"",
                survey.failures.join("; ")
            ))
        }))
    }

    /// Refuses to have files replaced that may be the last copy of their writes. Returns whether that is still open.
    fn check_files(&mut self, survey: &Survey, cause: &str) -> Result<bool, StartError> {
        if self.contents.is_none() {
            self.contents = self
                .files
                .map(|files| Contents::read(files))
                .transpose()
                .map_err(|fault| unreadable(self.config, fault))?;
        }
        let Some(contents) = &self.contents else { return Ok(false) };
        let peers: Vec<HistorySummary> = survey.lists.iter().filter_map(|(_, list)| list.summary.clone()).collect();
        let own = contents.summaries(self.data.id().unwrap_or_default());
        let Some(objection) = rejoin::objection(&own, &peers) else { return Ok(rejoin::is_ahead(&own, &peers)) };
        let keep = match objection {
            Objection::Restored => {
                "To complete the restore, stop all members, restore the backup on each of them, also on this one, and \
                 only then start them (docs/guides/backup.md)"
            }
            Objection::Apart { .. } => {
                "To continue with this data instead, stop all members, and restore what `etcdutl salvage` saves from it \
                 (docs/guides/repair.md, \"Salvage\")"
            }
        };
        let message = format!(
            "data directory {}: {cause}. --auto-rejoin does not replace this member, because {objection}. {keep}. To \
             continue with the data of the others, move {} aside{}, and start this member again",
            self.config.data_dir.display(),
            self.config.data_dir.join("member").display(),
            if self.config.wal_dir.is_some() { ", and also the directory log in --wal-dir" } else { "" }
        );
        Err(refused(self.config, message))
    }

    /// `survey` has a list, because an id comes only from a peer in it.
    fn plan(&self, member_id: MemberId, survey: &Survey) -> Plan {
        let (_, list) = &survey.lists[0];
        let identity = Identity { member_id, cluster_id: list.id };
        let join_members = survey.members().filter(|member| !member.is_at(&self.own_urls)).cloned().collect();
        Plan { identity, begins_at: None, start: Start::Join, is_initialized: false, join_members }
    }

    fn refusal(&self, request: &Request, cause: &str, error: &RejoinError) -> StartError {
        let (data_dir, urls) = (self.config.data_dir.display(), self.own_urls.join(","));
        let start = format!("data directory {data_dir}: {cause}");
        let add = advice_to_add(self.config, &self.own_urls);
        match (request.old, request.stored) {
            (Some(member_id), _) => {
                let message = format!(
                    "{start}; member {member_id:x} has already been bootstrapped, and cannot rejoin: {error}. To replace \
                     it yourself, run `etcdctl member replace {member_id:x} {}`, and start it again",
                    syntax::shell_word(&urls)
                );
                StartError::DataLost { member_id: member_id.0, message }
            }
            (None, Some(member_id)) if *error == Refusal::NotMember.into() => {
                let message = format!("{start}; the member has been permanently removed from the cluster: {add}");
                StartError::Removed { member_id: member_id.0, message }
            }
            (None, _) => {
                StartError::Join(format!("{start}; cannot rejoin at {urls}: {error}. For a new member, {add}"))
            }
        }
    }
}
