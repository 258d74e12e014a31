//! The objects of the model, their rates, and the requests that write them.
//!
//! docs/reference/kubernetes-scale.md gives the source of each number.

use std::fmt;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest};
use proto::mvccpb::KeyValue;

use crate::keyspace::Keyspace;

/// Each API server uses one member, and writes a third of the objects.
pub const API_SERVERS: usize = 3;

/// A run passes if it stays below both.
pub const WRITE_P99_MAX: Duration = Duration::from_millis(100);
pub const WATCH_LAG_MAX: Duration = Duration::from_secs(1);

/// A run is abandoned when a response or an event is this late.
pub const PATIENCE: Duration = Duration::from_secs(10);

/// GKE's largest cluster. The pods and their churn are proportional to the nodes.
const GKE_NODES: f64 = 130_000.0;
const GKE_PODS: f64 = 1_000_000.0;
const GKE_PODS_PER_SECOND: f64 = 1000.0;

const LEASE_SECONDS: f64 = 10.0;
const NODE_STATUS_SECONDS: f64 = 300.0;
const EVENTS_PER_POD: f64 = 2.0;

const LEASE_BYTES: usize = 512;
const NODE_BYTES: usize = 4096;
const EVENT_BYTES: usize = 768;

const NAMESPACES: u64 = 1000;

/// A key ends with the number of its object.
const NUMBER_DIGITS: usize = 9;

/// The reason why a cluster does not carry the load. Any other error is a wrong response, or a fault of the set-up.
#[derive(Debug)]
pub struct Overload(pub String);

impl fmt::Display for Overload {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

impl std::error::Error for Overload {}

/// The size of the modelled cluster.
#[derive(Clone, Copy)]
pub struct Size {
    pub nodes: usize,
    pub pods: usize,
    pub pod_bytes: usize,
}

impl Size {
    /// A cluster with the usual number of pods for its nodes.
    pub fn new(nodes: usize, pod_bytes: usize) -> Self {
        Self { nodes, pods: (nodes as f64 * GKE_PODS / GKE_NODES).round() as usize, pod_bytes }
    }

    /// The bytes of all values at the start, and of those that are written in this time.
    pub fn bytes(&self, time: Duration) -> usize {
        let bytes = |resource: Resource| {
            let writes = resource.cycles_per_second(self) * resource.cycle().len() as f64 * time.as_secs_f64();
            (resource.stock(self) + writes as usize) * resource.value_bytes(self)
        };
        Resource::ALL.into_iter().map(bytes).sum()
    }
}

/// A resource of Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    Leases,
    Nodes,
    Pods,
    Events,
}

/// One request of the cycle that a resource repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Updates all objects in turn.
    Renew,
    Create,
    /// Updates the object that was created this many seconds ago.
    Update(usize),
    /// Reads an object that will soon be deleted.
    Get,
    /// Deletes the oldest object.
    Delete,
}

impl Resource {
    pub const ALL: [Self; 4] = [Self::Leases, Self::Nodes, Self::Pods, Self::Events];

    pub fn prefix(self) -> &'static str {
        match self {
            Self::Leases => "/registry/leases/",
            Self::Nodes => "/registry/minions/",
            Self::Pods => "/registry/pods/",
            Self::Events => "/registry/events/",
        }
    }

    /// The objects that exist when a run begins.
    pub fn stock(self, size: &Size) -> usize {
        match self {
            Self::Leases | Self::Nodes => size.nodes,
            Self::Pods => size.pods,
            Self::Events => 0,
        }
    }

    pub fn cycle(self) -> &'static [Step] {
        match self {
            Self::Leases | Self::Nodes => &[Step::Renew],
            Self::Pods => &[Step::Create, Step::Update(1), Step::Update(2), Step::Update(3), Step::Get, Step::Delete],
            Self::Events => &[Step::Create],
        }
    }

    /// The rate of all API servers together.
    pub fn cycles_per_second(self, size: &Size) -> f64 {
        let per_node = match self {
            Self::Leases => 1.0 / LEASE_SECONDS,
            Self::Nodes => 1.0 / NODE_STATUS_SECONDS,
            Self::Pods => GKE_PODS_PER_SECOND / GKE_NODES,
            Self::Events => EVENTS_PER_POD * GKE_PODS_PER_SECOND / GKE_NODES,
        };
        per_node * size.nodes as f64
    }

    fn value_bytes(self, size: &Size) -> usize {
        match self {
            Self::Leases => LEASE_BYTES,
            Self::Nodes => NODE_BYTES,
            Self::Pods => size.pod_bytes,
            Self::Events => EVENT_BYTES,
        }
    }
}

/// A write, identified by its object and the revision that it compares. At most one such write can succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Write {
    pub number: usize,
    /// 0 creates the object.
    pub previous: i64,
}

impl Write {
    /// The number in the value that it puts.
    fn serial(self) -> usize {
        self.number << 32 | self.previous as u32 as usize
    }
}

/// The keys and values of a resource. Objects with consecutive numbers are far apart in key order.
pub struct Objects {
    pub resource: Resource,
    values: Keyspace,
}

impl Objects {
    pub fn new(resource: Resource, size: &Size) -> Self {
        Self { resource, values: Keyspace::new(1, resource.value_bytes(size)) }
    }

    pub fn key(&self, number: usize) -> Bytes {
        let (prefix, hash) = (self.resource.prefix(), (number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32);
        let name = format_args!("{hash:08x}-{number:0NUMBER_DIGITS$}");
        let key = match self.resource {
            Resource::Leases => format!("{prefix}kube-node-lease/node-{name}"),
            Resource::Nodes => format!("{prefix}node-{name}"),
            Resource::Pods | Resource::Events => format!("{prefix}namespace-{:03}/workload-{name}", hash % NAMESPACES),
        };
        key.into()
    }

    /// A request for all objects.
    pub fn all(&self) -> RangeRequest {
        let prefix = self.resource.prefix();
        let range_end = format!("{}0", prefix.trim_end_matches('/')).into();
        RangeRequest { key: prefix.into(), range_end, ..Default::default() }
    }

    pub fn put(&self, write: Write, lease: i64) -> Request {
        let (key, value) = (self.key(write.number), self.values.value(write.serial()));
        Request::RequestPut(PutRequest { key, value, lease, ..Default::default() })
    }

    /// The txn that creates or updates an object.
    pub fn put_txn(&self, write: Write, lease: i64) -> TxnRequest {
        self.txn(write, self.put(write, lease))
    }

    pub fn delete_txn(&self, write: Write) -> TxnRequest {
        let delete = DeleteRangeRequest { key: self.key(write.number), ..Default::default() };
        self.txn(write, Request::RequestDeleteRange(delete))
    }

    fn txn(&self, write: Write, then: Request) -> TxnRequest {
        let mut txn = txn(self.key(write.number), CompareTarget::Mod, TargetUnion::ModRevision(write.previous), then);
        if write.previous == 0 {
            txn.failure.clear();
        }
        txn
    }

    /// The number of the object with this key.
    pub fn number(&self, key: &[u8]) -> Result<usize> {
        let digits = key.last_chunk::<NUMBER_DIGITS>().filter(|_| key.starts_with(self.resource.prefix().as_bytes()));
        let number = digits.and_then(|digits| str::from_utf8(digits).ok()?.parse().ok());
        number.with_context(|| format!("unexpected key {}", key.escape_ascii()))
    }

    /// The write that stored this pair.
    ///
    /// # Errors
    /// When no write puts this value under this key.
    pub fn parse(&self, kv: &KeyValue) -> Result<Write> {
        let (number, serial) = (self.number(&kv.key)?, self.values.number_of(&kv.value));
        let write = Write { number, previous: i64::from(serial.unwrap_or(0) as u32) };
        ensure!(serial == Some(write.serial()), "wrong value of {:?}", kv.key);
        Ok(write)
    }
}

/// A txn that executes `then` if a field of the key has the expected value, and else reads the key.
pub fn txn(key: Bytes, target: CompareTarget, expected: TargetUnion, then: Request) -> TxnRequest {
    let get = Request::RequestRange(RangeRequest { key: key.clone(), ..Default::default() });
    let (result, target) = (CompareResult::Equal.into(), target.into());
    let compare = Compare { key, result, target, target_union: Some(expected), ..Default::default() };
    let [success, failure] = [then, get].map(|request| vec![RequestOp { request: Some(request) }]);
    TxnRequest { compare: vec![compare], success, failure }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_cluster_has_the_rates_of_gke() {
        let size = Size::new(130_000, 4096);
        assert_eq!(size.pods, 1_000_000);
        assert_eq!(Resource::ALL.map(|it| it.cycles_per_second(&size).round()), [13_000.0, 433.0, 1000.0, 2000.0]);
    }

    #[test]
    fn only_an_update_reads_the_key_on_failure() {
        let pods = Objects::new(Resource::Pods, &Size::new(3, 64));
        let [create, update] = [0, 7].map(|previous| pods.put_txn(Write { number: 5, previous }, 0));
        assert_eq!((create.failure.len(), update.failure.len()), (0, 1));
        assert_eq!(update.compare[0].target_union, Some(TargetUnion::ModRevision(7)));
        assert!((pods.all().key..pods.all().range_end).contains(&update.compare[0].key));
    }
}
