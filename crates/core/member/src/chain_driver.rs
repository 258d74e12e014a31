//! The chain driver: decides what a member does after it has fetched the hash chains of its peers.
//!
//! ```text
//! reports ─▶ compare ─▶ Undecided ─▶ Adopt ─▶ Corrupt (one per member)
//! ```
//!
//! [`crate::corruption`] compares the chains. The threads of crate `node` and the loop of crate `sim` fetch the reports
//! every [`CHAIN_CHECK_INTERVAL_MS`](crate::limits::CHAIN_CHECK_INTERVAL_MS) and execute the effects in this order.

use crate::corruption::{Adoption, Comparison, Quorum, evaluate};
use crate::ids::{Index, MemberId};
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmRequest, InternalRaftRequest};
use std::collections::{BTreeMap, VecDeque};
use store::chain::Report;
use store::{Alarm, AlarmKind, Alarms, View};

/// An action for the caller to execute.
#[derive(Debug, PartialEq)]
pub enum Effect {
    /// Warn that the chains differ at this index, and that peers which have not responded could complete a quorum.
    /// Only the first of consecutive undecided comparisons has this effect.
    Undecided(Index),
    /// Make Store continue from the chain of a peer.
    Adopt(Adoption),
    /// Report a corrupt member that has no alarm yet.
    Corrupt {
        /// The corrupt member, or 0 if it cannot be identified.
        member: MemberId,
        /// The index at which the chains differ.
        index: Index,
        /// The request to propose, if this member is the one that raises the alarm. If the proposal fails, the next
        /// comparison repeats the effect.
        alarm: Option<Box<InternalRaftRequest>>,
    },
}

/// The state that one member keeps between comparisons.
#[derive(Debug)]
pub struct ChainDriver {
    me: MemberId,
    /// The number of consecutive undecided comparisons.
    undecided: u32,
    /// An index since which all members have published their names. Until then, each member has the names from its own
    /// flags or SRV records, so the hashes of the rosters may differ.
    published_at: Index,
    effects: VecDeque<Effect>,
}

impl ChainDriver {
    /// Creates the driver of member `me`.
    pub fn new(me: MemberId) -> ChainDriver {
        ChainDriver { me, undecided: 0, published_at: Index::MAX, effects: VecDeque::new() }
    }

    /// Compares the chain of `view` with the `reports` of the peers. Does nothing if no peer has responded.
    pub fn compare(&mut self, view: &View, leader: MemberId, mut reports: BTreeMap<MemberId, Report>) {
        if !reports.is_empty() {
            let (mine, mut members) = (view.chain(), view.roster().members());
            // No replica is an initial member, so none has a name from the flags.
            let has_all_names = members.len() > 0 && members.all(|member| member.has_run() || member.is_replica());
            if let Some((index, _)) = mine.links.first()
                && has_all_names
            {
                self.published_at = self.published_at.min(*index);
            }
            reports.insert(self.me, mine);
            self.decide(leader, &Quorum::of(view.roster()), &reports);
        }
    }

    fn decide(&mut self, leader: MemberId, quorum: &Quorum, reports: &BTreeMap<MemberId, Report>) {
        let (undecided, rest_from) = (self.undecided, self.published_at);
        let verdict = evaluate(Comparison { me: self.me, leader, quorum, reports, undecided, rest_from });
        self.undecided = if verdict.undecided { self.undecided + 1 } else { 0 };
        if self.undecided == 1 {
            self.effects.push_back(Effect::Undecided(verdict.index));
        }
        self.effects.extend(verdict.adopt.map(Effect::Adopt));
        for member in verdict.corrupt {
            let alarm = verdict.raises_alarm.then(|| alarm_request(member));
            self.effects.push_back(Effect::Corrupt { member, index: verdict.index, alarm });
        }
    }

    /// Returns the next effect. It takes the current `alarms`, because they can change while the caller waits for the
    /// proposal of an earlier effect.
    pub fn next_effect(&mut self, alarms: &Alarms) -> Option<Effect> {
        let is_active = |member| alarms.iter().any(|alarm| alarm == Alarm { member, kind: AlarmKind::CORRUPT });
        std::iter::from_fn(|| self.effects.pop_front())
            .find(|effect| !matches!(effect, Effect::Corrupt { member, .. } if is_active(*member)))
    }
}

/// The request that raises the alarm CORRUPT for this member.
pub fn alarm_request(member_id: MemberId) -> Box<InternalRaftRequest> {
    let alarm =
        AlarmRequest { action: AlarmAction::Activate.into(), member_id: member_id.0, alarm: AlarmKind::CORRUPT.0 };
    Box::new(InternalRaftRequest { alarm: Some(alarm), ..InternalRaftRequest::default() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::corruption::UNDECIDED_COMPARISONS_MAX;
    use crate::ids::Term;
    use disk::{SimDisk, SimFaults};
    use prost::Message;
    use store::chain::Link;
    use store::{Entry, EntryKind, Settings, Store};

    fn store() -> Store {
        Store::create(&SimDisk::new(1, SimFaults::default()), "store", Settings::default()).unwrap()
    }

    /// Compares the `hashes` of members 1, 2, … at index 9, in a cluster of three that member 1 leads.
    fn effects(driver: &mut ChainDriver, store: &Store, hashes: &[u64]) -> Vec<Effect> {
        let report = |&keys| Report { base: 0, links: vec![(Index(9), Link { keys, rest: 1 })] };
        let quorum = Quorum { members: 3, replicas: Vec::new() };
        driver.decide(MemberId(1), &quorum, &(1..).map(MemberId).zip(hashes.iter().map(report)).collect());
        std::iter::from_fn(|| driver.next_effect(store.view().alarms())).collect()
    }

    #[test]
    fn the_leader_proposes_the_alarm_until_it_is_active() {
        let (mut store, mut leader) = (store(), ChainDriver::new(MemberId(1)));
        let corrupt = |alarm| [Effect::Corrupt { member: MemberId(2), index: Index(9), alarm }];
        assert_eq!(effects(&mut ChainDriver::new(MemberId(3)), &store, &[5, 6, 5]), corrupt(None));
        for _ in 0..2 {
            assert_eq!(effects(&mut leader, &store, &[5, 6, 5]), corrupt(Some(alarm_request(MemberId(2)))));
        }
        let data = alarm_request(MemberId(2)).encode_to_vec().into();
        store.apply(&[Entry { index: Index(1), term: Term(1), kind: EntryKind::Normal, data }], &|_| false).unwrap();
        assert_eq!(effects(&mut leader, &store, &[5, 6, 5]), []);
    }

    #[test]
    fn an_undecided_mismatch_warns_once_and_raises_the_alarm_later() {
        let (store, mut driver) = (store(), ChainDriver::new(MemberId(1)));
        assert_eq!(effects(&mut driver, &store, &[5, 6]), [Effect::Undecided(Index(9))]);
        for _ in 1..UNDECIDED_COMPARISONS_MAX {
            // A round without responses neither counts nor resets the count.
            driver.compare(&store.view(), MemberId(1), BTreeMap::new());
            assert_eq!(effects(&mut driver, &store, &[5, 6]), []);
        }
        let alarm = Some(alarm_request(MemberId::NONE));
        assert_eq!(
            effects(&mut driver, &store, &[5, 6]),
            [Effect::Corrupt { member: MemberId::NONE, index: Index(9), alarm }]
        );
    }
}
