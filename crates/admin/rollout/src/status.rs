//! What the hosts have, and what a run would change.

use std::collections::BTreeMap;
use std::time::SystemTime;

use proto::quoratepb::{MemberSurvey, ReplicaLag};
use provision::ClientFolder;

use crate::error::Result;
use crate::gather::Rollout;
use crate::plan::Plan;
use crate::situation::{Host, Presence, Situation, Unlinked, Wanted};
use crate::wire::Installed;

/// The state of a cluster and its hosts.
#[derive(Debug)]
pub struct Status {
    /// One sentence about the cluster, as `doctor` has it.
    pub summary: String,
    /// The hosts of the members.
    pub hosts: Vec<HostStatus>,
    /// The users of the cluster, and those for which the operator has a folder.
    pub applications: Vec<Application>,
    /// The age of the newest state in the archive, in seconds, if a member knows it.
    pub backup_age: Option<f64>,
    /// Why an archiver does not work.
    pub backup_failure: Option<String>,
    /// What a run would do, and what would stop it.
    pub plan: Plan,
}

/// The state of one host.
#[derive(Debug)]
pub struct HostStatus {
    /// The name of its member.
    pub name: String,
    /// The host in its URLs.
    pub address: String,
    /// Such as `leader`, `stopped` or `unreachable`.
    pub state: String,
    /// What it lacks, if it is a replica and the leader has answered.
    pub lag: Option<ReplicaLag>,
    /// The version and the commit of the installed program.
    pub build: Option<String>,
    /// When the first certificate ends that its member does not renew, in seconds since 1970.
    pub certificate_end: Option<i64>,
}

/// A user of the cluster, or the folder of one.
#[derive(Debug, Default)]
pub struct Application {
    /// The name of the user.
    pub name: String,
    /// `None` if the cluster cannot be asked, or has no such user.
    pub roles: Option<Vec<String>>,
    /// Whether the cluster refuses the certificate in the operator's folder.
    pub is_revoked: bool,
    /// When that certificate ends, in seconds since 1970.
    pub certificate_end: Option<i64>,
}

impl Rollout<'_> {
    /// Unlike [`Rollout::plan`], this does not try the ports, so it cannot disturb another operator.
    pub fn status(&mut self) -> Result<Status> {
        let applications = self.applications()?;
        let situation = &self.situation;
        let health = situation.health.as_ref();
        let ages = health.into_iter().flat_map(|health| health.observations()).filter_map(|observation| {
            let now =
                observation.counters.as_ref().map_or(inspect::seconds(SystemTime::now()), |counters| counters.time);
            observation.backups.filter(|it| it.archive_time > 0.0).map(|it| (now - it.archive_time).max(0.0))
        });

        let mut plan = Plan::new(situation);
        for change in &plan.deferred {
            plan.steps.push(format!("{}: {}", situation.hosts[change.host].title(), change.describe(situation)));
        }
        Ok(Status {
            applications,
            summary: match health {
                Some(health) => health.summary.clone(),
                None if situation.hosts.iter().all(|host| host.found.is_err()) => "no host could be asked".to_owned(),
                None => "no member answers".to_owned(),
            },
            hosts: situation.members().map(|(_, host, wanted)| host_status(situation, host, wanted)).collect(),
            backup_age: ages.reduce(f64::min),
            backup_failure: health.and_then(|health| health.archive_failure().cloned()),
            plan,
        })
    }

    fn applications(&mut self) -> Result<Vec<Application>> {
        let situation = &self.situation;
        let is_up = |wanted: &Wanted| {
            situation.quorum().is_some_and(|it| it.at(&wanted.peer_url).is_some_and(|own| it.is_up(own)))
        };
        let serving: Vec<usize> =
            situation.members().filter(|(.., wanted)| is_up(wanted)).map(|(number, ..)| number).collect();
        let users = serving.into_iter().find_map(|number| self.users(number));

        let mut all = BTreeMap::new();
        for (name, roles) in users.iter().flatten() {
            all.insert(
                name.clone(),
                Application { name: name.clone(), roles: Some(roles.clone()), ..Application::default() },
            );
        }

        let situation = &self.situation;
        let ledgers: Vec<_> =
            situation.members().filter_map(|(_, host, _)| situation.own(host)).map(Installed::ledger).collect();
        let admin = self.operator.as_ref().expect("only an operator asks for the status").admin;
        for ClientFolder { holder, expiry, path } in admin.client_folders()? {
            let application = all.entry(holder.name.clone()).or_default();
            // The operator of an adopted cluster may need no user.
            let is_deleted = users.is_some() && application.roles.is_none() && path != admin.path();
            application.is_revoked = is_deleted || ledgers.iter().any(|ledger| ledger.is_revoked(&holder));
            application.certificate_end = Some(inspect::seconds(expiry) as i64);
            application.name = holder.name;
        }
        Ok(all.into_values().collect())
    }
}

fn host_status(situation: &Situation, host: &Host, wanted: &Wanted) -> HostStatus {
    let member = situation.health.as_ref().and_then(|health| health.at(&wanted.peer_url));
    let observation = member.and_then(|member| member.observation.as_ref());
    let certificates = observation.into_iter().flat_map(|observation| &observation.certificates);

    let process = host.found.as_ref().ok().and_then(|found| found.process.as_ref());
    let runs_etcd = host.is_pending() && process.is_none_or(|process| process.former.release.is_some());

    HostStatus {
        name: host.name.clone(),
        address: host.address.clone(),
        state: state(situation, host, member.filter(|member| member.observation.is_some())),
        lag: member.and_then(|member| member.replica_lag),
        build: match situation.former_release(host) {
            Some(release) if runs_etcd => Some(format!("etcd {release}")),
            _ => host.facts().and_then(|facts| facts.program.as_ref()).map(|program| program.build()),
        },
        certificate_end: certificates.filter(|it| it.renewal_due == 0).map(|it| it.not_after).min(),
    }
}

fn state(situation: &Situation, host: &Host, answering: Option<&MemberSurvey>) -> String {
    let text = match (answering, &host.found, situation.presence(host)) {
        (Some(member), ..) => return inspect::words::state(member),
        (_, Err(Unlinked::Unreachable(_)), _) => "unreachable",
        (_, Err(Unlinked::Unusable(_)), _) => "unknown",
        _ if host.is_pending() && host.has_process() => "not answering",
        _ if host.is_pending() => "stopped",
        (.., Presence::Vacant | Presence::Revoked | Presence::Sibling) => "not installed",
        (.., Presence::Foreign) => "other cluster",
        (.., Presence::Own) if host.has_process() => "not answering",
        (.., Presence::Own) => "stopped",
    };
    text.to_owned()
}
