//! Decides what a run does, in which order, and what stops it. This is a pure function of the [`Situation`].

mod change;
mod guards;
mod order;
mod outcome;
mod replacement;
mod roles;
mod switch;
#[cfg(test)]
mod tests;
mod text;

use crate::situation::{Host, Situation};
pub(crate) use change::{Change, Switch, conflicts};
pub(crate) use guards::outdated;
pub use outcome::Plan;
pub(crate) use outcome::RoleChange;

impl Plan {
    pub(crate) fn new(situation: &Situation) -> Plan {
        // All else that such folders would find is misleading.
        let has_retired = |host: &&Host| host.facts().is_some_and(|it| it.record.retired.contains(&situation.token));
        if let Some(host) = situation.members().map(|(_, host, _)| host).find(has_retired) {
            let obstacle = format!(
                "{} was taken over by a restored cluster, so these folders are an outdated copy. Use those of that \
                 restore, and load their admin/env",
                host.title()
            );
            return Plan { obstacles: vec![obstacle], ..Plan::default() };
        }

        if situation.is_mixed() {
            return switch::plan(situation);
        }

        let mut plan = Plan::default();
        replacement::add(situation, &mut plan);

        let mut changes = Vec::new();
        for (number, host, wanted) in situation.members() {
            match &host.found {
                Ok(found) => {
                    let change = Change::new(situation, number, wanted, found, &mut plan.notes);
                    guards::check(situation, &change, wanted, found, &mut plan);
                    changes.push(change);
                }
                Err(unlinked) => plan.add_unlinked(situation, host, unlinked),
            }
        }

        if !situation.decisions.only.is_empty() {
            plan.restrict(situation, &mut changes);
        }
        match situation.quorum() {
            Some(health) => {
                plan.order(situation, health, changes);
                roles::add(situation, health, &mut plan);
            }
            None => plan.bring_up(situation, changes),
        }
        plan.steps = text::steps(situation, &plan);
        plan
    }
}
