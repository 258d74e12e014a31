//! A test harness for Core. Its outputs stay in queues until the test processes them.

use bytes::Bytes;
use member::core::{Applied, Apply, Config, Core, Input, InvalidMessage, Outputs, Proposal, Rejection};
use member::ids::{Index, MemberId, Term};
use member::keeper::driver::Notice;
use raft::{Append, ConfChange, ConfState, Message, Restored, Role, SnapshotMeta};
use std::collections::{BTreeMap, VecDeque};

pub const HOLD_TICKS: u32 = 70;
pub const RETRY_TICKS: u32 = 5;
pub const CATCH_UP: u64 = 16;
pub const BACKLOG_BYTES: u64 = 1 << 20;

pub fn config(id: u64) -> Config {
    Config {
        raft: raft::Config { retain_ticks: 100, ..raft::Config::new(MemberId(id), id * 7_919) },
        tick_ms: 100,
        priority: 0,
        catch_up_entries: CATCH_UP,
        read_retry_ticks: RETRY_TICKS,
        hold_ticks: HOLD_TICKS,
        bounds: member::core::Bounds::default(),
        checks_changes: true,
        torn_tail_timeout: std::time::Duration::from_secs(30),
        backlog_bytes_max: BACKLOG_BYTES,
        incarnation: 1_000,
    }
}

pub fn proposal(id: u64) -> Proposal {
    Proposal { id, data: Bytes::from(format!("proposal {id}")), only_in: None }
}

/// One Core and its output queues.
pub struct Node {
    pub core: Core,
    /// Appends that are not durable yet.
    pub appends: VecDeque<Append>,
    /// Jobs that Store has not applied yet.
    pub applies: VecDeque<Apply>,
    /// The applied entries: index and command.
    pub applied: Vec<(u64, String)>,
    pub notices: Vec<Notice>,
    pub reads: Vec<u64>,
    pub failed_reads: Vec<(u64, Rejection)>,
    pub rejected: Vec<(u64, Rejection)>,
    /// Superseded proposals, without those that this node has applied.
    pub superseded: Vec<u64>,
    pub releases: Vec<u64>,
    pub sent: Vec<Message>,
    pub invalid_messages: Vec<InvalidMessage>,
    pub unwanted_snapshots: Vec<u64>,
    /// Suspends writes to the log.
    pub hold_log: bool,
    /// Suspends applying.
    pub hold_store: bool,
    durable: Index,
}

impl Node {
    /// Creates a member of `voters` with an empty log.
    pub fn new(id: u64, voters: &[u64]) -> Node {
        let conf_state = ConfState { voters: voters.iter().copied().map(MemberId).collect(), ..ConfState::default() };
        Node::restored(
            id,
            Restored { snapshot: SnapshotMeta { conf_state, ..Default::default() }, ..Default::default() },
        )
    }

    pub fn restored(id: u64, restored: Restored) -> Node {
        Node {
            durable: restored.snapshot.index + restored.entries.len() as u64,
            core: Core::new(config(id), restored),
            appends: VecDeque::new(),
            applies: VecDeque::new(),
            applied: Vec::new(),
            notices: Vec::new(),
            reads: Vec::new(),
            failed_reads: Vec::new(),
            rejected: Vec::new(),
            superseded: Vec::new(),
            releases: Vec::new(),
            sent: Vec::new(),
            invalid_messages: Vec::new(),
            unwanted_snapshots: Vec::new(),
            hold_log: false,
            hold_store: false,
        }
    }

    pub fn step(&mut self, input: Input) {
        self.core.step(input);
        self.settle();
    }

    pub fn propose(&mut self, id: u64) {
        self.step(Input::Propose(proposal(id)));
    }

    pub fn read(&mut self, id: u64) {
        self.step(Input::Read(id));
    }

    pub fn ticks(&mut self, count: u32) {
        for _ in 0..count {
            self.step(Input::Tick);
        }
    }

    /// Processes all outputs that are not suspended.
    pub fn settle(&mut self) {
        loop {
            let mut outputs = Outputs::default();
            self.core.take(&mut outputs);
            let quiet = outputs.is_empty();
            let Outputs {
                messages,
                appends,
                applies,
                notices,
                reads,
                failed_reads,
                rejected,
                superseded,
                fetches,
                release,
                invalid_messages,
                unwanted_snapshots,
            } = outputs;
            self.unwanted_snapshots.extend(unwanted_snapshots.iter().map(|index| index.0));
            self.sent.extend(messages);
            self.invalid_messages.extend(invalid_messages);
            self.appends.extend(appends);
            for apply in &applies {
                self.check_bounds(apply);
            }
            self.applies.extend(applies);
            self.notices.extend(notices);
            self.reads.extend(reads);
            self.failed_reads.extend(failed_reads);
            self.rejected.extend(rejected);
            let is_applied = |id: &u64| self.applied.iter().any(|(_, text)| *text == format!("proposal {id}"));
            self.superseded.extend(superseded.into_iter().filter(|id| !is_applied(id)));
            self.releases.extend(release.map(|release| release.index.0));
            assert_eq!(fetches, [], "no peer lags");
            let mut moved = false;
            if !self.hold_log {
                moved |= self.write_one();
            }
            if !self.hold_store {
                moved |= self.apply_one();
            }
            if quiet && !moved {
                return;
            }
        }
    }

    /// Asserts that Store receives no entry beyond min(commit, durable).
    fn check_bounds(&self, apply: &Apply) {
        let upto = match apply {
            Apply::Entries(entries) => entries.last().expect("no empty batch").index,
            Apply::Restore(meta) => meta.index,
        };
        assert!(upto <= self.core.status().commit, "{upto} is passed to Store but not committed");
        assert!(upto <= self.durable, "{upto} is passed to Store but the durable index is {}", self.durable);
    }

    pub fn write_one(&mut self) -> bool {
        let Some(append) = self.appends.pop_front() else { return false };
        if let Some(snapshot) = &append.snapshot {
            self.durable = snapshot.index;
        }
        if let Some(last) = append.entries.last() {
            self.durable = last.index;
        }
        self.core.step(Input::Appended(append.mark));
        true
    }

    pub fn apply_one(&mut self) -> bool {
        let Some(apply) = self.applies.pop_front() else { return false };
        // This store rejects every membership change. The tests only check that the change arrives.
        let mut changes = Vec::new();
        let index = match apply {
            Apply::Entries(entries) => {
                let refused = entries.iter().filter(|entry| entry.kind != store::EntryKind::Normal);
                changes.extend(refused.map(|_| ConfChange::refused()));
                let text = |entry: &store::Entry| (entry.index.0, String::from_utf8_lossy(&entry.data).into_owned());
                self.applied.extend(entries.iter().map(text));
                entries.last().expect("no empty batch").index
            }
            Apply::Restore(meta) => meta.index,
        };
        self.core.step(Input::Applied(Applied { index, changes, data_bytes: 0 }));
        true
    }

    pub fn role(&self) -> Role {
        self.core.status().role
    }

    pub fn term(&self) -> Term {
        self.core.status().term
    }

    /// The applied commands, without a leader's empty entries.
    pub fn commands(&self) -> Vec<&str> {
        self.applied.iter().map(|(_, text)| text.as_str()).filter(|text| !text.is_empty()).collect()
    }
}

/// Several nodes and the network between them.
pub struct Cluster {
    pub nodes: BTreeMap<u64, Node>,
    /// Directed links that drop all messages.
    pub cut: Vec<(u64, u64)>,
    /// A member whose appends are lost.
    pub drops_appends_of: Option<u64>,
    /// Everything that was delivered.
    pub delivered: Vec<Message>,
}

impl Cluster {
    pub fn new(count: u64) -> Cluster {
        let voters: Vec<u64> = (1..=count).collect();
        let nodes = voters.iter().map(|&id| (id, Node::new(id, &voters))).collect();
        Cluster { nodes, cut: Vec::new(), drops_appends_of: None, delivered: Vec::new() }
    }

    /// Creates a cluster with member 1 as the leader.
    pub fn with_leader(count: u64) -> Cluster {
        let mut cluster = Cluster::new(count);
        cluster.campaign(1);
        cluster
    }

    pub fn campaign(&mut self, id: u64) {
        self.at(id).step(Input::Campaign);
        self.deliver();
        assert_eq!(self.at(id).role(), Role::Leader, "{id} campaigned");
    }

    pub fn at(&mut self, id: u64) -> &mut Node {
        self.nodes.get_mut(&id).expect("the node exists")
    }

    pub fn isolate(&mut self, id: u64) {
        for &other in self.nodes.keys().filter(|&&other| other != id) {
            self.cut.extend([(id, other), (other, id)]);
        }
    }

    pub fn heal(&mut self) {
        self.cut.clear();
    }

    /// Delivers messages until none is in flight.
    pub fn deliver(&mut self) {
        for _ in 0..10_000 {
            let messages: Vec<Message> =
                self.nodes.values_mut().flat_map(|node| std::mem::take(&mut node.sent)).collect();
            if messages.is_empty() {
                return;
            }
            for message in messages {
                let is_lost = message.kind == raft::MessageKind::App && self.drops_appends_of == Some(message.from.0);
                if is_lost || self.cut.contains(&(message.from.0, message.to.0)) {
                    continue;
                }
                self.delivered.push(message.clone());
                self.at(message.to.0).step(Input::Message(message));
            }
        }
        panic!("the nodes keep sending messages");
    }

    /// Ticks all members except `old` until one of them is the leader.
    pub fn elect_another(&mut self, old: u64) {
        for _ in 0..60 {
            for node in self.nodes.iter_mut().filter(|(id, _)| **id != old).map(|(_, node)| node) {
                node.step(Input::Tick);
            }
            self.deliver();
            if self.nodes.iter().any(|(&id, node)| id != old && node.role() == Role::Leader) {
                return;
            }
        }
        panic!("no leader was elected");
    }

    /// Ticks all nodes and delivers after each tick.
    pub fn ticks(&mut self, count: u32) {
        for _ in 0..count {
            for node in self.nodes.values_mut() {
                node.step(Input::Tick);
            }
            self.deliver();
        }
    }
}
