//! The parameters of one run of a scenario.

use crate::mutant::Mutant;

/// The seed and mutant of one run of a scenario.
#[derive(Clone, Copy, Debug)]
pub struct Variant {
    /// The source of all randomness.
    pub seed: u64,
    /// A mutant that the scenario should detect.
    pub mutant: Option<Mutant>,
}

impl Variant {
    /// Returns a variant without a mutant.
    pub fn of(seed: u64) -> Variant {
        Variant { seed, mutant: None }
    }
}
