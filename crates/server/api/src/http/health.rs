//! `/health`: checks alarms, the leader and a linearizable read, and reports the first failure.

use crate::metrics;
use bytes::Bytes;
use http::{Response, StatusCode};
use net::page::{error, text};
use node::{Error, Handle, Unavailable};
use parking_lot::Mutex;
use std::time::Instant;
use store::{AlarmKind, Alarms};
use syntax::go;
use telemetry::logging::throttle::Quota;

pub(super) async fn answer(handle: &Handle, query: &str) -> Response<Bytes> {
    let reason = reason(handle, query).await;
    metrics::health(reason.is_none());
    match reason {
        None => text(r#"{"health":"true","reason":""}"#.to_owned()),
        Some(reason) => {
            static LINES: Mutex<Quota> = Mutex::new(Quota::new(1));
            if LINES.lock().take(Instant::now()) {
                tracing::warn!(reason, "serving /health false");
            }
            let reason = serde_json::Value::from(reason);
            error(StatusCode::SERVICE_UNAVAILABLE, &format!(r#"{{"health":"false","reason":{reason}}}"#))
        }
    }
}

/// Why the member is not healthy.
async fn reason(handle: &Handle, query: &str) -> Option<String> {
    let excluded: Vec<String> = go::query::values(query, "exclude").collect();
    let is_serializable = go::query::values(query, "serializable").next().is_some_and(|value| value == "true");
    let alarm = alarm_reason(handle.view().alarms(), &excluded);
    if alarm.is_some() {
        return alarm;
    }
    if is_serializable {
        return None;
    }
    if !handle.has_leader() {
        return Some("RAFT NO LEADER".to_owned());
    }
    read(handle).await.err().map(|error| format!("RANGE ERROR:{error}"))
}

/// A linearizable read, which fails if that of a client would.
pub(super) async fn read(handle: &Handle) -> Result<(), Error> {
    match handle.outage() {
        _ if handle.is_leaving() => Err(Error::Other("this member is being removed".to_owned())),
        None | Some(Unavailable::DiskFull) => handle.linearizable().await,
        Some(outage) => Err(outage.into()),
    }?;
    // Only the metrics port is open then. A rolling restart must not go on to the next member.
    if node::tasks::is_initial_auth_pending(handle) {
        return Err(Error::Other("authentication is not enabled yet; see the log".to_owned()));
    }
    // A restored cluster has a leader long before all its members vote.
    if !handle.is_port_open() && handle.view().lineage().is_restored() {
        return Err(Unavailable::Starting.into());
    }
    Ok(())
}

fn alarm_reason(alarms: &Alarms, excluded: &[String]) -> Option<String> {
    let name = |kind| match kind {
        AlarmKind::NO_SPACE => "NOSPACE",
        AlarmKind::CORRUPT => "CORRUPT",
        _ => "UNKNOWN",
    };
    let mut names = alarms.iter().map(|alarm| name(alarm.kind));
    let active = names.find(|name| !excluded.iter().any(|excluded| excluded == name))?;
    Some(format!("ALARM {active}"))
}

#[cfg(test)]
mod tests {
    use member::ids::MemberId;

    use super::*;

    #[test]
    fn alarms_can_be_excluded() {
        let mut alarms = Alarms::default();
        assert_eq!(alarm_reason(&alarms, &[]), None);
        alarms.activate(MemberId(3), AlarmKind::NO_SPACE);
        alarms.activate(MemberId(4), AlarmKind::CORRUPT);
        assert_eq!(alarm_reason(&alarms, &[]).as_deref(), Some("ALARM NOSPACE"));
        let excluded = ["NOSPACE".to_owned()];
        assert_eq!(alarm_reason(&alarms, &excluded).as_deref(), Some("ALARM CORRUPT"));
    }
}
