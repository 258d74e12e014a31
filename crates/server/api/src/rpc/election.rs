//! `v3electionpb.Election`: leader election under a name, and the leader's value. [`queue`] implements the waiting.

use super::actor::Actor;
use super::answer::{encoded, read_error, wire_header, without_code};
use super::budget::is_long;
use super::gate::Permit;
use super::queue::{self, Candidate, Purpose, Queue, Session, decoded};
use super::streams::Responses;
use super::watch_long::Pieces;
use bytes::Bytes;
use grpc::{Code, Status};
use member::hub::{EventKind, Response};
use node::shares::Length;
use node::{Error, Handle, Unavailable, View};
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::watch_create_request::FilterType;
use proto::etcdserverpb::{DeleteRangeRequest, RangeRequest, WatchCreateRequest};
use proto::mvccpb::KeyValue;
use proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest, ProclaimResponse,
    ResignRequest, ResignResponse,
};
use store::{ReadError, Refusal};

pub(super) async fn campaign(mut permit: Permit<'_>, request: CampaignRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    let CampaignRequest { name, lease, value } = request;
    // In etcd every campaign reads the queue with a range.
    permit.range_view(Queue::new(&name).read()).await.map_err(|error| without_code(&error))?;
    let candidate = Candidate { name: name.clone(), lease, purpose: Purpose::Election(value) };
    let acquired = queue::acquire(Actor::new(&permit), candidate).await?;
    let leader = LeaderKey { name, key: acquired.key, rev: acquired.created, lease: acquired.lease };
    Ok(encoded(&CampaignResponse {
        header: Some(wire_header(&handle.header(acquired.revision))),
        leader: Some(leader),
    }))
}

pub(super) async fn proclaim(permit: Permit<'_>, request: ProclaimRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    let leader = request.leader.ok_or_else(no_leader_key)?;
    let actor = Actor::new(&permit);
    let session = Session::open(&actor, leader.lease).await?;
    let revision = match queue::proclaim(&actor, &leader.key, leader.rev, request.value, session.lease).await {
        Ok(revision) => revision,
        Err(status) => {
            session.discard(&actor).await;
            return Err(status);
        }
    };
    Ok(encoded(&ProclaimResponse { header: Some(wire_header(&handle.header(revision))) }))
}

/// As in etcd, this also succeeds if the caller is not the leader.
pub(super) async fn resign(permit: Permit<'_>, request: ResignRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    let leader = request.leader.ok_or_else(no_leader_key)?;
    let delete = DeleteRangeRequest { key: leader.key.clone(), ..Default::default() };
    let actor = Actor::new(&permit);
    let deleted =
        queue::if_created(&actor, &[(&leader.key, leader.rev)], Request::RequestDeleteRange(delete), None).await;
    let reply = deleted.map_err(|error| without_code(&error))?;
    Ok(encoded(&ResignResponse { header: Some(wire_header(&handle.header(reply.revision))) }))
}

pub(super) async fn leader(mut permit: Permit<'_>, request: LeaderRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    handle.linearizable().await.map_err(|error| without_code(&error))?;
    let queue = Queue::new(&request.name);
    let view = permit.range_view(queue.read()).await.map_err(|error| without_code(&error))?;
    let revision = view.revision();
    match oldest(&Actor::new(&permit), view, &queue, revision).await.map_err(|error| read_error(handle, error))? {
        Some(kv) => Ok(response(handle, revision, kv)),
        None => Err(Status::new(Code::Unknown, "election: no leader")),
    }
}

/// Streams each leader and each value that it proclaims, once and in order, until the client disconnects.
pub(super) async fn observe(
    mut permit: Permit<'_>,
    request: LeaderRequest,
    outbound: Responses<'_>,
) -> Result<(), Status> {
    let handle = permit.handle();
    handle.linearizable().await.map_err(|error| without_code(&error))?;
    let queue = Queue::new(&request.name);
    let mut now = match permit.range_view(queue.read()).await {
        Ok(view) => view.revision(),
        // As in etcd, a refused call ends without an error.
        Err(Error::Refused(_)) => return Ok(()),
        Err(error) => return Err(without_code(&error)),
    };
    let mut observer = Observer { actor: Actor::new(&permit), outbound, queue, last_sent: None };
    loop {
        now = match observer.follow_leader(now).await? {
            End::Changed(revision) => revision,
            End::Interrupted => handle.view().revision(),
        };
    }
}

/// The state of one `Observe` call.
struct Observer<'a> {
    actor: Actor,
    outbound: Responses<'a>,
    queue: Queue,
    /// The key and revision of the last value sent, which prevent a duplicate after a compaction. The revision alone is
    /// not enough, because one txn can write several candidates.
    last_sent: Option<(Bytes, i64)>,
}

/// Why the observer stopped following a leader.
enum End {
    /// The leader's key was deleted in this revision, or the first candidate arrived. Its View is published, because
    /// closing a watch stream waits for the publisher.
    Changed(i64),
    /// The next events have been compacted, or the user has lost the permission.
    Interrupted,
}

impl Observer<'_> {
    /// Streams the values of the leader at revision `now`, if there is one, until the leader changes.
    async fn follow_leader(&mut self, now: i64) -> Result<End, Status> {
        let view = self.actor.view(self.queue.read()).map_err(|error| without_code(&error))?;
        let kv = match oldest(&self.actor, view, &self.queue, now).await {
            Ok(Some(kv)) => kv,
            Ok(None) => return self.await_candidate(now).await,
            Err(ReadError::Refusal(Refusal::Compacted)) => return Ok(End::Interrupted),
            Err(error) => return Err(read_error(&self.actor.handle, error)),
        };
        let mut watching = Pieces::open(&self.actor);
        watching.stream.create(
            self.actor.caller.clone(),
            WatchCreateRequest { key: kv.key.clone(), start_revision: now + 1, ..Default::default() },
        );
        self.send_value(now, kv).await?;
        loop {
            let Some(Response { events, .. }) = self.next(&mut watching).await? else {
                return Ok(End::Interrupted);
            };
            for event in events {
                let kv = decoded(&event.kv);
                match event.kind {
                    // A response from history has the store's revision, which may be past that of the next leader.
                    EventKind::Put => self.send_value(kv.mod_revision, kv).await?,
                    EventKind::Delete => return Ok(End::Changed(kv.mod_revision)),
                }
            }
        }
    }

    /// Waits until an empty queue has a candidate. If a txn adds several, the first event need not be the leader's.
    async fn await_candidate(&self, now: i64) -> Result<End, Status> {
        let mut watching = Pieces::open(&self.actor);
        watching.stream.create(
            self.actor.caller.clone(),
            WatchCreateRequest {
                key: self.queue.from.clone(),
                range_end: self.queue.end.clone(),
                start_revision: now + 1,
                filters: vec![FilterType::Nodelete.into()],
                ..Default::default()
            },
        );
        let response = self.next(&mut watching).await?;
        Ok(response.map_or(End::Interrupted, |response| End::Changed(decoded(&response.events[0].kv).mod_revision)))
    }

    /// Waits until the client can receive, then returns the next response with events. Returns `None` if the watch is
    /// canceled.
    async fn next(&self, watching: &mut Pieces) -> Result<Option<Response>, Status> {
        self.outbound.ready().await?;
        loop {
            match watching.next().await {
                None => return Err(without_code(&Unavailable::Stopped.into())),
                Some(response) if response.canceled => return Ok(None),
                Some(response) if response.events.is_empty() => {}
                Some(response) => return Ok(Some(response)),
            }
        }
    }

    async fn send_value(&mut self, revision: i64, kv: KeyValue) -> Result<(), Status> {
        let value = Some((kv.key.clone(), kv.mod_revision));
        if value == self.last_sent {
            return Ok(());
        }
        self.last_sent = value;
        self.outbound.ready().await?;
        self.outbound.send(response(&self.actor.handle, revision, kv))
    }
}

/// The first candidate in the queue at `revision`.
async fn oldest(actor: &Actor, view: View, queue: &Queue, revision: i64) -> Result<Option<KeyValue>, ReadError> {
    let request = RangeRequest {
        key: queue.from.clone(),
        range_end: queue.end.clone(),
        revision,
        sort_order: SortOrder::Ascend.into(),
        sort_target: SortTarget::Create.into(),
        limit: 1,
        ..Default::default()
    };
    let (shares, is_long) = (actor.handle.shares(), is_long(&view, &request));
    let found =
        shares.read_records(&actor.flow, Length::long_if(is_long), &mut None, move || view.range(&request)).await;
    Ok(found?.kvs.first().map(decoded))
}

fn response(handle: &Handle, revision: i64, kv: KeyValue) -> Bytes {
    encoded(&LeaderResponse { header: Some(wire_header(&handle.header(revision))), kv: Some(kv) })
}

pub(super) fn no_leader_key() -> Status {
    Status::new(Code::Unknown, "\"leader\" field must be provided")
}
