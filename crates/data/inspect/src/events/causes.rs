//! Concludes why a term's leader has lost its role (`docs/decisions/040-events.md`).
//!
//! Each cause needs events that exclude the others. Without them, it is [`Cause::Unknown`]. Times are compared only
//! within one record, because the clocks of two members may have differed.

use proto::quoratepb::RecordedEvent;
use proto::quoratepb::recorded_event::Kind;

use super::records::{Record, Records, peer};
use crate::words::duration;

/// The events with which a leader's own record ends its term.
const ENDS: &[Kind] =
    &[Kind::QuorumLost, Kind::Deposed, Kind::Stopped, Kind::Halted, Kind::Started, Kind::StartedAfterCrash];
/// The events with which a follower finds and loses its leader.
const FOLLOWING: &[Kind] = &[Kind::LeaderKnown, Kind::LeaderDown, Kind::LeaderSilent, Kind::LeaderSuperseded];

/// A member notices the effect of its pause, or of its hand-over, within this many election timeouts.
const EFFECT_TIMEOUTS: f64 = 4.0;
/// A shorter pause, in election timeouts, cannot have caused an election.
const PAUSE_TIMEOUTS_MIN: f64 = 0.7;

/// Why a leader has lost its role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    SlowLog,
    SlowStore,
    NoCommits,
    SlowNetwork,
    NoRenewals,
    Priority,
    Requested,
    Shutdown,
    /// A hand-over whose reason is not known.
    Handover,
    Removed,
    Crash,
    Fault,
    /// The followers have seen what an exit looks like, and the leader's own record is not available.
    Down,
    Pause,
    Partition,
    NoQuorum,
    Unknown,
}

const LABELS: [(Cause, &str); 17] = [
    (Cause::SlowLog, "slow-log"),
    (Cause::SlowStore, "slow-store"),
    (Cause::NoCommits, "no-commits"),
    (Cause::SlowNetwork, "slow-network"),
    (Cause::NoRenewals, "no-renewals"),
    (Cause::Priority, "priority"),
    (Cause::Requested, "requested"),
    (Cause::Shutdown, "shutdown"),
    (Cause::Handover, "handover"),
    (Cause::Removed, "removed"),
    (Cause::Crash, "crash"),
    (Cause::Fault, "fault"),
    (Cause::Down, "down"),
    (Cause::Pause, "pause"),
    (Cause::Partition, "partition"),
    (Cause::NoQuorum, "no-quorum"),
    (Cause::Unknown, "unknown"),
];

impl Cause {
    /// The identifier in the output. That of a hand-over is its reason in the metrics.
    pub fn label(self) -> &'static str {
        LABELS.iter().find(|(cause, _)| *cause == self).expect("each cause has a label").1
    }

    pub fn parse(label: &str) -> Option<Cause> {
        LABELS.iter().find(|(_, known)| *known == label).map(|(cause, _)| *cause)
    }

    /// Whether an operator has asked for the change.
    pub fn is_intended(self) -> bool {
        matches!(self, Cause::Priority | Cause::Requested | Cause::Shutdown | Cause::Handover | Cause::Removed)
    }
}

/// The end of a term.
pub(super) struct Ending {
    pub cause: Cause,
    /// The cause as a clause, such as `m1 was paused for 3.0 s`.
    pub text: String,
    pub evidence: Vec<String>,
    /// The member to which the leader has handed over.
    pub target: Option<u64>,
    /// When the cluster has lost the leader, if that is known.
    pub time: Option<f64>,
}

/// What the records say about one term.
pub(super) struct Term<'a> {
    records: &'a Records,
    number: u64,
    leader: u64,
    name: String,
    /// The leader's record.
    own: Option<&'a Record>,
    /// The first of [`ENDS`] in it.
    end: Option<&'a RecordedEvent>,
    /// How each follower has finally lost the leader.
    losses: Vec<&'a RecordedEvent>,
}

impl<'a> Term<'a> {
    pub fn new(records: &'a Records, number: u64, leader: u64) -> Term<'a> {
        let own = records.by_member.get(&leader);
        let followers = records.by_member.iter().filter(|(id, _)| **id != leader);
        let last = followers.filter_map(|(_, record)| record.in_term(number, FOLLOWING).next_back());
        Term {
            records,
            number,
            leader,
            name: records.name(leader),
            own,
            end: own.and_then(|record| record.in_term(number, ENDS).next()),
            losses: last.filter(|it| it.kind() != Kind::LeaderKnown).collect(),
        }
    }

    /// `successor` is the leader of the very next term, if it had one.
    pub fn ending(&self, successor: Option<u64>) -> Ending {
        if let Some(handover) = self.handover(successor) {
            return handover;
        }

        let (cause, text, own_evidence) = self.conclude();
        let evidence = self.followers_evidence().into_iter().chain(own_evidence).collect();
        let noticed = self.losses.iter().map(|it| it.time).max_by(f64::total_cmp);
        let own_time = self.end.filter(|it| !is_start(it)).map(|it| it.time);
        let time = noticed.into_iter().chain(own_time).min_by(f64::total_cmp);
        Ending { cause, text, evidence, target: None, time }
    }

    /// The target's record proves a hand-over. The leader's own counts only without it, because an attempt may fail.
    fn handover(&self, successor: Option<u64>) -> Option<Ending> {
        let mut records = self.records.by_member.values();
        let received = records.find_map(|record| record.in_term(self.number, &[Kind::HandoverReceived]).next());
        let begun = || {
            let own = self.own?;
            let begun = own.in_term(self.number, &[Kind::HandoverBegun]).next_back()?;
            let deposed = own.in_term(self.number, &[Kind::Deposed]).next()?;
            let has_succeeded = successor == Some(peer(begun))
                && !self.records.by_member.contains_key(&peer(begun))
                && deposed.time - begun.time <= EFFECT_TIMEOUTS * own.timeout;
            has_succeeded.then_some(begun)
        };
        let event = received.or_else(begun)?;

        let target = if received.is_some() { event.member } else { peer(event) };
        let (cause, text) = handover_reason(event);
        let told = format!("{} told {} to campaign", self.name, self.records.name(target));
        let evidence = if event.detail.is_empty() { told } else { format!("{told}, with the reason {}", event.detail) };
        Some(Ending { cause, text, evidence: vec![evidence], target: Some(target), time: Some(event.time) })
    }

    /// The cause, its clause, and what the leader's record says.
    fn conclude(&self) -> (Cause, String, Option<String>) {
        let name = &self.name;
        if self.is_removed() {
            let evidence = format!("the removal was committed in term {}", self.number);
            return (Cause::Removed, format!("{name} was removed from the cluster"), Some(evidence));
        }
        let (Some(own), Some(end)) = (self.own, self.end) else { return self.without_end() };

        let pause = self.pause_before(own, end).filter(|_| !is_start(end));
        if let Some(pause) = pause.filter(|it| it.seconds >= PAUSE_TIMEOUTS_MIN * own.timeout) {
            let evidence =
                format!("no timer of {name} fired in that time, and the election timeout is {}", duration(own.timeout));
            return (Cause::Pause, format!("{name} was paused for {}", duration(pause.seconds)), Some(evidence));
        }

        let silent = self.records.names(end.peers.iter().copied());
        let unanswered =
            (!end.peers.is_empty()).then(|| format!("{name} kept running, and got no answer from {silent}"));
        let restarted = format!("{name} started again without having recorded a stop");
        match end.kind() {
            Kind::Stopped => {
                let evidence = format!("{name} began an orderly stop, and no member took over from it");
                (Cause::Shutdown, format!("{name} was stopped"), Some(evidence))
            }
            Kind::Halted => {
                let evidence = format!("the log of {name} has the error");
                (Cause::Fault, format!("{name} halted because {}", end.detail), Some(evidence))
            }
            // It may have hung for another reason, until it was killed.
            Kind::StartedAfterCrash if self.count(Kind::LeaderSilent) > 0 && !self.was_seen_down() => {
                unknown(format!("{restarted}, as after a power loss or a hang"))
            }
            Kind::StartedAfterCrash => (Cause::Crash, format!("{name} was killed or crashed"), Some(restarted)),
            Kind::Started => self.without_record(),
            _ if pause.is_none() && self.was_cut_off(end) => {
                (Cause::Partition, format!("the network cut {name} off from {silent}"), unanswered)
            }
            _ if self.was_seen_down() => self.refused_by_network(),
            Kind::QuorumLost => (Cause::NoQuorum, format!("{name} lost its quorum"), unanswered),
            _ => unknown(unanswered.unwrap_or_else(|| format!("{name} noticed nothing before it saw a later term"))),
        }
    }

    fn without_end(&self) -> (Cause, String, Option<String>) {
        let name = &self.name;
        let last =
            self.own.and_then(|own| own.events.iter().rfind(|it| it.kind() == Kind::LeaderKnown || is_start(it)));
        match last.filter(|it| it.term == self.number) {
            None => self.without_record(),
            Some(_) if self.was_seen_down() => self.refused_by_network(),
            Some(_) => unknown(format!("{name} has not noticed the end of its term yet")),
        }
    }

    /// The followers have seen the leader go down, although it kept running.
    fn refused_by_network(&self) -> (Cause, String, Option<String>) {
        let name = &self.name;
        let followers = self.records.names(self.losses.iter().map(|it| it.member));
        (Cause::Partition, format!("the network cut {name} off from {followers}"), Some(format!("{name} kept running")))
    }

    fn without_record(&self) -> (Cause, String, Option<String>) {
        let missing = format!("the record of {} is not available for that time", self.name);
        match self.was_seen_down() {
            true => (Cause::Down, format!("{} went down", self.name), Some(missing)),
            false => unknown(missing),
        }
    }

    fn is_removed(&self) -> bool {
        let records = self.records.by_member.values();
        records.flat_map(|it| it.in_term(self.number, &[Kind::MemberRemoved])).any(|it| peer(it) == self.leader)
    }

    fn count(&self, kind: Kind) -> usize {
        self.losses.iter().filter(|it| it.kind() == kind).count()
    }

    /// A single follower may have had a broken link long before.
    fn was_seen_down(&self) -> bool {
        2 * self.count(Kind::LeaderDown) > self.losses.len()
    }

    /// Whether the members that the leader has missed were running, and have missed it too.
    fn was_cut_off(&self, end: &RecordedEvent) -> bool {
        let was_running =
            |loss: &&&RecordedEvent| self.pause_before(&self.records.by_member[&loss.member], loss).is_none();
        let running = self.losses.iter().filter(|loss| end.peers.contains(&loss.member)).filter(was_running);
        2 * running.count() > end.peers.len() + 1
    }

    /// The longest pause of a member in this term that may have led to `event`.
    fn pause_before(&self, record: &'a Record, event: &RecordedEvent) -> Option<&'a RecordedEvent> {
        let known = record.in_term(self.number, &[Kind::LeaderKnown]).next().map_or(0.0, |it| it.time);
        let is_near = |pause: &&RecordedEvent| {
            // The pause that has ended the previous term is recorded at about the same time as the new leader.
            (known - record.timeout / 2.0..=event.time).contains(&(pause.time - pause.seconds))
                && event.time - pause.time <= EFFECT_TIMEOUTS * record.timeout
        };
        let pauses = record.events.iter().filter(|it| it.kind() == Kind::Paused);
        pauses.filter(is_near).max_by(|one, other| one.seconds.total_cmp(&other.seconds))
    }

    fn followers_evidence(&self) -> Vec<String> {
        let name = &self.name;
        let sentence = |(kind, predicate): (Kind, String)| {
            let members = self.losses.iter().filter(|it| it.kind() == kind).map(|it| it.member);
            (self.count(kind) > 0).then(|| format!("{} {predicate}", self.records.names(members)))
        };
        let predicates = [
            (Kind::LeaderDown, format!("saw {name} close its connections and refuse new ones")),
            (Kind::LeaderSilent, format!("heard nothing from {name} for the election timeout")),
        ];
        predicates.into_iter().filter_map(sentence).collect()
    }
}

fn is_start(event: &RecordedEvent) -> bool {
    matches!(event.kind(), Kind::Started | Kind::StartedAfterCrash)
}

fn unknown(evidence: String) -> (Cause, String, Option<String>) {
    (Cause::Unknown, "the cause is unknown".to_owned(), Some(evidence))
}

/// The cause in the event of a hand-over, and a clause in which "it" is the leader.
pub(super) fn handover_reason(event: &RecordedEvent) -> (Cause, String) {
    let cause = Cause::parse(&event.detail).unwrap_or(Cause::Handover);
    let delay = duration(event.seconds);
    let text = match cause {
        Cause::SlowLog => format!("its disk was slow or full, and its syncs took {delay} or more"),
        Cause::SlowStore => format!("its store was slow or full, and took {delay} or more to apply entries"),
        Cause::NoCommits => "its heartbeats arrived, but its entries did not".to_owned(),
        Cause::SlowNetwork => "the followers reached each other faster than they reached it".to_owned(),
        Cause::NoRenewals => "a follower could not forward lease renewals to it".to_owned(),
        Cause::Priority => "it has a lower --leader-priority".to_owned(),
        Cause::Requested => "a client called move-leader".to_owned(),
        Cause::Shutdown => "it was being stopped".to_owned(),
        _ => "the reason is unknown".to_owned(),
    };
    (cause, text)
}
