//! The wait queue of a lock or election: the keys under one prefix, ordered by creation. This is etcd's recipe from
//! `client/v3/concurrency`, which its server also uses.
//!
//! ```text
//!   name/5f   created at 7   holds the lock
//!   name/3a   created at 9   waits for name/5f to be deleted
//!   name/c1   created at 12  waits for name/3a to be deleted
//! ```
//!
//! Each entry is a key that is named after its lease and attached to it. A waiter waits only for its predecessor, so a
//! deletion wakes one waiter. A waiter costs one task and a watch on two keys.
//!
//! Finding the predecessor needs no quorum: all older keys were applied before the waiter's own key, and a deleted key
//! can only return with a newer revision. Waiters therefore survive the loss of a leader. After waiting, one
//! linearizable read confirms that the waiter's key still exists.
//!
//! Each call runs in its own task, which deletes the key if the client disconnects.

use super::actor::Actor;
use super::answer::without_code;
use super::budget::WORK_INLINE_MAX;
use super::watch_long::Pieces;
use bytes::Bytes;
use fair::Grant;
use grpc::{Code, Status};
use member::hub::Response;
use node::shares::Length;
use node::{Error, Unavailable, View};
use prost::Message;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::watch_create_request::FilterType;
use proto::etcdserverpb::{
    Compare, DeleteRangeRequest, InternalRaftRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest,
    RequestOp, TxnRequest, WatchCreateRequest,
};
use proto::mvccpb::KeyValue;
use std::time::Duration;
use store::auth::Operation;
use store::keys::KeyRange;
use store::{OpReply, Reply, TxnReply};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// The TTL of the lease that the server grants if the client specifies none (etcd's default).
const SESSION_TTL_SECONDS: i64 = 60;
/// The maximum number of retries for removing an entry. Removal fails if there is no leader for a long time.
const LEAVE_RETRIES_MAX: usize = 10;
/// The pause between these retries. It ends early if the key is deleted.
const LEAVE_PAUSE: Duration = Duration::from_millis(500);

/// A request to join a queue.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    /// The name, without the slash.
    pub(super) name: Bytes,
    /// If 0, the server grants a lease.
    pub(super) lease: i64,
    pub(super) purpose: Purpose,
}

/// What the queue is for.
#[derive(Clone, Debug)]
pub(super) enum Purpose {
    Lock,
    /// Holds the value to proclaim.
    Election(Bytes),
}

/// An entry that has reached the front of its queue.
#[derive(Debug)]
pub(super) struct Acquired {
    pub(super) key: Bytes,
    /// The revision that created the key.
    pub(super) created: i64,
    pub(super) lease: i64,
    /// The revision for the response header.
    pub(super) revision: i64,
}

/// A lease, and whether the server granted it for this call.
#[derive(Clone, Copy, Debug)]
pub(super) struct Session {
    pub(super) lease: i64,
    is_implicit: bool,
}

/// The key range of a queue.
#[derive(Clone, Debug)]
pub(super) struct Queue {
    pub(super) from: Bytes,
    pub(super) end: Bytes,
}

struct Entry {
    queue: Queue,
    key: Bytes,
    created: i64,
    /// The value of the existing key, or the candidate's value if the key is new.
    value: Bytes,
    /// Whether this call created the key.
    is_new: bool,
    /// The store's revision when the candidate joined.
    revision: i64,
    session: Session,
}

/// Joins the queue and waits to reach its front. The entry is removed if the client disconnects.
pub(super) async fn acquire(actor: Actor, candidate: Candidate) -> Result<Acquired, Status> {
    let value_bytes = if let Purpose::Election(value) = &candidate.purpose { value.len() } else { 0 };
    // The call waits, and not the task, so that a cancelled call does not join later. The txn names its key three times.
    let turn = actor.handle.turn(&actor.flow, 3 * candidate.name.len() + value_bytes).await;
    let turn = turn.map_err(|error| without_code(&error))?;
    let (sender, receiver) = oneshot::channel();
    let run = run_candidate(Actor { is_scheduled: false, ..actor }, candidate, turn, sender);
    tokio::spawn(async move {
        let _panics = os::threads::ConnectionGuard;
        run.await;
    });
    receiver.await.unwrap_or_else(|_| Err(stopped()))
}

async fn run_candidate(
    actor: Actor,
    candidate: Candidate,
    turn: Option<Grant>,
    mut sender: oneshot::Sender<Result<Acquired, Status>>,
) {
    let entry = match join(&actor, &candidate).await {
        Ok(entry) => entry,
        // The client may have disconnected.
        Err(status) => return drop(sender.send(Err(status))),
    };
    drop(turn);
    let stalled = || without_code(&Unavailable::TimeoutStalled.into());
    let outcome = tokio::select! {
        outcome = Box::pin(wait(&actor, &candidate.purpose, &entry)) => outcome,
        () = sender.closed() => Err(Status::canceled()),
        () = actor.handle.until_long_outage() => Err(stalled()),
    };
    match outcome {
        Ok(revision) => {
            let Entry { key, created, session: Session { lease, .. }, .. } = &entry;
            let acquired = Acquired { key: key.clone(), created: *created, lease: *lease, revision };
            // An existing key stays, because an earlier call may have acquired it.
            if sender.send(Ok(acquired)).is_err() && entry.is_new {
                leave(&actor, &entry, LEAVE_RETRIES_MAX).await;
            }
        }
        // The key stays. A deletion could take effect after the client has acquired it through another member.
        Err(status) if status == stalled() || status == stopped() => {
            drop(sender.send(Err(status)));
            entry.session.discard(&actor).await;
        }
        Err(status) => {
            leave(&actor, &entry, if sender.is_closed() { LEAVE_RETRIES_MAX } else { 0 }).await;
            drop(sender.send(Err(status)));
        }
    }
}

impl Queue {
    /// The queue for `name`: the keys with the prefix `name/`.
    pub(super) fn new(name: &[u8]) -> Queue {
        const AFTER_SLASH: u8 = b'/' + 1;
        Queue { from: [name, b"/"].concat().into(), end: [name, &[AFTER_SLASH]].concat().into() }
    }

    /// The operation that reads the whole queue.
    pub(super) fn read(&self) -> Operation<'_> {
        Operation::Read { key: &self.from, range_end: &self.end }
    }

    fn keys(&self) -> KeyRange<'_> {
        KeyRange::Span { from: &self.from, end: &self.end }
    }
}

impl Session {
    /// The client's lease, or a new one.
    pub(super) async fn open(actor: &Actor, lease: i64) -> Result<Session, Status> {
        if lease != 0 {
            return Ok(Session { lease, is_implicit: false });
        }
        let grant = LeaseGrantRequest { ttl: SESSION_TTL_SECONDS, id: actor.handle.next_lease_id() };
        let command = InternalRaftRequest { lease_grant: Some(grant), ..Default::default() };
        actor.propose(command).await.map_err(|error| without_code(&error))?;
        Ok(Session { lease: grant.id, is_implicit: true })
    }

    /// After a failed call, revokes the lease if the server granted it. If that fails too, the lease expires.
    pub(super) async fn discard(self, actor: &Actor) {
        if self.is_implicit {
            let revoke = LeaseRevokeRequest { id: self.lease };
            let command = InternalRaftRequest { lease_revoke: Some(revoke), ..Default::default() };
            drop(actor.as_member().propose(command).await);
        }
    }
}

/// Runs `then` in a txn if each key has the given create revision (0: the key does not exist), and `otherwise` if not.
pub(super) async fn if_created(
    actor: &Actor,
    keys: &[(&Bytes, i64)],
    then: Request,
    otherwise: Option<Request>,
) -> Result<TxnReply, Error> {
    let op = |request| RequestOp { request: Some(request) };
    let compare = |&(key, created): &(&Bytes, i64)| Compare {
        key: key.clone(),
        target: CompareTarget::Create.into(),
        result: CompareResult::Equal.into(),
        target_union: Some(TargetUnion::CreateRevision(created)),
        ..Default::default()
    };
    let txn = TxnRequest {
        compare: keys.iter().map(compare).collect(),
        success: vec![op(then)],
        failure: otherwise.map(op).into_iter().collect(),
    };
    store::check::txn(&txn, actor.handle.settings().max_txn_ops)?;
    actor.view(Operation::Txn(&txn))?;
    match actor.propose(InternalRaftRequest { txn: Some(txn), ..Default::default() }).await? {
        Reply::Txn(reply) => Ok(reply),
        reply => unreachable!("unexpected reply to a txn: {reply:?}"),
    }
}

/// Returns the lease's existing entry, or appends a new one.
async fn join(actor: &Actor, candidate: &Candidate) -> Result<Entry, Status> {
    let session = Session::open(actor, candidate.lease).await?;
    let joined = join_with(actor, candidate, session).await;
    if joined.is_err() {
        session.discard(actor).await;
    }
    joined.map_err(|error| without_code(&error))
}

async fn join_with(actor: &Actor, candidate: &Candidate, session: Session) -> Result<Entry, Error> {
    let queue = Queue::new(&candidate.name);
    let key = Bytes::from([&queue.from, hex(session.lease).as_bytes()].concat());
    let value = match &candidate.purpose {
        Purpose::Lock => Bytes::new(),
        Purpose::Election(value) => value.clone(),
    };
    let put = PutRequest { key: key.clone(), value: value.clone(), lease: session.lease, ..Default::default() };
    let get = RangeRequest { key: key.clone(), ..Default::default() };
    let reply = if_created(actor, &[(&key, 0)], Request::RequestPut(put), Some(Request::RequestRange(get))).await?;
    let revision = reply.revision;
    let new = Entry { queue, key, created: revision, value, is_new: true, revision, session };
    if reply.succeeded {
        return Ok(new);
    }
    let [OpReply::Range(found)] = &reply.responses[..] else { unreachable!("the failure branch is one range") };
    let found = decoded(&found.kvs[0]);
    Ok(Entry { created: found.create_revision, value: found.value, is_new: false, ..new })
}

/// Decodes a stored key-value.
pub(super) fn decoded(kv: &Bytes) -> KeyValue {
    KeyValue::decode(&kv[..]).expect("a stored key-value can be read")
}

/// Formats a number like Go's `%x`, which prints negative numbers with a minus sign.
fn hex(lease: i64) -> String {
    let sign = if lease < 0 { "-" } else { "" };
    format!("{sign}{:x}", lease.unsigned_abs())
}

/// Waits until the entry is at the front. Returns the revision for the response header.
async fn wait(actor: &Actor, purpose: &Purpose, entry: &Entry) -> Result<i64, Status> {
    if let Purpose::Election(value) = purpose
        && entry.value != *value
    {
        proclaim(actor, &entry.key, entry.created, value.clone(), entry.session.lease).await?;
    }
    if let Some(predecessor) = check_position(actor, purpose, entry).await? {
        tokio::select! {
            biased;
            waited = wait_behind(actor, purpose, entry, predecessor) => waited?,
            () = actor.handle.until_closing() => return Err(stopped()),
        }
        // This member may be lagging, and the lease may have expired.
        actor.handle.linearizable().await.map_err(|error| without_code(&error))?;
        let view = actor.view(entry.queue.read()).map_err(|error| without_code(&error))?;
        check_exists(&view, purpose, entry)?;
        if matches!(purpose, Purpose::Lock) {
            return Ok(view.revision());
        }
    }
    Ok(entry.revision)
}

/// Updates the value of a candidate's key.
pub(super) async fn proclaim(
    actor: &Actor,
    key: &Bytes,
    created: i64,
    value: Bytes,
    lease: i64,
) -> Result<i64, Status> {
    let put = PutRequest { key: key.clone(), value, lease, ..Default::default() };
    let reply = if_created(actor, &[(key, created)], Request::RequestPut(put), None).await;
    match reply.map_err(|error| without_code(&error))? {
        reply if reply.succeeded => Ok(reply.revision),
        _ => Err(not_leader()),
    }
}

fn stopped() -> Status {
    without_code(&Unavailable::Stopped.into())
}

fn not_leader() -> Status {
    Status::new(Code::Unknown, "election: not leader")
}

/// The key directly before an entry in the queue.
struct Predecessor {
    key: Bytes,
    created: i64,
    /// The revision at which the key was observed.
    seen: i64,
}

/// Checks that the entry still exists and returns its predecessor, both in the local View.
async fn check_position(actor: &Actor, purpose: &Purpose, entry: &Entry) -> Result<Option<Predecessor>, Status> {
    let view = actor.view(entry.queue.read()).map_err(|error| without_code(&error))?;
    check_exists(&view, purpose, entry)?;
    Ok(predecessor(actor, view, entry).await)
}

async fn predecessor(actor: &Actor, view: View, entry: &Entry) -> Option<Predecessor> {
    let (queue, before) = (entry.queue.clone(), entry.created);
    let is_long = view.count(queue.keys()) > WORK_INLINE_MAX;
    let find = move || {
        let (key, created) = view.created_before(queue.keys(), before)?;
        Some(Predecessor { key, created, seen: view.revision() })
    };
    actor.handle.shares().read(&actor.flow, Length::long_if(is_long), find).await
}

/// Fails if the entry's key was deleted or recreated.
fn check_exists(view: &View, purpose: &Purpose, entry: &Entry) -> Result<(), Status> {
    if view.created(&entry.key) == Some(entry.created) {
        return Ok(());
    }
    Err(match purpose {
        Purpose::Lock => Status::new(Code::Unknown, "mutex: session is expired"),
        Purpose::Election(_) => not_leader(),
    })
}

async fn wait_behind(actor: &Actor, purpose: &Purpose, entry: &Entry, first: Predecessor) -> Result<(), Status> {
    let mut next = Some(first);
    while let Some(predecessor) = next {
        until_deleted(actor, &[&predecessor.key, &entry.key], predecessor.seen + 1).await?;
        next = check_position(actor, purpose, entry).await?;
    }
    Ok(())
}

/// Waits until one of `keys` is deleted at revision `from` or later, or the watch is cancelled.
async fn until_deleted(actor: &Actor, keys: &[&Bytes], from: i64) -> Result<(), Status> {
    let mut watching = Pieces::open(actor);
    for &key in keys {
        watching.stream.create(
            actor.caller.clone(),
            WatchCreateRequest {
                key: key.clone(),
                start_revision: from,
                filters: vec![FilterType::Noput.into()],
                ..Default::default()
            },
        );
    }
    loop {
        let Some(Response { events, canceled, .. }) = watching.next().await else {
            return Err(stopped());
        };
        if canceled || !events.is_empty() {
            return Ok(());
        }
    }
}

/// Removes the entry, unless its key has been recreated.
///
/// A client that retries with the same lease gets the same key, and may already have acquired it. The key is therefore
/// deleted unconditionally only if this call created it, and only on the first attempt. In all other cases it is
/// deleted only while it has a predecessor.
async fn leave(actor: &Actor, entry: &Entry, retries: usize) {
    let actor = &actor.as_member();
    // Revoking the lease deletes the key, unless the key has been overwritten.
    entry.session.discard(actor).await;
    let own = (&entry.key, entry.created);
    let mut seen = entry.created;
    for attempt in 0..=retries {
        if attempt > 0 {
            // The failed deletion may still be applied, or the lease may expire.
            let gone = timeout(LEAVE_PAUSE, until_deleted(actor, &[&entry.key], seen + 1)).await;
            if gone.is_ok_and(|gone| gone.is_err()) {
                return; // This member is stopping.
            }
        }
        let view = actor.handle.view();
        seen = view.revision();
        if view.created(&entry.key) != Some(entry.created) {
            return;
        }
        let in_front = match attempt == 0 && entry.is_new {
            true => None,
            false => match predecessor(actor, view, entry).await {
                Some(predecessor) => Some(predecessor),
                None => return,
            },
        };
        let keys: Vec<_> = [own]
            .into_iter()
            .chain(in_front.iter().map(|predecessor| (&predecessor.key, predecessor.created)))
            .collect();
        let delete = DeleteRangeRequest { key: entry.key.clone(), ..Default::default() };
        if if_created(actor, &keys, Request::RequestDeleteRange(delete), None).await.is_ok_and(|reply| reply.succeeded)
        {
            return;
        }
    }
}
