//! Mutants: deliberate bugs that test the checkers.
//!
//! A passing simulation is meaningful only if the simulator can detect bugs. Each mutant breaks one rule of
//! ARCHITECTURE.md in the simulator's own driver, never in production code. A test requires that a random run or a
//! specific scenario detects it within a few seeds, through a checker or an assertion of the product.

/// One broken rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// The log acknowledges a batch and writes it only with the next one.
    AcknowledgesBeforeWriting,
    /// The log writes and never syncs.
    SkipsSync,
    /// The log writes entries but omits terms and votes.
    OmitsVotes,
    /// Entries are reported to Core as durable in Store when they are only applied.
    ReportsDurableEarly,
    /// Clients read the View of the previous batch.
    PublishesLate,
    /// A linearizable read skips its read round.
    ReadsWithoutRound,
    /// Hub misses the events of one revision in twenty.
    DropsEvents,
    /// Hub is not notified that a snapshot has replaced Store.
    SkipsRestoreNotification,
    /// A watch resumes one revision late.
    ResumesLate,
    /// Leases expire three seconds early.
    ExpiresEarly,
    /// A renewal is confirmed but does not extend the deadline.
    RenewalKeepsDeadline,
    /// One member skips one put in fifty.
    SkipsEntry,
    /// A snapshot gets its final name before it is synced.
    SnapshotUnsynced,
    /// A watch receives some events twice (etcd #15248).
    DuplicatesEvents,
    /// Hub receives the events of a batch in reverse order.
    SwapsEvents,
    /// A progress notification overtakes the events that it covers (etcd #15220).
    ProgressOvertakes,
    /// All but the last part of a response is lost.
    LosesFragments,
    /// Clients still read the previous View after a snapshot is installed.
    RestoreUnpublished,
    /// One member applies an entry again in place of the next (etcd #14685).
    RepeatsEntry,
    /// A renewal of an expired or revoked lease is confirmed (etcd #20615).
    RenewsEndedLease,
    /// Every start uses the same incarnation number, so ids repeat.
    ReusesIncarnation,
    /// One member does not pass configuration changes to raft.
    SkipsConfChanges,
    /// A snapshot's index is one lower than that of its contents (etcd #13922).
    SnapshotIndexTooLow,
    /// One member skips compactions (etcd #17780).
    SkipsCompaction,
    /// One member skips one lease grant in five (etcd #13932).
    SkipsGrant,
    /// One member skips alarms (etcd #14429).
    SkipsAlarm,
    /// One member flips a bit of one value in fifty.
    FlipsBit,
    /// Hub misses one deletion in four (etcd #18089).
    DropsDeletions,
    /// A write to a full disk counts as successful (etcd #4744).
    IgnoresFullDisk,
    /// One member skips leases with negative ids (etcd #14239).
    DropsNegativeLeases,
    /// One member skips the ranges in transactions (etcd #18667).
    StripsReads,
    /// A deposed leader keeps revoking leases (etcd #12528).
    DeposedLeaderRevokes,
    /// A new leader gives every lease one second (etcd #13508).
    ShortensTtls,
    /// A watch is not notified that a compaction has ended it (etcd #17529).
    OmitsCompactedResponse,
    /// Keeper loses track of the revocations that it has proposed.
    RevokesTwice,
    /// A renewal is confirmed although a checkpoint with less time remains.
    RenewalKeepsCheckpoint,
    /// Every checkpoint records one remaining second.
    ShortensCheckpoints,
    /// One member lists an alarm twice if it is raised again (etcd #13475).
    DuplicatesAlarms,
    /// One member ignores alarms for member 0 (etcd #14530).
    DropsMemberZeroAlarms,
    /// A client retries after a timeout and attributes the response to its first attempt (etcd #14890).
    RetriesAfterTimeout,
    /// A message that a connection reset has truncated is accepted as complete.
    AcceptsTruncatedMessages,
    /// A member that lost its disk restarts empty under its old id.
    RestartsEmpty,
    /// A member restarts on a corrupt disk (etcd #14102).
    RestartsCorrupt,
    /// The directory of the write-ahead log is not synced (etcd #6368).
    LogDirectoryUnsynced,
    /// The directory is not synced after a sweep creates or removes files (etcd #11613).
    SweepsUnsynced,
    /// A snapshot has the current position but the contents of the previous snapshot (etcd #20271).
    StaleSnapshot,
    /// A leader with a stalled disk does not transfer leadership (etcd #15247).
    StalledLeaderStays,
    /// Unread watch responses return credit (etcd #16839).
    UnboundedWatch,
    /// A watch from revision −1 starts at the first revision (etcd #20707).
    AcceptsNegativeStart,
    /// The revocation of one lease in five is never proposed.
    SkipsRevocations,
    /// A successful revocation reports that the lease was not found.
    RevokeReportsNotFound,
    /// Store's backlog has no limit.
    StoreUnbounded,
    /// A sync of the revision log is skipped but reported as complete.
    SkipsStoreSync,
    /// A late heartbeat response counts for the newest heartbeat (etcd #20418).
    CountsStaleHeartbeats,
    /// A lease expires at the start of its last millisecond.
    RoundsDeadlineDown,
    /// A renewal is confirmed regardless of the age of its read round.
    AcceptsOldReadRounds,
    /// The age of a forwarded renewal counts from its arrival at the leader.
    TimesRenewalFromArrival,
    /// A lease is reported as expired without a second read round.
    ReportsExpiryAtOnce,
    /// A renewal waits until all committed entries are applied.
    RenewalWaitsForDisk,
    /// Watch filters are ignored.
    IgnoresFilters,
    /// A watch from a future revision starts now.
    IgnoresFutureStart,
    /// A watch from "now" starts one revision early.
    WatchStartsEarly,
    /// A progress response reports the revision of the View instead of the sent revision.
    ReportsUnsentProgress,
    /// Previous values are omitted in one revision in ten.
    OmitsPrevKv,
    /// Fragments are sent to watches that did not request them.
    FragmentsAll,
    /// The leader drops every second concurrent membership change without a response.
    DropsChanges,
    /// A forwarded proposal is not bound to its term, so a later leader may append it.
    ProposalIgnoresTerm,
    /// A forwarded proposal is retried as soon as another entry of the same term is applied.
    ReproposesEarly,
    /// A View is published before Hub receives it.
    NotifiesHubLate,
    /// The lease driver receives each batch of changes only with the next one, after the responses.
    NotifiesLeasesLate,
    /// Swaps two effects: responses are sent before the View is published.
    RespondsBeforePublish,
    /// Swaps two effects: responses are sent before the lease driver receives the changes.
    RespondsBeforeLeases,
    /// Swaps two effects: Core receives the applied index before the responses are sent.
    AppliedBeforeResponses,
    /// Swaps two effects: the View is published before tokens are issued and revoked.
    PublishesBeforeTokens,
    /// A write with an old auth revision is applied.
    AcceptsOldRevisions,
    /// A transaction that contains another one needs no permission (like CVE-2026-33343).
    NestedTxnsUnchecked,
    /// Every permission is stored as one to read and write.
    GrantsReadWrite,
    /// A read of all keys from one key on needs only the permission for that key (GHSA-xg4h-6gfc-h4m8).
    ChecksFirstKeyOnly,
    /// Open watches are not checked again when permissions change.
    WatchOutlivesPermission,
    /// The revocation of an expired lease is proposed without a caller.
    ExpiresWithoutCaller,
    /// A leader releases its log without regard to members that receive or install a snapshot.
    RetainsNothing,
    /// The log that a leader retains for other members has no size limit.
    RetainsWithoutLimit,
    /// A leader retains its log for a member that makes no progress.
    RetainsWithoutProgress,
    /// A leader whose Store makes no progress does not hand over.
    IgnoresStore,
    /// A leader whose syncs are slow, but complete, does not hand over.
    IgnoresSlowSyncs,
    /// A leader whose entries reach no follower does not hand over.
    IgnoresCommits,
    /// A member never learns that the others make progress without it.
    HidesStalls,
    /// A slow leader hands over to a member that is just as slow.
    TransfersBlindly,
    /// Time in which no renewal can be answered counts against leases.
    LeaseTimeNeverStops,
    /// A renewal disregards the changes of its lease that are committed but not applied.
    RenewalIgnoresCommitted,
    /// A new leader assumes that its predecessor confirms no more renewals.
    TrustsDeposedLeaders,
    /// A follower gives up its leader although it has lost all other members too.
    TrustsEveryReport,
    /// A false report that has caused an election does not delay the next one.
    ForgetsFalseReports,
    /// A repair keeps the term but not the vote.
    RepairForgetsVote,
    /// A repair drops the acknowledged entries that the repaired store has not applied.
    RepairDropsEntries,
    /// A rejoin removes whichever member has the requester's URLs, so a retry removes the successor.
    RetryRemovesSuccessor,
    /// A member that has truncated a torn tail votes at once.
    TrustsTornTail,
    /// The second record of a vote is lost together with the end of the log, and the member trusts what is left.
    ForgetsVote,
}
