//! Measures the progress of this member and its peers, and acts on it (`docs/decisions/019-hand-over.md`).
//!
//! The measurements decide about transfers of leadership, the delay of campaigns, the pace of lease time, and whether
//! this member reports a stall. They affect only availability: wrong or forged ones cannot violate raft's guarantees.

mod gauge;
mod handover;
mod peer;
mod signal;

use super::config::Config;
use super::status::{ReceivedTransfer, Stall, Transfer, TransferReason};
use crate::ids::{Index, MemberId, Term};
use crate::keeper::clock::Pace;
use gauge::{Gauge, Peak, Scale, Ticks, is_better, of_quorum};
use handover::{Handover, Leader};
use peer::Peer;
use raft::{Append, AppendMark, Message, MessageKind, Raft, Role};
use signal::{Assessment, Report, Signal};
use std::collections::BTreeMap;

/// The election timeouts without progress after which a member reports a stall.
const STALL_TIMEOUTS: Ticks = 2;
/// Traffic is heavy from this many committed bytes in about two election timeouts.
const HEAVY_TRAFFIC_BYTES: u64 = 512 << 10;
/// The syncs in an election: the candidate's, one that a voter has in progress, and that of its vote.
const ELECTION_SYNCS: Ticks = 3;
/// The time for the entries in flight, before the target of a transfer is told to campaign without the remaining ones.
const FORCE_TICKS: Ticks = 2;

/// The last heartbeat of a leader.
#[derive(Clone, Copy, Debug)]
struct Heartbeat {
    from: MemberId,
    assessment: Assessment,
    /// By the leader's ticks.
    sent_at: Ticks,
    received_at: Ticks,
}

#[derive(Debug)]
pub(super) struct Health {
    scale: Scale,
    priority: u32,
    /// How long a report of the transport counts.
    report_ticks: Ticks,
    now: Ticks,
    log: Gauge,
    store: Gauge,
    /// The numbers of the last append that is complete, and of the last one that needs a sync.
    appends: (u64, u64),
    /// The committed bytes, with exponential decay.
    traffic: u64,
    /// The last term with a known leader.
    led_term: Term,
    /// Another member campaigns for this term, and may need until this tick to sync its vote.
    yields: (Term, Ticks),

    heartbeat: Option<Heartbeat>,
    /// The time for which the leader has missed this member's responses or acknowledgements.
    left_behind: Ticks,
    receives_until: Ticks,
    cannot_forward_until: Ticks,
    /// For each voter, the tick of the newest ping that it has answered.
    pongs: BTreeMap<MemberId, Ticks>,
    round_trip: Peak,
    pings: Vec<Message>,
    report: Report,
    is_stopping: bool,

    peers: BTreeMap<MemberId, Peer>,
    assessment: Assessment,
    handover: Handover,
    transferred_at: Ticks,

    pub transfer: Option<Transfer>,
    pub received_transfer: Option<ReceivedTransfer>,
    pub stall: Option<Stall>,
    pub pace: Pace,
}

impl Health {
    pub fn new(config: &Config) -> Health {
        Health {
            scale: Scale::new(config.raft.election_ticks),
            priority: config.priority,
            report_ticks: config.report_ticks(),
            now: 0,
            log: Gauge::default(),
            store: Gauge::default(),
            appends: (0, 0),
            traffic: 0,
            led_term: Term(0),
            yields: (Term(0), 0),
            heartbeat: None,
            left_behind: 0,
            receives_until: 0,
            cannot_forward_until: 0,
            pongs: BTreeMap::new(),
            round_trip: Peak::default(),
            pings: Vec::new(),
            report: Report { round_trip: Ticks::MAX, priority: config.priority, ..Report::default() },
            is_stopping: false,
            peers: BTreeMap::new(),
            assessment: Assessment::default(),
            handover: Handover::default(),
            transferred_at: 0,
            transfer: None,
            received_transfer: None,
            stall: None,
            pace: Pace::Full,
        }
    }

    /// Forgets what belongs to the previous leader.
    pub fn begin_term(&mut self, term: Term) {
        (self.led_term, self.assessment, self.pace) = (term, Assessment::default(), Pace::Full);
        (self.left_behind, self.cannot_forward_until, self.report.cannot_forward) = (0, 0, false);
        self.peers.clear();
        self.handover.begin_term();
    }

    pub fn appending(&mut self, appends: &[Append]) {
        self.appends.1 = appends.iter().rfind(|it| it.must_sync).map_or(self.appends.1, |it| it.mark.sequence);
    }

    pub fn appended(&mut self, mark: AppendMark) {
        self.appends.0 = self.appends.0.max(mark.sequence.min(self.appends.1));
    }

    pub fn committed(&mut self, bytes: u64) {
        self.traffic += bytes;
    }

    pub fn receiving(&mut self) {
        self.receives_until = self.now + self.report_ticks;
    }

    pub fn cannot_forward(&mut self) {
        self.cannot_forward_until = self.now + self.report_ticks;
    }

    /// Whether this member applies committed entries with a noticeable delay.
    pub fn is_lagging(&self) -> bool {
        self.log.delay().max(self.store.delay()).max(self.left_behind) >= self.scale.noticeable
    }

    /// The times for which Log and Store have made no progress, or 0 for one that is not slow.
    pub fn waits(&self) -> [Ticks; 2] {
        [self.log, self.store].map(|gauge| if gauge.stalled >= self.scale.slow { gauge.stalled } else { 0 })
    }

    /// The members that have answered no heartbeat of this leader for an election timeout.
    pub fn silent_peers(&self, raft: &Raft) -> Vec<MemberId> {
        self.peers_silent_for(self.scale.election, raft)
    }

    /// The voters that have answered none for half that time.
    pub fn late_peers(&self, raft: &Raft) -> Vec<MemberId> {
        let mut late = self.peers_silent_for(self.scale.election / 2, raft);
        late.retain(|id| self.peers[id].is_voter);
        late
    }

    fn peers_silent_for(&self, time: Ticks, raft: &Raft) -> Vec<MemberId> {
        let is_silent = |peer: &Peer| peer.silence >= time && raft.role() == Role::Leader;
        self.peers.iter().filter(|(_, peer)| is_silent(peer)).map(|(id, _)| *id).collect()
    }

    /// Reads the signal in a message. Returns false if the message is not meant for raft.
    pub fn receive(&mut self, message: &Message, raft: &Raft, voters: &[MemberId]) -> bool {
        let (from, tick, now) = (message.from, Signal::tick(message), self.now);
        let signal = Signal::read(message);
        match (message.kind, signal) {
            (_, Some(Signal::Ping | Signal::Pong)) if from == raft.id() || !voters.contains(&from) => {}
            (_, Some(Signal::Ping)) => self.ping(raft, from, Signal::Pong, tick),
            (_, Some(Signal::Pong)) => _ = self.pongs.insert(from, tick.min(now)),
            (MessageKind::Heartbeat, _) if message.term >= raft.term() => {
                let assessment = if let Some(Signal::Assessment(it)) = signal { it } else { Assessment::default() };
                self.yields = (message.term, 0);
                self.heartbeat = Some(Heartbeat { from, assessment, sent_at: tick, received_at: now });
            }
            (MessageKind::PreVote, _) if self.yields.0 < message.term && raft.is_up_to_date(message) => {
                self.yields = (message.term, now + 2 * self.log.delay().min(STALL_TIMEOUTS * self.scale.election));
            }
            (MessageKind::HeartbeatResp, _) if message.term == raft.term() => {
                let report = if let Some(Signal::Report(it)) = signal { Some(it) } else { None };
                self.peers.entry(from).and_modify(|peer| peer.responded(report, tick, now));
            }
            (MessageKind::TimeoutNow, _) if message.term == raft.term() => {
                let (reason, delay) = match signal {
                    Some(Signal::Transfer { reason, delay }) => (Some(reason), delay),
                    _ => (None, 0),
                };
                self.received_transfer = Some(ReceivedTransfer { from, term: message.term, reason, delay });
            }
            _ => {}
        }
        !matches!(signal, Some(Signal::Ping | Signal::Pong))
    }

    /// Adds signals to raft's outgoing messages, and appends the pings.
    pub fn send(&mut self, messages: &mut Vec<Message>) {
        for message in messages.iter_mut() {
            match (message.kind, self.heartbeat) {
                (MessageKind::Heartbeat, _) => {
                    let peer = self.peers.entry(message.to).or_insert_with(|| Peer::new(self.now));
                    let is_left_behind = peer.acknowledgements.outage(self.scale).max(peer.silence) >= self.scale.slow;
                    Signal::Assessment(Assessment { is_left_behind, ..self.assessment }).write(self.now, message);
                }
                (MessageKind::HeartbeatResp, Some(it)) => Signal::Report(self.report).write(it.sent_at, message),
                // An etcd follower can start a transfer too, and the reason of an earlier one does not apply then.
                (MessageKind::TimeoutNow, _) if self.now - self.transferred_at <= self.scale.election => {
                    if let Some(Transfer { reason, delay, .. }) = self.transfer.filter(|it| it.to == message.to) {
                        Signal::Transfer { reason, delay }.write(0, message);
                    }
                }
                _ => {}
            }
        }
        messages.append(&mut self.pings);
    }

    /// Takes the samples of a tick. Store has applied `applied` of the `dispatched` entries.
    pub fn tick(&mut self, raft: &mut Raft, voters: &[MemberId], applied: Index, dispatched: Index) {
        self.now += 1;
        self.traffic -= self.traffic / (2 * self.scale.election);
        self.log.sample(self.appends.0, self.appends.1, self.scale);
        self.store.sample(applied.0, dispatched.0, self.scale);
        self.handover.tick(self.scale);
        let quorum_delay = if raft.role() == Role::Leader { self.lead(raft) } else { self.follow(raft, voters) };
        self.report = Report {
            is_receiving: self.now <= self.receives_until,
            cannot_forward: self.now <= self.cannot_forward_until,
            log_delay: self.log.delay(),
            store_delay: if self.is_stopping { Ticks::MAX } else { self.store.delay() },
            strikes: self.handover.strikes(),
            ..self.report
        };
        let limit = STALL_TIMEOUTS * self.scale.election;
        let stages = [
            (self.log.outage(self.scale), Stall::Log),
            (self.store.outage(self.scale), Stall::Store),
            (self.left_behind, Stall::Replication),
        ];
        let is_stalled = |ticks| ticks >= limit && quorum_delay < limit && is_better(quorum_delay, ticks);
        self.stall = stages.into_iter().find(|(ticks, _)| is_stalled(*ticks)).map(|(_, stall)| stall);
        raft.set_campaign_delay(self.campaign_delay(raft).try_into().unwrap_or(u32::MAX));
    }

    /// An election in progress gets the time for its syncs. Otherwise healthy members get a head start.
    fn campaign_delay(&self, raft: &Raft) -> Ticks {
        if self.now < self.yields.1 {
            return Ticks::MAX;
        }
        let election = self.scale.election;
        let has_just_failed =
            self.transfer.is_some_and(|it| it.reason.is_fault()) && self.now - self.transferred_at < 3 * election;
        let is_unfit = has_just_failed || self.log.stalled.max(self.store.stalled) >= self.scale.slow;
        let syncs = if raft.term() == self.led_term { 0 } else { ELECTION_SYNCS * self.log.delay() };
        syncs.max(if is_unfit { election } else { 0 })
    }

    /// The tick of a member that is not the leader. Returns the delay of a quorum.
    fn follow(&mut self, raft: &Raft, voters: &[MemberId]) -> Ticks {
        let Some(Heartbeat { from, assessment, received_at, .. }) = self.heartbeat else { return Ticks::MAX };
        let (now, silence) = (self.now, self.now - received_at - 1);
        let is_led = silence < self.scale.election;
        let is_left_behind = is_led && assessment.is_left_behind && now > self.receives_until;
        self.left_behind = if is_left_behind { self.left_behind + 1 } else { 0 };

        let is_other = |id: &MemberId| *id != raft.id() && *id != from;
        let pings = is_led && assessment.wants_pings && voters.contains(&raft.id());
        self.pongs.retain(|id, _| pings && is_other(id) && voters.contains(id));
        let round_trip = of_quorum(voters.len(), self.pongs.values().map(|sent| now - sent - 1).chain([0]));
        self.round_trip.sample(if round_trip == Ticks::MAX { 0 } else { round_trip }, self.scale);
        self.report.round_trip = round_trip.max(self.round_trip.delay);
        if pings {
            voters.iter().copied().filter(is_other).for_each(|to| self.ping(raft, to, Signal::Ping, now));
        }
        assessment.quorum_delay.saturating_add(silence)
    }

    fn ping(&mut self, raft: &Raft, to: MemberId, signal: Signal, tick: Ticks) {
        let mut message =
            Message { from: raft.id(), term: raft.term(), ..Message::new(MessageKind::HeartbeatResp, to) };
        signal.write(tick, &mut message);
        self.pings.push(message);
    }

    /// The tick of a leader. Returns the delay of a quorum.
    fn lead(&mut self, raft: &mut Raft) -> Ticks {
        self.sample_peers(raft);
        let mut handover = std::mem::take(&mut self.handover);
        let leader = self.leader();
        let quorum_delay = leader.quorum(leader.disk_delay(), Peer::delay);
        let assessment = Assessment { wants_pings: leader.wants_pings(), is_left_behind: false, quorum_delay };
        // A round needs a quorum, and an entry of this term that is committed.
        let has_rounds =
            leader.quorum(0, |peer| peer.silence) < self.scale.slow && raft.term_of(raft.commit()) == Some(raft.term());
        let pace = match has_rounds {
            true if leader.misses_renewals() => Pace::Reduced,
            true => Pace::Full,
            false => Pace::Stopped,
        };
        let decision = if raft.is_transferring() { None } else { handover.decide(&leader) };
        (self.handover, self.assessment, self.pace) = (handover, assessment, pace);
        if let Some((to, reason)) = decision {
            self.start_transfer(raft, to, reason);
        }
        if let Some(Transfer { to, reason: TransferReason::NoCommits | TransferReason::SlowNetwork, .. }) =
            self.transfer
            && raft.transferee() == Some(to)
            && (FORCE_TICKS..self.scale.election).contains(&(self.now - self.transferred_at))
            && self.peers.get(&to).is_some_and(|target| self.leader().has_enough_entries(target))
        {
            raft.force_transfer();
        }
        quorum_delay
    }

    fn sample_peers(&mut self, raft: &Raft) {
        let status = raft.status();
        self.peers.retain(|id, _| status.peers.contains_key(id));
        for (id, progress) in status.peers.iter().filter(|(id, _)| **id != status.id) {
            let peer = self.peers.entry(*id).or_insert_with(|| Peer::new(self.now));
            peer.sample(progress, status.last, self.now, self.scale);
        }
    }

    fn leader(&self) -> Leader<'_> {
        let &Health { scale, log, store, priority, ref peers, traffic, .. } = self;
        let catches_up = |(id, peer): (&MemberId, &Peer)| {
            // A replica behind a narrow link may receive all the time, without filling the leader's link.
            let is_replica = !peer.is_voter && id.has_replica_mark();
            let is_receiving = !is_replica && peer.report.is_some_and(|it| it.is_receiving);
            (peer.gets_snapshot || is_receiving) && peer.silence < scale.election
        };
        let has_heavy_traffic = traffic >= HEAVY_TRAFFIC_BYTES || peers.iter().any(catches_up);
        Leader { scale, log, store, peers, priority, has_heavy_traffic }
    }

    /// Prepares for shutdown. A leader hands over to the best voter that is not known to be down.
    pub fn resign(&mut self, raft: &mut Raft, is_down: impl Fn(MemberId) -> bool) {
        self.is_stopping = true;
        self.sample_peers(raft);
        let leader = self.leader();
        let targets = self.peers.iter().filter(|(id, peer)| peer.is_voter && !is_down(**id));
        if let Some((&to, _)) = targets.max_by_key(|(_, peer)| leader.rank(peer)) {
            self.start_transfer(raft, to, TransferReason::Shutdown);
        }
    }

    pub fn start_transfer(&mut self, raft: &mut Raft, to: MemberId, reason: TransferReason) {
        let before = raft.transferee();
        raft.transfer_leader(to);
        if raft.transferee() == Some(to) && before != Some(to) {
            let delay = match reason {
                TransferReason::SlowLog => self.log.delay(),
                TransferReason::SlowStore => self.store.delay(),
                _ => 0,
            };
            self.transfer = Some(Transfer { number: self.transfer.map_or(1, |it| it.number + 1), to, reason, delay });
            self.transferred_at = self.now;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::config::Timing;

    const ELECTION: Ticks = 10;
    const VOTERS: [MemberId; 3] = [MemberId(1), MemberId(2), MemberId(3)];

    /// Member 1, after a heartbeat of member 2 at tick 100.
    fn follower(assessment: Assessment) -> (Health, Raft) {
        let tick = std::time::Duration::from_millis(100);
        let timing = Timing { tick, election_ticks: ELECTION as u32, request_timeout: 70 * tick };
        let config = Config::new(VOTERS[0], 1, 1, timing, 10);

        let heartbeat = Some(Heartbeat { from: VOTERS[1], assessment, sent_at: 0, received_at: 100 });
        (Health { heartbeat, ..Health::new(&config) }, Raft::new(config.raft, Default::default()))
    }

    #[test]
    fn an_assessment_counts_for_one_election_timeout() {
        let assessment = Assessment { is_left_behind: true, wants_pings: true, quorum_delay: 3 };

        for (silence, receives_until, left_behind, pings) in
            [(ELECTION - 1, 0, 1, 1), (ELECTION, 0, 0, 0), (0, 100, 1, 1), (0, 101, 0, 1)]
        {
            let (mut health, raft) = follower(assessment);
            health.now = 101 + silence;
            health.receives_until = receives_until;

            assert_eq!(health.follow(&raft, &VOTERS), 3 + silence);
            assert_eq!((health.left_behind, health.pings.len()), (left_behind, pings), "{silence}");
        }
    }

    #[test]
    fn a_member_yields_for_three_election_timeouts_after_a_hand_over_for_a_fault() {
        for (reason, since, delay) in [
            (TransferReason::SlowLog, 3 * ELECTION - 1, ELECTION),
            (TransferReason::SlowLog, 3 * ELECTION, 0),
            (TransferReason::Priority, 0, 0),
        ] {
            let (mut health, raft) = follower(Assessment::default());
            health.transfer = Some(Transfer { number: 1, to: VOTERS[1], reason, delay: 0 });
            health.transferred_at = 50;
            health.now = 50 + since;
            assert_eq!(health.campaign_delay(&raft), delay, "{reason:?} {since}");

            health.yields.1 = health.now;
            assert_eq!(health.campaign_delay(&raft), delay);
            health.yields.1 += 1;
            assert_eq!(health.campaign_delay(&raft), Ticks::MAX);
        }
    }

    #[test]
    fn traffic_fades_over_two_election_timeouts() {
        let (mut health, mut raft) = follower(Assessment::default());
        health.now = 100;
        health.traffic = 2_000;

        health.tick(&mut raft, &VOTERS, Index(0), Index(0));
        assert_eq!(health.traffic, 1_900);
    }
}
