//! Mutants: the driver with one promise broken on purpose.
//!
//! A simulator that finds nothing proves something only if it finds what is
//! there. Each mutant breaks one rule of ARCHITECTURE.md in the simulator's
//! own driver, never in a crate that ships, and a test demands that it is
//! caught within a few seeds, of the world at large or of the scenario that
//! tells its story.

mod detection;

pub use detection::{ALL, Stage};

/// One broken rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// The log says "durable" first and writes with the next batch.
    AcknowledgesBeforeWriting,
    /// The log writes and never syncs.
    SkipsSync,
    /// The log writes entries and leaves terms and votes out.
    ForgetsVotes,
    /// Core is told that Store is durable when it has only applied.
    LogForgetsEarly,
    /// Answers and reads come from the View of one batch before.
    PublishesLate,
    /// A linearizable read takes the View at once.
    ReadsWithoutRound,
    /// Hub is not told of one event in twenty.
    DropsEvents,
    /// Hub is not told that a snapshot has replaced Store.
    SnapshotUnheard,
    /// A watch resumes one revision late.
    ResumesLate,
    /// Leases end three seconds early.
    ExpiresEarly,
    /// A renewal is answered and does not move the deadline.
    RenewalsUnheard,
    /// One member leaves one put in fifty out.
    SkipsEntry,
    /// A snapshot is named before its bytes are durable.
    SnapshotUnsynced,
    /// A watch is told some events twice (etcd #15248).
    DoublesEvents,
    /// Hub is told the events of a batch backwards.
    SwapsEvents,
    /// Progress leaves before the events it speaks for (etcd #15220).
    ProgressOvertakes,
    /// All but the last part of a response is lost.
    LosesFragments,
    /// After a snapshot everybody still reads the moment before it.
    RestoreUnpublished,
    /// One member carries an entry out again in place of the next (etcd #14685).
    RepeatsEntry,
    /// A renewal of a lease that has ended is answered (etcd #20615).
    RenewsTheDead,
    /// Every life has the same birth, so ids come again.
    WallStandsStill,
    /// One member does not tell raft of changes of the configuration.
    ForgetsChanges,
    /// A snapshot says one index less than it holds (etcd #13922).
    SnapshotMisplaced,
    /// One member leaves compactions out (etcd #17780).
    SkipsCompaction,
    /// One member leaves a lease in five out (etcd #13932).
    SkipsGrant,
    /// One member leaves alarms out (etcd #14429).
    SkipsAlarm,
    /// One member turns a bit of one value in fifty.
    FlipsBit,
    /// Hub is not told of one deletion in four (etcd #18089).
    DropsDeletions,
    /// A disk that is full counts as one that has written (etcd #4744).
    FullMeansDone,
    /// One member leaves leases with negative ids out (etcd #14239).
    DropsNegativeLeases,
    /// One member leaves the ranges of transactions out (etcd #18667).
    StripsReads,
    /// A leader that was deposed goes on ending leases (etcd #12528).
    DeposedExpires,
    /// A new leader gives every lease one second (etcd #13508).
    ForgetsTtls,
    /// A watch is not told that a compaction has ended it (etcd #17529).
    CompactedUntold,
    /// Keeper forgets which ends of leases it has proposed.
    EndsTwice,
    /// A renewal is answered while a checkpoint that says less stands.
    RenewsOverCheckpoints,
    /// A checkpoint says that a lease has one second left.
    CheckpointsTooLittle,
    /// On one member an alarm that is raised again stands there twice (etcd #13475).
    AlarmsTwice,
    /// One member leaves out alarms that name nobody (etcd #14530).
    DropsAlarmsOfNobody,
    /// A client that hears nothing asks again and takes the answer for that of the first time (etcd #14890).
    RetriesBlindly,
    /// What is left of a message when its connection breaks is taken for a whole one.
    TornMessages,
    /// Who has lost its disk comes back under its old id, with nothing.
    ComesBackEmpty,
    /// Who has ended on a disk that rots starts on it again (etcd #14102).
    ComesBackRotten,
    /// Names of segments of the write-ahead log are not made durable (etcd #6368).
    NamesUnsynced,
    /// Names of what a sweep has made, and what it has removed, are not made durable (etcd #11613).
    SweepsUnsynced,
    /// A snapshot's position is the present one, its content that of the one before (etcd #20271).
    SnapshotOfBefore,
    /// A leader whose disk stands still does not hand over (etcd #15247).
    KeepsOffice,
    /// What a watch has not read counts as read (etcd #16839).
    UnboundedWatch,
    /// A watch from revision −1 begins at the beginning (etcd #20707).
    MinusOneIsFirst,
    /// The end of one lease in five is never proposed.
    ForgetsEnds,
    /// Who has ended a lease is told that it was not there.
    DeniesEnds,
    /// Store may be as far behind as it likes.
    StoreUnbounded,
    /// A sync that Store has asked for is said to be done, and is not made.
    SyncsUnwritten,
    /// A late answer to a heartbeat counts as one to the newest (etcd #20418).
    LateAnswersCount,
    /// A lease ends as soon as its last millisecond has begun.
    EndsWithinItsLast,
    /// A renewal is answered however old the proof is that this member leads.
    OldProofs,
    /// A renewal waits for the disk of a leader that another has replaced.
    WaitsForItsDisk,
    /// A watch that wants no puts, or no deletions, is told them.
    IgnoresFilters,
    /// A watch of the future begins now.
    FutureIsNow,
    /// A watch from now on begins with the last that happened.
    NowIsBefore,
    /// Who asks how far a stream is, is told how far the member is.
    ProgressOfTheView,
    /// Values of before are left out of one event in ten.
    ForgetsPrevious,
    /// Parts come to who has not asked for them.
    FragmentsAll,
    /// Of changes of the members that come to a leader at the same time, every second one is dropped without an answer.
    DropsChanges,
    /// What is forwarded is not bound to its term: a leader of a later term may append it, too.
    OutlivesItsTerm,
    /// What was forwarded is proposed anew as soon as another entry of the same term is applied.
    AnewTooSoon,
    /// Readers see a moment before Hub is told of it.
    HubHearsLate,
    /// A request is answered before the lease driver is told what it did to a lease.
    LeasesHeardLate,
    /// Swaps two effects: responses are sent before the View is published.
    AnswersBeforePublish,
    /// Swaps two effects: responses are sent before the lease driver receives the changes.
    AnswersBeforeLeases,
    /// Swaps two effects: Core receives the applied index before the responses are sent.
    AppliedBeforeAnswers,
}
