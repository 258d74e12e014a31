//! Takes the steps of a plan. Before each restart, it asks the cluster again.

mod roles;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use inspect::words::{duration, list};
use provision::{ClientFolder, MemberRole, Position};

use crate::error::{Error, Result};
use crate::gather::{POLL, Rollout, survey};
use crate::health::{Health, leads, listed};
use crate::plan::{Change, Plan, Switch};
use crate::situation::{Host, Presence, Role, Wanted};
use crate::wire::{Former, Installation, Installed, Request, UnitState, UnitStatus};
use crate::{Report, wanted};

/// A member must be healthy for this long, so that clients have connected to it again before the next one stops.
const SETTLING: Duration = Duration::from_secs(3);
/// The time for a cluster to become able to lose a member again.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(30);
/// A member that is healthy and refuses clients for this long gets its previous settings back.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(15);
const BASELINE_ATTEMPTS: usize = 2;

/// One execution.
struct Run<'r, 'a> {
    rollout: &'r mut Rollout<'a>,
    /// The time for a member to return.
    wait: Duration,
    report: Report<'r>,
}

/// A member that has not returned.
struct Absence {
    host: usize,
    /// The rest of a sentence about it.
    reason: String,
}

impl Rollout<'_> {
    /// Executes a plan that has no obstacle, and reports each step that is done. Returns why hosts still differ from
    /// their folders.
    pub fn execute(&mut self, plan: &Plan, wait: Duration, report: Report<'_>) -> Result<Vec<String>> {
        assert!(plan.obstacles.is_empty(), "a plan with an obstacle is not executed");
        let mut run = Run { rollout: self, wait, report };
        run.check_quorums(plan)?;
        run.prepare(plan)?;
        if plan.saves_snapshot {
            run.save_snapshot()?;
        }
        run.stop_old_members(plan)?;
        plan.updates.iter().try_for_each(|change| run.update(change))?;
        run.start_together(&plan.together)?;
        run.start_in_turn(plan.in_turn.clone())?;
        plan.roles.iter().try_for_each(|step| run.change_role(step))?;
        if (plan.together.is_empty() && plan.in_turn.is_empty() && plan.roles.is_empty())
            || run.rollout.situation.decisions.returns
        {
            return run.retire_data().map(|()| plan.gaps.clone());
        }
        run.finish()
    }
}

impl Run<'_, '_> {
    fn host(&self, number: usize) -> &Host {
        &self.rollout.situation.hosts[number]
    }

    fn wanted(&self, number: usize) -> &Wanted {
        self.host(number).wanted().expect("the host is that of a member")
    }

    fn call<T: serde::de::DeserializeOwned>(&mut self, number: usize, request: Request) -> Result<T> {
        self.rollout.link(number).call(&request)
    }

    fn progress(&self, number: usize, doing: &str) {
        (self.rollout.options.progress)(&format!("{}: {doing}", self.host(number).name));
    }

    fn done(&self, number: usize, what: &str) {
        (self.report)(&format!("{}: {what}", self.host(number).name));
    }

    /// A plan for a cluster without a quorum stops members at will. A quorum may have formed while it was shown.
    fn check_quorums(&mut self, plan: &Plan) -> Result<()> {
        let situation = &self.rollout.situation;
        let is_unconfirmed = |number: &usize| {
            situation.presence(&situation.hosts[*number]) == Presence::Foreign && !situation.decisions.replaces_cluster
        };
        let restarted = plan.together.iter().filter(|it| it.needs_start && it.is_running && it.switch.is_none());
        let stopped = plan.stops.iter().copied().filter(is_unconfirmed);
        let numbers: Vec<usize> = restarted.map(|change| change.host).chain(stopped).collect();

        let has_quorum = if situation.is_mixed() {
            self.rollout.mixed_health(&numbers).is_some_and(|health| health.has_quorum())
        } else {
            self.rollout.surveys(&numbers, &[]).iter().flatten().any(Health::has_quorum)
        };
        if has_quorum {
            let text = "the members have a quorum by now, so nothing was changed. Repeat this command for a new plan";
            return Err(Error::Failed(text.to_owned()));
        }
        Ok(())
    }

    /// Does all that can fail before a member is touched, and then updates the folders.
    fn prepare(&mut self, plan: &Plan) -> Result<()> {
        for change in plan.changes().filter(|change| change.is_fresh || change.effects.contains("archive-location")) {
            let Wanted { location, files, .. } = self.wanted(change.host).clone();
            self.call::<()>(change.host, Request::Prepare { location, files })?;
        }

        // When a folder has changed, only a record can tell that its host has not.
        let all = plan.changes().chain(&plan.deferred).chain(&plan.skipped);
        for change in all.filter(|change| change.has_work() && change.switch.is_none()) {
            self.accept(change.host)?;
        }

        let Some(operator) = &self.rollout.operator else { return Ok(()) };
        operator.admin.renew_own_certificate()?;
        if !self.rollout.options.ssh.is_empty() {
            operator.destinations.write(operator.admin)?;
        }
        let mut members = self.rollout.situation.members();
        members.try_for_each(|(number, host, _)| wanted::save(host, &self.rollout.folders[number], &operator.shared))
    }

    /// A member that was installed by hand gets a record that has its files as they are.
    fn accept(&mut self, number: usize) -> Result<()> {
        let situation = &self.rollout.situation;
        let host = self.host(number);
        let (Some(installed), None) = (situation.own(host), situation.record(host)) else { return Ok(()) };

        let mut files = installed.files.clone();
        files.retain(|name, _| self.wanted(number).files.contains_key(name));
        self.call(number, Request::Accept { token: situation.token.clone(), files })
    }

    fn save_snapshot(&mut self) -> Result<()> {
        (self.rollout.options.progress)("saving a snapshot");
        let path = self.rollout.save_snapshot()?;
        (self.report)(&format!("Saved a snapshot as {}", path.display()));
        Ok(())
    }

    /// Stops all members that are in the way, and only then moves their folders aside.
    fn stop_old_members(&mut self, plan: &Plan) -> Result<()> {
        for &number in &plan.stops {
            self.progress(number, "stopping its old member");
            self.call::<()>(number, Request::Stop)?;
        }
        self.check_survivors(&plan.stops)?;

        for &number in &plan.stops {
            let host = self.host(number);
            let is_foreign = self.rollout.situation.presence(host) == Presence::Foreign;
            let retired = host.installed().and_then(|installed| installed.token.clone());
            let retired = if is_foreign && self.rollout.situation.is_first_start() { retired } else { None };
            let location = host.wanted().map(|wanted| wanted.location.clone());

            let moved: Vec<PathBuf> = self.call(number, Request::SetAside { location, retired })?;
            let paths: Vec<_> = moved.iter().map(|path| path.to_string_lossy()).collect();
            self.done(number, &format!("stopped its old member, whose folder is now {}", list(&paths)));
        }

        let Some(operator) = &self.rollout.operator else { return Ok(()) };
        plan.settled.iter().try_for_each(|number| Ok(operator.admin.file_away(&operator.folders[*number])?))
    }

    /// Only a stopped member's log can be read. If one has changed since the recovery, all are started again.
    fn check_survivors(&mut self, stopped: &[usize]) -> Result<()> {
        let replaced =
            if self.rollout.situation.is_first_start() { self.rollout.situation.replaced.clone() } else { None };
        let Some(recovery) = replaced.and_then(|replaced| replaced.recovery) else { return Ok(()) };

        let examined = |number: usize| recovery.survivors.get(&self.host(number).address).copied();
        let has_data = |number: &usize| self.host(*number).installed().is_some_and(Installed::has_data);
        let (numbers, examined): (Vec<usize>, Vec<Position>) =
            stopped.iter().copied().filter(has_data).filter_map(|number| Some((number, examined(number)?))).unzip();

        let positions = self.rollout.at_once(&numbers, &|_, link| link.call::<Position>(&Request::Position));
        let mut advanced = Vec::new();
        for ((number, examined), position) in numbers.into_iter().zip(examined).zip(positions) {
            advanced.extend((position? != examined).then(|| self.host(number).name.clone()));
        }
        if advanced.is_empty() {
            return Ok(());
        }

        for &number in stopped {
            if self.host(number).has_process() {
                self.call::<UnitStatus>(number, Request::Restart)?;
            }
        }
        Err(Error::Failed(format!(
            "the log of {} has advanced since the recovery, so the recovered folders may lack writes. The old data \
             is untouched, and apply with the old folders starts its members. Run `etcdutl cluster recover` again, \
             with a new --output",
            list(&advanced)
        )))
    }

    fn install(&mut self, change: &Change) -> Result<()> {
        let number = change.host;
        match change.switch {
            Some(Switch::Back) => return Ok(()),
            Some(Switch::Forth) => self.take_over(number)?,
            None => {}
        }

        self.progress(number, "installing");
        let Wanted { location, files, .. } = self.wanted(number).clone();
        let installation = Installation {
            location,
            token: self.rollout.situation.token.clone(),
            files,
            seen: self.rollout.situation.own(self.host(number)).map(|installed| installed.files.clone()),
            obsolete: change.obsolete.clone(),
            ledger: self.rollout.situation.ledger.to_string(),
            has_program: change.has_program,
            has_data: change.has_data,
        };
        self.call(number, Request::Install(installation))
    }

    fn take_over(&mut self, number: usize) -> Result<()> {
        let situation = &self.rollout.situation;
        let host = self.host(number);
        let found = || {
            let former = host.found.as_ref().ok()?.process.as_ref()?.former.clone();
            Some(Former { token: situation.token.clone(), release: situation.former_release(host), ..former })
        };

        let former = situation.former(host).cloned().or_else(found).expect("the plan has an obstacle otherwise");
        self.call(number, Request::TakeOver(former))
    }

    fn hand_back(&mut self, number: usize) -> Result<()> {
        self.progress(number, "giving its data back to its former unit");
        self.call(number, Request::HandBack { location: self.wanted(number).location.clone() })
    }

    /// Starts or restarts a member. One that goes back must have been handed back.
    fn start(&mut self, change: &Change) -> Result<UnitStatus> {
        let request = match change.switch {
            Some(Switch::Back) => Request::StartFormer,
            _ if change.needs_start => Request::Restart,
            _ => Request::UnitStatus,
        };
        self.call(change.host, request)
    }

    fn commit(&mut self, change: &Change, otherwise: &str) -> Result<()> {
        let (request, what) = match change.switch {
            Some(Switch::Forth) => (Request::Commit, "switched"),
            Some(Switch::Back) => (Request::ForgetFormer, "returned to its former unit"),
            None => (Request::Commit, otherwise),
        };
        self.call::<()>(change.host, request)?;
        self.done(change.host, what);
        Ok(())
    }

    /// Stops all these members before any of them starts with another program.
    fn pause(&mut self, changes: &[&Change]) -> Result<()> {
        for change in changes.iter().filter(|change| change.switch.is_some()) {
            self.progress(change.host, "stopping");
            self.call::<()>(change.host, Request::Pause)?;
        }
        Ok(())
    }

    /// Only a first start has data to send. The old cluster is down meanwhile, so all hosts get theirs at once.
    fn send_data(&mut self, changes: &[Change]) -> Result<()> {
        let numbers = Vec::from_iter(changes.iter().filter(|change| change.has_data).map(|change| change.host));
        let place = |number: &usize| {
            (*number, (self.rollout.folders[*number].join("data"), self.wanted(*number).location.clone()))
        };
        let places = BTreeMap::from_iter(numbers.iter().map(place));

        (self.rollout.options.progress)("sending the data");
        let sent =
            self.rollout.at_once(&numbers, &|number, link| link.send_data(&places[&number].0, &places[&number].1));
        sent.into_iter().collect()
    }

    fn update(&mut self, change: &Change) -> Result<()> {
        self.install(change)?;
        self.commit(change, "updated")
    }

    /// No member starts before all have their files.
    fn start_together(&mut self, changes: &[Change]) -> Result<()> {
        self.send_data(changes)?;
        let (back, others): (Vec<&Change>, Vec<&Change>) =
            changes.iter().partition(|change| change.switch == Some(Switch::Back));
        for change in others.iter().filter(|change| change.has_work()) {
            self.install(change)?;
            self.done(change.host, "installed");
        }

        self.pause(&Vec::from_iter(changes))?;
        back.iter().try_for_each(|change| self.hand_back(change.host))?;
        let mut started = Vec::new();
        for change in changes {
            started.push((change, self.start(change)?));
        }

        // A replica that does not return must not undo the start of the voters.
        let situation = &self.rollout.situation;
        let (replicas, voters): (Vec<_>, Vec<_>) =
            started.into_iter().partition(|(change, _)| situation.is_replica(&situation.hosts[change.host]));
        self.await_together(&voters)?;
        replicas.chunks(1).try_for_each(|replica| self.await_together(replica))
    }

    fn await_together(&mut self, started: &[(&Change, UnitStatus)]) -> Result<()> {
        let changes = Vec::from_iter(started.iter().map(|(change, _)| (*change).clone()));

        // The other hosts may not have been installed yet.
        let needs_quorum = !self.rollout.situation.is_local;
        if let Some(absence) = self.await_return(started, needs_quorum)? {
            return Err(self.give_up(&changes, absence));
        }

        changes.iter().try_for_each(|change| self.commit(change, "started"))?;

        // Nothing shows that clients were served before this run, so nothing is undone.
        match changes.iter().find_map(|change| self.await_service(change, &[])) {
            None => Ok(()),
            Some(Absence { host, reason }) => Err(Error::Failed(format!(
                "the members run, but {} {reason}. Correct the cause, and repeat this command",
                self.host(host).name
            ))),
        }
    }

    fn start_in_turn(&mut self, mut changes: Vec<Change>) -> Result<()> {
        while !changes.is_empty() {
            // The leadership may have moved since the plan.
            let health = self.health(&[changes[0].host]);
            let rank = |change: &Change| health.at(&change.peer_url).map(|it| (it.is_replica, leads(it)));
            let next = (0..changes.len()).min_by_key(|index| rank(&changes[*index])).expect("one is left");
            let change = changes.remove(next);

            let served = self.served_before(&change, &health);
            self.await_safe_restart(&change)?;
            self.install(&change)?;
            self.await_safe_restart(&change)?;

            if change.switch == Some(Switch::Back) {
                self.hand_back(change.host)?;
            }
            self.progress(change.host, "restarting");
            let unit_status = self.start(&change)?;
            if let Some(absence) = self.await_return(&[(&change, unit_status)], true)? {
                return Err(self.give_up(std::slice::from_ref(&change), absence));
            }
            if let Some(applications) = served
                && let Some(absence) = self.await_service(&change, &applications)
            {
                return Err(self.give_up(std::slice::from_ref(&change), absence));
            }

            self.commit(&change, if change.is_running { "restarted" } else { "started" })?;
        }
        Ok(())
    }

    /// Asks the voters, and the replicas on these hosts. Any other one may be slow or down, and must delay no step.
    fn health(&mut self, hosts: &[usize]) -> Health {
        let situation = &self.rollout.situation;
        let is_skipped = |number: &usize| {
            let host = &situation.hosts[*number];
            let is_promoted = situation.roles.get(&host.name) == Some(&MemberRole::Voter);
            situation.is_replica(host) && !is_promoted && !hosts.contains(number)
        };
        let (skipped, mut asked): (Vec<_>, Vec<_>) =
            situation.members().map(|(number, ..)| number).partition(is_skipped);

        asked.retain(|number| situation.hosts[*number].found.is_ok());
        asked.sort_by_key(|number| situation.is_replica(&situation.hosts[*number]));
        let skipped = Vec::from_iter(skipped.into_iter().map(|number| self.wanted(number).peer_url.clone()));
        self.rollout.health(&asked, &skipped).unwrap_or_default()
    }

    /// Waits until the quorum does not depend on a member.
    fn await_safe_restart(&mut self, change: &Change) -> Result<()> {
        if !self.call::<UnitStatus>(change.host, Request::UnitStatus)?.state.has_process() {
            return Ok(());
        }

        let deadline = Instant::now() + QUORUM_TIMEOUT.min(self.wait);
        loop {
            let health = self.health(&[change.host]);
            if health.at(&change.peer_url).is_some_and(|member| health.may_restart(member)) {
                return Ok(());
            }
            if Instant::now() >= deadline {
                let state = if health.members.is_empty() { "no member answers" } else { &health.summary };
                return Err(Error::Failed(format!(
                    "stopped before the restart of {}, which would cost the quorum: {state}. Repeat this command when \
                     all members are back",
                    self.host(change.host).name
                )));
            }
            self.progress(change.host, "waiting until the quorum does not depend on it");
            std::thread::sleep(POLL);
        }
    }

    /// Waits until these processes have been healthy members for [`SETTLING`].
    fn await_return(&mut self, started: &[(&Change, UnitStatus)], needs_quorum: bool) -> Result<Option<Absence>> {
        (self.rollout.options.progress)("waiting for the members");
        let deadline = Instant::now() + self.wait;
        let mut since = None;
        while !started.is_empty() && since.is_none_or(|since: Instant| since.elapsed() < SETTLING) {
            let health = self.health(&Vec::from_iter(started.iter().map(|(change, _)| change.host)));
            let mut pending = None;
            for (change, first) in started {
                let unit_status: UnitStatus = self.call(change.host, Request::UnitStatus)?;
                if !unit_status.state.has_process() || unit_status.invocation != first.invocation {
                    return Ok(Some(Absence { host: change.host, reason: "has exited".to_owned() }));
                }
                let lack = if needs_quorum { self.lack(change, &unit_status, &health) } else { None };
                pending = pending.or(lack.map(|lack| (change.host, lack)));
            }

            match pending {
                Some((host, lack)) if Instant::now() >= deadline => {
                    let reason = format!("{lack} after {}", duration(self.wait.as_secs_f64()));
                    return Ok(Some(Absence { host, reason }));
                }
                Some((host, lack)) => {
                    self.progress(host, &format!("waiting, because it {lack}"));
                    since = None;
                }
                None => since = since.or(Some(Instant::now())),
            }
            std::thread::sleep(POLL);
        }
        Ok(None)
    }

    /// The applications that this member admits, or another one if it is down. `None` if it does not even serve the
    /// operator. The change may then be the remedy, and may work only once all members have it.
    fn served_before(&mut self, change: &Change, health: &Health) -> Option<Vec<ClientFolder>> {
        let serves = |wanted: &Wanted| {
            health.at(&wanted.peer_url).is_some_and(|it| !listed(it).is_ordinary_learner() && health.is_up(it))
        };
        let serving = self.rollout.situation.members().filter(|(_, host, wanted)| host.found.is_ok() && serves(wanted));
        let (number, ..) = serving.max_by_key(|(number, ..)| *number == change.host)?;

        // A moment without a leader must not excuse the member from the test after its restart.
        let serves = (0..BASELINE_ATTEMPTS).any(|_| self.rollout.read_and_write(number).is_ok());
        serves.then(|| self.rollout.admitted(number))
    }

    /// Waits until a client can read and write at a member that has returned. An ordinary learner serves none.
    fn await_service(&mut self, change: &Change, applications: &[ClientFolder]) -> Option<Absence> {
        if self.health(&[]).at(&change.peer_url).is_some_and(|member| listed(member).is_ordinary_learner()) {
            return None;
        }

        self.progress(change.host, "trying it as a client");
        let deadline = Instant::now() + SERVICE_TIMEOUT.min(self.wait);
        loop {
            let reason = self.refusal(change.host, applications).or_else(|| self.silence(change))?;
            if Instant::now() >= deadline {
                return Some(Absence { host: change.host, reason });
            }
            std::thread::sleep(POLL);
        }
    }

    /// Whom a member does not serve, as the rest of a sentence.
    fn refusal(&mut self, number: usize, applications: &[ClientFolder]) -> Option<String> {
        if let Err(error) = self.rollout.read_and_write(number) {
            return Some(format!("serves no client ({error})"));
        }
        applications.iter().find_map(|folder| {
            let error = self.rollout.admits(number, folder).err()?;
            Some(format!("no longer admits the application {} ({error})", folder.holder.name))
        })
    }

    /// A switched member must answer at its peer port, where later runs ask it.
    fn silence(&mut self, change: &Change) -> Option<String> {
        if change.switch != Some(Switch::Forth) {
            return None;
        }

        let given = self.rollout.given();
        let error = match survey(self.rollout.link(change.host), &[], &given) {
            Ok(health) => health.at(&change.peer_url).filter(|it| it.observation.is_none())?.error.clone(),
            Err(error) => error.to_string(),
        };
        Some(format!("does not answer at its peer URL ({error})"))
    }

    /// What a member that runs still lacks.
    fn lack(&self, change: &Change, unit_status: &UnitStatus, health: &Health) -> Option<&'static str> {
        let member = health.at(&change.peer_url).filter(|member| health.is_up(member));
        let is_promoted = self.wanted(change.host).is_promoted();
        // A host cannot connect to every address that it may advertise.
        let was_listening =
            change.switch.is_none() && self.host(change.host).facts().is_some_and(|it| it.unit_status.is_listening);

        match member {
            _ if unit_status.state != UnitState::Ready => Some("has not joined a quorum"),
            None => Some("does not follow the leader"),
            Some(_) if was_listening && !unit_status.is_listening => Some("accepts no connection at its client URL"),
            Some(member) if listed(member).is_ordinary_learner() && is_promoted => Some("has no vote yet"),
            Some(_) => None,
        }
    }

    /// Puts back what `changes` have replaced, and returns the error with the member's own.
    fn give_up(&mut self, changes: &[Change], Absence { host, reason }: Absence) -> Error {
        let error = self.call::<String>(host, Request::LastError).unwrap_or_else(|error| error.to_string());
        let is_changed = |it: &&Change| match it.switch {
            Some(switch) => switch == Switch::Forth,
            None => !it.is_fresh && (it.has_program || it.is_unfinished || !it.effects.is_empty()),
        };

        let outcome = match Vec::from_iter(changes.iter().filter(is_changed)) {
            changed if changed.is_empty() => "Remove the cause, and repeat this command".to_owned(),
            changed => self.revert(&changed).unwrap_or_else(|error| format!("The previous state is not back: {error}")),
        };
        Error::Failed(format!("{} {reason}: {}\n{outcome}", self.host(host).name, error.trim_start_matches("etcd: ")))
    }

    fn revert(&mut self, changes: &[&Change]) -> Result<String> {
        self.pause(changes)?;

        let mut outcome = String::new();
        let mut reverted = Vec::new();
        for &change in changes {
            self.progress(change.host, "putting its previous state back");
            let what = match change.switch {
                Some(_) => self.hand_back(change.host).map(|()| "unit back")?,
                None => match self.call(change.host, Request::Revert)? {
                    true if change.has_program => "settings and program back",
                    true => "settings back",
                    false => "settings back, but its previous program cannot open the data",
                },
            };
            outcome += &format!("{} has its previous {what}. ", self.host(change.host).name);
            reverted.push(Change { switch: change.switch.map(|_| Switch::Back), needs_start: true, ..change.clone() });
        }

        let mut started = Vec::new();
        for change in &reverted {
            started.push((change, self.start(change)?));
        }

        let situation = &self.rollout.situation;
        let needs_quorum = !situation.is_local || situation.quorum().is_some();
        Ok(match self.await_return(&started, needs_quorum)? {
            None => {
                for change in reverted.iter().filter(|change| change.switch.is_some()) {
                    self.call::<()>(change.host, Request::ForgetFormer)?;
                }
                format!("{outcome}The cluster runs again. Correct the cause, and repeat this command")
            }
            Some(Absence { host, reason }) => {
                format!("{outcome}Even so, {} {reason}; read `journalctl -u etcd` on its host", self.host(host).name)
            }
        })
    }

    /// Gives the hosts and the folders the members that the cluster has now, and the state `existing`.
    fn finish(&mut self) -> Result<Vec<String>> {
        let situation = &mut self.rollout.situation;
        situation.decisions.adopt.clear();
        situation.decisions.restarts = false;
        situation.readiness = None;
        for (host, folder) in
            situation.hosts.iter_mut().zip(&self.rollout.folders).filter(|(host, _)| host.wanted().is_some())
        {
            let adopted = host.wanted().and_then(|wanted| wanted.adopted.clone());
            host.role = Role::Member(Wanted { adopted, ..wanted::read(folder)? });
        }
        self.rollout.refresh(&drop)?;

        let situation = &self.rollout.situation;
        let Plan { updates, together, in_turn, roles, obstacles, mut gaps, .. } = Plan::new(situation);
        for change in together.iter().chain(&in_turn).filter(|change| change.needs_start) {
            gaps.push(format!(
                "{}: {}. Repeat this command",
                self.host(change.host).title(),
                change.describe(situation)
            ));
        }
        for step in &roles {
            gaps.push(format!("{}: {}. Repeat this command", self.host(step.host()).title(), step.describe(situation)));
        }
        if situation.quorum().is_none() && !situation.is_local {
            gaps.push("the cluster has lost its quorum meanwhile. `etcdctl doctor` finds the cause".to_owned());
        }

        let plan = Plan { updates: if obstacles.is_empty() { updates } else { Vec::new() }, ..Plan::default() };
        self.prepare(&plan)?;
        plan.updates.iter().try_for_each(|change| self.update(change))?;
        self.retire_data().map(|()| [obstacles, gaps].concat())
    }

    /// A cluster that has served has later data than its folders.
    fn retire_data(&mut self) -> Result<()> {
        let situation = &self.rollout.situation;
        let restored = situation.members().filter(|(.., wanted)| wanted.data_bytes.is_some());
        for (number, ..) in restored.filter(|_| situation.has_begun() && !situation.is_local) {
            let path = wanted::retire_data(&self.rollout.folders[number])?;
            self.done(number, &format!("has the restored data, so you can delete {}", path.display()));
        }
        Ok(())
    }
}
