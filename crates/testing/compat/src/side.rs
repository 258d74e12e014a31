//! One side of the comparison: its processes, connections, watch streams and symbol values.

use crate::cluster::{self, Programs};
use crate::lane::Lane;
use crate::request::{Request, Symbols};
use crate::response::Response;
use crate::timeout::{TIMED_OUT, TIMEOUT, with_timeout};
use crate::watch::{Streams, replay};
use anyhow::{Context, Result, bail};
use futures_util::stream;
use proto::etcdserverpb::{
    HashKvRequest, HashKvResponse, LeaseLeasesRequest, LeaseRevokeRequest, MoveLeaderRequest, MoveLeaderResponse,
    RangeRequest, StatusRequest, StatusResponse,
};
use proto::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseRevokeResponse, RangeResponse, RangeStreamResponse,
};
use std::path::Path;
use std::time::{Duration, Instant};
use testkit::grpc::ready;
use testkit::{Cluster, Member};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;
use tonic_prost::ProstCodec;

/// One side.
pub struct Side {
    /// Declared before the cluster, so that it stops before their directory is removed.
    proxy: Option<Member>,
    /// Its members.
    pub cluster: Cluster,
    channels: Vec<Channel>,
    /// The values of symbols on this side.
    pub symbols: Symbols,
    /// Its watch streams.
    pub streams: Streams,
}

/// One unary call. Unlike those of `testkit::grpc`, it accepts a response of any size and does not panic on a timeout.
pub async fn unary<M, R>(channel: &Channel, path: &'static str, message: M) -> Result<R, tonic::Status>
where
    M: prost::Message + 'static,
    R: prost::Message + Default + 'static,
{
    with_timeout(path, async {
        let mut grpc = ready(channel).await?.max_decoding_message_size(usize::MAX);
        let mut request = tonic::Request::new(message);
        request.set_timeout(TIMEOUT);
        let path = PathAndQuery::from_static(path);
        grpc.unary(request, path, ProstCodec::default()).await.map(tonic::Response::into_inner)
    })
    .await
}

/// Streams a range and merges the parts as clients do. The boundaries between parts are not compared.
async fn range_stream(channel: &Channel, request: RangeRequest) -> Result<Response, tonic::Status> {
    const PATH: &str = "/etcdserverpb.KV/RangeStream";
    with_timeout(PATH, async {
        let mut grpc = ready(channel).await?.max_decoding_message_size(usize::MAX);
        let path = PathAndQuery::from_static(PATH);
        let parts = grpc.server_streaming(tonic::Request::new(request), path, ProstCodec::default()).await;
        let (mut parts, mut whole) = (parts?.into_inner(), RangeResponse::default());
        while let Some(RangeStreamResponse { range_response }) = parts.message().await? {
            let part = range_response.unwrap_or_default();
            whole.kvs.extend(part.kvs);
            whole = RangeResponse { header: whole.header.or(part.header), kvs: whole.kvs, ..part };
        }
        Ok(Response::Range(whole))
    })
    .await
}

async fn keep_alive(channel: &Channel, ids: Vec<i64>) -> Result<Response, tonic::Status> {
    const PATH: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
    with_timeout(PATH, async {
        let mut grpc = ready(channel).await?;
        let request = ids.into_iter().map(|id| proto::etcdserverpb::LeaseKeepAliveRequest { id });
        let request = tonic::Request::new(stream::iter(request));
        let path = PathAndQuery::from_static(PATH);
        let mut responses = grpc.streaming(request, path, ProstCodec::default()).await?.into_inner();
        let mut found = Vec::new();
        while let Some(response) = responses.message().await? {
            found.push(response);
        }
        Ok(Response::KeepAlive(found))
    })
    .await
}

async fn grant_and_revoke(channel: &Channel, request: LeaseGrantRequest) -> Result<Response, tonic::Status> {
    let (revoke, began) = (LeaseRevokeRequest { id: request.id }, Instant::now());
    let granted: LeaseGrantResponse = unary(channel, "/etcdserverpb.Lease/LeaseGrant", request).await?;
    let revoked = unary::<_, LeaseRevokeResponse>(channel, "/etcdserverpb.Lease/LeaseRevoke", revoke).await;
    // The lease expires if the machine stalls. It has no keys, so its expiry creates no revision.
    let may_have_expired = began.elapsed().as_secs() >= granted.ttl.unsigned_abs();
    match revoked {
        Err(status) if status.code() != tonic::Code::NotFound || !may_have_expired => Err(status),
        _ => Ok(Response::Grant(granted)),
    }
}

impl Side {
    /// A fresh cluster that has a leader.
    pub async fn start(programs: &Programs, scratch: &Path, ours: &[bool], lane: Lane) -> Result<Side> {
        let (cluster, proxy) = cluster::start(programs, scratch, ours, lane)?;
        let channels =
            cluster.members.iter().map(|member| testkit::grpc::channel(proxy.as_ref().unwrap_or(member))).collect();
        let symbols = Symbols::new(programs.release);
        let mut side = Side { proxy, cluster, channels, symbols, streams: Streams::default() };
        side.ready().await?;
        Ok(side)
    }

    /// Describes a process that has exited unexpectedly.
    pub fn ended(&mut self) -> Option<String> {
        self.cluster.describe_exit().or_else(|| self.proxy.as_mut()?.describe_exit())
    }

    /// Waits until all running members agree on a leader and serve reads. Returns the leader.
    pub async fn ready(&mut self) -> Result<usize> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(leader) = self.agreed().await {
                return Ok(leader);
            }
            if let Some(ended) = self.ended() {
                bail!("{ended}");
            }
            if Instant::now() > deadline {
                bail!("{TIMED_OUT} for all members to agree on a leader");
            }
            tokio::time::sleep(testkit::POLL).await;
        }
    }

    async fn agreed(&self) -> Option<usize> {
        let (mut leader, mut leader_id) = (None, None);
        for at in (0..self.cluster.members.len()).filter(|&at| self.cluster.members[at].is_running()) {
            let status = self.status(at).await?;
            if status.leader == 0 || *leader_id.get_or_insert(status.leader) != status.leader {
                return None;
            }
            if status.leader == status.header?.member_id {
                leader = Some(at);
            }
            self.catch_up(at).await.ok()?;
        }
        leader
    }

    async fn status(&self, at: usize) -> Option<StatusResponse> {
        let request = unary(&self.channels[at], "/etcdserverpb.Maintenance/Status", StatusRequest {});
        tokio::time::timeout(Duration::from_secs(2), request).await.ok()?.ok()
    }

    /// This member if it is running, otherwise the next one that is.
    pub fn running(&self, at: usize) -> usize {
        let count = self.cluster.members.len();
        (0..count).map(|offset| (at + offset) % count).find(|&at| self.cluster.members[at].is_running()).unwrap_or(0)
    }

    /// The connection to a member.
    pub fn channel(&self, at: usize) -> &Channel {
        &self.channels[at]
    }

    /// Waits until this member has applied all committed entries.
    pub async fn catch_up(&self, at: usize) -> Result<(), tonic::Status> {
        let range = RangeRequest { key: "x".into(), count_only: true, ..RangeRequest::default() };
        let request =
            unary::<_, proto::etcdserverpb::RangeResponse>(&self.channels[at], "/etcdserverpb.KV/Range", range);
        tokio::time::timeout(TIMEOUT, request)
            .await
            .map_err(|_| tonic::Status::deadline_exceeded(format!("{TIMED_OUT} for a read")))?
            .map(|_| ())
    }

    /// Sends a request and waits for the response.
    pub async fn call(&self, at: usize, request: &Request) -> Response {
        let at = self.running(at);
        if self.cluster.members.len() > 1
            && request.is_local()
            && let Err(status) = self.catch_up(at).await
        {
            return Response::Refused { code: status.code(), message: status.message().to_owned() };
        }
        match self.send(&self.channels[at], request.clone()).await {
            Ok(response) => response,
            Err(status) => Response::Refused { code: status.code(), message: status.message().to_owned() },
        }
    }

    async fn send(&self, to: &Channel, request: Request) -> Result<Response, tonic::Status> {
        Ok(match request {
            Request::Range(request) => Response::Range(unary(to, "/etcdserverpb.KV/Range", request).await?),
            Request::RangeStream(request) => range_stream(to, request).await?,
            Request::Put(request) => Response::Put(unary(to, "/etcdserverpb.KV/Put", request).await?),
            Request::Delete(request) => Response::Delete(unary(to, "/etcdserverpb.KV/DeleteRange", request).await?),
            Request::Txn(request) => Response::Txn(unary(to, "/etcdserverpb.KV/Txn", request).await?),
            Request::Compact(request) => Response::Compact(unary(to, "/etcdserverpb.KV/Compact", request).await?),
            Request::Grant(request) => Response::Grant(unary(to, "/etcdserverpb.Lease/LeaseGrant", request).await?),
            Request::GrantAndRevoke(request) => grant_and_revoke(to, request).await?,
            Request::Revoke(request) => Response::Revoke(unary(to, "/etcdserverpb.Lease/LeaseRevoke", request).await?),
            Request::KeepAlive(ids) => keep_alive(to, ids).await?,
            Request::TimeToLive(request) => {
                Response::TimeToLive(unary(to, "/etcdserverpb.Lease/LeaseTimeToLive", request).await?)
            }
            Request::Leases => {
                Response::Leases(unary(to, "/etcdserverpb.Lease/LeaseLeases", LeaseLeasesRequest {}).await?)
            }
            Request::HashKv(request) => Response::HashKv(unary(to, "/etcdserverpb.Maintenance/HashKV", request).await?),
            Request::Replay(create) => Response::Watch(replay(to, &create, self.symbols.current).await?),
            Request::Watch(..) | Request::ReadWatches => Response::Nothing,
        })
    }

    /// The hash at `revision` and the compacted revision of each running member.
    pub async fn hashes(&self, revision: i64) -> Result<Vec<(u32, i64)>> {
        let mut hashes = Vec::new();
        for at in (0..self.cluster.members.len()).filter(|&at| self.cluster.members[at].is_running()) {
            self.catch_up(at).await.context("a member cannot be read")?;
            let request = HashKvRequest { revision };
            let hash: HashKvResponse = unary(&self.channels[at], "/etcdserverpb.Maintenance/HashKV", request).await?;
            hashes.push((hash.hash, hash.compact_revision));
        }
        Ok(hashes)
    }

    /// Transfers leadership to this member.
    pub async fn lead(&mut self, at: usize) -> Result<()> {
        let at = at % self.cluster.members.len();
        let now = self.ready().await?;
        if now == at {
            return Ok(());
        }
        let status = self.status(at).await.context("a member returned no status")?;
        let request = MoveLeaderRequest { target_id: status.header.context("a status has a header")?.member_id };
        let _: MoveLeaderResponse = unary(&self.channels[now], "/etcdserverpb.Maintenance/MoveLeader", request).await?;
        self.ready().await?;
        Ok(())
    }
}
