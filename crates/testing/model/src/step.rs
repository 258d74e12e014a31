//! Everything that can happen next.
//!
//! An event begins an exchange between two members, and its other messages are lost. The other members hear of it
//! through a later event, such as a heartbeat. Nothing else happens during an exchange, so other orders come from the
//! exchanges that are cut, the messages that are late, and slow disks and Stores. Timers need no budget.

use bytes::Bytes;
use raft::{ChangeKind, Doubt, EntryKind, Forwarder, MemberId, Message, MessageKind, Role};

use crate::bounds::Bounds;
use crate::member::{Member, encode_change};
use crate::rules::{Renewal, Violation};
use crate::world::World;

/// One step of the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// The message at this position arrives.
    Deliver(usize),
    /// It becomes late.
    Delay(usize),
    /// It arrives, and a copy becomes late.
    Repeat(usize),
    /// All messages on their way are lost.
    Cut,
    /// This late message arrives.
    DeliverLate(usize),
    /// This late request for a read arrives at another member.
    Relay(usize, MemberId),
    /// Something happens at one member.
    At(MemberId, Event),
}

/// What can happen at a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// Its election timeout expires.
    Timeout,
    /// A leader sends heartbeats, or a member in doubt asks its peers.
    Tick,
    /// Its leader is reported down, and it begins a fast election.
    ReportDown,
    /// It withdraws that report about this member.
    WithdrawReport(MemberId),
    Propose,
    /// It proposes again what a later term has superseded, as Core does.
    Resend,
    Read,
    /// A follower forwards a renewal.
    Renew,
    /// A leader hands over, without waiting for its successor to catch up.
    Transfer(MemberId),
    Change(ChangeKind, MemberId),
    /// A leader proposes [`Bounds::next_voters`].
    JointChange,
    Crash,
    /// It crashes, and loses a block with this many synced writes.
    Tear(usize),
    SlowDisk,
    Write,
    SlowStore,
    Apply,
}

/// Adds the possible steps to `steps`.
pub fn possible(world: &World, bounds: &Bounds, steps: &mut Vec<Step>) {
    if world.violation.is_some() {
        return;
    }

    if !world.network.is_empty() {
        if world.link.is_none() || world.budget.cuts > 0 {
            steps.push(Step::Cut);
        }
        for position in next_messages(world) {
            steps.push(Step::Deliver(position));
            if world.budget.late > 0 {
                steps.push(Step::Delay(position));
                // As in etcd, a leader would append a proposal twice. The transport never sends one again.
                steps.extend((world.network[position].kind != MessageKind::Prop).then_some(Step::Repeat(position)));
            }
        }
        return;
    }

    steps.extend((0..world.late.len()).map(Step::DeliverLate));
    for (position, message) in world.late.iter().enumerate() {
        if bounds.relays_reads && message.kind == MessageKind::ReadIndex {
            steps.extend(world.ids().filter(|id| *id != message.to).map(|id| Step::Relay(position, id)));
        }
    }
    for member in world.members() {
        events_at(world, bounds, member, &mut |event| steps.push(Step::At(member.raft.id(), event)));
    }
}

/// The position of the first message on each link.
fn next_messages(world: &World) -> impl Iterator<Item = usize> {
    let links = || world.network.iter().map(|message| link_of(message));
    links().enumerate().filter(move |(position, link)| !links().take(*position).any(|it| it == *link)).map(|it| it.0)
}

fn link_of(message: &Message) -> [MemberId; 2] {
    [message.from.min(message.to), message.from.max(message.to)]
}

fn events_at(world: &World, bounds: &Bounds, member: &Member, add: &mut dyn FnMut(Event)) {
    let budget = world.budget;
    let raft = &member.raft;
    let [has_slow_disk, has_slow_store] = member.is_slow();
    let [has_unwritten, has_unapplied] = member.has_backlog();
    let may_be_slow = bounds.slow.contains(&raft.id().0);
    let has_leader = raft.role() == Role::Follower && raft.leader_id() != MemberId::NONE;

    let events = [
        (Event::Timeout, true),
        (Event::Tick, member.leads() || raft.doubt() == Doubt::Waiting),
        (Event::ReportDown, budget.reports > 0 && has_leader),
        (Event::Propose, budget.proposals > 0 && (member.leads() || has_leader && proposes_as_follower(world, member))),
        (Event::Resend, superseded(member).is_some() && raft.binding_term().is_some()),
        (Event::Read, budget.reads > 0 && (member.leads() || has_leader)),
        (Event::Renew, budget.renewals > 0 && has_leader),
        (Event::JointChange, budget.changes > 0 && member.leads() && !bounds.next_voters.is_empty()),
        (Event::Crash, budget.crashes > 0),
        (Event::SlowDisk, budget.slow_disks > 0 && may_be_slow && !has_slow_disk),
        (Event::Write, has_unwritten),
        (Event::SlowStore, budget.slow_stores > 0 && may_be_slow && !has_slow_store),
        (Event::Apply, has_unapplied),
    ];
    events.into_iter().filter(|(_, is_possible)| *is_possible).for_each(|(event, _)| add(event));

    if let Some((leader, _)) = member.reported.filter(|(_, term)| *term == raft.term() && raft.needs_subticks()) {
        add(Event::WithdrawReport(leader));
    }
    if budget.tears > 0 && bounds.torn.contains(&raft.id().0) {
        (0..=member.disk.losable_writes()).map(Event::Tear).for_each(&mut *add);
    }
    if member.leads() && budget.transfers > 0 {
        world.ids().filter(|id| *id != raft.id()).map(Event::Transfer).for_each(&mut *add);
    }
    if member.leads() && budget.changes > 0 && bounds.next_voters.is_empty() {
        let voters = raft.conf_state().voters;
        let kind = |id| if voters.contains(&id) { ChangeKind::Remove } else { ChangeKind::AddVoter };
        // The only voter would have the only copy of a write.
        let is_allowed = |id: &MemberId| bounds.budget.tears == 0 || voters.len() > 2 || !voters.contains(id);
        world.ids().filter(is_allowed).for_each(|id| add(Event::Change(kind(id), id)));
    }
}

/// A forwarded proposal ends up as one of the leader, unless it can be late, sent again, or can end a doubt.
fn proposes_as_follower(world: &World, member: &Member) -> bool {
    world.budget.resends > 0 || member.raft.doubt() == Doubt::Waiting
}

/// The position of a proposal that can no longer be applied, because an entry of a later term is.
fn superseded(member: &Member) -> Option<usize> {
    member.sent.iter().position(|(_, bound)| member.raft.term_of(member.applied) > Some(*bound))
}

/// Takes a possible step.
pub fn take(world: &mut World, bounds: &Bounds, step: Step) -> Result<(), Violation> {
    match step {
        Step::At(id, event) => happen(world, bounds, id, event)?,
        Step::Cut => {
            world.budget.cuts -= u8::from(world.link.is_some());
            world.network.clear();
        }
        Step::DeliverLate(position) => {
            let message = world.late.remove(position);
            world.deliver(&message)?;
        }
        Step::Relay(position, to) => {
            let message = world.late.remove(position);
            world.deliver(&Message { to, ..Message::clone(&message) })?;
        }
        Step::Deliver(position) | Step::Delay(position) | Step::Repeat(position) => {
            let message = world.network.remove(position).expect("the message is on its way");
            if step != Step::Deliver(position) {
                world.budget.late -= 1;
                world.late.push(message.clone());
            }
            if step != Step::Delay(position) {
                world.link = Some(link_of(&message));
                world.deliver(&message)?;
            }
        }
    }

    let link = world.link;
    world.network.retain(|message| link.is_none_or(|link| link == link_of(message)));
    match world.network.is_empty() {
        true => world.end_exchange(),
        // No choice is left, so the states on the way need not be kept.
        false if link.is_some() && world.budget.cuts == 0 && world.budget.late == 0 => {
            take(world, bounds, Step::Deliver(0))
        }
        false => Ok(()),
    }
}

fn happen(world: &mut World, bounds: &Bounds, id: MemberId, event: Event) -> Result<(), Violation> {
    let needed = world.committed.last();
    let may_resend = world.budget.resends > 0;
    let serial = spend(world, event);

    if matches!(event, Event::Tear(_) | Event::Crash) && !bounds.keeps_record {
        // See the assumption in `raft/src/lost_vote.rs`.
        world.late.retain(|message| (message.to, message.kind) != (id, MessageKind::PreVoteResp));
    }

    if event == Event::Renew {
        let forwarder = Forwarder { id, term: world.member(id).raft.term() };
        world.renewals.push(Renewal { forwarder, committed: needed, last_led: world.last_led });
    }

    world.change(id, |member| match event {
        Event::Timeout => {
            member.lose_leader();
            member.raft.campaign();
        }
        Event::Tick => {
            member.raft.forget_leader();
            member.raft.tick();
        }
        Event::ReportDown => report_down(member),
        Event::WithdrawReport(leader) => member.raft.withdraw_report(leader),
        Event::Propose => propose(member, Bytes::from(vec![serial]), may_resend),
        Event::Resend => {
            let (data, _) = member.sent.remove(superseded(member).expect("a proposal is superseded"));
            propose(member, data, false);
        }
        Event::Read => {
            let context = Bytes::from(vec![serial]);
            member.reads.push((context.clone(), needed));
            member.raft.read(context).expect("a leader is known");
        }
        Event::Renew => {}
        Event::Transfer(to) => {
            member.raft.transfer_leader(to);
            member.raft.force_transfer();
        }
        // A leader that hands over or was removed takes none.
        Event::Change(kind, of) => {
            _ = member.raft.propose_change(EntryKind::ConfChange, encode_change(&[(kind, of)], serial))
        }
        Event::JointChange => {
            let added = bounds.next_voters.iter().map(|id| (ChangeKind::AddVoter, MemberId(*id)));
            let removed = member.raft.conf_state().voters.into_iter().map(|id| (ChangeKind::Remove, id));
            let changes: Vec<_> = removed.chain(added).collect();
            _ = member.raft.propose_change(EntryKind::ConfChangeV2, encode_change(&changes, serial));
        }
        Event::Crash => member.restart(),
        Event::Tear(writes) => member.tear(writes, bounds.keeps_record),
        Event::SlowDisk => member.slow_disk(),
        Event::Write => member.write_next(),
        Event::SlowStore => member.slow_store(),
        Event::Apply => member.apply_next(),
    })?;

    if matches!(event, Event::Tear(_) | Event::Crash) {
        world.track_disks(bounds);
    }
    Ok(())
}

/// Takes the event out of the budget. Returns a number that no other event of its kind has.
fn spend(world: &mut World, event: Event) -> u8 {
    let budget = &mut world.budget;
    let left = match event {
        Event::ReportDown => &mut budget.reports,
        Event::Propose => &mut budget.proposals,
        Event::Resend => &mut budget.resends,
        Event::Read => &mut budget.reads,
        Event::Renew => &mut budget.renewals,
        Event::Transfer(_) => &mut budget.transfers,
        Event::Change(..) | Event::JointChange => &mut budget.changes,
        Event::Crash => &mut budget.crashes,
        Event::Tear(_) => &mut budget.tears,
        Event::SlowDisk => &mut budget.slow_disks,
        Event::SlowStore => &mut budget.slow_stores,
        Event::Timeout | Event::Tick | Event::WithdrawReport(_) | Event::Write | Event::Apply => return 0,
    };
    *left = left.saturating_sub(1);
    *left
}

fn propose(member: &mut Member, data: Bytes, may_resend: bool) {
    let bound = if may_resend { member.raft.binding_term() } else { None };
    if member.raft.propose(vec![data.clone()]).is_ok() {
        member.sent.extend(bound.map(|term| (data, term)));
    }
}

/// Runs the timer of the fast election until its first campaign, or to its end.
fn report_down(member: &mut Member) {
    let leader = member.raft.leader_id();
    member.reported = Some((leader, member.raft.term()));
    member.raft.report_down(leader);

    while member.raft.needs_subticks() && member.raft.role() == Role::Follower {
        member.raft.subtick();
    }
}
