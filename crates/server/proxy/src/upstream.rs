//! The connections to the members, and the calls on them.

use arc_swap::ArcSwap;
use bytes::Bytes;
use grpc::{Code, Metadata, Status};
use prost::Message;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{MemberListRequest, RangeRequest, RequestOp, TxnRequest};
use proto::methods::path;
use quorate_client::internal::relay::{Call, Kind, Route};
use quorate_client::{Client, Error, Trouble};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// The timeout of the proxy's own calls.
const OWN_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the connections are checked for failures to log.
const LOG_INTERVAL: Duration = Duration::from_millis(500);
/// The error of a call that requires a leader while there is none.
pub(crate) const NO_LEADER: &str = "etcdserver: no leader";

/// The calls that may be sent to another member after `Unavailable`.
const REPEATABLE: [&str; 8] = [
    path::RANGE,
    path::LEASE_TIME_TO_LIVE,
    path::LEASE_LEASES,
    path::MEMBER_LIST,
    path::STATUS,
    path::HASH_KV,
    path::AUTHENTICATE,
    path::ELECTION_LEADER,
];

pub(crate) struct Upstream {
    client: ArcSwap<Client>,
    /// Notified when the endpoints have been replaced.
    pub changed: Notify,
}

impl Upstream {
    pub fn new(client: Client) -> Upstream {
        Upstream { client: ArcSwap::from_pointee(client), changed: Notify::new() }
    }

    /// The client of the current endpoints.
    pub fn client(&self) -> Arc<Client> {
        self.client.load_full()
    }

    /// The same, for calls without a caller.
    pub fn own_client(&self) -> Client {
        Client::clone(&self.client.load()).with_timeout(Some(OWN_TIMEOUT))
    }

    /// Asks a member whether the caller may read a range.
    ///
    /// The range is in the branch of a txn that is never executed, so the member reads no key.
    pub async fn check_read(
        &self,
        route: Route,
        metadata: &Metadata,
        key: Bytes,
        range_end: Bytes,
    ) -> Result<(), Status> {
        let range = RangeRequest { key, range_end, serializable: true, ..RangeRequest::default() };
        let failure = vec![RequestOp { request: Some(Request::RequestRange(range)) }];
        let call = Call { is_repeatable: true, ..call(path::TXN, metadata) };
        let request = encode(&TxnRequest { failure, ..TxnRequest::default() });
        let response = Box::pin(self.client().relay_hedged(Route { kind: Kind::Brief, ..route }, &call, request)).await;
        response.map(drop).map_err(status)
    }

    /// Replaces the endpoints by the client URLs of the voters, at each interval. Never returns.
    pub async fn follow_members(&self, interval: Option<Duration>) {
        let Some(interval) = interval else { return std::future::pending().await };
        // This client never connects, so the first one can close its connections when it is replaced.
        let given = self.client().without_credentials().unwrap_or_else(|_| self.own_client());
        loop {
            tokio::time::sleep(interval).await;
            if let Err(error) = self.sync(&given).await {
                tracing::info!(%error, "Auto sync endpoints failed.");
            }
        }
    }

    /// Logs why members cannot be reached, whenever the reason changes. Never returns.
    pub async fn log_failures(&self) {
        let mut logged = Vec::new();
        loop {
            tokio::time::sleep(LOG_INTERVAL).await;
            let mut troubles = self.client().troubles();
            troubles.retain(|trouble| !trouble.answered);
            for Trouble { endpoint, reason, .. } in troubles.iter().filter(|trouble| !logged.contains(*trouble)) {
                tracing::warn!(endpoint, reason, "cannot reach a member");
            }
            logged = troubles;
        }
    }

    async fn sync(&self, given: &Client) -> Result<(), Error> {
        let members = self.own_client().member_list(MemberListRequest { linearizable: true }).await?.members;
        let voters = members.into_iter().filter(|member| !member.name.is_empty() && !member.is_learner);
        let mut endpoints: Vec<String> = voters.flat_map(|member| member.client_urls).collect();
        // The calls carry the passwords and tokens of the callers.
        endpoints.retain(|url| !given.is_downgrade(url));
        endpoints.sort();
        if endpoints != self.client().endpoints() {
            self.client.store(Arc::new(self.client().to(&endpoints)?));
            self.changed.notify_waiters();
            tracing::info!(?endpoints, "set etcd endpoints by autoSync");
        }
        Ok(())
    }
}

/// The call that relays one with this metadata.
pub(crate) fn call(path: &'static str, metadata: &Metadata) -> Call {
    let trace = metadata.trace_context.as_deref();
    let fields = [
        ("token", metadata.token.clone()),
        ("hasleader", metadata.require_leader.then(|| Bytes::from_static(b"true"))),
        ("client-api-version", metadata.client_api_version.clone()),
        ("quorate-watch-resumes", metadata.resumes_watches.then(|| Bytes::from_static(b"true"))),
        ("traceparent", trace.map(|trace| trace.traceparent.clone().into())),
        ("tracestate", trace.filter(|trace| !trace.tracestate.is_empty()).map(|trace| trace.tracestate.clone().into())),
    ];
    let fields = fields.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
    Call { path, metadata: fields, deadline: metadata.deadline, is_repeatable: REPEATABLE.contains(&path) }
}

/// The status that the caller receives for a failed call.
pub(crate) fn status(error: Error) -> Status {
    match error {
        Error::Status(status) if status.code != quorate_client::Code::Ok => {
            Status::new(Code::from_number(status.code as u8), status.message)
        }
        Error::Deadline { .. } => Status::deadline_exceeded(),
        other => Status::new(Code::Unavailable, other.to_string()),
    }
}

/// Whether a stream that ended with this status may succeed at another member, or later.
pub(crate) fn is_transient(status: &Status) -> bool {
    matches!(status.code(), Code::Unavailable | Code::Canceled | Code::Internal)
}

pub(crate) fn decode<M: Message + Default>(message: Bytes) -> Result<M, Status> {
    M::decode(message)
        .map_err(|error| Status::new(Code::Internal, format!("grpc: error unmarshalling request: {error}")))
}

pub(crate) fn encode(message: &impl Message) -> Bytes {
    message.encode_to_vec().into()
}
