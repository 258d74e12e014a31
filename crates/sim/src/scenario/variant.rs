//! The parameters of one run of a scenario.

use crate::mutant::Mutant;

/// Which variation of a scenario, and what the driver breaks in it on purpose.
#[derive(Clone, Copy, Debug)]
pub struct Story {
    /// All chance comes from here.
    pub seed: u64,
    /// To see that the scenario notices.
    pub mutant: Option<Mutant>,
}

impl Story {
    /// With nothing broken.
    pub fn of(seed: u64) -> Story {
        Story { seed, mutant: None }
    }
}
