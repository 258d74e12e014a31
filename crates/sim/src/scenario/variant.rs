//! The parameters of one run of a scenario.

use crate::mutant::Mutant;

/// The seed and mutant of one run of a scenario.
#[derive(Clone, Copy, Debug)]
pub struct Story {
    /// The source of all randomness.
    pub seed: u64,
    /// A mutant that the scenario should detect.
    pub mutant: Option<Mutant>,
}

impl Story {
    /// Returns a variant without a mutant.
    pub fn of(seed: u64) -> Story {
        Story { seed, mutant: None }
    }
}
