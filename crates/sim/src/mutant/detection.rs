//! Where each mutant must be detected, and within how many seeds.

use super::Mutant;
use crate::scenario::{self, Scenario, Story};
use crate::world::{Settings, run};

/// The kind of run that must detect a mutant.
#[derive(Clone, Copy)]
pub enum Stage {
    /// A random run, as in `cargo x sim`.
    World,
    /// One scenario.
    Told(Scenario),
}

/// Each mutant, the run that must detect it, and the number of seeds that this may take.
pub const ALL: [(Mutant, Stage, u64); 71] = [
    (Mutant::AcknowledgesBeforeWriting, Stage::World, 12),
    (Mutant::SkipsSync, Stage::World, 8),
    (Mutant::ForgetsVotes, Stage::Told(scenario::votes_forgotten::run), 12),
    (Mutant::LogForgetsEarly, Stage::World, 30),
    (Mutant::PublishesLate, Stage::World, 8),
    (Mutant::ReadsWithoutRound, Stage::World, 8),
    (Mutant::DropsEvents, Stage::World, 8),
    (Mutant::SnapshotUnheard, Stage::Told(scenario::watch_across_snapshot::run), 8),
    (Mutant::ResumesLate, Stage::World, 8),
    (Mutant::ExpiresEarly, Stage::World, 8),
    (Mutant::RenewalsUnheard, Stage::World, 30),
    (Mutant::SkipsEntry, Stage::World, 8),
    (Mutant::SnapshotUnsynced, Stage::Told(scenario::snapshot_cut_short::run), 16),
    (Mutant::DoublesEvents, Stage::Told(scenario::doubled_events::run), 8),
    (Mutant::SwapsEvents, Stage::World, 8),
    (Mutant::ProgressOvertakes, Stage::Told(scenario::progress_under_load::run), 8),
    (Mutant::LosesFragments, Stage::World, 24),
    (Mutant::RestoreUnpublished, Stage::Told(scenario::restored_and_read::run), 8),
    (Mutant::RepeatsEntry, Stage::World, 8),
    (Mutant::RenewsTheDead, Stage::Told(scenario::renewal_near_the_end::run), 8),
    (Mutant::WallStandsStill, Stage::World, 8),
    (Mutant::ForgetsChanges, Stage::World, 8),
    (Mutant::SnapshotMisplaced, Stage::World, 8),
    (Mutant::SkipsCompaction, Stage::World, 8),
    (Mutant::SkipsGrant, Stage::World, 8),
    (Mutant::SkipsAlarm, Stage::Told(scenario::alarm_then_power::run), 8),
    (Mutant::FlipsBit, Stage::World, 8),
    (Mutant::DropsDeletions, Stage::Told(scenario::deletion_near_compaction::run), 8),
    (Mutant::FullMeansDone, Stage::Told(scenario::full_disk::run), 8),
    (Mutant::DropsNegativeLeases, Stage::Told(scenario::negative_lease_ids::run), 8),
    (Mutant::StripsReads, Stage::Told(scenario::txns_that_fail::run), 8),
    (Mutant::DeposedExpires, Stage::Told(scenario::deposed_leader_and_leases::run), 8),
    (Mutant::ForgetsTtls, Stage::Told(scenario::leases_over_leaders::run), 8),
    (Mutant::CompactedUntold, Stage::Told(scenario::slow_watch_and_compaction::run), 8),
    (Mutant::EndsTwice, Stage::World, 8),
    (Mutant::RenewsOverCheckpoints, Stage::Told(scenario::checkpoints_over_leaders::run), 8),
    (Mutant::CheckpointsTooLittle, Stage::Told(scenario::checkpoints_over_leaders::run), 8),
    (Mutant::AlarmsTwice, Stage::Told(scenario::alarm_twice::run), 12),
    (Mutant::DropsAlarmsOfNobody, Stage::Told(scenario::alarm_of_nobody::run), 12),
    (Mutant::RetriesBlindly, Stage::Told(scenario::answers_lost::run), 8),
    (Mutant::TornMessages, Stage::Told(scenario::broken_connections::run), 24),
    (Mutant::ComesBackEmpty, Stage::Told(scenario::majority_lost::run), 8),
    (Mutant::ComesBackRotten, Stage::Told(scenario::rotten_disk::run), 8),
    (Mutant::NamesUnsynced, Stage::Told(scenario::names_lost::run), 8),
    (Mutant::SweepsUnsynced, Stage::Told(scenario::sweep_cut_short::run), 12),
    (Mutant::SnapshotOfBefore, Stage::Told(scenario::snapshot_beside_sweep::run), 8),
    (Mutant::KeepsOffice, Stage::Told(scenario::stalled_leader::run), 8),
    (Mutant::UnboundedWatch, Stage::Told(scenario::watch_bytes::run), 8),
    (Mutant::MinusOneIsFirst, Stage::Told(scenario::watch_from_minus_one::run), 8),
    (Mutant::ForgetsEnds, Stage::World, 8),
    (Mutant::DeniesEnds, Stage::World, 8),
    (Mutant::StoreUnbounded, Stage::Told(scenario::store_behind::run), 8),
    (Mutant::SyncsUnwritten, Stage::Told(scenario::all_killed::run), 8),
    (Mutant::LateAnswersCount, Stage::Told(scenario::late_answers::run), 24),
    (Mutant::EndsWithinItsLast, Stage::Told(scenario::leases_to_the_last::run), 8),
    (Mutant::OldProofs, Stage::Told(scenario::renewal_after_pause::run), 8),
    (Mutant::WaitsForItsDisk, Stage::Told(scenario::renewals_on_a_hung_disk::run), 8),
    (Mutant::IgnoresFilters, Stage::Told(scenario::watches_of_every_kind::run), 8),
    (Mutant::FutureIsNow, Stage::World, 12),
    (Mutant::NowIsBefore, Stage::Told(scenario::watches_of_every_kind::run), 8),
    (Mutant::ProgressOfTheView, Stage::World, 12),
    (Mutant::ForgetsPrevious, Stage::World, 12),
    (Mutant::FragmentsAll, Stage::Told(scenario::watches_of_every_kind::run), 8),
    (Mutant::DropsChanges, Stage::Told(scenario::changes_at_once::run), 8),
    (Mutant::OutlivesItsTerm, Stage::Told(scenario::leaders_come_and_go::run), 8),
    (Mutant::AnewTooSoon, Stage::Told(scenario::leaders_come_and_go::run), 8),
    (Mutant::HubHearsLate, Stage::World, 12),
    (Mutant::LeasesHeardLate, Stage::World, 12),
    (Mutant::AnswersBeforePublish, Stage::World, 8),
    (Mutant::AnswersBeforeLeases, Stage::World, 8),
    (Mutant::AppliedBeforeAnswers, Stage::World, 8),
];

impl Stage {
    /// Runs a seed with a mutant. Returns the panic message, or `None` if the mutant was not detected.
    pub fn catches(self, mutant: Mutant, seed: u64) -> Option<String> {
        let outcome = std::panic::catch_unwind(|| match self {
            Stage::World => run(Settings { mutant: Some(mutant), ..Settings::of(seed) }),
            Stage::Told(scenario) => scenario(Story { seed, mutant: Some(mutant) }),
        });
        let panic = outcome.err()?;
        let words = panic.downcast_ref::<String>().cloned();
        Some(words.or_else(|| panic.downcast_ref::<&str>().map(|words| (*words).to_owned())).unwrap_or_default())
    }

    /// The name for output.
    pub fn name(self) -> &'static str {
        match self {
            Stage::World => "world",
            Stage::Told(told) => {
                let known = scenario::ALL.iter().find(|(_, scenario)| std::ptr::fn_addr_eq(*scenario, told));
                known.map_or("a scenario", |(name, _)| name)
            }
        }
    }
}
