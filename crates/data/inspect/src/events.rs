//! Merges the records of all members into one list, in which each change of leader has its cause.

mod causes;
mod elections;
mod ending;
mod others;
mod outages;
mod records;
#[cfg(test)]
mod tests;

use proto::quoratepb::{EventList, MemberSurvey};

pub(crate) use causes::Cause;
pub(crate) use elections::CHANGED as LEADER_CHANGED;
pub(crate) use outages::Outage;
use records::Records;

/// The events of the last `seconds`, from the records in these observations.
pub fn events(members: &[MemberSurvey], seconds: u32) -> EventList {
    let records = Records::of(members);
    let changes = elections::changes(&records);

    let mut events = others::events(&records, &changes);
    events.extend(elections::events(&records, &changes));
    events.extend(outages::all(&records, &changes).iter().map(Outage::event));
    events.retain(|event| event.time >= records.now - f64::from(seconds));
    events.sort_by(|one, other| one.time.total_cmp(&other.time));
    EventList { events, missing: records.missing }
}

/// The outages that have ended in the last `seconds`, oldest first, and the time of the survey.
pub(crate) fn outages(members: &[MemberSurvey], seconds: u32) -> (Vec<Outage>, f64) {
    let records = Records::of(members);
    let mut all = outages::all(&records, &elections::changes(&records));
    all.retain(|outage| outage.end >= records.now - f64::from(seconds));
    (all, records.now)
}
