//! One state of the model: the members, the messages between them, and what is left of the bounds.

use std::collections::VecDeque;
use std::hash::{BuildHasher, Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

use foldhash::quality::FixedState;
use raft::{ConfState, MemberId, Message, MessageKind, PeerStatus, Refused, Stream, Term};

use crate::bounds::{Bounds, Budget};
use crate::disk::Disk;
use crate::member::Member;
use crate::rules::{Committed, Renewal, Violation};

/// The term in which member 1 leads at the beginning.
pub const FIRST_TERM: Term = Term(2);

/// A part of a state that most steps leave alone. States share it, and it is hashed once.
#[derive(Debug)]
pub struct Shared<T>(Arc<T>, u64);

impl<T: Hash> Shared<T> {
    fn new(value: T) -> Shared<T> {
        let hash = FixedState::default().hash_one(&value);
        Shared(Arc::new(value), hash)
    }
}

impl<T> Clone for Shared<T> {
    fn clone(&self) -> Self {
        Shared(self.0.clone(), self.1)
    }
}

impl<T> Hash for Shared<T> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(self.1);
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

/// See the module documentation.
#[derive(Clone, Debug, Hash)]
#[expect(clippy::derived_hash_with_manual_eq, reason = "equal states are those with equal hashes")]
pub struct World {
    members: Vec<Shared<Member>>,
    /// The messages on their way, in the order in which they were sent.
    pub network: VecDeque<Shared<Message>>,
    /// The two members between which they travel, once the first has arrived.
    pub link: Option<[MemberId; 2]>,
    /// The messages that may arrive at any later time.
    pub late: Vec<Shared<Message>>,
    /// The forwarded renewals. Each may reach any member at any later time, and again.
    pub renewals: Vec<Renewal>,
    /// The last term in which a leader was elected. It is followed only while a renewal may begin.
    pub last_led: Term,
    pub budget: Budget,
    pub committed: Shared<Committed>,
    pub violation: Option<Violation>,
}

/// The checker knows states only by their hashes.
impl PartialEq for World {
    fn eq(&self, other: &World) -> bool {
        FixedState::default().hash_one(self) == FixedState::default().hash_one(other)
    }
}

impl World {
    /// A cluster in which member 1 leads, and all have applied its first entry.
    pub fn new(bounds: &Bounds) -> World {
        let ids: Vec<MemberId> = (1..=bounds.members).map(MemberId).collect();
        let (voters, learners) = ids.split_at(bounds.voters);
        let configuration = ConfState { voters: voters.to_vec(), learners: learners.to_vec(), ..ConfState::default() };
        let start = |id: &MemberId| Shared::new(Member::new(*id, configuration.clone(), bounds.has_pre_vote));
        let mut world = World {
            members: ids.iter().map(start).collect(),
            network: VecDeque::new(),
            link: None,
            late: Vec::new(),
            renewals: Vec::new(),
            last_led: Term(0),
            budget: bounds.budget,
            committed: Shared::new(Committed::default()),
            violation: None,
        };

        world.change(ids[0], |member| member.raft.campaign()).expect("a campaign breaks no rule");
        while let Some(message) = world.network.pop_front() {
            if !(bounds.begins_in_doubt && message.to == ids[1]) {
                world.deliver(&message).expect("an election without faults breaks no rule");
            }
        }
        if bounds.begins_in_doubt {
            world.change(ids[1], |member| member.tear(0, true)).expect("a start breaks no rule");
        }
        assert_eq!(world.committed.last_term(), FIRST_TERM);

        world.track_disks(bounds);
        world
    }

    pub fn ids(&self) -> impl Iterator<Item = MemberId> + use<> {
        (1..=self.members.len() as u64).map(MemberId)
    }

    pub fn member(&self, id: MemberId) -> &Member {
        &self.members[id.0 as usize - 1]
    }

    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().map(|member| &**member)
    }

    /// Keeps only as much of the disks as the remaining faults can reveal, so that more states are equal.
    pub fn track_disks(&mut self, bounds: &Bounds) {
        for shared in &mut self.members {
            let mut member = Member::clone(shared);
            let may_tear = self.budget.tears > 0 && bounds.torn.contains(&member.raft.id().0);

            member.disk.set_block_writes(if may_tear { bounds.block_writes } else { 0 });
            if !may_tear && self.budget.crashes == 0 {
                member.disk = Disk::UNREAD;
            }
            *shared = Shared::new(member);
        }
    }

    /// Ends an exchange once its messages have arrived or are lost. A leader learns of the loss, as from its transport.
    pub fn end_exchange(&mut self) -> Result<(), Violation> {
        self.link = None;
        for id in self.ids() {
            let raft = &self.member(id).raft;
            if !self.member(id).leads() {
                continue;
            }

            let peers = raft.status().peers;
            let is_behind = |peer: &PeerStatus| peer.stream == Stream::Replicate && peer.matched < raft.last_index();
            let behind: Vec<MemberId> =
                peers.into_iter().filter(|(_, peer)| is_behind(peer)).map(|(id, _)| id).collect();
            if !behind.is_empty() {
                self.change(id, |member| behind.into_iter().for_each(|peer| member.raft.report_unreachable(peer)))?;
            }
        }
        Ok(())
    }

    /// A member that has a leader ignores a candidate, which is the same as a lost message. So that leader is lost first.
    pub fn deliver(&mut self, message: &Message) -> Result<(), Violation> {
        let mut stepped = Ok(());
        self.change(message.to, |member| {
            let is_request = matches!(message.kind, MessageKind::Vote | MessageKind::PreVote);
            if is_request && message.term > member.raft.term() && message.context != raft::CAMPAIGN_TRANSFER {
                member.lose_leader();
            }
            stepped = member.raft.step(message.clone());
        })?;

        match stepped {
            Err(Refused::Contradiction(_)) => Err(Violation::Contradiction),
            _ => Ok(()),
        }
    }

    /// Gives a member an input, carries out its work, and checks the rules.
    pub fn change(&mut self, id: MemberId, input: impl FnOnce(&mut Member)) -> Result<(), Violation> {
        let mut member = self.member(id).clone();
        input(&mut member);
        let effects = member.work();
        self.network.extend(effects.messages.into_iter().map(Shared::new));

        for ready in effects.reads {
            if member.reads.iter().any(|(context, needed)| *context == ready.context && ready.index < *needed) {
                return Err(Violation::StaleRead);
            }
            member.reads.retain(|(context, _)| *context != ready.context);
        }
        if !self.committed.covers(&member.raft) {
            let mut committed = Committed::clone(&self.committed);
            committed.extend(&member.raft)?;
            self.committed = Shared::new(committed);
        }

        if self.budget.renewals > 0 && member.leads() {
            self.last_led = self.last_led.max(member.raft.term());
        }

        self.members[id.0 as usize - 1] = Shared::new(member);
        self.check_leaders()
    }

    fn check_leaders(&self) -> Result<(), Violation> {
        let leaders = || self.members().filter(|member| member.leads()).map(|member| &member.raft);
        for leader in leaders() {
            if leaders().any(|other| other.id() != leader.id() && other.term() == leader.term()) {
                return Err(Violation::TwoLeaders);
            }
            self.committed.check_leader(leader)?;
            self.renewals.iter().try_for_each(|renewal| renewal.check(leader))?;
        }
        Ok(())
    }
}
