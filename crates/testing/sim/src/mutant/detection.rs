//! Where each mutant must be detected, and within how many seeds.

use super::Mutant;
use crate::failure::{self, Cause, Failure};
use crate::scenario::{self, Scenario, Variant};
use crate::world::{Outcome, Settings, run};
use std::fmt;

/// The kind of run that must detect a mutant.
#[derive(Clone, Copy)]
pub enum Detector {
    /// A random run, as in `cargo x sim`, without users and slow links.
    World,
    /// A random run with users and roles.
    WorldWithAuth,
    /// A random run with links of limited bandwidth.
    WorldWithSlowLinks,
    /// One scenario.
    Scenario(Scenario),
}

/// Each mutant, the run that must detect it, and the number of seeds that this may take.
pub const ALL: [(Mutant, Detector, u64); 81] = [
    (Mutant::AcknowledgesBeforeWriting, Detector::World, 12),
    (Mutant::SkipsSync, Detector::World, 8),
    (Mutant::ForgetsVotes, Detector::Scenario(scenario::votes_forgotten::run), 12),
    (Mutant::LogForgetsEarly, Detector::World, 30),
    (Mutant::PublishesLate, Detector::World, 8),
    (Mutant::ReadsWithoutRound, Detector::World, 8),
    (Mutant::DropsEvents, Detector::World, 8),
    (Mutant::SnapshotUnheard, Detector::Scenario(scenario::watch_across_snapshot::run), 8),
    (Mutant::ResumesLate, Detector::World, 8),
    (Mutant::ExpiresEarly, Detector::World, 8),
    (Mutant::RenewalsUnheard, Detector::World, 30),
    (Mutant::SkipsEntry, Detector::World, 8),
    (Mutant::SnapshotUnsynced, Detector::Scenario(scenario::snapshot_cut_short::run), 16),
    (Mutant::DoublesEvents, Detector::Scenario(scenario::doubled_events::run), 8),
    (Mutant::SwapsEvents, Detector::World, 8),
    (Mutant::ProgressOvertakes, Detector::Scenario(scenario::progress_under_load::run), 8),
    (Mutant::LosesFragments, Detector::World, 24),
    (Mutant::RestoreUnpublished, Detector::Scenario(scenario::restored_and_read::run), 8),
    (Mutant::RepeatsEntry, Detector::World, 8),
    (Mutant::RenewsTheDead, Detector::Scenario(scenario::renewal_near_the_end::run), 8),
    (Mutant::WallStandsStill, Detector::World, 8),
    (Mutant::ForgetsChanges, Detector::World, 8),
    (Mutant::SnapshotMisplaced, Detector::World, 8),
    (Mutant::SkipsCompaction, Detector::World, 8),
    (Mutant::SkipsGrant, Detector::World, 8),
    (Mutant::SkipsAlarm, Detector::Scenario(scenario::alarm_then_power::run), 8),
    (Mutant::FlipsBit, Detector::World, 8),
    (Mutant::DropsDeletions, Detector::Scenario(scenario::deletion_near_compaction::run), 8),
    (Mutant::FullMeansDone, Detector::Scenario(scenario::full_disk::run), 8),
    (Mutant::DropsNegativeLeases, Detector::Scenario(scenario::negative_lease_ids::run), 8),
    (Mutant::StripsReads, Detector::Scenario(scenario::txns_that_fail::run), 8),
    (Mutant::DeposedExpires, Detector::Scenario(scenario::deposed_leader_and_leases::run), 8),
    (Mutant::ForgetsTtls, Detector::Scenario(scenario::leases_over_leaders::run), 8),
    (Mutant::CompactedUntold, Detector::Scenario(scenario::slow_watch_and_compaction::run), 8),
    (Mutant::EndsTwice, Detector::World, 8),
    (Mutant::RenewsOverCheckpoints, Detector::Scenario(scenario::checkpoints_over_leaders::run), 8),
    (Mutant::CheckpointsTooLittle, Detector::Scenario(scenario::checkpoints_over_leaders::run), 8),
    (Mutant::AlarmsTwice, Detector::Scenario(scenario::alarm_twice::run), 12),
    (Mutant::DropsAlarmsOfNobody, Detector::Scenario(scenario::alarm_of_nobody::run), 12),
    (Mutant::RetriesBlindly, Detector::Scenario(scenario::answers_lost::run), 8),
    (Mutant::TornMessages, Detector::Scenario(scenario::broken_connections::run), 24),
    (Mutant::ComesBackEmpty, Detector::Scenario(scenario::majority_lost::run), 8),
    (Mutant::ComesBackRotten, Detector::Scenario(scenario::rotten_disk::run), 8),
    (Mutant::NamesUnsynced, Detector::Scenario(scenario::names_lost::run), 8),
    (Mutant::SweepsUnsynced, Detector::Scenario(scenario::sweep_cut_short::run), 12),
    (Mutant::SnapshotOfBefore, Detector::Scenario(scenario::snapshot_beside_sweep::run), 8),
    (Mutant::KeepsOffice, Detector::Scenario(scenario::stalled_leader::run), 8),
    (Mutant::UnboundedWatch, Detector::Scenario(scenario::watch_bytes::run), 8),
    (Mutant::MinusOneIsFirst, Detector::Scenario(scenario::watch_from_minus_one::run), 8),
    (Mutant::ForgetsEnds, Detector::World, 8),
    (Mutant::DeniesEnds, Detector::World, 8),
    (Mutant::StoreUnbounded, Detector::Scenario(scenario::store_behind::run), 8),
    (Mutant::SyncsUnwritten, Detector::Scenario(scenario::all_killed::run), 8),
    (Mutant::LateAnswersCount, Detector::Scenario(scenario::late_answers::run), 24),
    (Mutant::EndsWithinItsLast, Detector::Scenario(scenario::leases_to_the_last::run), 8),
    (Mutant::OldProofs, Detector::Scenario(scenario::renewal_after_pause::run), 8),
    (Mutant::WaitsForItsDisk, Detector::Scenario(scenario::renewals_on_a_hung_disk::run), 8),
    (Mutant::IgnoresFilters, Detector::Scenario(scenario::watches_of_every_kind::run), 8),
    (Mutant::FutureIsNow, Detector::World, 12),
    (Mutant::NowIsBefore, Detector::Scenario(scenario::watches_of_every_kind::run), 8),
    (Mutant::ProgressOfTheView, Detector::World, 12),
    (Mutant::ForgetsPrevious, Detector::World, 12),
    (Mutant::FragmentsAll, Detector::Scenario(scenario::watches_of_every_kind::run), 8),
    (Mutant::DropsChanges, Detector::Scenario(scenario::changes_at_once::run), 8),
    (Mutant::OutlivesItsTerm, Detector::Scenario(scenario::leaders_come_and_go::run), 8),
    (Mutant::AnewTooSoon, Detector::Scenario(scenario::leaders_come_and_go::run), 8),
    (Mutant::HubHearsLate, Detector::World, 12),
    (Mutant::LeasesHeardLate, Detector::World, 12),
    (Mutant::AnswersBeforePublish, Detector::World, 8),
    (Mutant::AnswersBeforeLeases, Detector::World, 8),
    (Mutant::AppliedBeforeAnswers, Detector::World, 8),
    (Mutant::PublishesBeforeTokens, Detector::WorldWithAuth, 12),
    (Mutant::AcceptsOldRevisions, Detector::Scenario(scenario::users_restored::run), 12),
    (Mutant::NestedTxnsUnchecked, Detector::WorldWithAuth, 12),
    (Mutant::GrantsReadWrite, Detector::WorldWithAuth, 12),
    (Mutant::ChecksFirstKeyOnly, Detector::WorldWithAuth, 12),
    (Mutant::WatchOutlivesPermission, Detector::Scenario(scenario::revoked_in_snapshot::run), 12),
    (Mutant::ExpiresAsNobody, Detector::WorldWithAuth, 12),
    (Mutant::RetainsNothing, Detector::WorldWithSlowLinks, 24),
    (Mutant::RetainsWithoutLimit, Detector::Scenario(scenario::lost_in_catch_up::run), 6),
    (Mutant::RetainsForEver, Detector::Scenario(scenario::lost_in_catch_up::run), 6),
];

/// The result of running a mutant. All but `Escaped` have the seed that panicked.
#[derive(Debug)]
pub enum Detection {
    /// A checker or an assertion of the product has failed, and the seed passes without the mutant.
    Caught(u64, Failure),
    /// This many seeds have passed.
    Escaped(u64),
    /// The run has panicked for another reason.
    Accident(u64, Failure),
    /// The seed also fails without the mutant, in this way.
    FailsWithoutMutant(u64, Failure),
}

impl fmt::Display for Detection {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Detection::Caught(seed, failure) => write!(f, "caught by seed {seed}: {failure}"),
            Detection::Escaped(seeds) => write!(f, "not caught by {seeds} seeds"),
            Detection::Accident(seed, failure) => {
                write!(f, "seed {seed} panics without a verdict, or its source has changed since the build: {failure}")
            }
            Detection::FailsWithoutMutant(seed, failure) => write!(f, "seed {seed} fails without it: {failure}"),
        }
    }
}

impl Detector {
    /// Runs the seeds below `seeds` with a mutant, up to the first one that panics.
    pub fn detect(self, mutant: Mutant, seeds: u64) -> Detection {
        let failed = (0..seeds).find_map(|seed| Some((seed, self.run(seed, Some(mutant)).err()?)));
        match failed {
            None => Detection::Escaped(seeds),
            Some((seed, failure)) if failure.cause == Cause::Accident => Detection::Accident(seed, failure),
            Some((seed, failure)) => match self.run(seed, None) {
                Ok(_) => Detection::Caught(seed, failure),
                Err(failure) => Detection::FailsWithoutMutant(seed, failure),
            },
        }
    }

    fn run(self, seed: u64, mutant: Option<Mutant>) -> Result<Outcome, Failure> {
        failure::catch(|| match self {
            Detector::World => run(Settings { mutant, auth: false, slow_links: false, ..Settings::of(seed) }),
            Detector::WorldWithAuth => run(Settings { mutant, auth: true, slow_links: false, ..Settings::of(seed) }),
            Detector::WorldWithSlowLinks => {
                run(Settings { mutant, auth: false, slow_links: true, ..Settings::of(seed) })
            }
            Detector::Scenario(scenario) => scenario(Variant { seed, mutant }),
        })
    }

    /// The name for output.
    pub fn name(self) -> &'static str {
        match self {
            Detector::World => "world",
            Detector::WorldWithAuth => "world with auth",
            Detector::WorldWithSlowLinks => "world with slow links",
            Detector::Scenario(run) => {
                let known = scenario::ALL.iter().find(|(_, scenario)| std::ptr::fn_addr_eq(*scenario, run));
                known.map_or("a scenario", |(name, _)| name)
            }
        }
    }
}
