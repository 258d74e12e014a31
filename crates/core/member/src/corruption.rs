//! Detects diverged members by comparing their hash chains.
//!
//! Every member fetches the chains of its peers ([`store::chain::Report`]) twice a second, or less often while
//! nothing changes, and applies the same rules. This module only compares. It sends no requests and raises no alarms.
//!
//! The chains are compared at the index that most reports contain:
//!
//! | at that index | verdict |
//! |---|---|
//! | all agree | no corruption |
//! | a quorum of the roster agrees | the others are corrupt |
//! | missing reports could complete a quorum | wait for a limited time |
//! | otherwise | an unidentified member (id 0) is corrupt |
//!
//! Members that do not respond, have no chain (etcd) or have a different base are skipped. Replicas are compared, but
//! are in no quorum. See `docs/decisions/005-hash-chain.md`.

use crate::ids::{Index, MemberId};
use std::collections::{BTreeMap, BTreeSet};
use store::chain::{Link, Report};
use store::{AlarmKind, Alarms, Roster};

/// The member id in an alarm that does not identify the corrupt member, as in etcd.
pub const UNKNOWN_MEMBER: MemberId = MemberId::NONE;

/// The number of consecutive comparisons that wait for missing reports which could complete a quorum. Waiting is
/// worthwhile, because an alarm for member 0 stops all members.
pub const UNDECIDED_COMPARISONS_MAX: u32 = 20;

/// Whether a CORRUPT alarm names this member or member 0. The member then serves no keys or leases.
pub fn is_marked_corrupt(alarms: &Alarms, me: MemberId) -> bool {
    let concerned = [me, UNKNOWN_MEMBER];
    !alarms.is_empty() && alarms.list(AlarmKind::CORRUPT).iter().any(|alarm| concerned.contains(&alarm.member))
}

/// The members of which a quorum tells the right data.
#[derive(Clone, Debug, Default)]
pub struct Quorum {
    /// Their number, including ordinary learners and members without a chain.
    pub members: usize,
    /// The members that are not among them.
    pub replicas: Vec<MemberId>,
}

impl Quorum {
    /// All members of a roster that are no replicas.
    pub fn of(roster: &Roster) -> Quorum {
        let replicas: Vec<MemberId> = roster.replicas().collect();
        Quorum { members: roster.members().len() - replicas.len(), replicas }
    }

    fn count(&self, group: &BTreeSet<MemberId>) -> usize {
        group.iter().filter(|id| !self.replicas.contains(id)).count()
    }
}

/// The input of a comparison.
#[derive(Clone, Copy, Debug)]
pub struct Comparison<'a> {
    /// This member.
    pub me: MemberId,
    /// The leader, or [`MemberId::NONE`] if none is known.
    pub leader: MemberId,
    /// The members that decide which data is right.
    pub quorum: &'a Quorum,
    /// The reports of the members that responded, including this one.
    pub reports: &'a BTreeMap<MemberId, Report>,
    /// The number of consecutive [`Verdict::undecided`] comparisons before this one.
    pub undecided: u32,
    /// Below this index only the hashes of keys are compared.
    pub rest_from: Index,
}

/// A peer's chain to continue from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Adoption {
    /// The base of the chain, which is lower than this member's.
    pub base: u64,
    /// An index that both members have applied.
    pub index: Index,
    /// The link that all members with that base have at `index`.
    pub link: Link,
}

/// The result of a comparison.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// Members that differ, or [`UNKNOWN_MEMBER`].
    pub corrupt: Vec<MemberId>,
    /// The chains differ, and missing reports could complete a quorum.
    pub undecided: bool,
    /// Whether this member raises the alarm. Only one member does.
    pub raises_alarm: bool,
    /// The index at which the chains were compared.
    pub index: Index,
    /// A chain with a lower base, which this member should adopt.
    pub adopt: Option<Adoption>,
}

/// Compares the chains that have the same base as this member's.
pub fn evaluate(input: Comparison<'_>) -> Verdict {
    let Some(mine) = input.reports.get(&input.me) else { return Verdict::default() };
    let same_base = || input.reports.iter().filter(|(_, report)| report.base == mine.base);
    let adopt = lower_base(mine, input.reports);
    let Some(index) = most_common(same_base().map(|(_, report)| report)) else {
        return Verdict { adopt, ..Verdict::default() };
    };
    let mut groups: Vec<(Link, BTreeSet<MemberId>)> = Vec::new();
    for (&id, report) in same_base() {
        let Some(link) = report.at(index) else { continue };
        let link = if index < input.rest_from { Link { rest: 0, ..link } } else { link };
        match groups.iter_mut().find(|(other, _)| *other == link) {
            Some((_, group)) => {
                group.insert(id);
            }
            None => groups.push((link, BTreeSet::from([id]))),
        }
    }
    if groups.len() < 2 {
        return Verdict { index, adopt, ..Verdict::default() };
    }

    let groups: Vec<BTreeSet<MemberId>> = groups.into_iter().map(|(_, group)| group).collect();
    let blame = blame(&groups, input.quorum);
    let undecided = blame == Blame::Undecided;
    let corrupt = match blame {
        Blame::Minority(members) => members,
        Blame::Undecided if input.undecided < UNDECIDED_COMPARISONS_MAX => Vec::new(),
        Blame::Undecided | Blame::NoQuorum => vec![UNKNOWN_MEMBER],
    };

    // The leader raises the alarm if it is trusted, otherwise the trusted member with the lowest id.
    let trusted: BTreeSet<&MemberId> = groups.iter().flatten().filter(|id| !corrupt.contains(id)).collect();
    let proposer = trusted.get(&input.leader).or(trusted.first());
    Verdict { raises_alarm: proposer == Some(&&input.me), corrupt, undecided, index, adopt }
}

/// Which members are wrong, if their data differs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Blame {
    /// These differ from a quorum.
    Minority(Vec<MemberId>),
    /// The members that are in no group could complete a quorum.
    Undecided,
    /// They could not.
    NoQuorum,
}

/// Judges `groups` that differ from each other.
pub fn blame(groups: &[BTreeSet<MemberId>], quorum: &Quorum) -> Blame {
    let needed = quorum.members / 2 + 1;
    let compared: BTreeSet<MemberId> = groups.iter().flatten().copied().collect();
    let missing = quorum.members.saturating_sub(quorum.count(&compared));

    match groups.iter().map(|group| (quorum.count(group), group)).max() {
        Some((count, largest)) if count >= needed => Blame::Minority(compared.difference(largest).copied().collect()),
        Some((count, _)) if count + missing >= needed => Blame::Undecided,
        _ => Blame::NoQuorum,
    }
}

/// Returns the index that most reports contain, preferring the newest. Returns `None` if no two reports share an index.
fn most_common<'a>(reports: impl Iterator<Item = &'a Report>) -> Option<Index> {
    let mut seen: BTreeMap<Index, usize> = BTreeMap::new();
    for report in reports {
        for (index, _) in &report.links {
            *seen.entry(*index).or_default() += 1;
        }
    }
    let (index, count) = seen.into_iter().max_by_key(|&(index, count)| (count, index))?;
    (count > 1).then_some(index)
}

/// Finds the lowest base below this member's, and the newest index that this member shares with a member of that base.
/// Returns `None` unless all members of that base agree there.
fn lower_base(mine: &Report, reports: &BTreeMap<MemberId, Report>) -> Option<Adoption> {
    let base = reports.values().map(|report| report.base).filter(|base| *base < mine.base).min()?;
    let of_base = || reports.values().filter(|report| report.base == base);
    let common = |&(index, _): &&(Index, Link)| of_base().any(|report| report.at(*index).is_some());
    let (index, _) = *mine.links.iter().find(common)?;
    let mut links = of_base().filter_map(|report| report.at(index));
    let link = links.next()?;
    links.all(|other| other == link).then_some(Adoption { base, index, link })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(base: u64, links: &[(u64, u64)]) -> Report {
        Report { base, links: links.iter().map(|&(index, keys)| (Index(index), Link { keys, rest: 1 })).collect() }
    }

    fn without_replicas(members: usize) -> Quorum {
        Quorum { members, replicas: Vec::new() }
    }

    fn verdict(me: u64, leader: u64, members: usize, reports: &[(u64, Report)]) -> Verdict {
        evaluate(Comparison {
            me: MemberId(me),
            leader: MemberId(leader),
            quorum: &without_replicas(members),
            reports: &reports.iter().map(|(id, report)| (MemberId(*id), report.clone())).collect(),
            undecided: 0,
            rest_from: Index(0),
        })
    }

    #[test]
    fn equal_chains_raise_no_alarm() {
        let reports = [(1, report(0, &[(9, 5), (8, 4)])), (2, report(0, &[(8, 4)])), (3, report(0, &[(9, 5), (8, 4)]))];
        let verdict = verdict(1, 1, 3, &reports);
        assert_eq!((verdict.corrupt, verdict.index, verdict.adopt), ([].map(MemberId).to_vec(), Index(8), None));
    }

    #[test]
    fn the_leader_reports_a_member_that_differs_from_a_quorum() {
        let reports = [(1, report(0, &[(9, 5)])), (2, report(0, &[(9, 6)])), (3, report(0, &[(9, 5)]))];
        for me in 1..=3 {
            let verdict = verdict(me, 3, 3, &reports);
            assert_eq!((verdict.corrupt, verdict.raises_alarm), (vec![MemberId(2)], me == 3));
        }
        // A corrupt leader does not raise the alarm.
        for me in 1..=3 {
            let verdict = verdict(me, 2, 3, &reports);
            assert_eq!((verdict.corrupt, verdict.raises_alarm), (vec![MemberId(2)], me == 1));
        }
    }

    #[test]
    fn without_a_quorum_the_corrupt_member_is_unknown() {
        let reports = [(1, report(0, &[(9, 5)])), (2, report(0, &[(9, 6)]))];
        let verdict_of_two = verdict(2, 2, 2, &reports);
        assert_eq!((verdict_of_two.corrupt, verdict_of_two.raises_alarm), (vec![UNKNOWN_MEMBER], true));
        let third = (3, report(0, &[(9, 7)]));
        let reports = [reports[0].clone(), reports[1].clone(), third];
        assert_eq!(verdict(1, 0, 3, &reports).corrupt, [UNKNOWN_MEMBER], "three different chains");
    }

    #[test]
    fn missing_reports_that_could_complete_a_quorum_delay_the_alarm() {
        let reports = BTreeMap::from([(MemberId(1), report(0, &[(9, 5)])), (MemberId(2), report(0, &[(9, 6)]))]);
        let evaluated = |members, undecided| {
            evaluate(Comparison {
                me: MemberId(2),
                leader: MemberId(2),
                quorum: &without_replicas(members),
                reports: &reports,
                undecided,
                rest_from: Index(0),
            })
        };
        let early = evaluated(3, UNDECIDED_COMPARISONS_MAX - 1);
        assert_eq!((early.corrupt, early.undecided), (vec![], true));
        let late = evaluated(3, UNDECIDED_COMPARISONS_MAX);
        assert_eq!((late.corrupt, late.raises_alarm), (vec![UNKNOWN_MEMBER], true));
        assert!(evaluated(4, 0).undecided, "the two others may agree with one of them");
    }

    #[test]
    fn replicas_are_blamed_like_others_but_are_in_no_quorum() {
        let quorum = Quorum { members: 3, replicas: [4, 5, 6].map(MemberId).to_vec() };
        let judge =
            |groups: [&[u64]; 2]| blame(&groups.map(|ids| ids.iter().copied().map(MemberId).collect()), &quorum);
        let minority = |ids: &[u64]| Blame::Minority(ids.iter().copied().map(MemberId).collect());

        assert_eq!(judge([&[1, 2], &[3]]), minority(&[3]), "the replicas are cut off");
        assert_eq!(judge([&[1, 2], &[3, 4, 5, 6]]), minority(&[3, 4, 5, 6]));
        assert_eq!(judge([&[1, 2, 3, 5], &[4]]), minority(&[4]));
        assert_eq!(judge([&[1], &[2, 4, 5, 6]]), Blame::Undecided);
    }

    #[test]
    fn only_keys_are_compared_before_all_names_are_published() {
        let corrupt = |keys, rest_from| {
            let other = Report { base: 0, links: vec![(Index(9), Link { keys, rest: 2 })] };
            let reports = BTreeMap::from([(MemberId(1), report(0, &[(9, 5)])), (MemberId(2), other)]);
            evaluate(Comparison {
                me: MemberId(1),
                leader: MemberId(1),
                quorum: &without_replicas(2),
                reports: &reports,
                undecided: 0,
                rest_from,
            })
            .corrupt
        };
        assert_eq!(
            [corrupt(5, Index(10)), corrupt(6, Index(10)), corrupt(5, Index(9))].map(|members| members.len()),
            [0, 1, 1]
        );
    }

    #[test]
    fn reports_with_a_different_base_or_no_common_index_are_ignored() {
        let reports = [(1, report(0, &[(9, 5)])), (2, report(7, &[(9, 6)])), (3, report(0, &[(900, 7)]))];
        assert_eq!(verdict(1, 1, 3, &reports), Verdict::default());
    }

    #[test]
    fn a_lower_base_is_adopted_if_its_members_agree() {
        let mut reports =
            vec![(1, report(0, &[(9, 5), (8, 4)])), (2, report(7, &[(8, 60)])), (3, report(0, &[(8, 4)]))];
        let link = Link { keys: 4, rest: 1 };
        assert_eq!(verdict(2, 1, 3, &reports).adopt, Some(Adoption { base: 0, index: Index(8), link }));
        assert_eq!(verdict(1, 1, 3, &reports).adopt, None);
        reports[2].1 = report(0, &[(8, 40)]);
        assert_eq!(verdict(2, 1, 3, &reports).adopt, None, "the members of the lower base disagree");
    }
}
