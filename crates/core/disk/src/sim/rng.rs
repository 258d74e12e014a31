//! The random number generator of a simulated disk: SplitMix64 (Steele, Lea, Flood 2014). Not cryptographic.
//!
//! The recorded seeds of the simulator depend on this sequence. Other code uses `fastrand`.

/// A stream of numbers that depends on its seed alone.
#[derive(Debug)]
pub(super) struct Rng {
    state: u64,
}

impl Rng {
    pub fn new(seed: u64) -> Rng {
        Rng { state: seed }
    }

    fn next(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.state;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// A number below `bound`, which is not zero.
    pub fn below(&mut self, bound: u64) -> u64 {
        assert!(bound > 0, "the bound must be positive");
        self.next() % bound
    }

    pub fn coin(&mut self) -> bool {
        self.next() >> 63 == 1
    }

    /// True with this probability. Zero draws no number, so that a disabled fault does not shift the others.
    pub fn happens(&mut self, probability: f64) -> bool {
        if probability <= 0.0 {
            return false;
        }
        let drawn = (self.next() >> 11) as f64 / (1u64 << 53) as f64;
        drawn < probability
    }
}
