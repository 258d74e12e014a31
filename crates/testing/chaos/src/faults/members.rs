//! Membership changes, which overlap with other faults but run one at a time. Each completed change counts as an
//! effect.

use super::fault::{Fault, FollowUps};
use crate::membership::Action;
use crate::setup::Setup;

/// Replaces a member that has lost all its data. The old member is removed. The new one is added as a learner, starts
/// with an empty directory, and is promoted once it has caught up.
///
/// This is safe regardless of faults on the other members: every acknowledged write is on a majority of the old
/// configuration, which intersects every majority of the remaining members.
pub fn replace(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let (victim, effects) = (setup.any(&mut fault.rng), fault.effects.clone());
    let others: Vec<usize> = (0..setup.members.len()).filter(|&number| number != victim).collect();
    let operator = setup.membership.operator(&others);
    setup.plan(async move {
        operator.wait_for_leader().await;
        operator.perform(Action::LoseData(victim)).await;
        operator.remove(victim).await;
        let cluster = operator.add(victim).await;
        operator.perform(Action::Join(victim, cluster)).await;
        operator.promote(victim).await;
        operator.perform(Action::EndJoin(victim)).await;
        effects.add(1);
    });
    FollowUps::new()
}

/// An additional member joins, votes for a while, and is removed.
pub fn grow(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let (spare, effects, duration) = (setup.members.len(), fault.effects.clone(), fault.duration);
    let operator = setup.membership.operator(&(0..spare).collect::<Vec<_>>());
    setup.plan(async move {
        let cluster = operator.add(spare).await;
        operator.perform(Action::Join(spare, cluster)).await;
        operator.promote(spare).await;
        tokio::time::sleep(duration).await;
        operator.perform(Action::LoseData(spare)).await;
        operator.remove(spare).await;
        effects.add(1);
    });
    FollowUps::new()
}

/// Changes the port in a member's peer URL.
pub fn move_port(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let (moved, effects) = (setup.any(&mut fault.rng), fault.effects.clone());
    let operator = setup.membership.operator(&(0..setup.members.len()).collect::<Vec<_>>());
    setup.plan(async move {
        operator.move_port(moved).await;
        effects.add(1);
    });
    FollowUps::new()
}

/// Updates two members concurrently, each through the other. The leader has to queue one change until the other is
/// applied.
pub fn two_at_once(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let (two, effects) = (setup.some(2, &mut fault.rng), fault.effects.clone());
    let (one, other) = (two[0], two[1]);
    let (first, second) = (setup.membership.operator(&[one]), setup.membership.operator(&[other]));
    setup.plan(async move {
        tokio::join!(first.move_port(other), second.move_port(one));
        effects.add(1);
    });
    FollowUps::new()
}
