//! Merges the records of all members into one list, in which each change of leader has its cause.

mod causes;
mod elections;
mod ending;
mod others;
mod records;
#[cfg(test)]
mod tests;

use proto::quoratepb::{EventList, MemberSurvey};

pub(crate) use causes::Cause;
pub(crate) use elections::CHANGED as LEADER_CHANGED;
use records::Records;

/// The events of the last `seconds`, from the records in these observations.
pub fn events(members: &[MemberSurvey], seconds: u32) -> EventList {
    let records = Records::of(members);
    let changes = elections::changes(&records);

    let mut events = others::events(&records, &changes);
    events.extend(elections::events(&records, &changes));
    events.retain(|event| event.time >= records.now - f64::from(seconds));
    events.sort_by(|one, other| one.time.total_cmp(&other.time));
    EventList { events, missing: records.missing }
}
