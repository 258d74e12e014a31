//! A queue that serves equal costs to its groups, and to the lanes of each group.
//!
//! Both levels use self-clocked fair queueing (Golestani, 1994). The first item of a lane is due at the virtual time at
//! which it became the first, plus its cost. The virtual time is that of the item served last. So a cheap item passes
//! costly ones, no item starves, and an empty lane needs no state. All changes take logarithmic time.
//!
//! A very costly item would miss its deadline that way. Only a part of its cost delays it, and the rest delays the next.

use foldhash::HashMap;
use std::collections::BTreeMap;
use std::hash::Hash;

/// Identifies the items that are served in their order of arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Lane {
    pub group: u64,
    pub connection: u64,
    /// The cheap requests of a connection do not wait behind its costly ones.
    pub is_costly: bool,
}

/// Whether an item leaves the queue as the result of [`FairQueue::next`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    InTurn,
    OutOfTurn,
}

/// Identifies a queued item.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ticket {
    pub lane: Lane,
    pub cost: usize,
    /// The part of the cost that delays the item itself.
    advance: usize,
    /// Its number in the order of arrival.
    pub sequence: u64,
}

/// One level: members in the order of their turns.
struct Turns<K, V> {
    now: u128,
    members: HashMap<K, Member<V>>,
    /// By the due time, and the sequence number of the first item.
    order: BTreeMap<(u128, u64), K>,
}

struct Member<V> {
    start: u128,
    place: Option<(u128, u64)>,
    content: V,
}

impl<K, V> Default for Turns<K, V> {
    fn default() -> Self {
        Turns { now: 0, members: HashMap::default(), order: BTreeMap::new() }
    }
}

impl<K: Copy + Eq + Hash, V: Default> Turns<K, V> {
    /// Changes a member, of which an item may have been `served`. `change` returns its new first item.
    fn update(&mut self, key: K, served: Option<Ticket>, change: impl FnOnce(&mut V) -> Option<Ticket>) {
        let new = || Member { start: self.now, place: None, content: V::default() };
        let member = self.members.entry(key).or_insert_with(new);
        if let Some(((due, _), served)) = member.place.zip(served) {
            member.start += served.cost as u128;
            self.now = self.now.max(due);
        }
        let place = change(&mut member.content).map(|first| (member.start + first.advance as u128, first.sequence));
        let before = std::mem::replace(&mut member.place, place);
        if before != place {
            before.and_then(|before| self.order.remove(&before));
            self.order.extend(place.map(|place| (place, key)));
        }
        if place.is_none() {
            self.members.remove(&key);
        }
    }

    /// The members, in the order of their turns.
    fn iter(&self) -> impl DoubleEndedIterator<Item = &V> {
        self.order.values().map(|key| &self.members[key].content)
    }
}

/// By sequence number.
type Items<T> = BTreeMap<u64, (Ticket, T)>;

struct Group<T> {
    lanes: Turns<Lane, Items<T>>,
    /// The next turn goes to the newest item of the last lane.
    serves_newest: bool,
}

impl<T> Default for Group<T> {
    fn default() -> Self {
        Group { lanes: Turns::default(), serves_newest: false }
    }
}

impl<T> Group<T> {
    fn next(&self) -> Option<Ticket> {
        match self.serves_newest {
            true => Some(self.lanes.iter().next_back()?.values().next_back()?.0),
            false => oldest(self.lanes.iter().next()?),
        }
    }
}

fn oldest<T>(items: &Items<T>) -> Option<Ticket> {
    Some(items.values().next()?.0)
}

pub(crate) struct FairQueue<T> {
    groups: Turns<u64, Group<T>>,
    sequence: u64,
    advance_max: usize,
    alternates: bool,
}

impl<T> FairQueue<T> {
    /// At most `advance_max` of its own cost delays an item.
    ///
    /// If it `alternates`, every second turn of a group goes to a new item.
    pub fn new(advance_max: usize, alternates: bool) -> FairQueue<T> {
        FairQueue { groups: Turns::default(), sequence: 0, advance_max, alternates }
    }

    pub fn push(&mut self, lane: Lane, cost: usize, item: T) -> Ticket {
        self.sequence += 1;
        let ticket = Ticket { lane, cost, advance: cost.min(self.advance_max), sequence: self.sequence };
        self.update(lane, None, |items| _ = items.insert(ticket.sequence, (ticket, item)));
        ticket
    }

    /// The item whose turn it is.
    pub fn next(&self) -> Option<Ticket> {
        self.groups.iter().next()?.next()
    }

    /// The oldest item of a lane.
    pub fn first_of(&self, lane: Lane) -> Option<Ticket> {
        oldest(&self.groups.members.get(&lane.group)?.content.lanes.members.get(&lane)?.content)
    }

    /// Removes an item if it is still queued.
    pub fn remove(&mut self, ticket: Ticket, order: Order) -> Option<T> {
        let mut removed = None;
        self.update(ticket.lane, (order == Order::InTurn).then_some(ticket), |items| {
            removed = items.remove(&ticket.sequence)
        });
        Some(removed?.1)
    }

    fn update(&mut self, lane: Lane, served: Option<Ticket>, change: impl FnOnce(&mut Items<T>)) {
        self.groups.update(lane.group, served, |group| {
            group.lanes.update(lane, served.filter(|_| !group.serves_newest), |items| {
                change(items);
                oldest(items)
            });
            group.serves_newest ^= served.is_some() && self.alternates;
            group.next()
        });
    }

    /// The oldest item and the length of each lane.
    pub fn lanes(&self) -> impl Iterator<Item = (&(Ticket, T), usize)> {
        let lanes = self.groups.iter().flat_map(|group| group.lanes.iter());
        lanes.filter_map(|items| Some((items.values().next()?, items.len())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The digits of an item are its group, its connection and its number.
    fn served(alternates: bool, items: &[u64], cost: fn(u64) -> usize) -> Vec<u64> {
        let mut queue = FairQueue::new(3, alternates);
        for &item in items {
            queue.push(Lane { group: item / 100, connection: item / 10, is_costly: false }, cost(item), item);
        }
        let served = std::iter::from_fn(|| queue.remove(queue.next()?, Order::InTurn)).collect();
        assert!(queue.groups.members.is_empty());
        served
    }

    #[test]
    fn more_connections_give_a_group_no_more_turns() {
        let served = served(false, &[110, 111, 120, 130, 210, 211, 212], |_| 1);
        assert_eq!(served, [110, 210, 120, 211, 130, 212, 111]);
    }

    #[test]
    fn connections_are_served_equal_costs() {
        let cost = |item| if item < 120 { 3 } else { 1 };
        let served = served(false, &[110, 111, 120, 121, 122, 123, 124, 125], cost);
        assert_eq!(served, [120, 121, 110, 122, 123, 124, 111, 125]);
    }

    #[test]
    fn most_of_a_high_cost_delays_the_next_item() {
        let cost = |item| if item < 120 { 1_000 } else { 1 };
        let served = served(false, &[110, 111, 120, 121, 122, 123, 124, 125], cost);
        assert_eq!(served, [120, 121, 110, 122, 123, 124, 125, 111]);
    }

    #[test]
    fn an_alternating_queue_serves_both_ends_of_a_lane_and_of_a_group() {
        assert_eq!(served(true, &[110, 111, 112, 113], |_| 1), [110, 113, 111, 112]);
        assert_eq!(served(true, &[110, 120, 130, 140], |_| 1), [110, 140, 120, 130]);
    }
}
