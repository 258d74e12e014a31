//! Skip pointers: they make the search for an old version of a key logarithmic.
//!
//! Each change refers to the previous change of its key, and to one that may be much older. The distances are those of
//! a skew-binary random-access list (Myers, "An applicative random-access stack", 1983). A change of level `n` skips
//! 2ⁿ⁺¹ − 1 changes:
//!
//! ```text
//!   change     1   2   3   4   5   6   7   8
//!   level      0   0   1   0   0   1   2   0
//!   target     –   1   –   3   4   3   –   7
//! ```
//!
//! A pointer is only a shortcut. Any earlier change of the same key is a correct target.

use crate::revision::Revision;

/// The highest level. It fits in four bits, and skips 65,535 changes.
pub(super) const LEVEL_MAX: u8 = 15;

/// The skip pointer of one change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Skip {
    /// At level 0, this is the previous change.
    pub(crate) target: Option<Revision>,
    pub(super) level: u8,
    /// [`LEVEL_MAX`] if the target is not known.
    pub(super) target_level: u8,
}

impl Skip {
    /// The pointer of a change whose predecessor, if any, is not in the index.
    pub(crate) fn first(previous: Option<Revision>) -> Skip {
        Skip { target: previous, level: 0, target_level: LEVEL_MAX }
    }

    /// The pointer of the change that follows `previous`. Calls `find` at most twice.
    pub(crate) fn after(previous: Option<Revision>, find: impl Fn(Revision) -> Option<Skip>) -> Skip {
        let Some(right) = previous.and_then(&find) else { return Skip::first(previous) };
        if right.level == right.target_level
            && right.level < LEVEL_MAX
            && let Some(left) = right.target.and_then(find)
        {
            return Skip { level: right.level + 1, ..left };
        }
        Skip { target: previous, level: 0, target_level: right.level }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_of_a_million_changes_is_reached_in_few_steps() {
        let mut skips = vec![Skip::first(None)];
        for main in 0..1_000_000 {
            skips.push(Skip::after(Some(Revision { main, sub: 0 }), |at| Some(skips[at.main as usize])));
        }
        for (from, steps_max) in [(100, 15), (20_000, 36), (1_000_000, 60)] {
            for to in (0..from).step_by(from as usize / 100) {
                let (mut at, mut steps) = (from, 0);
                while at > to {
                    at = skips[at as usize].target.map(|target| target.main).filter(|at| *at > to).unwrap_or(at - 1);
                    steps += 1;
                }
                assert!(steps <= steps_max, "{steps} steps from {from} to {to}");
            }
        }
    }
}
