//! The steps of a start, on real files and sockets. The driver of `member::start` chooses their order.

use super::errors::unreadable;
use super::initial_restore::{self, Backup};
use super::peer_ports::PeerPorts;
use super::survey::Surveyor;
use super::{data_dir, flags, local, rejoin, repair, wal_dir};
use crate::StartError;
use config::{InitialCluster, InitialRestore};
use disk::{DirectoryLock, OsDisk};
use futures_util::future::LocalBoxFuture;
use member::ids::{Index, MemberId};
use member::log::Identity;
use member::start::{Damage, Flags, LocalState, Questions, RejoinCall, Reply, Runtime, Survey};
use std::time::{Duration, Instant};

/// Reads the backup of `--initial-restore-from`.
pub type ReadBackup<'a> = dyn Fn(&'a InitialRestore) -> LocalBoxFuture<'a, Result<Backup, String>> + 'a;

/// The files, the peers and the clock of one start.
pub struct Steps<'a> {
    surveyor: Surveyor<'a>,
    discovered: Option<&'a InitialCluster>,
    read_backup: Box<ReadBackup<'a>>,
    began: Instant,
    /// The last damage that was found, as it is reported if no repair applies.
    damage: Option<StartError>,
    locks: Vec<DirectoryLock>,
    peer_ports: PeerPorts<'a>,
}

impl<'a> Steps<'a> {
    pub fn new(
        surveyor: Surveyor<'a>,
        discovered: Option<&'a InitialCluster>,
        read_backup: Box<ReadBackup<'a>>,
    ) -> Self {
        let peer_ports = PeerPorts::new(surveyor.config);
        Steps { surveyor, discovered, read_backup, began: Instant::now(), damage: None, locks: Vec::new(), peer_ports }
    }

    /// The error that has led to the last repair, if there was one.
    pub fn take_damage(&mut self) -> Option<StartError> {
        self.damage.take()
    }

    /// Releases the locks that the steps have taken.
    pub fn unlock(&mut self) {
        self.locks.clear();
    }

    fn lock(&mut self) -> Result<OsDisk, StartError> {
        let disk = data_dir::open(self.surveyor.config)?;
        if self.locks.is_empty() {
            self.locks = data_dir::lock_parts(self.surveyor.config, &disk)?;
        }
        Ok(disk)
    }
}

impl Runtime for Steps<'_> {
    type Error = StartError;

    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn read(&mut self, _: &Flags) -> Result<LocalState, StartError> {
        let config = self.surveyor.config;
        self.unlock();

        let local = local::read(config)?;
        if local.is_empty() {
            flags::check_initial_cluster(config, self.discovered)?;
        }
        Ok(local)
    }

    fn read_damaged(&mut self, error: StartError) -> Result<LocalState, StartError> {
        if !matches!(error, StartError::Damaged { .. }) {
            return Err(error);
        }

        let config = self.surveyor.config;
        self.damage = Some(error);
        LocalState::damaged(&data_dir::open(config)?, wal_dir::has_log(config))
            .map_err(|fault| unreadable(config, fault))
    }

    fn read_logs(&mut self, local: &mut LocalState) -> Result<(), StartError> {
        let config = self.surveyor.config;
        local.read_logs(&self.lock()?, local::read_settings(config)).map_err(|fault| unreadable(config, fault))
    }

    fn record_run(&mut self, id: MemberId) {
        local::remember_run(self.surveyor.config, id);
    }

    fn abandon_bootstrap(&mut self) -> Result<(), StartError> {
        let config = self.surveyor.config;
        let files = member::rejoin::abandon_bootstrap(&self.lock()?).map_err(|fault| unreadable(config, fault))?;
        tracing::info!(files, "repeating the first start with the longer --initial-cluster");
        Ok(())
    }

    async fn ask(&mut self, flags: &Flags, questions: &Questions, survey: &mut Survey) {
        self.surveyor.ask(flags, questions, survey).await;
    }

    async fn ask_leader(&mut self, call: &RejoinCall) -> Result<Reply, StartError> {
        rejoin::ask_leader(self.surveyor, &self.peer_ports, call).await
    }

    async fn repair(&mut self, flags: &Flags, damage: &mut Damage) -> Result<bool, StartError> {
        let config = self.surveyor.config;
        self.lock()?;

        if let Some(StartError::Damaged { part, .. }) = &self.damage {
            tracing::warn!(?part, "found damaged data; examining both logs");
        }
        repair::from_files(config, &flags.repair_options(local::read_settings(config)), damage).await
    }

    async fn fetch_image(
        &mut self,
        flags: &Flags,
        damage: &mut Damage,
        wanted: (Identity, Index),
        urls: &[String],
    ) -> Result<bool, StartError> {
        let options = flags.repair_options(local::read_settings(self.surveyor.config));
        repair::from_peer(self.surveyor, &options, damage, wanted, urls).await
    }

    async fn restore(&mut self, flags: &Flags) -> Result<(), StartError> {
        let config = self.surveyor.config;
        let restore = config.initial_restore.as_ref().expect("only a member with the flag restores");
        let initial = flags.initial.as_ref().expect("an empty member has an initial cluster");
        initial_restore::restore(config, &initial.me.peer_urls, (self.read_backup)(restore)).await
    }
}
