//! Executes a schedule. One thread owns the setup and works through a queue of timed actions.

use crate::effect::EffectCounter;
use crate::faults::{Fault, FollowUps};
use crate::schedule::Planned;
use crate::setup::Setup;
use anyhow::Result;
use fastrand::Rng;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Interval for checking the processes between faults.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long to wait for membership changes after the last fault. The end of the round waits for any that remain.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(20);

/// The faults injected so far.
#[derive(Debug, Default)]
pub struct Injected {
    /// The kind and the effect counter of each fault.
    pub faults: Vec<(&'static str, EffectCounter)>,
    /// The targeted leaders.
    pub leaders: Vec<usize>,
    /// Faults that started while another was active.
    pub overlapped: u32,
    /// Kinds that were retried because they had no effect.
    pub retries: Vec<&'static str>,
}

impl Injected {
    /// For each kind, the number of faults with an effect and the total number.
    pub fn counts(&self) -> BTreeMap<&'static str, (u32, u32)> {
        let mut counts: BTreeMap<&'static str, (u32, u32)> = BTreeMap::new();
        for (name, effects) in &self.faults {
            let (with_effect, began) = counts.entry(name).or_default();
            *with_effect += u32::from(effects.count() > 0);
            *began += 1;
        }
        counts
    }

    /// The required kinds that had no effect.
    pub fn missed<'a>(&self, required: &'a [String]) -> Vec<&'a str> {
        let counts = self.counts();
        let with_effect = |name: &str| counts.get(name).is_some_and(|(with_effect, _)| *with_effect > 0);
        required.iter().map(String::as_str).filter(|name| !with_effect(name)).collect()
    }
}

enum Step {
    Begin(Planned),
    FollowUp(Box<dyn FnOnce(&mut Setup) + Send>),
}

/// Executes a schedule, whose times count from `began`, until all faults have ended. Records each fault in `injected` and
/// passes a description to `report`.
pub fn execute(
    setup: &mut Setup,
    began: Instant,
    plan: Vec<Planned>,
    injected: &mut Injected,
    mut report: impl FnMut(&str) -> Result<()>,
) -> Result<()> {
    let mut queue: BTreeMap<(Duration, usize), Step> = BTreeMap::new();
    let (mut number, mut busy_until) = (0, Duration::ZERO);
    for planned in plan {
        queue.insert((planned.at, number), Step::Begin(planned));
        number += 1;
    }
    while let Some((&(at, _), _)) = queue.first_key_value() {
        setup.supervise()?;
        let now = began.elapsed();
        if now < at {
            std::thread::sleep((at - now).min(POLL_INTERVAL));
            continue;
        }
        match queue.pop_first().expect("the queue is not empty").1 {
            Step::FollowUp(action) => action(setup),
            Step::Begin(planned) => {
                report(&format!(
                    "{:6.1} s  {} for {:.1} s (leader m{})",
                    now.as_secs_f64(),
                    planned.kind.name,
                    planned.duration.as_secs_f64(),
                    setup.leader() + 1
                ))?;
                injected.overlapped += u32::from(busy_until > now);
                busy_until = busy_until.max(now + planned.duration);
                let effects = EffectCounter::default();
                injected.faults.push((planned.kind.name, effects.clone()));
                let mut fault =
                    Fault { rng: Rng::with_seed(planned.seed), duration: planned.duration, effects, leader: None };
                let follow_ups: FollowUps = (planned.kind.begin)(setup, &mut fault);
                injected.leaders.extend(fault.leader);
                for (after, action) in follow_ups {
                    queue.insert((now + after, number), Step::FollowUp(action));
                    number += 1;
                }
            }
        }
    }
    // All faults have ended, except possibly network rules with an expiry time.
    setup.network.clear_rules();
    setup.supervise()?;
    let until = Instant::now() + MEMBERSHIP_TIMEOUT;
    while setup.membership.is_changing() && Instant::now() < until {
        std::thread::sleep(Duration::from_millis(20));
        setup.supervise()?;
    }
    let is_fault_free = setup.members.iter().all(crate::member::Member::is_fault_free);
    assert!(is_fault_free || setup.membership.is_changing(), "every fault has been undone");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_without_effect_do_not_count() {
        let (effects, no_effects) = (EffectCounter::default(), EffectCounter::default());
        effects.add(3);
        let faults = vec![("loss", effects), ("loss", no_effects.clone()), ("one killed", no_effects)];
        let injected = Injected { faults, ..Injected::default() };
        assert_eq!(injected.counts(), BTreeMap::from([("loss", (1, 2)), ("one killed", (0, 1))]));
        let required = ["loss", "one killed", "all killed"].map(str::to_owned);
        assert_eq!(injected.missed(&required), ["one killed", "all killed"]);
    }
}
