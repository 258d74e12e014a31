//! The gRPC services.
//!
//! Each service has one file, and each method has three steps: validate the request, call the [`Handle`], and encode
//! the response. [`admission`] decides whether a call is allowed. [`Router`] is the entry point: it maps a path to its
//! method, decodes the request and records metrics.
//!
//! This module must not depend on HTTP/2, sockets or the transport of a message. All decisions about keys are left to
//! Store.

mod admission;
mod answer;
mod auth;
mod budget;
mod cluster;
mod election;
mod health;
mod kv;
mod lease;
mod lock;
mod maintenance;
mod queue;
mod range_stream;
mod reflection;
mod snapshot;
mod streams;
mod watch;
mod watch_wire;

#[cfg(test)]
mod tests;

use crate::grpc::{Answer, Code, HttpBody, Inbound, Metadata, Method, Outbound, Service, Status};
use crate::handle::Handle;
use crate::metrics;
use crate::metrics::calls::CallMetrics;
use crate::slow::Call;
use admission::Admission;
use answer::{decode, decode_txn, encoded, status_of};
use bytes::Bytes;
use proto::etcdserverpb::{AuthStatusRequest, DefragmentRequest, HashRequest, LeaseLeasesRequest, StatusRequest};
use proto::health::HealthListRequest;
use proto::methods::{METHODS, path};
use std::future::{Future, ready};
use std::pin::Pin;
use streams::Messages;

pub(crate) use maintenance::alarm_name;

/// All services of one member.
pub struct Router {
    handle: Handle,
    admission: Admission,
    http: HttpHandler,
}

/// Handles the requests of a gRPC connection that are not gRPC.
pub type HttpHandler =
    fn(Handle, ::http::Request<HttpBody>) -> Pin<Box<dyn Future<Output = ::http::Response<HttpBody>> + Send>>;

impl Router {
    /// The services of the member behind `handle`.
    pub fn new(handle: Handle, http: HttpHandler) -> Router {
        Router { admission: Admission::new(handle.clone()), handle, http }
    }

    async fn answer(&self, path: &'static str, metadata: &Metadata, message: Bytes) -> Result<Answer, Status> {
        let handle = &self.handle;
        self.admission.check_api_version(metadata, false)?;
        self.admission.check_not_corrupt(path)?;
        // Whether a learner serves a range depends on the request, so it is decoded before admission.
        if path == path::RANGE {
            let request = decode(message)?;
            self.admission.check_range(metadata, &request)?;
            return match kv::range_now(handle, &request) {
                Some(answer) => answer.map(Answer::Whole),
                None => Box::pin(kv::range(handle, request)).await,
            };
        }
        self.admission.check(metadata, path == path::STATUS)?;
        self.dispatch(path, message)?.await
    }

    /// Dispatches a unary call other than a range. Each future is boxed separately, because a combined future would be
    /// as large as that of the largest method.
    fn dispatch(&self, path: &'static str, message: Bytes) -> Result<Pending<'_, Answer>, Status> {
        let handle = &self.handle;
        Ok(match path {
            path::PUT => Box::pin(kv::put(handle, decode(message)?)),
            path::DELETE_RANGE => Box::pin(kv::delete_range(handle, decode(message)?)),
            path::TXN => Box::pin(kv::txn(handle, decode_txn(message)?)),
            _ => {
                let answer = self.dispatch_small(path, message)?;
                Box::pin(async move { answer.await.map(Answer::Whole) })
            }
        })
    }

    /// Dispatches the methods whose responses are always small.
    fn dispatch_small(&self, path: &'static str, message: Bytes) -> Result<Pending<'_, Bytes>, Status> {
        let handle = &self.handle;
        Ok(match path {
            path::COMPACT => Box::pin(kv::compact(handle, decode(message)?)),
            path::LEASE_GRANT => Box::pin(lease::grant(handle, decode(message)?)),
            path::LEASE_REVOKE => Box::pin(lease::revoke(handle, decode(message)?)),
            path::LEASE_TIME_TO_LIVE => Box::pin(lease::time_to_live(handle, decode(message)?)),
            path::LEASE_LEASES => {
                let LeaseLeasesRequest {} = decode(message)?;
                Box::pin(lease::leases(handle))
            }
            path::MEMBER_LIST => Box::pin(cluster::member_list(handle, decode(message)?)),
            path::MEMBER_ADD => Box::pin(cluster::member_add(handle, decode(message)?)),
            path::MEMBER_REMOVE => Box::pin(cluster::member_remove(handle, decode(message)?)),
            path::MEMBER_UPDATE => Box::pin(cluster::member_update(handle, decode(message)?)),
            path::MEMBER_PROMOTE => Box::pin(cluster::member_promote(handle, decode(message)?)),
            path::ALARM => Box::pin(maintenance::alarm(handle, decode(message)?)),
            path::STATUS => {
                let StatusRequest {} = decode(message)?;
                Box::pin(ready(Ok(maintenance::status(handle))))
            }
            path::HASH => {
                let HashRequest {} = decode(message)?;
                Box::pin(maintenance::hash(handle))
            }
            path::HASH_KV => Box::pin(maintenance::hash_kv(handle, decode(message)?)),
            path::MOVE_LEADER => Box::pin(maintenance::move_leader(handle, decode(message)?)),
            path::DEFRAGMENT => {
                let DefragmentRequest {} = decode(message)?;
                Box::pin(maintenance::defragment(handle))
            }
            path::DOWNGRADE => Box::pin(maintenance::downgrade(handle, decode(message)?)),
            path::AUTHENTICATE => Box::pin(auth::authenticate(handle, decode(message)?)),
            path::AUTH_STATUS => {
                let AuthStatusRequest {} = decode(message)?;
                Box::pin(auth::status(handle))
            }
            path::LOCK => Box::pin(lock::lock(handle, decode(message)?)),
            path::UNLOCK => Box::pin(lock::unlock(handle, decode(message)?)),
            path::ELECTION_CAMPAIGN => Box::pin(election::campaign(handle, decode(message)?)),
            path::ELECTION_PROCLAIM => Box::pin(election::proclaim(handle, decode(message)?)),
            path::ELECTION_LEADER => Box::pin(election::leader(handle, decode(message)?)),
            path::ELECTION_RESIGN => Box::pin(election::resign(handle, decode(message)?)),
            path::HEALTH_CHECK => Box::pin(ready(health::check(&decode(message)?))),
            path::HEALTH_LIST => {
                let HealthListRequest {} = decode(message)?;
                Box::pin(ready(Ok(encoded(&health::list()))))
            }
            _ => return Err(not_implemented(path)),
        })
    }

    async fn serve_stream(
        &self,
        path: &'static str,
        metadata: &Metadata,
        messages: &mut Messages<'_>,
    ) -> Result<(), Status> {
        let handle = &self.handle;
        self.admission.check_api_version(metadata, true)?;
        self.admission.check(metadata, path == path::SNAPSHOT)?;
        self.admission.check_not_corrupt(path)?;
        let served = async {
            match path {
                path::WATCH => watch::watch(handle, messages).await,
                path::LEASE_KEEP_ALIVE => lease::keep_alive(handle, messages).await,
                path::SNAPSHOT => Box::pin(snapshot::snapshot(handle, messages)).await,
                path::RANGE_STREAM => Box::pin(range_stream::range_stream(handle, messages)).await,
                path::ELECTION_OBSERVE => Box::pin(election::observe(handle, messages)).await,
                path::REFLECTION | path::REFLECTION_V1ALPHA => reflection::reflect(messages).await,
                path::HEALTH_WATCH => health::watch(messages).await,
                _ => Err(not_implemented(path)),
            }
        };
        tokio::select! {
            ended = served => ended,
            status = self.admission.until_corrupt(path) => Err(status),
            reason = handle.stream_ends(metadata.require_leader) => Err(status_of(&reason.into())),
        }
    }
}

/// The boxed future of a response.
type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T, Status>> + Send + 'a>>;

/// The error for a method of etcd that is not implemented.
fn not_implemented(path: &str) -> Status {
    let name = path.rsplit('/').next().unwrap_or(path);
    Status::new(Code::Unimplemented, format!("etcdserver: {name} is not implemented yet"))
}

/// grpc-go's error for an unknown path.
fn unknown(path: &str) -> Status {
    let Some((service, method)) = path.strip_prefix('/').and_then(|path| path.rsplit_once('/')) else {
        return Status::new(Code::Unimplemented, format!("malformed method name: {path:?}"));
    };
    let text = match METHODS.iter().any(|known| known.service == service) {
        true => format!("unknown method {method} for service {service}"),
        false => format!("unknown service {service}"),
    };
    Status::new(Code::Unimplemented, text)
}

impl Service for Router {
    fn find(&self, path: &str) -> Result<Method, Status> {
        match METHODS.iter().position(|method| method.path == path) {
            Some(index) => {
                let method = METHODS[index];
                Ok(Method { index, streaming: method.client_streaming || method.server_streaming })
            }
            None => Err(unknown(path)),
        }
    }

    async fn unary(&self, method: Method, metadata: Metadata, message: Bytes) -> Result<Answer, Status> {
        let counted = CallMetrics::begin(method.index, metadata.deadline);
        counted.received(message.len());
        let call = Call::begin(&self.handle, method.index, &message);
        let answer = self.answer(METHODS[method.index].path, &metadata, message).await;
        if let Ok(answer) = &answer {
            counted.sent(answer.size_bytes());
        }
        counted.end(answer.as_ref().err());
        call.end(&answer);
        answer
    }

    async fn stream(
        &self,
        method: Method,
        metadata: Metadata,
        inbound: &mut Inbound,
        outbound: Outbound,
    ) -> Result<(), Status> {
        let counted = CallMetrics::begin(method.index, metadata.deadline);
        let mut messages = Messages::new(inbound, outbound, &counted);
        let ended = self.serve_stream(METHODS[method.index].path, &metadata, &mut messages).await;
        drop(messages);
        counted.end(ended.as_ref().err());
        ended
    }

    async fn plain(&self, request: ::http::Request<HttpBody>) -> ::http::Response<HttpBody> {
        metrics::register_all();
        (self.http)(self.handle.clone(), request).await
    }
}
