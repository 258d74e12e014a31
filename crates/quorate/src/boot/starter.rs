//! Carries out the decisions of `member::start` until the member has a plan.
//!
//! Invariants:
//!
//! - Files are changed only under their locks, which are held from the reading of the logs until there is a plan.
//! - No port is bound when the plan is returned.

use super::errors::unreadable;
use super::initial_restore::{self, Backup};
use super::peer_ports::PeerPorts;
use super::survey::Surveyor;
use super::waiting::Waiting;
use super::{data_dir, flags, local, refusals, rejoin, repair, wal_dir};
use crate::StartError;
use config::{InitialCluster, InitialRestore};
use disk::{DirectoryLock, OsDisk};
use futures_util::future::LocalBoxFuture;
use member::boot::Start;
use member::start::{self, Action, Decision, Flags, LocalState, Plan, Reply, Survey};

/// One start may finish an interrupted repair and then make another. More damage than that ends the start.
const REPAIRS_MAX: usize = 2;

/// Reads the backup of `--initial-restore-from`.
pub type ReadBackup<'a> = dyn Fn(&'a InitialRestore) -> LocalBoxFuture<'a, Result<Backup, String>> + 'a;

/// A start in progress.
pub struct Starter<'a> {
    surveyor: Surveyor<'a>,
    discovered: Option<&'a InitialCluster>,
    flags: Flags,
    local: LocalState,
    /// The last damage that was found, as it is reported if no repair applies.
    damage: Option<StartError>,
    repairs: usize,
    locks: Vec<DirectoryLock>,
    peer_ports: PeerPorts<'a>,
}

impl<'a> Starter<'a> {
    /// Reads the data directory. `discovered` takes the place of `--initial-cluster`.
    ///
    /// # Errors
    /// One line that names the cause and the flag.
    pub fn new(surveyor: Surveyor<'a>, discovered: Option<&'a InitialCluster>) -> Result<Starter<'a>, StartError> {
        let mut starter = Starter {
            surveyor,
            discovered,
            flags: flags::of(surveyor.config, discovered),
            local: LocalState::default(),
            damage: None,
            repairs: 0,
            locks: Vec::new(),
            peer_ports: PeerPorts::new(surveyor.config),
        };
        starter.read()?;
        Ok(starter)
    }

    /// The settings that the decision has seen.
    pub fn flags(&self) -> &Flags {
        &self.flags
    }

    /// Continues after `error`, if it reports damage.
    ///
    /// # Errors
    /// Any other error, and damage that remains after the last repair.
    pub fn recover(&mut self, error: StartError) -> Result<(), StartError> {
        if !matches!(error, StartError::Damaged { .. }) || self.repairs == REPAIRS_MAX {
            return Err(error);
        }

        let config = self.surveyor.config;
        let local = LocalState::damaged(&data_dir::open(config)?, wal_dir::has_log(config));
        self.local = local.map_err(|fault| unreadable(config, fault))?;
        self.damage = Some(error);
        self.repairs += 1;
        Ok(())
    }

    /// Decides and acts until the data can be opened. A wait may have no time limit.
    ///
    /// # Errors
    /// One line that names the cause and the flag.
    pub async fn plan(&mut self, read_backup: &ReadBackup<'a>) -> Result<Plan, StartError> {
        let config = self.surveyor.config;
        let mut waiting = Waiting::new(config);
        let mut survey = self.ask(Survey::default()).await;

        let plan = loop {
            survey.is_past_grace = waiting.is_past_grace();
            match start::decide(&self.flags, &self.local, &survey) {
                Decision::Act(Action::Open(plan)) => break *plan,
                Decision::Act(action) => survey = self.act(action, survey, read_backup).await?,
                Decision::Wait(wait) => {
                    waiting.pause(wait).await;
                    survey = self.ask(start::next_round(&self.flags, &self.local, &survey)).await;
                }
                Decision::Refuse(refusal) => return Err(refusals::error(config, refusal, self.damage.take())),
            }
        };

        waiting.end().await;
        self.announce(&plan);
        rejoin::replace(config, &plan)?;
        self.locks.clear();
        Ok(plan)
    }

    /// Takes one step, and returns the survey for the next decision.
    async fn act(
        &mut self,
        action: Action,
        mut survey: Survey,
        read_backup: &ReadBackup<'a>,
    ) -> Result<Survey, StartError> {
        let config = self.surveyor.config;
        let options = self.flags.repair_options(local::read_settings(config));

        match action {
            Action::RecordRun(id) => {
                local::remember_run(config, id);
                self.local.note_run(id);
                return Ok(survey);
            }
            Action::AskLeader { request, cluster_id, urls } => {
                let reply = rejoin::ask_leader(self.surveyor, &self.peer_ports, &request, cluster_id, &urls).await?;
                let is_granted = matches!(reply, Reply::Granted(_));
                survey.reply = Some(reply);
                // The lists so far lack the new id.
                if is_granted {
                    survey = self.ask(start::next_round(&self.flags, &self.local, &survey)).await;
                }
                return Ok(survey);
            }
            Action::ReadLogs => {
                let disk = self.lock()?;
                self.local.read_logs(&disk, options.store).map_err(|fault| unreadable(config, fault))?;
            }
            Action::Repair => {
                self.lock()?;
                if let Some(StartError::Damaged { part, .. }) = &self.damage {
                    tracing::warn!(?part, "found damaged data; examining both logs");
                }
                let damage = self.local.damage_mut().expect("only damaged files are repaired");
                if repair::from_files(config, &options, damage).await? {
                    self.read()?;
                }
            }
            Action::FetchImage { identity, index_min, urls } => {
                let damage = self.local.damage_mut().expect("only damaged files are repaired");
                if repair::from_peer(self.surveyor, &options, damage, (identity, index_min), &urls).await? {
                    self.read()?;
                }
            }
            Action::AbandonBootstrap => {
                let files =
                    member::rejoin::abandon_bootstrap(&self.lock()?).map_err(|fault| unreadable(config, fault))?;
                tracing::info!(files, "repeating the first start with the longer --initial-cluster");
                self.read()?;
            }
            Action::Restore => {
                let restore = config.initial_restore.as_ref().expect("only a member with the flag restores");
                let initial = self.flags.initial.as_ref().expect("an empty member has an initial cluster");
                initial_restore::restore(config, &initial.me.peer_urls, read_backup(restore)).await?;
                self.read()?;
            }
            Action::Open(_) => unreachable!("a plan ends the loop"),
        }

        // The local state has changed, and with it the peers to ask.
        Ok(self.ask(Survey::default()).await)
    }

    async fn ask(&self, mut survey: Survey) -> Survey {
        let questions = start::questions(&self.flags, &self.local, &survey);
        self.surveyor.ask(&self.flags, &questions, &mut survey).await;
        survey
    }

    /// Reads the data directory, at the beginning and after a step that has replaced its logs.
    fn read(&mut self) -> Result<(), StartError> {
        let config = self.surveyor.config;
        self.locks.clear();

        match local::read(config) {
            Ok(local) => self.local = local,
            Err(error) => self.recover(error)?,
        }
        if self.local.is_empty() {
            flags::check_initial_cluster(config, self.discovered)?;
        }
        Ok(())
    }

    fn lock(&mut self) -> Result<OsDisk, StartError> {
        let disk = data_dir::open(self.surveyor.config)?;
        if self.locks.is_empty() {
            self.locks = data_dir::lock_parts(self.surveyor.config, &disk)?;
        }
        Ok(disk)
    }

    /// Logs what an operator may not expect of this plan.
    fn announce(&self, plan: &Plan) {
        if matches!(plan.start, Start::ForceNewCluster) {
            tracing::warn!(
                "removing all other members from the cluster (--force-new-cluster); start without this flag the next time, \
                 unless this start ends before the member serves clients"
            );
        }

        if let Some(roster) = self.local.roster().filter(|_| plan.has_other_list) {
            tracing::warn!(
                members = Vec::from_iter(roster.members().map(|member| member.name.as_str())).join(","),
                advice = "start these members with the earlier list, because they may have data. If none has, delete this \
                          member's data directory, and start it again",
                "continuing a first start that was made with another --initial-cluster"
            );
        }
    }
}
