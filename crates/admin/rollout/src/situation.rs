//! All that a plan depends on: the folders, the hosts, and what the operator has decided.

use std::path::{Path, PathBuf};

use provision::{MemberRole, Replaced, Roles, Values};
use syntax::Version;
use tls::{Holder, Ledger};

use crate::files::Files;
use crate::health::Health;
use crate::wire::{Checked, Data, Facts, Former, Installed, Offer, Process, Record};

/// The operator's answers to what would stop a run. The lists have names or addresses.
#[derive(Clone, Debug, Default)]
pub struct Decisions {
    /// The hosts whose own changes go into their folders.
    pub adopt: Vec<String>,
    /// The hosts whose own changes are overwritten.
    pub discard: Vec<String>,
    /// The hosts that are off, and stay so.
    pub lost: Vec<String>,
    /// Whether a cluster that still works may be stopped.
    pub replaces_cluster: bool,
    /// The program or the package to install.
    pub program: Option<PathBuf>,
    /// Whether installed members get this program, unless that may be a step back.
    pub upgrades: bool,
    /// Whether members restart even if nothing has changed.
    pub restarts: bool,
    /// If it is not empty, all other hosts stay as they are.
    pub only: Vec<String>,
    /// Whether adopted hosts go back to their former units.
    pub returns: bool,
    /// Whether all members stop before any changes its program.
    pub stops_all: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Situation {
    pub hosts: Vec<Host>,
    /// The `initial-cluster-token` of the folders.
    pub token: String,
    /// `None` if no member of this cluster answers.
    pub health: Option<Health>,
    pub replaced: Option<Replaced>,
    pub ledger: Ledger,
    pub roles: Roles,
    /// The ids of the authorities that rotations have replaced.
    pub replaced_authorities: Vec<String>,
    pub decisions: Decisions,
    /// Whether the only host is this machine, and others are installed by other commands.
    pub is_local: bool,
    /// Whether the certificates from before an adoption may have ended.
    pub has_rotated: bool,
    /// It is only examined for the plan of a mixed cluster.
    pub readiness: Option<Readiness>,
}

/// What decides whether members may change their program.
#[derive(Clone, Debug, Default)]
pub struct Readiness {
    /// `None` if no member has told it.
    pub has_auth: Option<bool>,
    /// Known if a member runs Quorate, or etcd 3.6 or later.
    pub cluster_version: Option<Version>,
    /// Why members have not answered, and how their keys differ.
    pub problems: Vec<String>,
}

#[derive(Clone, Debug)]
pub struct Host {
    pub name: String,
    pub address: String,
    pub role: Role,
    pub found: Result<Found, Unlinked>,
}

#[derive(Clone, Debug)]
pub enum Role {
    Member(Wanted),
    /// `remove-member` has revoked it. It has the peer URL.
    Removed(String),
    /// It belongs only to the cluster that a restore replaces.
    Former,
}

/// Why nothing is known about a host.
#[derive(Clone, Debug)]
pub enum Unlinked {
    /// It may be off, or another machine may have its address.
    Unreachable(String),
    /// It has answered, and cannot be used.
    Unusable(String),
}

/// What a member's host should have.
#[derive(Clone, Debug, Default)]
pub struct Wanted {
    /// The host that its keys name. Folders with shared keys have none.
    pub holder: Option<Holder>,
    pub peer_url: String,
    pub location: PathBuf,
    /// The files of its folder as they are.
    pub saved: Files,
    /// The same with the common settings, the current members and the unit.
    pub files: Files,
    /// Whether the folder has the state `new`.
    pub is_new: bool,
    /// The size of the restored data in the folder.
    pub data_bytes: Option<u64>,
    /// The settings with which `adopt` has found this member.
    pub adopted: Option<Values>,
}

/// What a host has told.
#[derive(Clone, Debug, Default)]
pub struct Found {
    pub facts: Facts,
    /// Its clock minus the operator's, in seconds.
    pub clock_offset: f64,
    pub offer: Option<Offer>,
    pub checked: Checked,
    /// The errors of its connections to peer ports.
    pub unreached: Vec<String>,
    /// The other cluster to which its member belongs.
    pub foreign: Option<Health>,
    /// Whether its member is adopted, and no run has completed its switch.
    pub is_pending: bool,
    /// That member, if it runs.
    pub process: Option<Process>,
}

/// Whose member is installed on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    Vacant,
    /// That of the folder.
    Own,
    /// One that was removed from this cluster.
    Revoked,
    /// Another one of this cluster.
    Sibling,
    /// One of another cluster.
    Foreign,
}

impl Host {
    pub fn wanted(&self) -> Option<&Wanted> {
        match &self.role {
            Role::Member(wanted) => Some(wanted),
            Role::Removed(_) | Role::Former => None,
        }
    }

    pub fn facts(&self) -> Option<&Facts> {
        self.found.as_ref().ok().map(|found| &found.facts)
    }

    pub fn installed(&self) -> Option<&Installed> {
        self.facts()?.member.as_ref()
    }

    pub fn has_process(&self) -> bool {
        self.found.as_ref().is_ok_and(|it| it.facts.unit_status.state.has_process() || it.process.is_some())
    }

    pub fn is_pending(&self) -> bool {
        self.found.as_ref().is_ok_and(|found| found.is_pending)
    }

    pub fn is_in(&self, list: &[String]) -> bool {
        list.contains(&self.name) || list.contains(&self.address)
    }

    /// How to declare it lost although a machine answers at its address.
    pub fn if_other_machine(&self) -> String {
        format!("If it is gone, and another machine has its address, add --lost {0} --ssh {0}=gone.invalid", self.name)
    }

    /// Its name, and its address if that differs.
    pub fn title(&self) -> String {
        if self.name == self.address { self.name.clone() } else { format!("{} at {}", self.name, self.address) }
    }
}

impl Wanted {
    /// All peer URLs of its member. An adopted one may have several.
    pub fn peer_urls(&self) -> Vec<String> {
        let settings = crate::files::settings(&self.saved);
        let urls = settings.as_ref().and_then(|it| it.get("initial-advertise-peer-urls")).unwrap_or(&self.peer_url);
        urls.split(',').map(|url| url.trim().to_owned()).collect()
    }

    /// Whether its member sets its data aside, and joins again, when it has got a new id.
    pub fn rejoins(&self) -> bool {
        crate::files::settings(&self.files).is_some_and(|it| it.get("auto-rejoin") == Some("true"))
    }

    /// Whether its member gets a vote by itself if it is a learner. A run waits for that.
    pub fn is_promoted(&self) -> bool {
        crate::files::settings(&self.files).is_some_and(|it| it.get("auto-promote-learners") == Some("true"))
    }
}

impl Installed {
    pub fn holder(&self) -> Option<Holder> {
        Holder::parse(self.holder.as_deref()?)
    }

    pub fn ledger(&self) -> Ledger {
        Ledger::parse(Path::new(""), self.ledger.as_bytes()).unwrap_or_default()
    }
}

impl Situation {
    /// The hosts of the members, with their numbers.
    pub fn members(&self) -> impl Iterator<Item = (usize, &Host, &Wanted)> {
        self.hosts.iter().enumerate().filter_map(|(number, host)| Some((number, host, host.wanted()?)))
    }

    /// A host that has not answered counts as vacant.
    pub fn presence(&self, host: &Host) -> Presence {
        let Some(installed) = host.installed() else { return Presence::Vacant };
        // The settings of an etcd may be in a file with the name that a folder has.
        if host.is_pending() && installed.token.as_ref() != Some(&self.token) {
            return Presence::Vacant;
        }
        let configured = || crate::files::settings(&installed.files)?.get("name").map(str::to_owned);

        match installed.holder() {
            _ if installed.token.as_ref() != Some(&self.token) => Presence::Foreign,
            Some(holder) if self.ledger.is_revoked(&holder) => Presence::Revoked,
            _ if host.wanted().is_none() => Presence::Sibling,
            Some(holder) if holder.name == host.name => Presence::Own,
            None if configured().is_none_or(|name| name == host.name) => Presence::Own,
            _ => Presence::Sibling,
        }
    }

    /// The installed member, if it is that of the host's folder.
    pub fn own<'a>(&self, host: &'a Host) -> Option<&'a Installed> {
        if self.presence(host) == Presence::Own { host.installed() } else { None }
    }

    /// The host's record, if it is about this cluster.
    pub fn record<'a>(&self, host: &'a Host) -> Option<&'a Record> {
        Some(&host.facts()?.record).filter(|record| record.token == self.token)
    }

    /// How the host's member ran before, if a run has begun to switch it.
    pub fn former<'a>(&self, host: &'a Host) -> Option<&'a Former> {
        host.facts()?.former.as_ref().filter(|former| former.token == self.token)
    }

    /// The release of etcd that a host runs, or ran before its switch. It is empty if its member does not answer.
    pub fn former_release(&self, host: &Host) -> Option<String> {
        if let Some(former) = self.former(host) {
            return former.release.clone();
        }

        host.found.as_ref().ok()?.process.as_ref()?.former.release.as_ref()?;
        let member = self.health.as_ref().and_then(|health| health.at(&host.wanted()?.peer_url));
        Some(member.and_then(|it| it.observation.as_ref()).map(|it| it.version.clone()).unwrap_or_default())
    }

    /// Whether a member runs etcd, or is about to.
    pub fn is_mixed(&self) -> bool {
        self.decisions.returns || self.hosts.iter().any(Host::is_pending)
    }

    /// Whether the operator has chosen that role for the host.
    pub fn wants_replica(&self, host: &Host) -> bool {
        self.roles.get(&host.name) == Some(&MemberRole::Replica)
    }

    /// Whether the host's member is a replica now. The chosen role counts unless the cluster lists it.
    pub fn is_replica(&self, host: &Host) -> bool {
        // The data of a restore has the members that it was written for.
        if host.wanted().is_some_and(|wanted| wanted.data_bytes.is_some()) && self.health.is_none() {
            return false;
        }

        let member = self.health.as_ref().and_then(|health| health.at(&host.wanted()?.peer_url));
        member.map_or_else(|| self.wants_replica(host), |member| member.is_replica)
    }

    /// The hosts of the members that are no replicas.
    pub fn voters(&self) -> impl Iterator<Item = (usize, &Host, &Wanted)> {
        self.members().filter(|(_, host, _)| !self.is_replica(host))
    }

    /// Whether the cluster has a replica, or is to get one.
    pub fn has_replicas(&self) -> bool {
        self.health.iter().flat_map(|health| &health.members).any(|member| member.is_replica)
            || self.members().any(|(_, host, _)| self.wants_replica(host))
    }

    /// Whether the operator has confirmed that a host is off, for this command or for the recovery.
    pub fn is_lost(&self, host: &Host) -> bool {
        let recovery = self.replaced.as_ref().and_then(|replaced| replaced.recovery.as_ref());
        host.is_in(&self.decisions.lost) || recovery.is_some_and(|recovery| recovery.lost.contains(&host.address))
    }

    /// The survey, if it shows a quorum.
    pub fn quorum(&self) -> Option<&Health> {
        self.health.as_ref().filter(|health| health.has_quorum())
    }

    /// Whether a host shows that this cluster has served.
    pub fn has_begun(&self) -> bool {
        let has_served = |host: &Host| match self.own(host).map(|installed| installed.data) {
            Some(Data::Used) => true,
            Some(Data::Unused) => false,
            // A record of applied files outlasts the data.
            Some(Data::Absent) | None => {
                self.record(host).is_some_and(|record| !record.programs.is_empty() && !record.files.is_empty())
            }
        };
        self.quorum().is_some() || self.members().any(|(_, host, _)| has_served(host))
    }

    /// Whether the folders are to begin their cluster now.
    pub fn is_first_start(&self) -> bool {
        let can_begin = |wanted: &Wanted| wanted.is_new || wanted.data_bytes.is_some();
        !self.has_begun()
            && self.members().any(|(.., wanted)| can_begin(wanted))
            && self.members().all(|(_, host, wanted)| can_begin(wanted) || self.wants_replica(host))
    }
}
