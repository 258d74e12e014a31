//! Writes nodes through API version 3.
//!
//! The server relies on two rules: a revision creates at most one node, and a node's directory was written at an
//! earlier revision. A directory can expire during the copy, so every put is guarded by its directory.

use std::collections::BTreeMap;

use bytes::Bytes;
use cmdline::fail::{Exit, Failure, Result};
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::response_op::Response;
use proto::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest,
};
use quorate_client::{Client, ErrorKind};
use tokio::task::JoinSet;
use v2keys::{OFFSET, Path, Record};

use super::source::{Contents, name};

/// The most puts in flight, and the most bytes of their values.
const PUTS_MAX: usize = 256;
const PUT_BYTES_MAX: usize = 4 << 20;
/// How often the offset is read and written while other copies change it.
const OFFSET_ATTEMPTS_MAX: usize = 10;

/// The cluster that receives the copy.
pub struct Destination(pub Client);

/// The outcome of a copy.
#[derive(Debug, Default)]
pub struct Counts {
    /// The keys that were written.
    pub keys: usize,
    /// The directories that were written.
    pub directories: usize,
    /// How many of both have a TTL.
    pub expiring: usize,
    /// The nodes that existed, or whose directory did not.
    pub skipped: usize,
}

impl Destination {
    async fn first(&self, key: Bytes, range_end: Bytes) -> Result<RangeResponse> {
        Ok(self.0.range(RangeRequest { key, range_end, limit: 1, ..RangeRequest::default() }).await?)
    }

    /// The id of the cluster.
    pub async fn cluster_id(&self) -> Result<u64> {
        Ok(self.first(OFFSET.into(), Bytes::new()).await?.header.map_or(0, |header| header.cluster_id))
    }

    /// Whether the cluster has authentication.
    pub async fn has_auth(&self) -> Result<bool> {
        match self.0.auth_status().await {
            // etcd answers only root.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(true),
            status => Ok(status?.enabled),
        }
    }

    /// The first node at or below the path.
    pub async fn first_node(&self, path: &Path) -> Result<Option<Path>> {
        for (key, range_end) in subtree(path) {
            if let Some(found) = self.first(key, range_end).await?.kvs.first() {
                return Ok(Some(Path::of_key(&found.key).unwrap_or_else(|| path.clone())));
            }
        }
        Ok(None)
    }

    /// Whether the path exists and is not a directory.
    pub async fn is_file(&self, path: &Path) -> Result<bool> {
        let found = self.first(path.key().clone(), Bytes::new()).await?;
        Ok(found.kvs.first().is_some_and(|found| Record::decode(&found.value).is_none_or(|record| !record.is_dir)))
    }

    /// Sends the largest write with a condition that never holds. Only the server knows its limit for requests.
    pub async fn check_largest(&self, contents: &Contents) -> Result<()> {
        // A write has the key twice, and the key of its directory.
        let largest = contents.nodes.iter().max_by_key(|(path, record)| 3 * path.key().len() + record.value.len());
        let Some((path, record)) = largest else { return Ok(()) };
        let mut txn = create(path, record);
        txn.compare[0].result = CompareResult::Less.into();
        let Err(error) = self.0.txn(txn).await else { return Ok(()) };
        let is_large = matches!(error.kind(), ErrorKind::RequestTooLarge | ErrorKind::MessageTooLarge);
        let advice = if is_large { ". Raise --max-request-bytes of the members and of etcdctl" } else { "" };
        let (name, bytes) = (name(path), record.value.len());
        let text = format!("the destination refuses {name}, whose value has {bytes} bytes: {error}{advice}");
        Err(Failure::new(Exit::Error, text).caused_by(&error))
    }

    /// Makes new in-order keys sort after those of the source.
    pub async fn raise_offset(&self, offset: u64) -> Result<()> {
        for _ in 0..OFFSET_ATTEMPTS_MAX {
            let found = self.first(OFFSET.into(), Bytes::new()).await?.kvs.pop().unwrap_or_default();
            if String::from_utf8_lossy(&found.value).parse().is_ok_and(|found: u64| found >= offset) {
                return Ok(());
            }
            let unchanged = TargetUnion::ModRevision(found.mod_revision);
            let compare = vec![compare(OFFSET.into(), CompareTarget::Mod, CompareResult::Equal, unchanged)];
            if self.0.txn(put(compare, OFFSET.into(), offset.to_string().into())).await?.succeeded {
                return Ok(());
            }
        }
        Err(Failure::new(Exit::Error, format!("another client keeps changing {OFFSET}")))
    }

    /// Deletes each path with everything below it. Returns the number of nodes.
    pub async fn delete(&self, paths: &[Path]) -> Result<i64> {
        let mut count = 0;
        for path in paths {
            let delete = |(key, range_end)| {
                let request = DeleteRangeRequest { key, range_end, ..DeleteRangeRequest::default() };
                RequestOp { request: Some(Request::RequestDeleteRange(request)) }
            };
            let txn = TxnRequest { success: subtree(path).map(delete).into(), ..TxnRequest::default() };
            for operation in self.0.txn(txn).await?.responses {
                if let Some(Response::ResponseDeleteRange(response)) = operation.response {
                    count += response.deleted;
                }
            }
        }
        Ok(count)
    }

    /// Creates the nodes, level by level.
    pub async fn write(&self, Contents { nodes, ancestors, .. }: Contents) -> Result<Counts> {
        let mut levels: BTreeMap<usize, Vec<(Path, Record)>> = BTreeMap::new();
        nodes.into_iter().for_each(|node| levels.entry(node.0.depth()).or_default().push(node));
        let mut counts = Counts::default();
        for level in levels.into_values() {
            let (mut waiting, mut puts, mut bytes) = (level.into_iter(), JoinSet::new(), 0);
            loop {
                while puts.len() < PUTS_MAX
                    && bytes < PUT_BYTES_MAX
                    && let Some((path, record)) = waiting.next()
                {
                    bytes += record.value.len();
                    let client = self.0.clone();
                    puts.spawn(async move { (client.txn(create(&path, &record)).await, path, record) });
                }
                let Some(done) = puts.join_next().await else { break };
                let (response, path, record) = done.expect("a put does not panic");
                bytes -= record.value.len();
                if response?.succeeded {
                    *(if record.is_dir { &mut counts.directories } else { &mut counts.keys }) += 1;
                    counts.expiring += usize::from(record.expires.is_some());
                } else {
                    counts.skipped += usize::from(!ancestors.contains(&path));
                }
            }
        }
        Ok(counts)
    }
}

/// The ranges of a node and of its descendants.
fn subtree(path: &Path) -> [(Bytes, Bytes); 2] {
    [(path.key().clone(), Bytes::new()), path.descendants()]
}

/// Writes a node if it does not exist and its directory does.
fn create(path: &Path, record: &Record) -> TxnRequest {
    let absent = TargetUnion::CreateRevision(0);
    let mut guards = vec![compare(path.key().clone(), CompareTarget::Create, CompareResult::Equal, absent)];
    if let Some(parent) = path.parent().filter(|parent| !parent.is_root()) {
        // The records of directories sort before those of keys. The comparison fails for a missing key.
        let file = TargetUnion::Value(Record::FILE.into());
        guards.push(compare(parent.key().clone(), CompareTarget::Value, CompareResult::Less, file));
    }
    put(guards, path.key().clone(), record.encode())
}

fn compare(key: Bytes, target: CompareTarget, result: CompareResult, operand: TargetUnion) -> Compare {
    Compare { key, target: target.into(), result: result.into(), target_union: Some(operand), ..Compare::default() }
}

fn put(compare: Vec<Compare>, key: Bytes, value: Bytes) -> TxnRequest {
    let request = Request::RequestPut(PutRequest { key, value, ..PutRequest::default() });
    TxnRequest { compare, success: vec![RequestOp { request: Some(request) }], failure: Vec::new() }
}
