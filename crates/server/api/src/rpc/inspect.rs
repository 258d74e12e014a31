//! `quoratepb.Inspect`: sizes, health and activity.

use super::answer::{encoded, linearizable, status_of, wire_header};
use super::audited;
use super::gate::Permit;
use super::login::check_password;
use crate::inspection;
use bytes::Bytes;
use grpc::Status;
use node::Handle;
use node::shares::Length;
use prost::Message;
use proto::etcdserverpb::ResponseHeader;
use proto::quoratepb::{
    ActivityRequest, ActivityResponse, Counters, MemberSurvey, Observation, PeerRequest, ReportBackupRequest,
    ReportBackupResponse, SurveyRequest, SurveyResponse, UsageRequest, UsageResponse,
};
use store::auth::Operation;
use store::keys::KeyRange;

/// A longer cursor is ignored. That of seven members has about 4 KiB.
const CURSOR_BYTES_MAX: usize = 16 << 10;
/// The number of changes that one call follows through the history.
const HISTORY_CHANGES_MAX: usize = 4_000_000;

/// The range of the keys with a prefix, as on the wire.
pub(super) fn range_of(prefix: &Bytes) -> (Bytes, Bytes) {
    let all = Bytes::from_static(&[0]);
    let end =
        prefix.iter().rposition(|byte| *byte < u8::MAX).map(|last| [&prefix[..last], &[prefix[last] + 1]].concat());
    (if prefix.is_empty() { all.clone() } else { prefix.clone() }, end.map_or(all, Bytes::from))
}

pub(super) async fn usage(mut permit: Permit<'_>, request: UsageRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    if !request.serializable {
        linearizable(handle).await?;
    }
    let (key, range_end) = range_of(&request.prefix);
    let view = permit.range_view(Operation::Read { key: &key, range_end: &range_end }).await;
    let view = view.map_err(|error| status_of(&error))?;
    let header = header(handle, view.revision());
    let is_history = request.history;
    let is_long = is_history || view.count(KeyRange::from_wire(&key, &range_end)) > net::ELEMENTS_INLINE_MAX;
    let add_up = move || {
        let mut usage = ::inspect::Usage::new(request);
        let keys = KeyRange::from_wire(&key, &range_end);
        let add = |key: &[u8], bytes, versions| usage.add(key, bytes, versions);
        let mut is_partial = false;
        match is_history {
            true => is_partial = !view.each_history_size(keys, HISTORY_CHANGES_MAX, add),
            false => view.each_size(keys, add),
        }
        encoded(&UsageResponse { header, is_partial, ..usage.finish() })
    };
    Ok(permit.read(Length::long_if(is_long), add_up).await)
}

pub(super) async fn survey(permit: Permit<'_>, request: SurveyRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    let SurveyRequest { local, cursor, name, password, event_seconds, sample_seconds } = request;
    let cursor = Some(cursor).filter(|cursor| cursor.len() <= CURSOR_BYTES_MAX).map(|cursor| cursor.to_vec());
    let user = match name.is_empty() {
        true => permit.caller().user.clone(),
        // A survey is repeated every second, so a password that is remembered gets no line.
        false => {
            let entry = audited::current(handle).inspect(|entry| audited::identify_login(entry, handle, &name));
            let checked = check_password(&permit, name, password).await;
            checked.inspect_err(|_| entry.iter().for_each(|entry| entry.record(|_| {})))?
        }
    };
    let request = PeerRequest { event_seconds, sample_seconds, ..PeerRequest::default() };
    let members = inspection::survey(handle, local, &request).await;
    let previous = cursor.and_then(|cursor| SurveyResponse::decode(&cursor[..]).ok()).unwrap_or_default();
    let response = match local {
        true => SurveyResponse { members, ..SurveyResponse::default() },
        false => net::blocking(move || analyse(members, &previous.members, &request)).await,
    };

    let members = response.members.iter().map(for_cursor).collect();
    let cursor = encoded(&SurveyResponse { members, ..Default::default() });
    let (view, token) = (handle.view(), &handle.settings().restore_token);
    let (lineage, restore_token) = if local { (view.lineage().to_string(), token.clone()) } else { Default::default() };
    let header = header(handle, view.revision());
    Ok(encoded(&SurveyResponse { header, cursor, user, lineage, restore_token, ..response }))
}

/// Judges the cluster, and replaces the records of its members by the merged ones.
fn analyse(mut members: Vec<MemberSurvey>, previous: &[MemberSurvey], request: &PeerRequest) -> SurveyResponse {
    let diagnosis = Some(::inspect::diagnose(&mut members, previous));
    let events = (request.event_seconds > 0).then(|| ::inspect::events(&members, request.event_seconds));
    let samples = ::inspect::samples::merge(&members, request.sample_seconds);

    members.iter_mut().flat_map(|member| &mut member.observation).for_each(|it| it.record = None);
    SurveyResponse { members, diagnosis, events, samples, ..SurveyResponse::default() }
}

/// What the next diagnosis needs of a member.
fn for_cursor(member: &MemberSurvey) -> MemberSurvey {
    let observation = member.observation.as_ref().map(|observation| {
        let counters = observation.counters.clone().map(|all| Counters { round_trips: Default::default(), ..all });
        let Observation { committed, applied, pending, .. } = *observation;
        Observation { committed, applied, pending, counters, ..Observation::default() }
    });
    MemberSurvey { id: member.id, observation, ..MemberSurvey::default() }
}

pub(super) async fn activity(permit: Permit<'_>, request: ActivityRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    let activity = inspection::activity(handle, request, &permit.caller().user).await;
    Ok(encoded(&ActivityResponse { header: header(handle, handle.view().revision()), ..activity }))
}

pub(super) async fn report_backup(permit: Permit<'_>, request: ReportBackupRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    crate::backups::record_report(handle, &request);
    Ok(encoded(&ReportBackupResponse { header: header(handle, handle.revision()) }))
}

fn header(handle: &Handle, revision: i64) -> Option<ResponseHeader> {
    Some(wire_header(&handle.header(revision)))
}
