//! Concludes why a term's leader has lost its role (`docs/decisions/040-events.md`).
//!
//! Each cause needs events that exclude the others. Without them, it is [`Cause::Unknown`]. Times are compared only
//! within one record, because the clocks of two members may have differed.

use proto::quoratepb::RecordedEvent;
use proto::quoratepb::recorded_event::Kind;

use super::causes::{Cause, handover_reason};
use super::records::{Record, Records, is_start, peer};
use crate::words::duration;

/// The events with which a leader's own record ends its term.
const ENDS: &[Kind] =
    &[Kind::QuorumLost, Kind::Deposed, Kind::Stopped, Kind::Halted, Kind::Started, Kind::StartedAfterCrash];
/// The events with which a follower finds and loses its leader.
const FOLLOWING: &[Kind] = &[Kind::LeaderKnown, Kind::LeaderDown, Kind::LeaderSilent, Kind::LeaderSuperseded];

/// A pause or a hand-over can have an effect for this many election timeouts.
const EFFECT_TIMEOUTS: f64 = 4.0;
/// A shorter pause, in election timeouts, cannot have caused an election.
const PAUSE_TIMEOUTS_MIN: f64 = 0.7;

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

impl Ending {
    fn new(cause: Cause, text: String, evidence: impl IntoIterator<Item = String>) -> Ending {
        Ending { cause, text, evidence: evidence.into_iter().collect(), target: None, time: None }
    }

    fn unknown(evidence: impl IntoIterator<Item = String>) -> Ending {
        Ending::new(Cause::Unknown, "the cause is unknown".to_owned(), evidence)
    }
}

/// What the records say about one term.
pub(super) struct Term<'a> {
    records: &'a Records,
    number: u64,
    leader: u64,
    name: String,
    /// The leader's record, if it covers the term.
    own: Option<&'a Record>,
    /// The first of [`ENDS`] in it.
    end: Option<&'a RecordedEvent>,
    /// How each follower has finally lost the leader.
    losses: Vec<&'a RecordedEvent>,
}

impl<'a> Term<'a> {
    pub fn new(records: &'a Records, number: u64, leader: u64) -> Term<'a> {
        let own = records.covering(leader, number);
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

        let ending = self.conclude();
        Ending { evidence: [self.followers_evidence(), ending.evidence].concat(), time: self.time_of_loss(), ..ending }
    }

    /// For followers that are too few to know whether the term has ended. They may be the ones that are cut off.
    pub fn doubtful_ending(&self) -> Ending {
        Ending { time: self.latest_loss(), ..Ending::unknown(self.followers_evidence()) }
    }

    /// Whether the leader's own record says that it leads no more.
    pub fn has_own_end(&self) -> bool {
        self.end.is_some()
    }

    /// A few followers may have lost the leader long before the others, and a deposed leader may notice it late.
    fn time_of_loss(&self) -> Option<f64> {
        match self.end {
            Some(end) if !is_start(end) && end.kind() != Kind::Deposed => Some(end.time),
            _ => {
                let others = self.records.by_member.keys().filter(|id| **id != self.leader);
                let has_lost = |id: u64| self.losses.iter().any(|loss| loss.member == id);
                let without =
                    others.filter(|id| has_lost(**id) || (self.was_seen_down() && self.absence(**id).is_some()));
                self.latest_loss().filter(|_| self.records.is_majority(without.count()))
            }
        }
    }

    fn latest_loss(&self) -> Option<f64> {
        self.losses.iter().map(|it| it.time).max_by(f64::total_cmp)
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
                && self.records.covering(peer(begun), self.number).is_none()
                && deposed.time - begun.time <= EFFECT_TIMEOUTS * own.timeout;
            has_succeeded.then_some(begun)
        };
        let event = received.or_else(begun)?;

        let target = if received.is_some() { event.member } else { peer(event) };
        let (cause, text) = handover_reason(event);
        let told = format!("{} told {} to campaign", self.name, self.records.name(target));
        let evidence = if event.detail.is_empty() { told } else { format!("{told}, with the reason {}", event.detail) };
        Some(Ending { target: Some(target), time: Some(event.time), ..Ending::new(cause, text, [evidence]) })
    }

    fn conclude(&self) -> Ending {
        let name = &self.name;
        if self.is_removed() {
            let evidence = format!("the removal was committed in term {}", self.number);
            return Ending::new(Cause::Removed, format!("{name} was removed from the cluster"), [evidence]);
        }
        let Some(own) = self.own else { return self.without_record() };
        let Some(end) = self.end else { return self.without_end(own) };

        if let Some(pause) = self.decisive_pause(own, end) {
            let timeout = duration(own.timeout);
            let evidence = format!("no timer of {name} fired in that time, and the election timeout is {timeout}");
            return Ending::new(Cause::Pause, format!("{name} was paused for {}", duration(pause.seconds)), [evidence]);
        }

        let restarted = format!("{name} started again without having recorded a stop");
        match end.kind() {
            Kind::Stopped => {
                let evidence = format!("{name} began an orderly stop, and could not hand over");
                Ending::new(Cause::Shutdown, format!("{name} was stopped"), [evidence])
            }
            Kind::Halted => {
                let evidence = format!("the log of {name} has the error");
                Ending::new(Cause::Fault, format!("{name} halted because {}", end.detail), [evidence])
            }
            // It may have hung for another reason, until it was killed.
            Kind::StartedAfterCrash if self.count(Kind::LeaderSilent) > 0 && !self.was_seen_down() => {
                Ending::unknown([format!("{restarted}, as after a power loss or a hang")])
            }
            Kind::StartedAfterCrash => Ending::new(Cause::Crash, format!("{name} was killed or crashed"), [restarted]),
            Kind::Started => self.without_record(),
            _ => self.while_running(own, end),
        }
    }

    /// The leader has stepped down by itself, or has seen a later term.
    fn while_running(&self, own: &Record, end: &RecordedEvent) -> Ending {
        let name = &self.name;
        let silent = self.records.names(end.peers.iter().copied());
        let mut evidence = Vec::from_iter((!silent.is_empty()).then(|| format!("{name} got no answer from {silent}")));

        let absences: Vec<_> = end.peers.iter().filter_map(|id| Some((*id, self.absence(*id)?))).collect();
        evidence.extend(absences.iter().map(|(id, kind)| describe_absence(&self.records.name(*id), *kind)));
        let lost_quorum = format!("{name} lost its quorum");
        if end.kind() == Kind::QuorumLost && !absences.is_empty() && absences.len() == end.peers.len() {
            return match absences.iter().all(|(_, kind)| *kind == Kind::Stopped) {
                true => Ending::new(Cause::FollowersStopped, format!("{lost_quorum} through orderly stops"), evidence),
                false => Ending::new(Cause::NoQuorum, lost_quorum, evidence),
            };
        }

        if let Some(pause) = self.pause_before(own, end) {
            evidence.push(format!("{name} had been paused for {} shortly before", duration(pause.seconds)));
            return Ending::unknown(evidence);
        }

        // The members that the leader has missed were running, and have missed it too.
        let witnesses = self.losses.iter().map(|loss| loss.member);
        let cut: Vec<u64> = witnesses.filter(|id| end.peers.contains(id) && self.absence(*id).is_none()).collect();
        match end.kind() {
            _ if 2 * cut.len() > end.peers.len() - absences.len() + 1 => self.partition(cut, evidence),
            _ if self.was_seen_down() && absences.is_empty() => self.refused_by_network(),
            Kind::QuorumLost => Ending::new(Cause::NoQuorum, lost_quorum, evidence),
            _ if evidence.is_empty() => Ending::unknown([format!("{name} noticed nothing before it saw a later term")]),
            _ => Ending::unknown(evidence),
        }
    }

    fn without_end(&self, own: &Record) -> Ending {
        let last = own.events.iter().rfind(|it| it.kind() == Kind::LeaderKnown || is_start(it));
        match last.filter(|it| it.term == self.number) {
            None => self.without_record(),
            Some(_) if self.was_seen_down() => self.refused_by_network(),
            Some(_) => Ending::unknown([format!("{} has not noticed the end of its term yet", self.name)]),
        }
    }

    fn without_record(&self) -> Ending {
        let missing = [format!("the record of {} is not available for that time", self.name)];
        match self.was_seen_down() {
            true => Ending::new(Cause::Down, format!("{} went down", self.name), missing),
            false => Ending::unknown(missing),
        }
    }

    /// The followers have seen the leader go down, although it kept running.
    fn refused_by_network(&self) -> Ending {
        self.partition(self.losses.iter().map(|loss| loss.member).collect(), Vec::new())
    }

    fn partition(&self, others: Vec<u64>, mut evidence: Vec<String>) -> Ending {
        let text = format!("the network cut {} off from {}", self.name, self.records.names(others));
        evidence.push(format!("{} kept running", self.name));
        Ending::new(Cause::Partition, text, evidence)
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

    /// The event that shows why a follower was not running at the end of the term, if its record has one.
    fn absence(&self, id: u64) -> Option<Kind> {
        let record = self.records.by_member.get(&id)?;
        if let Some(loss) = self.losses.iter().find(|loss| loss.member == id) {
            return self.pause_before(record, loss).map(RecordedEvent::kind);
        }

        let is_exit = |kind| matches!(kind, Kind::Stopped | Kind::Halted | Kind::StartedAfterCrash);
        let kinds = record.events.iter().filter(|it| it.term <= self.number).map(RecordedEvent::kind);
        kinds.rev().find(|kind| is_exit(*kind) || *kind == Kind::LeaderKnown).filter(|kind| is_exit(*kind))
    }

    /// The pause from which the leader has woken to find its term over. It may also survive a pause.
    fn decisive_pause(&self, own: &'a Record, end: &RecordedEvent) -> Option<&'a RecordedEvent> {
        let has_ended_meanwhile = match end.kind() {
            Kind::Deposed => !self.was_seen_down(),
            Kind::Stopped => self.count(Kind::LeaderSilent) > 0,
            _ => false,
        };
        let pause = self.pause_before(own, end)?;
        if !has_ended_meanwhile {
            return None;
        }
        (pause.seconds >= PAUSE_TIMEOUTS_MIN * own.timeout && end.time - pause.time <= own.timeout).then_some(pause)
    }

    /// The longest pause of a member in this term that may have led to `event`.
    fn pause_before<'r>(&self, record: &'r Record, event: &RecordedEvent) -> Option<&'r RecordedEvent> {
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

fn describe_absence(name: &str, kind: Kind) -> String {
    match kind {
        Kind::Stopped => format!("{name} was stopped"),
        Kind::Halted => format!("{name} had halted"),
        Kind::Paused => format!("{name} was paused"),
        _ => format!("{name} had ended without an orderly stop"),
    }
}
