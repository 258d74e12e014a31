//! A lane is the test run of one seed: the clusters to compare, the number of steps, and the enabled parts of the
//! grammar. It depends only on the seed and the etcd release, so `--seed N` repeats it.

use testkit::Release;

/// The clusters that are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// One member against one member.
    One,
    /// Three Quorate members against three etcd members.
    Three,
    /// One Quorate member and two etcd members, against a single etcd.
    MixedOne,
    /// Two Quorate members and one etcd member, against a single etcd.
    MixedTwo,
}

/// Which sides are reached through a gRPC proxy of their own program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Proxied {
    /// Only Quorate. Its proxy must behave like a member of etcd.
    Ours,
    /// Both. Only the requests that etcd's proxy serves like a member are sent.
    Both,
}

/// The parameters of one seed's run.
#[derive(Clone, Copy, Debug)]
pub struct Lane {
    /// The source of all its randomness.
    pub seed: u64,
    /// The release of the real etcd.
    pub release: Release,
    /// The clusters that are compared.
    pub kind: Kind,
    /// How many steps it has.
    pub steps: usize,
    /// Whether keys use server-assigned lease ids. HashKV covers those ids, so such a lane does not compare hashes
    /// between the sides.
    pub assigned_leases: bool,
    /// The request limits of the members.
    pub limits: Limits,
    /// The sides that have a proxy.
    pub proxied: Option<Proxied>,
}

/// The request limits that members are started with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// `--max-request-bytes`.
    pub request_bytes: usize,
    /// `--max-txn-ops`.
    pub txn_ops: usize,
    /// Whether they are far below the defaults, so that requests reach them.
    pub tight: bool,
}

/// etcd's defaults.
const DEFAULT: Limits = Limits { request_bytes: 1_572_864, txn_ops: 128, tight: false };
/// Low enough to be reached often.
const TIGHT: Limits = Limits { request_bytes: 60_000, txn_ops: 7, tight: true };

/// Consecutive seeds cycle through these.
const ROTATION: [(Kind, Limits); 8] = [
    (Kind::Three, DEFAULT),
    (Kind::One, DEFAULT),
    (Kind::MixedOne, DEFAULT),
    (Kind::One, TIGHT),
    (Kind::MixedTwo, DEFAULT),
    (Kind::One, DEFAULT),
    (Kind::Three, TIGHT),
    (Kind::One, DEFAULT),
];

impl Lane {
    /// The lane of a seed.
    pub fn of(seed: u64, release: Release) -> Lane {
        let (kind, limits) = ROTATION[(seed % ROTATION.len() as u64) as usize];
        let steps = match kind {
            _ if limits.tight => 8_000,
            Kind::One => 20_000,
            Kind::Three => 10_000,
            Kind::MixedOne | Kind::MixedTwo => 5_000,
        };
        // Mixed lanes exist to compare HashKV. A third of the other lanes do without it.
        let assigned_leases =
            matches!(kind, Kind::One | Kind::Three) && (seed / ROTATION.len() as u64 + seed).is_multiple_of(3);
        Lane { seed, release, kind, steps, assigned_leases, limits, proxied: None }
    }

    /// The same lane with one member on each side, and with proxies.
    pub fn through(self, proxied: Proxied) -> Lane {
        Lane { kind: Kind::One, proxied: Some(proxied), ..self }
    }

    /// Whether members are killed and leadership moves.
    pub fn is_mixed(&self) -> bool {
        matches!(self.kind, Kind::MixedOne | Kind::MixedTwo)
    }
}
