//! Separate random streams, so that adding a fault does not change the clients' requests.

use fastrand::Rng;

/// One stream for each subsystem, all from one seed.
#[derive(Debug)]
pub struct Rngs {
    /// Delays and losses.
    pub net: Rng,
    /// Disk latencies.
    pub disk: Rng,
    /// Client requests.
    pub load: Rng,
    /// Faults and their times.
    pub faults: Rng,
    /// Seeds of members and their disks.
    pub members: Rng,
    /// Users, roles and callers.
    pub auth: Rng,
    /// The speeds of slow machines, and the limits and latencies of the retained log.
    pub catch_up: Rng,
    /// Damaged files, and the interruptions of repairs.
    pub damage: Rng,
}

impl Rngs {
    /// The streams of a seed.
    pub fn new(seed: u64) -> Rngs {
        let stream = |number: u64| Rng::with_seed(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ (number << 56));
        Rngs {
            net: stream(1),
            disk: stream(2),
            load: stream(3),
            faults: stream(4),
            members: stream(5),
            auth: stream(6),
            catch_up: stream(7),
            damage: stream(8),
        }
    }
}

/// Returns true with the given probability.
pub fn happens(rng: &mut Rng, probability: f64) -> bool {
    rng.f64() < probability
}

/// Returns a random duration in the range. One in 64 is eight times longer, to model tail latency.
pub fn between(rng: &mut Rng, least: u64, most: u64) -> u64 {
    let base = rng.u64(least..=most);
    if rng.u8(..) < 4 { base * 8 } else { base }
}
