//! Asks every member of a cluster for its state, at its client URLs. Nothing here needs a quorum.
//!
//! Quorate answers with the RPC `Survey`. For etcd, the same observation is built from its status and its metrics. A
//! login needs a quorum, so Quorate gets the password. Of etcd, only the metrics are known without one.
//! Members choose their own URLs, so credentials go there only on request, and never from TLS to plain text.

mod probe;

use std::collections::BTreeMap;
use std::time::Duration;

use cmdline::fail::{Exit, Failure, Result};
use futures_util::future::{join_all, select_ok};
use inspect::words::list;
use proto::etcdserverpb::Member;
use proto::quoratepb::{Diagnosis, EventList, Finding, MemberSurvey, SurveyRequest};
use quorate_client::{Client, Credentials, Trouble};
use syntax::shell_word;

use self::probe::{Answer, Silence, probe};
use crate::advice;
use crate::global::Session;

/// Surveys a cluster, once or repeatedly.
pub struct Surveyor {
    /// The client of the given endpoints. It has the password only after a login has succeeded.
    client: Client,
    /// The client with the password, until then.
    with_password: Option<Client>,
    /// It always has the password, because a member that is stalled or cut off does not know the token.
    request: SurveyRequest,
    /// Whether URLs other than the given endpoints get the credentials, unless that is a downgrade.
    trusts_members: bool,
    has_credentials: bool,
    /// The limit of each step.
    timeout: Duration,
    /// The client at which each member has last answered.
    clients: BTreeMap<u64, Client>,
    /// The result of the latest survey.
    pub members: Vec<MemberSurvey>,
    /// The given endpoints that have answered, with the ids of their members.
    pub endpoints: Vec<(String, u64)>,
    /// Those of them at which advised commands can run, and the hosts of the admin folder.
    given: inspect::Given,
}

/// Why a member has not answered at any of its URLs.
#[derive(Clone, Default)]
struct Unanswered {
    /// Empty if it has no URL.
    error: String,
    is_waiting: bool,
}

impl Surveyor {
    /// Makes no request. Each step takes at most `timeout`.
    pub fn new(session: &Session, timeout: Duration) -> Result<Surveyor> {
        let mut request = SurveyRequest { local: true, ..SurveyRequest::default() };
        let mut client = session.client.clone().with_timeout(Some(timeout)).to(session.client.endpoints())?;
        let mut with_password = None;
        if let Some(Credentials::User { name, password, .. }) = session.credentials.clone() {
            (request.name, request.password) = (name, password);
            with_password = Some(client.clone());
            client = client.without_credentials()?;
        }
        let (clients, members, endpoints, given) = Default::default();
        let has_credentials = session.credentials.is_some();
        Ok(Surveyor {
            client,
            with_password,
            request,
            trusts_members: false,
            has_credentials,
            timeout,
            clients,
            members,
            endpoints,
            given,
        })
    }

    /// Also sends the credentials to the URLs that the members advertise.
    pub fn trusting_members(self) -> Surveyor {
        Surveyor { trusts_members: true, ..self }
    }

    /// Also asks for the events of this many seconds.
    pub fn with_events(mut self, seconds: u32) -> Surveyor {
        self.request.event_seconds = seconds;
        self
    }

    /// At most one step: the events of the latest survey. If a record is missing, a member may reach more of its peers.
    pub async fn events(&self) -> EventList {
        let direct = inspect::events(&self.members, self.request.event_seconds);
        let relay = self.quorate().filter(|client| self.is_trusted(&client.endpoints()[0]));
        let Some(relay) = relay else { return direct };
        if direct.missing.is_empty() {
            return direct;
        }

        let relayed = relay.survey(SurveyRequest { local: false, ..self.request.clone() }).await;
        relayed.ok().and_then(|it| it.events).filter(|it| it.missing.len() < direct.missing.len()).unwrap_or(direct)
    }

    fn is_trusted(&self, url: &str) -> bool {
        self.client.endpoints().iter().any(|given| given == url)
            || (self.trusts_members && !self.client.is_downgrade(url))
    }

    /// One step: logs in if there is a password and no token yet. Fails only if a member refuses the password.
    pub async fn log_in(&mut self) -> Result<()> {
        let Some(client) = &self.with_password else { return Ok(()) };
        match client.log_in().await {
            Ok(()) => {
                self.client = self.with_password.take().expect("it was there");
                self.clients.clear();
                Ok(())
            }
            Err(error) if probe::is_wrong_password(&error) => Err(Failure::from(error).exiting(Exit::BadConnection)),
            Err(_) => Ok(()),
        }
    }

    /// One step: learns the members from the given endpoints.
    pub async fn discover(&mut self) -> Result<()> {
        let endpoints = self.client.endpoints().to_vec();
        let mut answers = Vec::new();
        let mut troubles = Vec::new();
        let mut is_waiting = false;
        for (endpoint, answer) in endpoints.iter().zip(join_all(endpoints.iter().map(|url| self.ask_at(url))).await) {
            match answer {
                Ok((client, answer)) => {
                    self.endpoints.push((endpoint.clone(), answer.observation.id));
                    if answer.serves_clients {
                        self.given.endpoints.push((endpoint.clone(), answer.observation.id));
                    }
                    self.clients.insert(answer.observation.id, client);
                    answers.push(answer);
                }
                Err(Silence::Failed(error)) if probe::is_wrong_password(&error) => {
                    return Err(Failure::from(error).exiting(Exit::BadConnection));
                }
                Err(silence) => {
                    is_waiting |= silence.is_wait();
                    troubles.push(Trouble::unanswered(endpoint.clone(), silence.reason()));
                }
            }
        }
        let Some(first) = answers.first() else {
            let text = if is_waiting {
                "no member serves at the endpoints yet. The warning says what a member waits for, and what to do"
            } else if cmdline::fail::are_unresolved(&troubles) {
                "no member was asked"
            } else if troubles.iter().any(|it| inspect::client_tls_advice(&it.reason).is_some()) {
                "no member answers at the endpoints. A certificate is refused"
            } else {
                "no member answers at the endpoints. Name running members with --endpoints. A new member serves \
                 clients only once it has a quorum; until then, name its --listen-metrics-urls. With \
                 --strict-first-start it waits for all initial members, and its log names them"
            };
            return Err(Failure { troubles, ..Failure::new(Exit::Error, text) });
        };
        // Endpoints of other clusters are skipped. The metrics do not tell the cluster.
        let cluster_id = answers.iter().map(|answer| answer.cluster_id).find(|id| *id != 0).unwrap_or(0);
        let same = answers.iter().filter(|answer| answer.cluster_id == cluster_id);
        self.members = newest_list(same, &[]).unwrap_or_else(|| {
            let ids = first.observation.links.keys().chain([&first.observation.id]);
            let member = |&id| {
                let urls = self.clients.get(&id).map(|client| client.endpoints().to_vec()).unwrap_or_default();
                Member { id, name: urls.concat(), client_urls: urls, ..Member::default() }
            };
            inspect::members_of(ids.map(member).collect())
        });
        Ok(())
    }

    /// One step: asks all members, and compares their answers with the previous ones.
    pub async fn survey(&mut self) -> Diagnosis {
        let results = join_all(self.members.iter().map(|member| self.ask(member))).await;
        let mut results: BTreeMap<u64, _> = self.members.iter().map(|member| member.id).zip(results).collect();
        let mut members = newest_list(results.values().flatten().map(|(_, answer)| answer), &self.members)
            .unwrap_or(self.members.clone());
        self.clients.clear();
        for member in &mut members {
            // Advice names the first URL.
            member.client_urls.sort_by_key(|url| self.client.is_downgrade(url));
            let result = results.remove(&member.id).unwrap_or_else(|| Err(Unanswered::default()));
            let unanswered = result.as_ref().err().cloned().unwrap_or_default();
            member.error = unanswered.error;
            member.is_waiting = unanswered.is_waiting;
            member.observation = result.ok().map(|(client, answer)| {
                self.clients.insert(member.id, client);
                answer.observation
            });
        }

        let admin = std::env::var_os(provision::ADMIN_VARIABLE).filter(|path| !path.is_empty());
        self.given.hosts = admin.map(|path| provision::host_names(path.as_ref())).unwrap_or_default();
        let mut diagnosis = inspect::diagnose_with(&mut members, &self.members, &self.given);
        for finding in &mut diagnosis.findings {
            self.protect_credentials(finding, &members);
            (finding.advice, finding.command) = (advice::text(&finding.advice), advice::command(&finding.command));
        }
        self.members = members;
        diagnosis
    }

    /// Restricts an advised command for all members to the trusted URLs, or warns if it has no such option.
    fn protect_credentials(&self, finding: &mut Finding, members: &[MemberSurvey]) {
        let urls = members.iter().flat_map(|member| self.client.preferred_urls(&member.client_urls)).cloned();
        let (trusted, plain): (Vec<_>, Vec<_>) = urls.partition(|url| self.is_trusted(url));
        if !self.has_credentials || plain.is_empty() {
            return;
        }
        let Finding { advice, command, .. } = finding;
        let is_advised = |text: &str| command.contains(text) || advice.contains(text);
        let is_named = plain.iter().any(|url| is_advised(&format!("ETCDCTL_ENDPOINTS={} ", shell_word(url))));
        let asking = ["member replace", "migration status"].into_iter().find(|name| is_advised(name));
        let plain = list(&plain);
        if is_named {
            *advice = format!("Enable TLS at {plain} first, or your credentials are sent in plain text. {advice}");
        } else if let Some(name) = asking {
            *advice = format!("Enable TLS at {plain} first, or {name} cannot ask the member there. {advice}");
        } else if command.starts_with("etcdctl ") && command.contains(" --cluster") {
            let endpoints = if trusted.is_empty() { self.client.endpoints() } else { &trusted }.join(",");
            *command = format!("ETCDCTL_ENDPOINTS={} {}", shell_word(&endpoints), command.replace(" --cluster", ""));
            *advice = format!("{advice} (except at {plain}, where your credentials would have no TLS)");
        }
    }

    /// Whether authentication is enabled, if that can be learned. etcd needs a quorum for it, in one step.
    pub async fn is_auth_enabled(&self) -> Option<bool> {
        let observed = self.members.iter().filter_map(|member| member.observation.as_ref());
        match observed.filter(|it| it.setup.is_some()).max_by_key(|it| it.applied) {
            Some(newest) => newest.setup.as_ref().map(|setup| setup.is_auth_enabled),
            None => self.client.auth_status().await.ok().map(|status| status.enabled),
        }
    }

    /// The client of a member that runs Quorate and has just answered.
    pub fn quorate(&self) -> Option<&Client> {
        let is_quorate =
            |member: &&MemberSurvey| member.observation.as_ref().is_some_and(|it| it.program == inspect::QUORATE);
        self.clients.get(&self.members.iter().find(is_quorate)?.id)
    }

    /// Asks a member where it has last answered, or else at all its URLs.
    async fn ask(&self, member: &MemberSurvey) -> std::result::Result<(Client, Answer), Unanswered> {
        let given = self.endpoints.iter().filter(|(_, id)| *id == member.id).map(|(endpoint, _)| endpoint);
        let known = self.clients.get(&member.id);
        let urls: Vec<&String> = match known {
            Some(client) => client.endpoints().iter().collect(),
            None => given.chain(self.client.preferred_urls(&member.client_urls)).collect(),
        };
        let ask_at = async |url: &String| {
            let answer = match known {
                Some(client) => self.probe(client.clone()).await,
                None => self.ask_at(url).await,
            };
            match answer {
                Ok((_, answer)) if answer.observation.id != member.id => {
                    Err(Unanswered { error: format!("{url}: another member is there"), is_waiting: false })
                }
                Ok(answer) => Ok(answer),
                Err(silence) => {
                    Err(Unanswered { error: format!("{url}: {}", silence.reason()), is_waiting: silence.is_wait() })
                }
            }
        };
        if urls.is_empty() {
            return Err(Unanswered::default());
        }
        Ok(select_ok(urls.into_iter().map(|url| Box::pin(ask_at(url)))).await?.0)
    }

    async fn ask_at(&self, url: &str) -> std::result::Result<(Client, Answer), Silence> {
        let client = if self.is_trusted(url) { &self.client } else { &self.client.without_credentials()? };
        self.probe(client.to_members([url])?).await
    }

    async fn probe(&self, client: Client) -> std::result::Result<(Client, Answer), Silence> {
        let anonymous = SurveyRequest { name: String::new(), password: String::new(), ..self.request.clone() };
        let request = if self.is_trusted(&client.endpoints()[0]) { &self.request } else { &anonymous };
        let answer = probe(&client, request, self.timeout).await?;
        Ok((client, answer))
    }
}

/// The member list of the member that has applied the most entries of the history that is judged. Client URLs that only
/// another history knows come from its answers, or from the `earlier` list.
fn newest_list<'a>(answers: impl Iterator<Item = &'a Answer>, earlier: &[MemberSurvey]) -> Option<Vec<MemberSurvey>> {
    let listing: Vec<&Answer> = answers.filter(|answer| !answer.members.is_empty()).collect();
    let Some(judged) = inspect::judged(listing.iter().map(|answer| &answer.observation)) else {
        return Some(listing.iter().max_by_key(|answer| answer.observation.applied)?.members.clone());
    };
    let same = listing.iter().filter(|answer| !inspect::are_apart(&answer.observation, judged));
    let mut members = same.max_by_key(|answer| answer.observation.applied)?.members.clone();
    for member in members.iter_mut().filter(|member| member.client_urls.is_empty()) {
        let mut known = listing.iter().flat_map(|answer| &answer.members).chain(earlier);
        let found = known.find(|it| it.id == member.id && !it.client_urls.is_empty());
        member.client_urls = found.map(|it| it.client_urls.clone()).unwrap_or_default();
    }
    Some(members)
}
