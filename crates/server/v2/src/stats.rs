//! `/v2/stats/self`, `/v2/stats/leader` and `/v2/stats/store`

use crate::access::Credentials;
use crate::counts::Counts;
use crate::error::Failure;
use crate::{response, time};
use http::{Method, Response, StatusCode};
use member::ids::MemberId;
use net::page::Body;
use node::Handle;
use peer::LinkStats;
use raft::Role;
use serde_json::json;
use store::auth::Operation;
use syntax::go;

/// When this member started.
pub(crate) struct Started(u64);

impl Default for Started {
    fn default() -> Started {
        Started(time::now())
    }
}

/// Returns the JSON of a page.
pub(crate) type Page = fn(&Handle) -> Result<String, Failure>;

/// The page at this path below `/v2/stats`.
pub(crate) fn page(path: &[u8]) -> Option<Page> {
    match path {
        b"/self" => Some(member),
        b"/leader" => Some(leader),
        b"/store" => Some(|handle| Ok(handle.extension::<Counts>().to_json())),
        _ => None,
    }
}

pub(crate) async fn answer(credentials: &Credentials<'_>, page: Page, method: &Method) -> Response<Body> {
    if let Some(refusal) = response::refuse_method(method, "GET") {
        return refusal;
    }
    let permitted = credentials.permit(|who| who.may(Operation::Authenticated)).await;
    match permitted.map_err(Failure::from).and_then(|_| page(credentials.handle)) {
        Ok(text) => response::json(StatusCode::OK, text),
        Err(failure) => failure.response(),
    }
}

fn member(handle: &Handle) -> Result<String, Failure> {
    let status = handle.status();
    let state = match status.role {
        Role::Follower => "StateFollower",
        Role::PreCandidate => "StatePreCandidate",
        Role::Candidate => "StateCandidate",
        Role::Leader => "StateLeader",
    };
    let (now, started) = (time::now(), handle.extension::<Started>().0);
    let uptime = handle.leader_elected().map_or(now.saturating_sub(started), |at| at.elapsed().as_nanos() as u64);
    let links = handle.peers().link_stats();
    let sum = |count: fn(&LinkStats) -> u64| links.values().map(count).sum::<u64>();
    let (name, id, started) = (go::json::string(&handle.settings().name), status.id.hex(), time::format(started));
    let leader = if status.leader == MemberId::NONE { String::new() } else { status.leader.hex() };
    let (elected, uptime) = (time::format(now.saturating_sub(uptime)), go::Duration(uptime.cast_signed()));
    let (received, sent) = (sum(|link| link.received_appends), sum(|link| link.sent_appends));
    // Scripts match this text, so the fields keep etcd's order.
    Ok([
        format!(r#"{{"name":{name},"id":"{id}","state":"{state}","startTime":"{started}","#),
        format!(r#""leaderInfo":{{"leader":"{leader}","uptime":"{uptime}","startTime":"{elected}"}},"#),
        format!(r#""recvAppendRequestCnt":{received},"sendAppendRequestCnt":{sent}}}"#),
    ]
    .concat())
}

fn leader(handle: &Handle) -> Result<String, Failure> {
    if !handle.leads() {
        return Err(Failure::new(StatusCode::FORBIDDEN, "not current leader"));
    }
    let followers = handle.peers().link_stats().into_iter().map(|(id, link)| {
        let trips = link.round_trips;
        let latency = json!({
            "current": trips.latest,
            "average": trips.mean(),
            "standardDeviation": trips.deviation(),
            "minimum": trips.minimum,
            "maximum": trips.maximum,
        });
        (
            id.hex(),
            json!({ "latency": latency, "counts": { "fail": link.sent_failures, "success": link.sent_appends } }),
        )
    });
    let followers = serde_json::Value::Object(followers.collect());
    Ok(format!(r#"{{"leader":"{}","followers":{followers}}}"#, handle.settings().member_id.hex()))
}
