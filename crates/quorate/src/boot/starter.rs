//! Runs the driver of `member::start` until the member has a plan.
//!
//! Invariants:
//!
//! - Files are changed only under their locks, which are held from the reading of the logs until there is a plan.
//! - No port is bound when the plan is returned.

use super::steps::{ReadBackup, Steps};
use super::survey::Surveyor;
use super::waiting::Waiting;
use super::{flags, refusals, rejoin};
use crate::StartError;
use config::InitialCluster;
use member::boot::Start;
use member::start::{Driver, Flags, Outcome, Plan};

/// A start in progress.
pub struct Starter<'a> {
    surveyor: Surveyor<'a>,
    driver: Driver,
    steps: Steps<'a>,
}

impl<'a> Starter<'a> {
    /// Reads the data directory. `discovered` takes the place of `--initial-cluster`.
    ///
    /// # Errors
    /// One line that names the cause and the flag.
    pub fn new(
        surveyor: Surveyor<'a>,
        discovered: Option<&'a InitialCluster>,
        read_backup: Box<ReadBackup<'a>>,
    ) -> Result<Starter<'a>, StartError> {
        let config = surveyor.config;
        let mut steps = Steps::new(surveyor, discovered, read_backup);
        let driver = Driver::new(flags::of(config, discovered), config.election_timeout, &mut steps)?;
        Ok(Starter { surveyor, driver, steps })
    }

    /// The settings that the decision has seen.
    pub fn flags(&self) -> &Flags {
        self.driver.flags()
    }

    /// Continues after `error`, if it reports damage.
    ///
    /// # Errors
    /// Any other error, and damage that remains after the last repair.
    pub fn recover(&mut self, error: StartError) -> Result<(), StartError> {
        self.driver.recover(&mut self.steps, error)
    }

    /// Decides and acts until the data can be opened. A wait may have no time limit.
    ///
    /// # Errors
    /// One line that names the cause and the flag.
    pub async fn plan(&mut self) -> Result<Plan, StartError> {
        let config = self.surveyor.config;
        let mut waiting = Waiting::new(config);
        let plan = loop {
            match self.driver.advance(&mut self.steps).await? {
                Outcome::Open(plan) => break *plan,
                Outcome::Wait(wait) => waiting.pause(wait).await,
                Outcome::Refuse(refusal) => return Err(refusals::error(config, refusal, self.steps.take_damage())),
            }
        };

        waiting.end().await;
        self.announce(&plan);
        rejoin::replace(config, &plan)?;
        self.steps.unlock();
        Ok(plan)
    }

    /// Logs what an operator may not expect of this plan.
    fn announce(&self, plan: &Plan) {
        if matches!(plan.start, Start::ForceNewCluster) {
            tracing::warn!(
                "removing all other members from the cluster (--force-new-cluster); start without this flag the next time, \
                 unless this start ends before the member serves clients"
            );
        }

        if plan.has_other_list
            && let Some(roster) = self.driver.local().roster()
        {
            tracing::warn!(
                members = Vec::from_iter(roster.members().map(|member| member.name.as_str())).join(","),
                advice = "start these members with the earlier list, because they may have data. If none has, delete this \
                          member's data directory, and start it again",
                "continuing a first start that was made with another --initial-cluster"
            );
        }
    }
}
