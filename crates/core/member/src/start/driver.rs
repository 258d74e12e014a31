//! The loop of a start: it asks the peers, decides, and takes the step, until the member can open its data.
//!
//! A [`Runtime`] provides the files, the peers and the clock. It never chooses what comes next.

use super::cases::{Guard, decide};
use super::decision::{Action, Decision, Outcome, RejoinCall};
use super::flags::Flags;
use super::local::{Damage, LocalState};
use super::place::next_round;
use super::questions::{Questions, questions};
use super::survey::{Reply, Survey};
use crate::ids::{Index, MemberId};
use crate::log::Identity;
use std::time::Duration;

/// One start may finish an interrupted repair and then make another. More damage than that ends the start.
const REPAIRS_MAX: usize = 2;
/// A start with two repairs and a rejoin takes fewer than half as many steps between two waits.
const STEPS_MAX: usize = 32;
/// A final obstacle must last this many election timeouts, up to [`GRACE_MAX`]. Meanwhile the leader may change, or
/// `etcdctl member replace` may add the new member.
const GRACE_ELECTIONS: u32 = 10;
/// No member waits longer than this at a [final](super::Obstacle::is_final) obstacle.
pub const GRACE_MAX: Duration = Duration::from_secs(10);

/// The steps of a start. An error ends it.
#[expect(async_fn_in_trait, reason = "a start stays on one thread")]
pub trait Runtime {
    /// Why a step has failed.
    type Error;

    /// The time since any fixed moment.
    fn now(&self) -> Duration;

    /// Calls [`LocalState::read`]. Refuses an empty directory unless the flags have a valid initial cluster.
    fn read(&mut self, flags: &Flags) -> Result<LocalState, Self::Error>;

    /// Calls [`LocalState::damaged`] if `error` reports damage, and otherwise returns that error.
    fn read_damaged(&mut self, error: Self::Error) -> Result<LocalState, Self::Error>;

    /// Calls [`LocalState::read_logs`].
    fn read_logs(&mut self, local: &mut LocalState) -> Result<(), Self::Error>;

    /// Calls [`remember_run`](crate::first_start::remember_run). A failure does not end the start.
    fn record_run(&mut self, id: MemberId);

    /// Calls [`abandon_bootstrap`](crate::rejoin::abandon_bootstrap).
    fn abandon_bootstrap(&mut self) -> Result<(), Self::Error>;

    /// Adds the answers of one round to `survey`.
    async fn ask(&mut self, flags: &Flags, questions: &Questions, survey: &mut Survey);

    /// Sends the request to all its receivers, of which only the leader grants it.
    async fn ask_leader(&mut self, call: &RejoinCall) -> Result<Reply, Self::Error>;

    /// Calls [`Damage::repair`], and returns whether the files are repaired.
    async fn repair(&mut self, flags: &Flags, damage: &mut Damage) -> Result<bool, Self::Error>;

    /// Replaces the store with the image of a peer at `urls`. `wanted` is this member, and the lowest applied index of a
    /// usable image. If no peer sends one, sets the stage of `damage` and returns false.
    async fn fetch_image(
        &mut self,
        flags: &Flags,
        damage: &mut Damage,
        wanted: (Identity, Index),
        urls: &[String],
    ) -> Result<bool, Self::Error>;

    /// Restores the backup of `--initial-restore-from`.
    async fn restore(&mut self, flags: &Flags) -> Result<(), Self::Error>;
}

/// A start in progress.
pub struct Driver {
    flags: Flags,
    local: LocalState,
    /// What the next round begins with. It is empty unless the member waits.
    next: Survey,
    repairs: usize,
    grace: Duration,
    /// The beginning of an unbroken series of final obstacles.
    final_since: Option<Duration>,
    omitted: Option<Guard>,
}

impl Driver {
    /// Reads the data directory.
    ///
    /// # Errors
    /// If that fails for another reason than damage.
    pub fn new<R: Runtime>(flags: Flags, election_timeout: Duration, runtime: &mut R) -> Result<Driver, R::Error> {
        let mut driver = Driver {
            flags,
            local: LocalState::default(),
            next: Survey::default(),
            repairs: 0,
            grace: GRACE_MAX.min(GRACE_ELECTIONS * election_timeout),
            final_since: None,
            omitted: None,
        };
        driver.read(runtime)?;
        Ok(driver)
    }

    /// Decides as if the table lacked this guard. Only the simulator omits one.
    pub fn without(self, omitted: Option<Guard>) -> Driver {
        Driver { omitted, ..self }
    }

    /// The settings that the decision sees.
    pub fn flags(&self) -> &Flags {
        &self.flags
    }

    /// The data directory as the decision sees it.
    pub fn local(&self) -> &LocalState {
        &self.local
    }

    /// Asks the peers, and takes all steps that their answers allow. After a wait, pause and call this again.
    ///
    /// # Errors
    /// If a step fails.
    pub async fn advance<R: Runtime>(&mut self, runtime: &mut R) -> Result<Outcome, R::Error> {
        let next = std::mem::take(&mut self.next);
        let mut survey = self.ask(runtime, next).await;

        for _ in 0..STEPS_MAX {
            let now = runtime.now();
            survey.is_past_grace = self.final_since.is_some_and(|since| now >= since + self.grace);

            match decide(self.omitted, &self.flags, &self.local, &survey) {
                Decision::Act(action) => survey = self.act(runtime, action, survey).await?,
                Decision::End(Outcome::Wait(wait)) => {
                    self.final_since = wait.is_final().then(|| self.final_since.unwrap_or(now));
                    self.next = next_round(&self.flags, &self.local, &survey);
                    return Ok(Outcome::Wait(wait));
                }
                Decision::End(outcome) => {
                    self.final_since = None;
                    return Ok(outcome);
                }
            }
        }
        panic!("each step of a start makes progress")
    }

    /// Lets the start continue after the data could not be opened, if `error` reports damage.
    ///
    /// # Errors
    /// Any other error, and damage that remains after the last repair.
    pub fn recover<R: Runtime>(&mut self, runtime: &mut R, error: R::Error) -> Result<(), R::Error> {
        if self.repairs == REPAIRS_MAX {
            return Err(error);
        }

        self.local = runtime.read_damaged(error)?;
        self.repairs += 1;
        Ok(())
    }

    /// Takes one step, and returns the survey for the next decision.
    async fn act<R: Runtime>(&mut self, runtime: &mut R, action: Action, survey: Survey) -> Result<Survey, R::Error> {
        let has_new_logs = match action {
            Action::RecordRun(id) => {
                runtime.record_run(id);
                self.local.note_run(id);
                return Ok(survey);
            }
            Action::AskLeader(call) => {
                let reply = runtime.ask_leader(&call).await?;
                let survey = Survey { reply: Some(reply), ..survey };
                return Ok(match survey.reply {
                    // The lists so far lack the new id.
                    Some(Reply::Granted(_)) => self.ask(runtime, next_round(&self.flags, &self.local, &survey)).await,
                    _ => survey,
                });
            }
            Action::ReadLogs => runtime.read_logs(&mut self.local).map(|()| false)?,
            Action::Repair => runtime.repair(&self.flags, self.local.damage_mut()).await?,
            Action::FetchImage { identity, index_min, urls } => {
                runtime.fetch_image(&self.flags, self.local.damage_mut(), (identity, index_min), &urls).await?
            }
            Action::AbandonBootstrap => runtime.abandon_bootstrap().map(|()| true)?,
            Action::Restore => runtime.restore(&self.flags).await.map(|()| true)?,
        };
        if has_new_logs {
            self.read(runtime)?;
        }

        // The local state has changed, and with it the peers to ask.
        Ok(self.ask(runtime, Survey::default()).await)
    }

    async fn ask<R: Runtime>(&self, runtime: &mut R, mut survey: Survey) -> Survey {
        let questions = questions(&self.flags, &self.local, &survey);
        runtime.ask(&self.flags, &questions, &mut survey).await;
        survey
    }

    fn read<R: Runtime>(&mut self, runtime: &mut R) -> Result<(), R::Error> {
        match runtime.read(&self.flags) {
            Ok(local) => self.local = local,
            Err(error) => self.recover(runtime, error)?,
        }
        Ok(())
    }
}
