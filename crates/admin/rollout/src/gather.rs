//! Reads the folders, connects to their hosts, and asks these for the facts.

use std::path::{Path, PathBuf};
use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant, SystemTime};

use prost::Message;
use proto::quoratepb::SurveyResponse;
use provision::{Admin, MemberFolder, Replaced, Settings, Shared, Warn, address_in};
use tls::Ledger;

use crate::destinations::Destinations;
use crate::error::{Error, Result};
use crate::files::{LEDGER, SETTINGS};
use crate::health::Health;
use crate::link::Link;
use crate::payload::Payload;
use crate::plan::Plan;
use crate::situation::{Decisions, Found, Host, Presence, Role, Situation, Unlinked, Wanted};
use crate::wire::{Facts, Process, Request, UnitState};
use crate::{Report, wanted};

/// An election or a start in progress must not be taken for a lost quorum.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);
pub(crate) const POLL: Duration = Duration::from_millis(250);

/// What a command adds to the folders.
#[derive(Clone, Copy)]
pub struct Options<'a> {
    /// The answers of the operator.
    pub decisions: &'a Decisions,
    /// Entries such as `deploy@` and `m1=jump-m1`.
    pub ssh: &'a [String],
    /// Whether other operators are kept out, as any change needs.
    pub locks: bool,
    /// Receives what the command is doing at the moment.
    pub progress: Report<'a>,
    /// Receives the warnings about the folders.
    pub warn: Warn<'a>,
}

/// The folders and their hosts, for the time of one command.
pub struct Rollout<'a> {
    pub(crate) options: Options<'a>,
    /// Absent on a host.
    pub(crate) operator: Option<Operator<'a>>,
    pub(crate) situation: Situation,
    /// For each host of the situation.
    pub(crate) links: Vec<Option<Link>>,
    /// For each host that has one. These come first.
    pub(crate) folders: Vec<PathBuf>,
    payloads: Vec<Payload>,
}

/// What exists only on the operator's machine.
pub(crate) struct Operator<'a> {
    pub admin: &'a Admin,
    pub shared: Shared,
    pub destinations: Destinations,
    /// In the order of the hosts.
    pub folders: Vec<MemberFolder>,
}

fn unasked(name: &str, urls: &str, role: Role) -> Result<Host> {
    let address = address_in(urls).ok_or_else(|| Error::Argument(format!("the peer URL of {name} names no host")))?;
    Ok(Host { name: name.to_owned(), address, role, found: Err(Unlinked::Unreachable("it was not asked".to_owned())) })
}

fn token_of(settings: &Settings) -> String {
    settings.get("initial-cluster-token").unwrap_or_default().to_owned()
}

impl<'a> Rollout<'a> {
    /// Connects to the hosts of all folders beside `admin`.
    pub fn connect(admin: &'a Admin, options: Options<'a>) -> Result<Rollout<'a>> {
        let folders = admin.member_folders(options.warn)?;
        let situation = read_folders(admin, &folders, options.decisions)?;
        let hosts: Vec<_> = situation.hosts.iter().map(|host| (host.name.as_str(), host.address.as_str())).collect();
        let destinations = Destinations::read(admin, options.ssh, &hosts)?;

        let mut rollout = Rollout {
            options,
            links: Vec::new(),
            folders: folders.iter().map(|folder| folder.path.clone()).collect(),
            payloads: Payload::find(options.decisions.program.as_deref())?,
            operator: Some(Operator { admin, shared: Shared::read(admin)?, destinations, folders }),
            situation,
        };
        rollout.open_links()?;
        rollout.refresh(options.warn).map(|()| rollout)
    }

    /// The same for one folder and this machine, whose own changes are overwritten if it `discards`.
    pub fn local(folder: &Path, discards: bool, options: Options<'a>) -> Result<Rollout<'a>> {
        if !rustix::process::geteuid().is_root() {
            return Err(Error::Failed("only root can install a member; run this command with sudo".to_owned()));
        }

        let settings = Settings::read(&folder.join(SETTINGS))?;
        let wanted = wanted::read(folder)?;
        if folder.canonicalize().ok() == Some(wanted.location.canonicalize().unwrap_or_default()) {
            return Err(Error::Argument("this is the installed folder; give a copy of the operator's one".to_owned()));
        }
        let name = wanted.holder.as_ref().map(|holder| holder.name.as_str()).or(settings.get("name"));
        let host = unasked(name.unwrap_or_default(), &wanted.peer_url, Role::Member(wanted.clone()))?;

        let mut decisions = options.decisions.clone();
        decisions.discard.extend(discards.then(|| host.name.clone()));
        let mut link = Link::local(&host.name)?;
        link.call::<()>(&Request::Lock)?;

        let ledger = Ledger::read(&folder.join(LEDGER))?;
        let situation = Situation {
            hosts: vec![host],
            token: token_of(&settings),
            ledger,
            decisions,
            is_local: true,
            ..Situation::default()
        };
        let payloads = Payload::find(options.decisions.program.as_deref())?;
        let mut rollout = Rollout {
            options,
            operator: None,
            situation,
            links: vec![Some(link)],
            folders: vec![folder.to_owned()],
            payloads,
        };
        rollout.refresh(options.warn).map(|()| rollout)
    }

    /// Connects to one host after the other, because ssh may ask a question on the terminal. For the same reason, this
    /// shows no progress. The lost hosts are tried meanwhile, because each takes until its timeout.
    fn open_links(&mut self) -> Result<()> {
        let destinations = &self.operator.as_ref().expect("only an operator uses ssh").destinations;
        let situation = &self.situation;
        let payloads = &self.payloads;
        let open = |host: &Host| {
            // A removed host may have a successor at its address.
            let is_taken = situation.members().any(|(_, other, _)| other.address == host.address);
            (host.wanted().is_some() || !is_taken)
                .then(|| Link::open(&host.name, &destinations.of(&host.address), payloads))
        };

        let opened = std::thread::scope(|scope| {
            let hosts = situation.hosts.iter();
            let lost = Vec::from_iter(hosts.clone().map(|it| situation.is_lost(it).then(|| scope.spawn(|| open(it)))));
            let others = Vec::from_iter(hosts.map(|it| if situation.is_lost(it) { None } else { open(it) }));
            let join = |(lost, other): (Option<ScopedJoinHandle<'_, _>>, _)| {
                lost.map_or(other, |thread| thread.join().expect("connecting does not panic"))
            };
            Vec::from_iter(lost.into_iter().zip(others).map(join))
        });

        for (host, opened) in self.situation.hosts.iter_mut().zip(opened) {
            let mut link = opened.transpose().unwrap_or_else(|unlinked| {
                host.found = Err(unlinked);
                None
            });
            if let Some(link) = &mut link
                && self.options.locks
            {
                link.call::<()>(&Request::Lock)?;
            }
            self.links.push(link);
        }
        Ok(())
    }

    /// Reads the facts of all hosts, and derives their files from them.
    pub(crate) fn refresh(&mut self, warn: Warn<'_>) -> Result<()> {
        for (host, link) in self.situation.hosts.iter_mut().zip(&mut self.links) {
            let Some(link) = link else { continue };
            (self.options.progress)(&format!("examining {}", host.title()));
            match examine(host, link, &self.payloads[0], &self.situation.token) {
                Ok(found) => host.found = Ok(found),
                Err(error) => host.found = Err(Unlinked::Unusable(error.to_string())),
            }
        }

        (self.options.progress)("asking the members");
        self.survey();

        for number in Vec::from_iter(self.situation.members().map(|(number, ..)| number)) {
            let shared = self.operator.as_ref().map(|operator| &operator.shared);
            let files =
                wanted::files(&self.situation, &self.situation.hosts[number], &self.folders[number], shared, warn)?;
            if crate::files::settings(&files).is_none_or(|settings| token_of(&settings) != self.situation.token) {
                return Err(Error::Argument(format!(
                    "initial-cluster-token must stay {}, because it tells this cluster from others. Correct \
                     admin/common.yaml, which may be from other folders",
                    self.situation.token
                )));
            }

            if let Role::Member(wanted) = &mut self.situation.hosts[number].role {
                wanted.location = wanted::location(&self.folders[number], &files)?;
                wanted.files = files;
            }
        }
        Ok(())
    }

    /// Asks this cluster, and the others that hosts belong to.
    fn survey(&mut self) {
        let situation = &self.situation;
        let of = |presence| {
            let numbered = situation.hosts.iter().enumerate().filter(|(_, host)| situation.presence(host) == presence);
            numbered
                .filter(|(_, host)| host.has_process() || situation.is_local)
                .map(|(number, _)| number)
                .collect::<Vec<_>>()
        };
        let mut own = of(Presence::Own);
        own.sort_by_key(|number| situation.is_replica(&situation.hosts[*number]));
        own.extend(of(Presence::Vacant).into_iter().filter(|number| situation.hosts[*number].is_pending()));
        let foreign = of(Presence::Foreign);

        self.situation.health = self.settled_health(&own);
        for (number, mut health) in foreign.clone().into_iter().zip(self.surveys(&foreign, &[])) {
            if self.situation.is_mixed() || health.as_ref().is_some_and(Health::is_electing) {
                health = self.settled_health(&[number]);
            }
            self.situation.hosts[number].found.iter_mut().for_each(|found| found.foreign.clone_from(&health));
        }
    }

    /// The survey through these hosts. If enough members run for a quorum, it waits a little for one.
    fn settled_health(&mut self, hosts: &[usize]) -> Option<Health> {
        let deadline = Instant::now() + ELECTION_TIMEOUT;
        loop {
            let health = self.health(hosts, &[]);
            if !health.as_ref().is_some_and(Health::is_electing) || Instant::now() >= deadline {
                return health;
            }
            std::thread::sleep(POLL);
        }
    }

    /// Asks through the first of these hosts, and through the others unless it sees a quorum. `None` if no member answers.
    /// The members at the `skipped` peer URLs are not asked.
    pub(crate) fn health(&mut self, hosts: &[usize], skipped: &[String]) -> Option<Health> {
        if self.situation.is_mixed() {
            return self.mixed_health(hosts);
        }

        let (first, others) = hosts.split_at_checked(1)?;
        let mut all = self.surveys(first, skipped);
        if !all.iter().flatten().any(Health::has_quorum) {
            all.extend(self.surveys(others, skipped));
        }
        let answers = all.into_iter().flatten().filter(|health| health.observations().count() > 0);
        answers.rev().max_by_key(|health| (health.has_quorum(), health.observations().count()))
    }

    /// The members as each of these hosts sees them.
    pub(crate) fn surveys(&mut self, hosts: &[usize], skipped: &[String]) -> Vec<Option<Health>> {
        let given = self.given();
        self.at_once(hosts, &|_, link| survey(link, skipped, &given).ok())
    }

    /// Works on these hosts at the same time, where each may take long. The results are in their order.
    pub(crate) fn at_once<T: Send>(
        &mut self,
        hosts: &[usize],
        work: &(dyn Fn(usize, &mut Link) -> T + Sync),
    ) -> Vec<T> {
        let mut links = Vec::from_iter(self.links.iter_mut().map(Option::as_mut));
        std::thread::scope(|scope| {
            let threads = Vec::from_iter(hosts.iter().map(|&number| {
                let link = links[number].take().expect("only a host that has answered is used, and only once");
                scope.spawn(move || work(number, link))
            }));
            threads.into_iter().map(|thread| thread.join().expect("no work on a host panics")).collect()
        })
    }

    /// What the admin folder knows beyond the members.
    pub(crate) fn given(&self) -> inspect::Given {
        let hosts = self.operator.as_ref().map(|operator| provision::host_names(operator.admin.path()));
        inspect::Given { hosts: hosts.unwrap_or_default(), ..Default::default() }
    }

    pub(crate) fn link(&mut self, number: usize) -> &mut Link {
        self.links[number].as_mut().expect("only a host that has answered is used")
    }

    /// Lets the hosts check their new settings, and decides what to do. Nothing is changed.
    pub fn plan(&mut self) -> Result<Plan> {
        let answering = self.situation.members().filter(|(_, host, _)| host.found.is_ok());
        let numbers: Vec<usize> = answering.map(|(number, ..)| number).collect();

        for &number in &numbers {
            let host = &self.situation.hosts[number];
            let wanted = host.wanted().expect("it is a member");
            (self.options.progress)(&format!("checking {}", host.title()));

            let data_bytes = wanted.data_bytes.filter(|_| self.situation.is_first_start()).unwrap_or(0);
            let request = Request::Check { location: wanted.location.clone(), files: wanted.files.clone(), data_bytes };
            let checked = self.link(number).call(&request)?;
            self.situation.hosts[number].found.as_mut().expect("it has answered").checked = checked;
        }

        // All hosts listen at their peer ports now.
        for &number in &numbers {
            let request = Request::Reach { urls: self.new_links(number) };
            let unreached = self.link(number).call(&request)?;
            self.situation.hosts[number].found.as_mut().expect("it has answered").unreached = unreached;
        }
        numbers.iter().try_for_each(|number| self.link(*number).call::<()>(&Request::Release))?;

        if self.situation.is_mixed() {
            self.situation.readiness = Some(self.readiness());
        }
        Ok(Plan::new(&self.situation))
    }

    /// The peer URLs to which a host has not connected before. No new host waits for a replica that is cut off.
    fn new_links(&self, number: usize) -> Vec<String> {
        let is_new = |host: &Host| self.situation.own(host).is_none() && !host.is_pending();
        let is_listening = |host: &Host| {
            host.found
                .as_ref()
                .is_ok_and(|it| it.checked.errors.is_empty() && it.facts.unit_status.state != UnitState::Failing)
        };

        let others = self.situation.members().filter(|(other, host, _)| *other != number && is_listening(host));
        let needs = |new: &Host, other: &Host| is_new(new) && !self.situation.is_replica(other);
        let own = &self.situation.hosts[number];
        let new = others.filter(|(_, host, _)| needs(host, own) || needs(own, host));
        new.map(|(.., wanted)| wanted.peer_url.clone()).collect()
    }
}

/// The members as one host sees them at their peer ports. Those at the `skipped` peer URLs are not asked.
pub(crate) fn survey(link: &mut Link, skipped: &[String], given: &inspect::Given) -> Result<Health> {
    let request = if skipped.is_empty() { Request::Survey } else { Request::SurveyWithout(skipped.to_vec()) };
    let encoded: Vec<u8> = link.call(&request)?;
    let survey = SurveyResponse::decode(&encoded[..]).map_err(|error| Error::Failed(error.to_string()))?;
    Ok(Health::new(survey.members, given))
}

/// The situation before any host is asked.
fn read_folders(admin: &Admin, folders: &[MemberFolder], decisions: &Decisions) -> Result<Situation> {
    let host = |folder: &MemberFolder| {
        let urls = folder.settings.get("initial-advertise-peer-urls").unwrap_or_default();
        let adopted = admin.adoption().and_then(|adoption| adoption.hosts.get(&folder.holder.to_string())).cloned();
        let role = match folder.is_revoked {
            true => Role::Removed(urls.to_owned()),
            false => Role::Member(Wanted { adopted, ..wanted::read(&folder.path)? }),
        };
        unasked(&folder.holder.name, urls, role)
    };
    let mut current = folders.iter().filter(|folder| !folder.is_revoked);
    let Some(token) = current.next().map(|folder| token_of(&folder.settings)) else {
        return Err(Error::Argument(format!("no folder of a member is beside {}", admin.path().display())));
    };
    if let Some(other) = current.find(|folder| token_of(&folder.settings) != token) {
        return Err(Error::Argument(format!(
            "{} has another initial-cluster-token than the others",
            other.path.display()
        )));
    }

    let mut situation = Situation {
        hosts: folders.iter().map(host).collect::<Result<_>>()?,
        token,
        replaced: Replaced::read(admin)?,
        ledger: admin.ledger()?,
        roles: admin.roles()?,
        replaced_authorities: admin.replaced_authorities(),
        has_rotated: admin.has_rotated(),
        decisions: decisions.clone(),
        ..Situation::default()
    };
    add_former_hosts(&mut situation);
    check_names(&situation).map(|()| situation)
}

/// The hosts of a replaced cluster matter until the restored one has begun.
fn add_former_hosts(situation: &mut Situation) {
    let has_data = situation.members().any(|(.., wanted)| wanted.data_bytes.is_some());
    let replaced = situation.replaced.iter().filter(|replaced| has_data && !replaced.is_rehearsal);
    for former in replaced.flat_map(|replaced| replaced.hosts.clone()).collect::<Vec<_>>() {
        if situation.hosts.iter().all(|host| host.address != former.address) {
            let found = Err(Unlinked::Unreachable("it was not asked".to_owned()));
            situation.hosts.push(Host { name: former.name, address: former.address, role: Role::Former, found });
        }
    }
}

fn check_names(situation: &Situation) -> Result<()> {
    for (number, host, _) in situation.members() {
        let mut earlier = situation.members().filter(|(other, ..)| *other < number);
        if let Some((_, other, _)) =
            earlier.find(|(_, other, _)| other.address == host.address || other.name == host.name)
        {
            return Err(Error::Argument(format!(
                "the folders of {} and {} are for the same host, which has one unit. Move a copy of a folder \
                 elsewhere. For a trial on one machine, start each member with `etcd --config-file FOLDER/etcd.yaml`",
                other.title(),
                host.title()
            )));
        }
    }

    let Decisions { adopt, discard, lost, only, .. } = &situation.decisions;
    check_known(situation, adopt)?;
    check_known(situation, discard)?;
    check_known(situation, only)?;
    // A lost host is forgotten after the first run, and that command line must still work.
    if situation.hosts.iter().any(|host| host.wanted().is_none()) {
        check_known(situation, lost)?;
    }

    match situation.hosts.iter().find(|host| host.is_in(adopt) && host.is_in(discard)) {
        Some(host) => Err(Error::Argument(format!("give {} either to --adopt or to --discard", host.name))),
        None => Ok(()),
    }
}

/// Fails unless each word is the name or the address of a host.
pub(crate) fn check_known(situation: &Situation, words: &[String]) -> Result<()> {
    match words.chunks(1).find(|word| !situation.hosts.iter().any(|host| host.is_in(word))) {
        Some(word) => Err(Error::Argument(format!("no host has the name or the address {}", word[0]))),
        None => Ok(()),
    }
}

/// The facts of a host. That of a member also gets the program offered, once.
fn examine(host: &Host, link: &mut Link, payload: &Payload, token: &str) -> Result<Found> {
    let location =
        host.wanted().map_or_else(|| Path::new(provision::STATE_DIRECTORY).join(&host.name), |it| it.location.clone());
    let names = host.wanted().iter().flat_map(|wanted| wanted.files.keys().cloned()).collect();
    let facts: Facts = link.call(&Request::Facts { location, names })?;
    let clock_offset = facts.time - inspect::seconds(SystemTime::now());

    let earlier = host.found.as_ref().ok().and_then(|found| found.offer.clone());
    let offer = if earlier.is_none() && host.wanted().is_some() { Some(link.offer(payload)?) } else { earlier };

    let has_begun = facts.former.as_ref().is_some_and(|former| former.token == token);
    let is_installed = facts.member.as_ref().is_some_and(|member| member.token.as_deref() == Some(token));
    let is_switched = (facts.record.token == token && !facts.record.files.is_empty()) || (is_installed && !has_begun);
    let (Some(adopted), false) = (host.wanted().and_then(|wanted| wanted.adopted.as_ref()), is_switched) else {
        return Ok(Found { facts, clock_offset, offer, ..Found::default() });
    };

    // A host that was reinstalled has nothing to switch.
    let process: Option<Process> = link.call(&Request::Discover)?;
    let data = adopted.get("data-dir").and_then(|path| path.as_str()).unwrap_or_default();
    let is_pending = has_begun || process.is_some() || link.call(&Request::HasData(data.into()))?;
    Ok(Found { facts, clock_offset, offer, is_pending, process, ..Found::default() })
}
