//! The kinds of faults and their schedule. Each seed draws its own mix.

use crate::damage::Damage;
use crate::random::between;
use crate::time::Micros;
use fastrand::Rng;
use proto::etcdserverpb::alarm_request::AlarmAction;

/// One fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The machine of a member loses power now.
    PowerLoss(usize),
    /// The machine of a member loses power at one of its next disk operations.
    PowerLossSoon(usize, u64),
    /// The process of a member is killed. Its machine keeps running.
    Kill(usize),
    /// All machines lose power at once.
    AllPowerLoss,
    /// The network splits into two partitions.
    Split(Vec<usize>),
    /// One direction between two members drops all messages.
    OneWay(usize, usize),
    /// All network faults end.
    Heal,
    /// A member's process is suspended for this time.
    Pause(usize, Micros),
    /// A member's log writes are much slower for this time.
    SlowDisk(usize, Micros),
    /// Applying is slow for this time, so committed entries accumulate.
    SlowStore(usize, Micros),
    /// A member is cut off from all peers.
    Isolate(usize),
    /// The next syncs or writes of a member's disk fail; its process must exit.
    BadDisk(usize),
    /// Leadership is transferred to this member.
    Transfer(usize),
    /// The process is killed after this many more outputs.
    KillSoon(usize, u32),
    /// The link between two members goes down or up this many times.
    Flap(usize, usize, u32),
    /// Messages from one member to another are held back for this time.
    Clog(usize, usize, Micros),
    /// The connections between two members are reset. Messages in flight are lost.
    Reset(usize, usize),
    /// The disk completes no operation for this time.
    Stall(usize, Micros),
    /// The disk is full for this time.
    FullDisk(usize, Micros),
    /// Disk reads fail intermittently; the process must exit.
    BadReads(usize),
    /// Clients cannot reach a member for this time. Responses are lost.
    ClientsCut(usize, Micros),
    /// A process shuts down gracefully.
    Stop(usize),
    /// From now on a member's tick has this length.
    ClockDrift(usize, Micros),
    /// A member's clock stops for this time. Messages still arrive.
    ClockFrozen(usize, Micros),
    /// The disk and all its data are lost; the member is replaced.
    DiskLost(usize),
    /// Bits flip in written data until the member is replaced.
    BitFlips(usize),
    /// Writes go to wrong offsets until the member is replaced.
    Misdirected(usize),
    /// The NOSPACE alarm is raised or cleared.
    Alarm(usize, AlarmAction),
    /// The machine loses power right after the member has cast its next vote.
    PowerLossAtVote(usize),
    /// All links add up to half a second of delay for this time.
    SlowNetwork(Micros),
    /// A member's responses to clients are lost for this time.
    ResponsesLost(usize, Micros),
    /// A process crashes this many more times, each soon after its start.
    CrashLoop(usize, u32),
    /// All members but one are suspended for this time.
    PauseOthers(usize, Micros),
    /// The leader's machine loses power.
    LeaderPowerLoss,
    /// Reads return stale sectors until the member is replaced.
    StaleReads(usize),
    /// Reads return data from wrong offsets until the member is replaced.
    MisdirectedReads(usize),
    /// Each member reaches its two neighbours only.
    Ring,
    /// Two halves, and one member that reaches both.
    Bridge(usize),
    /// One direction between two members delivers one message at a time for this time.
    SlowDrain(usize, usize, Micros),
    /// For this time, some messages are delivered again seconds later.
    LateDuplicates(Micros),
    /// 30 % of messages are lost for this time.
    LossyNetwork(Micros),
    /// All links of one member are slow for this time, without loss.
    SlowMember(usize, Micros),
    /// The leader receives messages but cannot send any.
    LeaderCannotSend,
    /// The leader sends messages but cannot receive any.
    LeaderCannotReceive,
    /// The leader is suspended for this time.
    LeaderPaused(Micros),
    /// The machines of all but the leader lose power at once.
    FollowersPowerLoss,
    /// All processes shut down gracefully.
    StopAll,
    /// The links of all members to their clients break.
    AllClientsCut(Micros),
    /// The log, store and disk of one member are all slow for this time.
    SlowMachine(usize, Micros),
    /// These members are told that the leader is down, although it is running.
    FalseReport(Vec<usize>),
    /// A file of the write-ahead log is damaged.
    DamagedWal(usize, Damage),
    /// A file of the revision log is damaged.
    DamagedStore(usize, Damage),
    /// The machine restarts from an earlier copy of its disk.
    RolledBack(usize),
}

/// The number of fault kinds. A kind is the position of a variant in [`Fault`].
pub const KINDS: usize = 53;

/// A [`Plan`] draws the kinds below this one. The others occur only in clusters that repair their members.
pub const PLANNED_KINDS: usize = 50;

/// The name of each kind.
pub const NAMES: [&str; KINDS] = [
    "PowerLoss",
    "PowerLossSoon",
    "Kill",
    "AllPowerLoss",
    "Split",
    "OneWay",
    "Heal",
    "Pause",
    "SlowDisk",
    "SlowStore",
    "Isolate",
    "BadDisk",
    "Transfer",
    "KillSoon",
    "Flap",
    "Clog",
    "Reset",
    "Stall",
    "FullDisk",
    "BadReads",
    "ClientsCut",
    "Stop",
    "ClockDrift",
    "ClockFrozen",
    "DiskLost",
    "BitFlips",
    "Misdirected",
    "Alarm",
    "PowerLossAtVote",
    "SlowNetwork",
    "ResponsesLost",
    "CrashLoop",
    "PauseOthers",
    "LeaderPowerLoss",
    "StaleReads",
    "MisdirectedReads",
    "Ring",
    "Bridge",
    "SlowDrain",
    "LateDuplicates",
    "LossyNetwork",
    "SlowMember",
    "LeaderCannotSend",
    "LeaderCannotReceive",
    "LeaderPaused",
    "FollowersPowerLoss",
    "StopAll",
    "AllClientsCut",
    "SlowMachine",
    "FalseReport",
    "DamagedWal",
    "DamagedStore",
    "RolledBack",
];

/// The kinds that cut links.
pub const PARTITIONS: [usize; 8] = [4, 5, 10, 14, 36, 37, 42, 43];

/// The kind of [`Fault::DiskLost`].
pub const DISK_LOST: usize = 24;

/// The kind of [`Fault::Heal`], which ends other faults and does not count as one.
pub const HEAL: usize = 6;

impl Fault {
    /// Returns the position of the variant in the enum.
    pub fn kind(&self) -> usize {
        let debug = format!("{self:?}");
        let name = debug.split('(').next().unwrap_or_default();
        NAMES.iter().position(|known| *known == name).expect("every kind has a name")
    }
}

/// How many disks a run may corrupt.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Corruption {
    /// One at a time.
    OneDisk,
    /// Any number.
    Unlimited,
}

/// Whether faults of two kinds can overlap. [`Fault::Heal`] never does.
pub fn can_overlap(one: usize, other: usize, corruption: Corruption) -> bool {
    let unlimited_faults = corruption == Corruption::Unlimited;
    one != other
        && one != HEAL
        && other != HEAL
        && !(unlimited_faults && one.max(other) >= PLANNED_KINDS)
        && (unlimited_faults || !(CORRUPTIONS.contains(&one) && CORRUPTIONS.contains(&other)))
}

/// The kinds that corrupt or lose a disk.
const CORRUPTIONS: [usize; 5] = [24, 25, 26, 34, 35];

/// A tick of the slowest clock.
pub const TICK_MAX: Micros = 110_000;

/// The maximum delay between a fault and a follow-up fault.
pub const FOLLOW_UP_MAX: Micros = 300_000;

/// The frequency and mix of faults in a run.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Mean time between two faults.
    pub every: Micros,
    /// Weights of the kinds, in the order of the enum.
    weights: [u32; PLANNED_KINDS],
    /// Two kinds that should overlap: when one has an effect, the other follows shortly.
    pair: Option<(usize, usize)>,
}

impl Plan {
    /// Draws the mix of a run. Any kind may be absent. Two kinds occur more often and together, so that every pair
    /// overlaps in some run.
    pub fn draw(rng: &mut Rng) -> Plan {
        Plan::draw_for(rng, Corruption::OneDisk)
    }

    fn draw_for(rng: &mut Rng, corruption: Corruption) -> Plan {
        let mut weights = std::array::from_fn(|_| if rng.bool() { rng.u32(1..10) } else { 0 });
        let pair = (rng.usize(..PLANNED_KINDS), rng.usize(..PLANNED_KINDS));
        (weights[pair.0], weights[pair.1]) = (40, 40);
        let pair = can_overlap(pair.0, pair.1, corruption).then_some(pair);
        Plan { every: rng.u64(300_000..4_000_000), weights, pair }
    }

    /// Draws the mix of a run that corrupts any number of disks. It includes every kind of corruption.
    pub fn draw_unlimited(rng: &mut Rng) -> Plan {
        let mut plan = Plan::draw_for(rng, Corruption::Unlimited);
        plan.every = rng.u64(200_000..1_500_000);
        CORRUPTIONS.into_iter().for_each(|kind| plan.weights[kind] = rng.u32(2..6));
        plan
    }

    /// No faults at all.
    pub fn none() -> Plan {
        Plan { every: 1 << 44, weights: [0; PLANNED_KINDS], pair: None }
    }

    /// Whether the plan injects no faults.
    pub fn is_none(&self) -> bool {
        self.weights == [0; PLANNED_KINDS]
    }

    /// Whether a member loses power while it installs a snapshot that it has just received.
    pub fn interrupts_snapshot(&self, rng: &mut Rng) -> bool {
        self.weights[1] > 0 && rng.u8(..3) == 0
    }

    /// Draws the time to the next fault. One in four follows its predecessor shortly.
    pub fn wait(&self, rng: &mut Rng) -> Micros {
        if !self.is_none() && rng.u8(..4) == 0 {
            return rng.u64(1_000..FOLLOW_UP_MAX);
        }
        between(rng, self.every / 4, self.every)
    }

    /// Returns the kind that is paired with `kind` in this run.
    pub fn partner(&self, kind: usize) -> Option<usize> {
        let (one, other) = self.pair?;
        (kind == one).then_some(other).or((kind == other).then_some(one))
    }

    /// The next fault in a cluster of `count`.
    pub fn next(&self, rng: &mut Rng, count: usize) -> Fault {
        let total: u32 = self.weights.iter().sum();
        if total == 0 {
            return Fault::Heal;
        }
        let mut at = rng.u32(..total);
        let kind = self.weights.iter().position(|&weight| {
            let here = at < weight;
            at = at.saturating_sub(weight);
            here
        });
        Fault::of(kind.expect("the draw is below the total weight"), rng, count)
    }
}

impl Fault {
    /// Draws a fault of `kind` for a cluster of `count` members.
    pub fn of(kind: usize, rng: &mut Rng, count: usize) -> Fault {
        let one = rng.usize(..count);
        let other = |rng: &mut Rng| (one + rng.usize(1..count.max(2))) % count;
        match kind {
            0 => Fault::PowerLoss(one),
            1 => Fault::PowerLossSoon(one, rng.u64(1..30)),
            2 => Fault::Kill(one),
            3 => Fault::AllPowerLoss,
            4 => Fault::Split((0..count).filter(|_| rng.bool()).collect()),
            5 => Fault::OneWay(one, (one + rng.usize(1..count.max(2))) % count),
            6 => Fault::Heal,
            7 if rng.u8(..12) == 0 => Fault::Pause(one, rng.u64(8_000_000..60_000_000)),
            7 => Fault::Pause(one, rng.u64(200_000..8_000_000)),
            8 => Fault::SlowDisk(one, rng.u64(10_000..2_000_000)),
            9 => Fault::SlowStore(one, rng.u64(100_000..4_000_000)),
            10 => Fault::Isolate(one),
            11 => Fault::BadDisk(one),
            12 => Fault::Transfer(one),
            13 => Fault::KillSoon(one, rng.u32(1..40)),
            14 => Fault::Flap(one, other(rng), rng.u32(2..20)),
            15 => Fault::Clog(one, other(rng), rng.u64(100_000..5_000_000)),
            16 => Fault::Reset(one, other(rng)),
            17 if rng.u8(..8) == 0 => Fault::Stall(one, rng.u64(5_000_000..30_000_000)),
            17 => Fault::Stall(one, rng.u64(100_000..5_000_000)),
            18 => Fault::FullDisk(one, rng.u64(50_000..5_000_000)),
            19 => Fault::BadReads(one),
            20 => Fault::ClientsCut(one, rng.u64(50_000..6_000_000)),
            21 => Fault::Stop(one),
            22 => Fault::ClockDrift(one, rng.u64(90_000..TICK_MAX)),
            23 => Fault::ClockFrozen(one, rng.u64(200_000..6_000_000)),
            24 => Fault::DiskLost(one),
            25 => Fault::BitFlips(one),
            26 => Fault::Misdirected(one),
            27 if rng.u8(..3) == 0 => Fault::Alarm(one, AlarmAction::Activate),
            27 => Fault::Alarm(one, AlarmAction::Deactivate),
            28 => Fault::PowerLossAtVote(one),
            29 => Fault::SlowNetwork(rng.u64(200_000..6_000_000)),
            30 => Fault::ResponsesLost(one, rng.u64(50_000..4_000_000)),
            31 => Fault::CrashLoop(one, rng.u32(2..6)),
            32 => Fault::PauseOthers(one, rng.u64(100_000..3_000_000)),
            33 => Fault::LeaderPowerLoss,
            34 => Fault::StaleReads(one),
            35 => Fault::MisdirectedReads(one),
            36 => Fault::Ring,
            37 => Fault::Bridge(one),
            38 => Fault::SlowDrain(one, other(rng), rng.u64(200_000..5_000_000)),
            39 => Fault::LateDuplicates(rng.u64(200_000..4_000_000)),
            40 => Fault::LossyNetwork(rng.u64(200_000..4_000_000)),
            41 => Fault::SlowMember(one, rng.u64(200_000..6_000_000)),
            42 => Fault::LeaderCannotSend,
            43 => Fault::LeaderCannotReceive,
            44 => Fault::LeaderPaused(rng.u64(200_000..5_000_000)),
            45 => Fault::FollowersPowerLoss,
            46 => Fault::StopAll,
            47 => Fault::AllClientsCut(rng.u64(50_000..3_000_000)),
            48 => Fault::SlowMachine(one, rng.u64(200_000..4_000_000)),
            49 => Fault::FalseReport((0..count).filter(|_| rng.u8(..4) != 0).collect()),
            50 => Fault::DamagedWal(one, Damage::ALL[rng.usize(..Damage::ALL.len())]),
            51 => Fault::DamagedStore(one, Damage::ALL[rng.usize(..Damage::ALL.len())]),
            _ => Fault::RolledBack(one),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_is_drawn_by_its_weight() {
        let mut rng = Rng::with_seed(1);
        for kind in 0..PLANNED_KINDS {
            let mut weights = [0; PLANNED_KINDS];
            weights[kind] = 1;
            let plan = Plan { every: 1, weights, pair: None };
            assert_eq!(plan.next(&mut rng, 5).kind(), kind, "{}", NAMES[kind]);
        }
    }
}
