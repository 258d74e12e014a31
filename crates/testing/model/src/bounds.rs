//! The bounds of each check. No single one could have all kinds of events, because their states multiply.

/// How often each kind of event can happen on one path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Budget {
    /// Proposals.
    pub proposals: u8,
    /// Proposals that are sent again.
    pub resends: u8,
    /// Linearizable reads.
    pub reads: u8,
    /// Renewals that a follower forwards.
    pub renewals: u8,
    /// Transfers of leadership.
    pub transfers: u8,
    /// Reports that a leader is down, true or false.
    pub reports: u8,
    /// Additions and removals of a voter.
    pub changes: u8,
    /// Crashes that lose only what is not synced.
    pub crashes: u8,
    /// Crashes that lose the last block of the log.
    pub tears: u8,
    /// Exchanges that end halfway.
    pub cuts: u8,
    /// Messages that are late or repeated.
    pub late: u8,
    /// Times that a disk falls behind.
    pub slow_disks: u8,
    /// Times that a Store falls behind.
    pub slow_stores: u8,
}

const NONE: Budget = Budget {
    proposals: 0,
    resends: 0,
    reads: 0,
    renewals: 0,
    transfers: 0,
    reports: 0,
    changes: 0,
    crashes: 0,
    tears: 0,
    cuts: 0,
    late: 0,
    slow_disks: 0,
    slow_stores: 0,
};

impl Budget {
    pub(crate) fn is_spent(self) -> bool {
        self == NONE
    }
}

/// The limits of one check.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// For the command line and the report.
    pub name: &'static str,
    /// The terms after the first.
    pub terms: u64,
    /// The number of members.
    pub members: u64,
    /// How many of them vote at the beginning. The others are learners.
    pub voters: usize,
    /// If not empty, the only change is to these voters, through a joint configuration.
    pub next_voters: &'static [u64],
    /// Whether a late request for a read can reach any member, as if it were relayed. The answer's term must then decide.
    pub relays_reads: bool,
    /// `--pre-vote`
    pub has_pre_vote: bool,
    /// Whether member 2 has missed the first election, and begins in doubt.
    pub begins_in_doubt: bool,
    /// The members that can lose a block. Members 2 and 3 begin alike, so one of them is enough.
    pub torn: &'static [u64],
    /// The members whose disk or Store can fall behind.
    pub slow: &'static [u64],
    /// The most synced writes in a lost block.
    pub block_writes: usize,
    /// Whether the second record of the vote survives that loss.
    pub keeps_record: bool,
    /// The events.
    pub budget: Budget,
}

const fn bounds(name: &'static str, terms: u64, budget: Budget) -> Bounds {
    let block_writes = if budget.tears > 0 { 3 } else { 0 };
    Bounds {
        name,
        terms,
        members: 3,
        voters: 3,
        next_voters: &[],
        relays_reads: false,
        has_pre_vote: false,
        begins_in_doubt: false,
        torn: &[1, 2],
        slow: &[1, 2, 3],
        block_writes,
        keeps_record: true,
        budget,
    }
}

/// The same with a block of few writes at member 2, and with one member that can fall behind.
const fn narrow(bounds: Bounds, block_writes: usize, slow: &'static [u64]) -> Bounds {
    Bounds { torn: &[2], block_writes, slow, ..bounds }
}

const TEAR: Budget = Budget { tears: 1, ..NONE };
const WRITE: Budget = Budget { proposals: 1, ..NONE };
const READ: Budget = Budget { reads: 1, ..NONE };
const RENEWAL: Budget = Budget { renewals: 1, ..NONE };

/// The checks of `cargo x check`.
pub const SHORT: &[Bounds] = &[
    bounds("lost-vote", 2, TEAR),
    bounds("lost-write", 1, Budget { tears: 1, ..WRITE }),
    bounds("lost-vote-and-read", 1, Budget { reads: 1, ..TEAR }),
    Bounds { keeps_record: false, ..bounds("lost-record", 1, Budget { reads: 1, ..TEAR }) },
    narrow(bounds("lost-acknowledgement", 1, Budget { tears: 1, slow_disks: 1, ..WRITE }), 1, &[1]),
    bounds("crash", 1, Budget { crashes: 1, slow_disks: 1, ..WRITE }),
    bounds("elections", 2, Budget { cuts: 1, ..NONE }),
    Bounds { has_pre_vote: true, ..bounds("fast-election", 1, Budget { reports: 1, ..WRITE }) },
    bounds("transfer", 2, Budget { transfers: 1, reads: 1, ..NONE }),
    bounds("resend", 1, Budget { resends: 1, late: 1, ..WRITE }),
    bounds("change", 1, Budget { changes: 1, ..WRITE }),
    Bounds { relays_reads: true, ..bounds("late-answer", 1, Budget { late: 1, ..READ }) },
    bounds("renewal", 2, RENEWAL),
];

/// The checks that `cargo x check --all` adds.
pub const LONG: &[Bounds] = &[
    bounds("lost-vote-and-write", 2, Budget { tears: 1, ..WRITE }),
    Bounds { keeps_record: false, ..bounds("lost-record-and-write", 2, Budget { tears: 1, ..WRITE }) },
    narrow(bounds("crash-in-doubt", 2, Budget { tears: 1, crashes: 1, ..WRITE }), 2, &[]),
    Bounds { has_pre_vote: true, ..narrow(bounds("late-report", 2, Budget { late: 1, ..TEAR }), 1, &[]) },
    Bounds {
        begins_in_doubt: true,
        ..narrow(bounds("second-doubt", 1, Budget { tears: 1, late: 1, ..WRITE }), 1, &[])
    },
    narrow(bounds("late-append", 1, Budget { proposals: 2, late: 1, ..TEAR }), 1, &[]),
    Bounds { voters: 2, ..narrow(bounds("promotion", 2, Budget { changes: 1, slow_stores: 1, ..TEAR }), 1, &[2]) },
    Bounds {
        voters: 1,
        ..narrow(bounds("only-voter", 1, Budget { proposals: 2, crashes: 2, slow_disks: 1, ..NONE }), 0, &[1])
    },
    Bounds { has_pre_vote: true, ..bounds("late-pre-vote", 1, Budget { late: 1, cuts: 1, ..NONE }) },
    Bounds { has_pre_vote: true, ..bounds("fast-elections", 2, Budget { reports: 2, ..WRITE }) },
    bounds("late-transfer", 2, Budget { transfers: 1, late: 1, ..WRITE }),
    bounds("first-read", 1, Budget { reads: 1, cuts: 2, ..WRITE }),
    bounds("late-read", 1, Budget { reads: 2, late: 1, ..NONE }),
    bounds("read-after-crash", 1, Budget { reads: 2, late: 1, crashes: 1, ..NONE }),
    Bounds { members: 4, ..bounds("learner-read", 1, READ) },
    Bounds { members: 4, ..bounds("replica-write", 1, Budget { resends: 1, reads: 1, ..WRITE }) },
    Bounds { members: 4, voters: 4, ..bounds("four-voters", 1, Budget { changes: 1, ..READ }) },
    Bounds { members: 5, voters: 5, ..bounds("five-voters", 1, Budget { late: 1, ..READ }) },
    narrow(bounds("read-and-change", 1, Budget { changes: 1, slow_stores: 1, ..READ }), 0, &[1]),
    Bounds { members: 4, next_voters: &[4], ..bounds("joint-read", 1, Budget { changes: 1, cuts: 1, ..READ }) },
    Bounds {
        voters: 2,
        next_voters: &[3],
        ..narrow(bounds("read-after-joint", 1, Budget { changes: 1, slow_stores: 1, ..READ }), 0, &[1])
    },
    bounds("first-renewal", 1, Budget { proposals: 1, cuts: 2, ..RENEWAL }),
    bounds("renewal-and-transfer", 2, Budget { transfers: 1, crashes: 1, ..RENEWAL }),
    Bounds { keeps_record: false, ..bounds("renewal-and-lost-record", 1, Budget { tears: 1, ..RENEWAL }) },
    narrow(bounds("renewal-and-change", 1, Budget { changes: 1, slow_stores: 1, ..RENEWAL }), 0, &[1]),
    Bounds { members: 4, ..bounds("learner-renewal", 1, RENEWAL) },
    bounds("two-changes", 1, Budget { changes: 2, cuts: 1, ..WRITE }),
    bounds("unapplied-changes", 1, Budget { changes: 2, slow_stores: 1, ..WRITE }),
];

impl Bounds {
    /// The check with this name.
    pub fn named(name: &str) -> Option<Bounds> {
        SHORT.iter().chain(LONG).find(|bounds| bounds.name == name).copied()
    }
}
