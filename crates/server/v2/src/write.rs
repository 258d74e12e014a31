//! Executes writes.

use crate::access::Credentials;
use crate::change::Change;
use crate::error::Error;
use crate::plan::{self, Plan};
use crate::request::Write;
use crate::tree::Node;
use node::{Handle, Origin, Response, Unavailable};
use proto::etcdserverpb::InternalRaftRequest;
use std::time::Instant;
use store::auth::{Caller, ROOT};
use store::{OpReply, Refusal, Reply};
use v2keys::Action;

/// The removal of a node names up to this many keys, each a little longer than its own. A node is created only if that
/// fits into a request.
const REMOVAL_KEYS_MAX: usize = 9;
const NAME_BYTES_MAX: usize = 64;

/// Plans and proposes a write until it succeeds, is refused, or times out.
pub(crate) async fn execute(credentials: &Credentials<'_>, write: &Write) -> Result<Change, Error> {
    let handle = credentials.handle;
    let is_new = matches!(write.action, Action::Set | Action::Create);
    if is_new && (write.path.key().len() + NAME_BYTES_MAX) * REMOVAL_KEYS_MAX > handle.settings().max_request_bytes {
        return Err(node::Error::from(Refusal::RequestTooLarge).into());
    }
    let started = Instant::now();
    // A refusal counts only in a View that has all writes from before the request. Each conflict yields such a View.
    let mut is_current = false;
    let mut conflicts = 0;
    while started.elapsed() < handle.settings().request_timeout {
        let who = credentials.identify().await?;
        let planned = plan::plan(handle, &who, write, conflicts).map_err(|error| error.at(who.view.revision()));
        // The transaction also touches ancestors and the keys of the format, so it runs as root. It is refused if users
        // or roles have changed since the caller was checked.
        let root = Caller { user: ROOT.to_owned(), revision: who.caller.revision };
        let caller = if who.view.auth().is_enabled() { root } else { Caller::default() };
        let flow = credentials.flow.with_user(&who.caller.user);
        drop(who);
        match planned {
            Ok(plan) => match propose(handle, Origin { caller: &caller, flow: &flow }, write.action, plan).await {
                Ok(Some(change)) => return Ok(change),
                Ok(None) | Err(node::Error::Refused(Refusal::AuthOldRevision | Refusal::UserEmpty)) => {
                    // That proposal was not the write.
                    telemetry::audit::current().iter().for_each(|entry| entry.set_outcome(None));
                    conflicts += 1;
                }
                Err(error) => return Err(error.into()),
            },
            Err(error) if is_current => return Err(error),
            Err(_) => handle.linearizable().await?,
        }
        is_current = true;
    }
    Err(node::Error::from(Unavailable::Timeout).into())
}

/// Proposes a plan. Returns `None` after a conflict.
pub(crate) async fn propose(
    handle: &Handle,
    origin: Origin<'_>,
    action: Action,
    Plan { txn, path, record }: Plan,
) -> Result<Option<Change>, node::Error> {
    let proposed = handle.propose_for_client(
        origin,
        InternalRaftRequest { txn: Some(txn), ..Default::default() },
        Response::Short,
    );
    let Reply::Txn(reply) = proposed.await? else { unreachable!("a txn has a Txn reply") };
    if !reply.succeeded {
        return Ok(None);
    }
    let previous = reply.responses.iter().find_map(|response| match response {
        OpReply::Put(put) => put.prev_kv.as_ref(),
        OpReply::DeleteRange(delete) => delete.prev_kvs.first(),
        OpReply::Range(_) | OpReply::Txn(_) => None,
    });
    let (revision, previous) = (reply.revision, previous.map(|encoded| Node::decode(path.clone(), encoded)));
    Ok(Some(match record {
        Some(record) => {
            let key_created = previous.as_ref().map_or(revision, |previous| previous.key_created);
            let node = Node { path, record, written: revision, key_created, is_foreign: false };
            Change { action, revision, node, previous }
        }
        None => Change::removal(action, revision, previous.expect("the comparison has found the node")),
    }))
}
