//! Records the changes of the members and of the alarms, and the revocations.

use crate::events::{Event, Kind};
use crate::handle::Handle;
use store::alarm::Alarms;
use store::roster::{Member, Roster};

/// Runs until the member stops. Start it when the member has caught up, or old changes get today's time.
pub async fn record_cluster_events(handle: Handle) {
    tokio::select! {
        () = record_members(&handle) => {}
        () = record_revocations(&handle) => {}
    }
}

async fn record_revocations(handle: &Handle) {
    let register = &handle.settings().certificates;
    let mut changes = register.changes();

    let mut known = register.ledger();
    while changes.changed().await.is_ok() {
        let ledger = register.ledger();
        for holder in ledger.revocations().filter(|holder| !known.is_revoked(holder)) {
            handle.events().add(Event::new(Kind::Revoked).with_detail(holder.to_string()));
        }
        known = ledger;
    }
}

async fn record_members(handle: &Handle) {
    let mut changes = handle.roster_changes();
    // A View would keep old keys in memory.
    let read = || {
        let view = handle.view();
        (view.roster().clone(), view.alarms().clone(), view.term())
    };

    let (mut roster, mut alarms, _) = read();
    while changes.changed().await.is_ok() {
        let (new_roster, new_alarms, term) = read();
        for event in member_events(&roster, &new_roster).into_iter().chain(alarm_events(&alarms, &new_alarms)) {
            handle.events().add(Event { term: Some(term), ..event });
        }
        roster = new_roster;
        alarms = new_alarms;
    }
}

fn member_events(before: &Roster, now: &Roster) -> Vec<Event> {
    let removed = before.members().filter(|member| now.get(member.id).is_none());
    let mut events: Vec<Event> =
        removed.map(|it| Event::about(Kind::MemberRemoved, it.id).with_detail(&it.name)).collect();

    let with_urls = |kind, member: &Member| Event::about(kind, member.id).with_detail(member.peer_urls.join(","));
    for member in now.members() {
        let Some(old) = before.get(member.id) else {
            events.push(with_urls(Kind::MemberAdded, member));
            continue;
        };
        if old.peer_urls != member.peer_urls {
            events.push(with_urls(Kind::MemberUpdated, member));
        }
        if old.is_learner && !member.is_learner {
            events.push(with_urls(Kind::MemberPromoted, member));
        }
    }
    events
}

fn alarm_events(before: &Alarms, now: &Alarms) -> Vec<Event> {
    let only_in = |alarms: &Alarms, other: &Alarms, kind| -> Vec<Event> {
        let rest = alarms.iter().filter(|alarm| other.iter().all(|it| it != *alarm));
        rest.map(|alarm| Event::about(kind, alarm.member).with_detail(alarm.kind.to_string())).collect()
    };
    [only_in(before, now, Kind::AlarmCleared), only_in(now, before, Kind::AlarmRaised)].concat()
}
