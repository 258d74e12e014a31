//! Where each mutant must be detected, and within how many seeds.

use crate::failure::{self, Cause, Failure};
use crate::mutant::Mutant;
use crate::scenario::{self, Scenario, Variant};
use crate::world::{Outcome, Settings, run};
use std::fmt;

/// The kind of run that must detect a mutant.
#[derive(Clone, Copy)]
pub enum Detector {
    /// A random run, as in `cargo x sim`, without users, slow links and repairs.
    World,
    /// A random run with users and roles.
    WorldWithAuth,
    /// A random run with links of limited bandwidth.
    WorldWithSlowLinks,
    /// One scenario.
    Scenario(Scenario),
}

/// Each mutant, the run that must detect it, and the number of seeds that this may take.
pub const ALL: [(Mutant, Detector, u64); 98] = [
    (Mutant::AcknowledgesBeforeWriting, Detector::World, 12),
    (Mutant::SkipsSync, Detector::World, 8),
    (Mutant::OmitsVotes, Detector::Scenario(scenario::power_loss_after_vote::run), 12),
    (Mutant::ReportsDurableEarly, Detector::Scenario(scenario::power_loss_after_release::run), 8),
    (Mutant::PublishesLate, Detector::World, 8),
    (Mutant::ReadsWithoutRound, Detector::World, 8),
    (Mutant::DropsEvents, Detector::World, 8),
    (Mutant::SkipsRestoreNotification, Detector::Scenario(scenario::watch_across_snapshot::run), 8),
    (Mutant::ResumesLate, Detector::World, 8),
    (Mutant::ExpiresEarly, Detector::World, 8),
    (Mutant::RenewalKeepsDeadline, Detector::World, 30),
    (Mutant::SkipsEntry, Detector::World, 8),
    (Mutant::SnapshotUnsynced, Detector::Scenario(scenario::interrupted_snapshot::run), 16),
    (Mutant::DuplicatesEvents, Detector::Scenario(scenario::duplicate_events::run), 8),
    (Mutant::SwapsEvents, Detector::World, 8),
    (Mutant::ProgressOvertakes, Detector::Scenario(scenario::progress_under_load::run), 8),
    (Mutant::LosesFragments, Detector::World, 24),
    (Mutant::RestoreUnpublished, Detector::Scenario(scenario::restored_and_read::run), 8),
    (Mutant::RepeatsEntry, Detector::World, 8),
    (Mutant::RenewsEndedLease, Detector::Scenario(scenario::renewal_near_expiry::run), 8),
    (Mutant::ReusesIncarnation, Detector::World, 8),
    (Mutant::SkipsConfChanges, Detector::World, 8),
    (Mutant::SnapshotIndexTooLow, Detector::World, 8),
    (Mutant::SkipsCompaction, Detector::World, 8),
    (Mutant::SkipsGrant, Detector::World, 8),
    (Mutant::SkipsAlarm, Detector::Scenario(scenario::power_loss_after_alarm::run), 8),
    (Mutant::FlipsBit, Detector::World, 8),
    (Mutant::DropsDeletions, Detector::Scenario(scenario::deletion_near_compaction::run), 8),
    (Mutant::IgnoresFullDisk, Detector::Scenario(scenario::full_disk::run), 8),
    (Mutant::DropsNegativeLeases, Detector::Scenario(scenario::negative_lease_ids::run), 8),
    (Mutant::StripsReads, Detector::Scenario(scenario::txns_that_fail::run), 8),
    (Mutant::DeposedLeaderRevokes, Detector::Scenario(scenario::deposed_leader_and_leases::run), 8),
    (Mutant::ShortensTtls, Detector::Scenario(scenario::leases_across_leaders::run), 8),
    (Mutant::OmitsCompactedResponse, Detector::Scenario(scenario::slow_watch_and_compaction::run), 8),
    (Mutant::RevokesTwice, Detector::World, 8),
    (Mutant::RenewalKeepsCheckpoint, Detector::Scenario(scenario::checkpoints_across_leaders::run), 8),
    (Mutant::ShortensCheckpoints, Detector::Scenario(scenario::checkpoints_across_leaders::run), 8),
    (Mutant::DuplicatesAlarms, Detector::Scenario(scenario::alarm_twice::run), 12),
    (Mutant::DropsMemberZeroAlarms, Detector::Scenario(scenario::alarm_for_member_zero::run), 12),
    (Mutant::RetriesAfterTimeout, Detector::Scenario(scenario::responses_lost::run), 8),
    (Mutant::AcceptsTruncatedMessages, Detector::Scenario(scenario::broken_connections::run), 24),
    (Mutant::RestartsEmpty, Detector::Scenario(scenario::majority_lost::run), 8),
    (Mutant::RestartsCorrupt, Detector::Scenario(scenario::corrupt_disk::run), 8),
    (Mutant::LogDirectoryUnsynced, Detector::Scenario(scenario::unsynced_directory::run), 8),
    (Mutant::SweepsUnsynced, Detector::Scenario(scenario::interrupted_sweep::run), 12),
    (Mutant::StaleSnapshot, Detector::Scenario(scenario::snapshot_during_sweep::run), 8),
    (Mutant::StalledLeaderStays, Detector::Scenario(scenario::stalled_leader::run), 8),
    (Mutant::UnboundedWatch, Detector::Scenario(scenario::watch_bytes::run), 8),
    (Mutant::AcceptsNegativeStart, Detector::Scenario(scenario::watch_from_minus_one::run), 8),
    (Mutant::SkipsRevocations, Detector::World, 8),
    (Mutant::RevokeReportsNotFound, Detector::World, 8),
    (Mutant::StoreUnbounded, Detector::Scenario(scenario::store_behind::run), 8),
    (Mutant::SkipsStoreSync, Detector::Scenario(scenario::all_killed::run), 8),
    (Mutant::CountsStaleHeartbeats, Detector::Scenario(scenario::late_heartbeat_responses::run), 24),
    (Mutant::RoundsDeadlineDown, Detector::Scenario(scenario::lease_deadline_rounding::run), 8),
    (Mutant::AcceptsOldReadRounds, Detector::Scenario(scenario::renewal_after_pause::run), 8),
    (Mutant::TimesRenewalFromArrival, Detector::Scenario(scenario::forwarded_renewals::run), 4),
    (Mutant::ReportsExpiryAtOnce, Detector::Scenario(scenario::expiry_after_fast_election::run), 8),
    (Mutant::RenewalWaitsForDisk, Detector::Scenario(scenario::renewals_on_a_hung_disk::run), 8),
    (Mutant::IgnoresFilters, Detector::Scenario(scenario::watches_of_every_kind::run), 8),
    (Mutant::IgnoresFutureStart, Detector::World, 12),
    (Mutant::WatchStartsEarly, Detector::Scenario(scenario::watches_of_every_kind::run), 8),
    (Mutant::ReportsUnsentProgress, Detector::World, 12),
    (Mutant::OmitsPrevKv, Detector::World, 12),
    (Mutant::FragmentsAll, Detector::Scenario(scenario::watches_of_every_kind::run), 8),
    (Mutant::DropsChanges, Detector::Scenario(scenario::concurrent_conf_changes::run), 8),
    (Mutant::ProposalIgnoresTerm, Detector::Scenario(scenario::repeated_leader_failures::run), 8),
    (Mutant::ReproposesEarly, Detector::Scenario(scenario::repeated_leader_failures::run), 8),
    (Mutant::NotifiesHubLate, Detector::World, 12),
    (Mutant::NotifiesLeasesLate, Detector::World, 12),
    (Mutant::RespondsBeforePublish, Detector::World, 8),
    (Mutant::RespondsBeforeLeases, Detector::World, 8),
    (Mutant::AppliedBeforeResponses, Detector::World, 8),
    (Mutant::PublishesBeforeTokens, Detector::WorldWithAuth, 12),
    (Mutant::AcceptsOldRevisions, Detector::Scenario(scenario::users_restored::run), 12),
    (Mutant::NestedTxnsUnchecked, Detector::WorldWithAuth, 12),
    (Mutant::GrantsReadWrite, Detector::WorldWithAuth, 12),
    (Mutant::ChecksFirstKeyOnly, Detector::WorldWithAuth, 12),
    (Mutant::WatchOutlivesPermission, Detector::Scenario(scenario::revoked_in_snapshot::run), 12),
    (Mutant::ExpiresWithoutCaller, Detector::WorldWithAuth, 12),
    (Mutant::RetainsNothing, Detector::WorldWithSlowLinks, 24),
    (Mutant::RetainsWithoutLimit, Detector::Scenario(scenario::follower_lost_in_catch_up::run), 6),
    (Mutant::RetainsWithoutProgress, Detector::Scenario(scenario::follower_lost_in_catch_up::run), 6),
    (Mutant::IgnoresStore, Detector::Scenario(scenario::degraded_minority::run), 1),
    (Mutant::IgnoresSlowSyncs, Detector::Scenario(scenario::degraded_minority::run), 2),
    (Mutant::IgnoresCommits, Detector::Scenario(scenario::degraded_minority::run), 3),
    (Mutant::HidesStalls, Detector::Scenario(scenario::degraded_minority::run), 1),
    (Mutant::TransfersBlindly, Detector::Scenario(scenario::slow_majority::run), 2),
    (Mutant::LeaseTimeNeverStops, Detector::Scenario(scenario::slow_majority::run), 8),
    (Mutant::RenewalIgnoresCommitted, Detector::Scenario(scenario::renewals_on_a_slow_store::run), 8),
    (Mutant::TrustsDeposedLeaders, Detector::Scenario(scenario::renewals_at_deposed_etcd::run), 10),
    (Mutant::TrustsEveryReport, Detector::Scenario(scenario::restarting_proxies::run), 4),
    (Mutant::ForgetsFalseReports, Detector::Scenario(scenario::restarting_proxies::run), 2),
    (Mutant::RepairForgetsVote, Detector::Scenario(scenario::damaged_logs::run), 4),
    (Mutant::RepairDropsEntries, Detector::Scenario(scenario::damaged_logs::run), 12),
    (Mutant::RetryRemovesSuccessor, Detector::Scenario(scenario::interrupted_rejoin::run), 2),
    (Mutant::TrustsTornTail, Detector::Scenario(scenario::damaged_last_write::run), 2),
    (Mutant::ForgetsVote, Detector::Scenario(scenario::forgotten_vote::run), 2),
];

/// The result of running a mutant. All but `Escaped` have the seed that panicked.
#[derive(Debug)]
pub enum Detection {
    /// A checker or an assertion of the product has failed, and the seed passes without the mutant.
    Caught(u64, Failure),
    /// This many seeds have passed.
    Escaped(u64),
    /// The run has panicked for another reason.
    Unrelated(u64, Failure),
    /// The seed also fails without the mutant, in this way.
    FailsWithoutMutant(u64, Failure),
}

impl fmt::Display for Detection {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Detection::Caught(seed, failure) => write!(f, "caught by seed {seed}: {failure}"),
            Detection::Escaped(seeds) => write!(f, "not caught by {seeds} seeds"),
            Detection::Unrelated(seed, failure) => {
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
            Some((seed, failure)) if failure.cause == Cause::Unrelated => Detection::Unrelated(seed, failure),
            Some((seed, failure)) => match self.run(seed, None) {
                Ok(_) => Detection::Caught(seed, failure),
                Err(failure) => Detection::FailsWithoutMutant(seed, failure),
            },
        }
    }

    fn run(self, seed: u64, mutant: Option<Mutant>) -> Result<Outcome, Failure> {
        let plain = Settings { mutant, auth: false, slow_links: false, repairs: false, ..Settings::of(seed) };
        failure::catch(|| match self {
            Detector::World => run(plain),
            Detector::WorldWithAuth => run(Settings { auth: true, ..plain }),
            Detector::WorldWithSlowLinks => run(Settings { slow_links: true, ..plain }),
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
