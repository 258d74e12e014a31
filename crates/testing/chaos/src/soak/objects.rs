//! Creates, updates and deletes objects with guarded txns, as Kubernetes does. Each key has one writer, so a guard that
//! fails shows a lost write.

use super::cluster::{Cluster, retry};
use super::informer::list;
use super::keys::{REGISTRY, WRITERS, prefix, value};
use super::plan::every;
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use proto::etcdserverpb::compare::{CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::response_op::Response;
use proto::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest};
use quorate_client::Client;
use std::rc::Rc;
use std::time::Duration;
use testkit::ledger::{Ledger, Write};
use tokio::task::JoinSet;

/// The most objects that one writer has.
const OBJECTS: usize = 125;
/// One in this many txns on an existing object deletes it. Its successor has another name.
const DELETE_SHARE: u32 = 10;

/// Writes until the run is over. Returns the objects that must exist.
pub async fn write(cluster: &Rc<Cluster>) -> Result<Vec<Write>> {
    let client = cluster.client()?;
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        writers.spawn_local(write_below(cluster.clone(), client.clone(), prefix(writer)));
    }
    let mut acknowledged = Vec::new();
    while let Some(objects) = writers.join_next().await {
        acknowledged.extend(objects??);
    }
    Ok(acknowledged)
}

async fn write_below(cluster: Rc<Cluster>, client: Client, prefix: String) -> Result<Vec<Write>> {
    let mut objects: Vec<Option<Write>> = vec![None; OBJECTS];
    let mut ticks = every(Duration::from_secs(1) * WRITERS / cluster.plan.rate);
    let mut turn = 0;
    while cluster.plan.tick(&mut ticks).await {
        let object = &mut objects[turn % OBJECTS];
        turn += 1;
        let new = || Write { key: format!("{prefix}{turn}").into(), revision: 0, value: None };
        let Write { key, revision, .. } = object.take().unwrap_or_else(new);
        let value = (revision == 0 || fastrand::u32(..DELETE_SHARE) != 0).then(value);
        *object = replace(&client, &key, revision, value.clone()).await?.map(|revision| Write { key, revision, value });
        cluster.progress.count("txns");
    }
    Ok(objects.into_iter().flatten().collect())
}

/// Puts or deletes a key that was last written at `revision`. Returns the revision of a put.
async fn replace(client: &Client, key: &Bytes, revision: i64, value: Option<Bytes>) -> Result<Option<i64>> {
    let change = match value.clone() {
        Some(value) => Request::RequestPut(PutRequest { key: key.clone(), value, ..Default::default() }),
        None => Request::RequestDeleteRange(DeleteRangeRequest { key: key.clone(), ..Default::default() }),
    };
    let read = Request::RequestRange(RangeRequest { key: key.clone(), ..Default::default() });
    let (target, target_union) = (CompareTarget::Mod.into(), Some(TargetUnion::ModRevision(revision)));
    let txn = TxnRequest {
        compare: vec![Compare { key: key.clone(), target, target_union, ..Default::default() }],
        success: vec![RequestOp { request: Some(change) }],
        failure: vec![RequestOp { request: Some(read) }],
    };
    let mut attempts = 0;
    let answer = retry("commit a txn", async || {
        attempts += 1;
        Ok(client.txn(txn.clone()).await?)
    });
    let mut answer = answer.await?;
    if answer.succeeded {
        return Ok(value.map(|_| answer.header.unwrap_or_default().revision));
    }
    let Some(Response::ResponseRange(found)) = answer.responses.pop().and_then(|op| op.response) else {
        bail!("a txn on {key:?} has no response to its range");
    };
    let (stored, stored_at) = found.kvs.first().map(|kv| (&kv.value, kv.mod_revision)).unzip();
    // Only an earlier attempt of this txn may have changed the key.
    let is_own = attempts > 1 && stored == value.as_ref();
    ensure!(is_own, "{key:?} was acknowledged at revision {revision}, but has revision {stored_at:?}");
    Ok(stored_at)
}

/// Fails unless every member has exactly the acknowledged objects.
pub async fn compare(cluster: &Cluster, acknowledged: &[Write]) -> Result<()> {
    for root in &cluster.roots {
        let objects = format!("{REGISTRY}objects/");
        let (stored, revision) = retry("list the objects", async || list(root, &objects, 0).await).await?;
        let member = &root.endpoints()[0];
        ensure!(
            stored.len() == acknowledged.len(),
            "{member} has {} objects, not {}",
            stored.len(),
            acknowledged.len()
        );

        let ledger = Ledger::of_list(stored, revision);
        acknowledged.iter().try_for_each(|write| ledger.expect(write)).with_context(|| format!("at {member}"))?;
    }
    Ok(())
}
