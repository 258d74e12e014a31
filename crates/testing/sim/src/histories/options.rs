//! The options of a run, and the mutants.

use member::start::Guard;

/// What all runs of a command have in common.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// A deliberate bug in the driver.
    pub mutant: Option<Mutant>,
    /// Whether to print what happens.
    pub verbose: bool,
}

/// A protection that the driver omits, to test the checkers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// Peers are admitted whatever their summaries say.
    IgnoresSummaries,
    /// A snapshot is installed whatever the summary of its sender says.
    IgnoresSummaryOfSnapshot,
    /// `--strict-first-start` has no effect.
    IgnoresStrictStart,
    /// A member does not record that a peer has seen it run.
    ForgetsRun,
    /// An unconfirmed history never stops.
    NeverStops,
    /// Entries do not record the limits of their proposer.
    AppliesOwnLimits,
    /// A member stops its history for any peer that is apart.
    StopsForAnyStranger,
    /// Summaries with different positions count as apart.
    ComparesPositions,
    /// A first start waits for a peer with a leader.
    NeverBeginsAnew,
    /// A rejoin deletes the files that it replaces, whatever their history is.
    DeletesOldFiles,
    /// A member that was restored again looks like one that starts late.
    ForgetsRestore,
    /// Each history looks as if an older build had run in it.
    NeverNative,
    /// The table of the start lacks this case.
    Omits(Guard),
}

impl Mutant {
    /// Every mutant.
    pub fn all() -> impl Iterator<Item = Mutant> {
        let of_driver = [
            Mutant::IgnoresSummaries,
            Mutant::IgnoresSummaryOfSnapshot,
            Mutant::IgnoresStrictStart,
            Mutant::ForgetsRun,
            Mutant::NeverStops,
            Mutant::AppliesOwnLimits,
            Mutant::StopsForAnyStranger,
            Mutant::ComparesPositions,
            Mutant::NeverBeginsAnew,
            Mutant::DeletesOldFiles,
            Mutant::ForgetsRestore,
            Mutant::NeverNative,
        ];
        of_driver.into_iter().chain(Guard::all().map(Mutant::Omits))
    }

    /// Its name on the command line, such as `OmitsExchanged`.
    pub fn name(self) -> String {
        format!("{self:?}").replace(['(', ')'], "")
    }

    pub(super) fn omitted_guard(self) -> Option<Guard> {
        match self {
            Mutant::Omits(guard) => Some(guard),
            Mutant::DeletesOldFiles => Some(Guard::OtherHistory),
            _ => None,
        }
    }
}
