//! Records which faults were injected, which had an effect, and which overlapped.
//!
//! A fault can have no effect, such as a partition that no message crosses or a full disk without writes. Such a fault
//! does not count. The code that a fault affects reports this with [`Ledger::record_effect`].

use crate::faults::{HEAL, KINDS};
use crate::time::Micros;

/// A fault of this run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FaultId(usize);

/// All faults of a run.
#[derive(Debug, Default)]
pub struct Ledger {
    faults: Vec<Injected>,
    /// The kinds of faults whose first effect came after the last call of [`Ledger::newly_effective`].
    newly_effective: Vec<usize>,
}

#[derive(Clone, Copy, Debug)]
struct Injected {
    kind: usize,
    /// The times of the first and the last effect.
    effective: Option<(Micros, Micros)>,
}

/// A fault counts as active for an election timeout after its last effect, while the cluster recovers.
const RECOVERY_TIME: Micros = 1_000_000;

/// Faults by kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultStats {
    /// How many were drawn.
    pub drawn: [u32; KINDS],
    /// How many of those had an effect.
    pub effective: [u32; KINDS],
    /// Bit `other` of element `kind` is set if the effects of both kinds overlapped in time.
    pub overlaps: [u64; KINDS],
}

impl Default for FaultStats {
    fn default() -> FaultStats {
        FaultStats { drawn: [0; KINDS], effective: [0; KINDS], overlaps: [0; KINDS] }
    }
}

impl FaultStats {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: &FaultStats) {
        for kind in 0..KINDS {
            self.drawn[kind] += other.drawn[kind];
            self.effective[kind] += other.effective[kind];
            self.overlaps[kind] |= other.overlaps[kind];
        }
    }

    /// How many had an effect.
    pub fn total_effective(&self) -> u64 {
        self.effective.iter().map(|&count| u64::from(count)).sum()
    }

    /// How many were drawn.
    pub fn total_drawn(&self) -> u64 {
        self.drawn.iter().map(|&count| u64::from(count)).sum()
    }

    /// Whether two kinds have overlapped.
    pub fn have_overlapped(&self, one: usize, other: usize) -> bool {
        self.overlaps[one] & 1 << other != 0
    }
}

impl Ledger {
    /// Registers a new fault.
    pub fn begin(&mut self, kind: usize) -> FaultId {
        self.faults.push(Injected { kind, effective: None });
        FaultId(self.faults.len() - 1)
    }

    /// Records an effect of a fault at time `at`.
    pub fn record_effect(&mut self, fault: FaultId, at: Micros) {
        let Injected { kind, effective } = self.faults[fault.0];
        let (first, last) = effective.unwrap_or_else(|| {
            self.newly_effective.push(kind);
            (at, at)
        });
        self.faults[fault.0].effective = Some((first.min(at), last.max(at)));
    }

    /// Extends a fault's last effect to `until`, if it had one.
    pub fn extend_effect(&mut self, fault: FaultId, until: Micros) {
        if let Some((_, last)) = &mut self.faults[fault.0].effective {
            *last = until.max(*last);
        }
    }

    /// Returns the kinds of faults that had their first effect since the last call.
    pub fn newly_effective(&mut self) -> Vec<usize> {
        std::mem::take(&mut self.newly_effective)
    }

    /// Returns the statistics of the run.
    pub fn kinds(&self) -> FaultStats {
        let mut kinds = FaultStats::default();
        let mut effective = Vec::new();
        for fault in self.faults.iter().filter(|fault| fault.kind != HEAL) {
            kinds.drawn[fault.kind] += 1;
            if let Some((first, last)) = fault.effective {
                kinds.effective[fault.kind] += 1;
                effective.push((fault.kind, first, last + RECOVERY_TIME));
            }
        }
        for (place, &(kind, first, last)) in effective.iter().enumerate() {
            for &(other, begins, ends) in &effective[..place] {
                if first <= ends && begins <= last {
                    kinds.overlaps[kind] |= 1 << other;
                    kinds.overlaps[other] |= 1 << kind;
                }
            }
        }
        kinds
    }
}

/// A temporary condition, and the fault that caused it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Condition {
    /// The end time.
    pub until: Micros,
    by: Option<FaultId>,
}

impl Condition {
    /// Creates a condition that fault `by` causes.
    pub fn new(until: Micros, by: FaultId) -> Condition {
        Condition { until, by: Some(by) }
    }

    /// Whether the condition is still active.
    pub fn is_active(&self, now: Micros) -> bool {
        self.until > now
    }

    /// Returns whether the condition is active, and records an effect if so.
    pub fn record_effect(&self, ledger: &mut Ledger, now: Micros) -> bool {
        if let Some(by) = self.by
            && self.is_active(now)
        {
            ledger.record_effect(by, now);
        }
        self.is_active(now)
    }

    /// Like [`Condition::record_effect`], but the effect lasts until the condition ends.
    pub fn record_blocking(&self, ledger: &mut Ledger, now: Micros) -> bool {
        if let Some(by) = self.by
            && self.is_active(now)
        {
            ledger.record_effect(by, now);
            ledger.record_effect(by, self.until);
        }
        self.is_active(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_without_effect_is_drawn_but_not_counted() {
        let mut ledger = Ledger::default();
        let (one, _two) = (ledger.begin(3), ledger.begin(3));
        ledger.record_effect(one, 5);
        let kinds = ledger.kinds();
        assert_eq!((kinds.drawn[3], kinds.effective[3]), (2, 1));
        assert_eq!((kinds.total_drawn(), kinds.total_effective()), (2, 1));
    }

    #[test]
    fn faults_overlap_if_their_effects_do() {
        let mut ledger = Ledger::default();
        let (early, long, late) = (ledger.begin(0), ledger.begin(1), ledger.begin(2));
        let silent = ledger.begin(4);
        ledger.record_effect(early, 10);
        ledger.record_effect(long, 10 + RECOVERY_TIME);
        ledger.record_effect(long, 10 * RECOVERY_TIME);
        ledger.record_effect(late, 9 * RECOVERY_TIME);
        let kinds = ledger.kinds();
        assert!(kinds.have_overlapped(0, 1) && kinds.have_overlapped(1, 0) && kinds.have_overlapped(1, 2));
        assert!(!kinds.have_overlapped(0, 2) && !kinds.have_overlapped(0, 0));
        assert!((0..KINDS).all(|kind| !kinds.have_overlapped(kind, 4)), "{silent:?} has no effect");
    }
}
