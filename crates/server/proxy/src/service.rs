//! Routes the calls of one client connection.

mod unary;

use crate::routes::Routes;
use crate::state::Proxy;
use crate::streams::{self, Messages};
use crate::unread::Budget;
use crate::upstream::encode;
use crate::{pages, renewals};
use bytes::Bytes;
use fair::Flow;
use grpc::{Answer, Code, HttpBody, Inbound, Metadata, Method, Outbound, Service, Status};
use net::{drain, shutdown_signal};
use proto::methods::{self, METHODS, path};
use quorate_client::internal::relay::Kind;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use telemetry::calls::CallMetrics;
use tokio::sync::{Semaphore, watch};

/// The reads and writes of one connection that are at the members. etcd refuses all writes at a backlog of 5,000.
const IN_FLIGHT_MAX: usize = 1024;
/// The concurrent member lists of one connection.
const LISTINGS_MAX: usize = 4;
/// How long a proxy that stops still relays renewals, locks and campaigns. It cannot tell whether they wait or are about
/// to be answered. The final status must precede the close of the connection.
const LAST_ANSWERS_TIMEOUT: Duration = drain::IDLE_TIMEOUT.checked_div(2).unwrap();

pub(crate) struct Connection {
    proxy: Arc<Proxy>,
    flow: Flow,
    routes: Routes,
    budget: Budget,
    in_flight: Semaphore,
    /// Limits the member lists, which share a connection with the health checks.
    listing: Semaphore,
    /// Has a receiver for each write whose response is held back at a member.
    unread_writes: watch::Sender<()>,
    stopped: watch::Receiver<bool>,
}

impl Connection {
    pub fn new(proxy: Arc<Proxy>, flow: Flow, stopped: watch::Receiver<bool>) -> Connection {
        let (in_flight, unread_writes) = (Semaphore::new(IN_FLIGHT_MAX), watch::Sender::new(()));
        Connection {
            proxy,
            flow,
            routes: Routes::new(),
            budget: Budget::new(),
            in_flight,
            listing: Semaphore::new(LISTINGS_MAX),
            unread_writes,
            stopped,
        }
    }

    /// Runs a call that may have no end of its own, until the proxy stops.
    async fn until_stopped<T>(&self, path: &str, call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
        let stopped = async {
            shutdown_signal(self.stopped.clone()).await;
            if matches!(path, path::LEASE_KEEP_ALIVE | path::LOCK | path::ELECTION_CAMPAIGN) {
                tokio::time::sleep(LAST_ANSWERS_TIMEOUT).await;
            }
        };
        tokio::select! {
            biased;
            ended = call => ended,
            () = stopped => Err(Status::new(Code::Unavailable, "grpc-proxy: the proxy is stopping")),
        }
    }

    fn flow(&self, metadata: &Metadata) -> Flow {
        self.flow.with_user(&self.proxy.watches.user(metadata).unwrap_or_default())
    }

    async fn serve_unary(&self, path: &'static str, metadata: &Metadata, message: Bytes) -> Result<Answer, Status> {
        let Proxy { settings, namespace, upstream, .. } = &*self.proxy;
        if path == path::MEMBER_LIST && !settings.registration.address.is_empty() {
            let _turn = self.listing.acquire().await;
            return Ok(encode(&Box::pin(settings.registration.members(upstream, namespace)).await).into());
        }
        let message = namespace.request(path, message)?;
        self.relay_unary(path, metadata, message).await
    }

    async fn serve_stream(
        &self,
        method: methods::Method,
        metadata: &Metadata,
        messages: Messages<'_>,
    ) -> Result<(), Status> {
        let Proxy { namespace, upstream, watches, .. } = &*self.proxy;
        let routed = self.routes.begin(Kind::Lasting, metadata, 0)?;
        // The large futures are boxed, so that each stream holds only its own.
        match method.path {
            path::WATCH => watches.serve(routed.route, self.flow(metadata), metadata, messages).await,
            path::LEASE_KEEP_ALIVE => Box::pin(renewals::relay(upstream, routed.route, metadata, messages)).await,
            path::SNAPSHOT | path::RANGE_STREAM => {
                let budget = (&self.budget, self.flow(metadata));
                Box::pin(streams::download((upstream, namespace), budget, method.path, metadata, messages)).await
            }
            _ => Box::pin(streams::relay(upstream, routed.route, method, metadata, messages)).await,
        }
    }
}

impl Service for Connection {
    fn flow(&self) -> Flow {
        self.flow.clone()
    }

    fn reads_trace_context(&self) -> bool {
        true
    }

    fn find(&self, path: &str) -> Result<Method, Status> {
        // Inspect would show keys outside the namespace.
        let is_hidden = !self.proxy.namespace.is_empty() && path.starts_with("/quoratepb.");
        match METHODS.iter().position(|method| method.path == path).filter(|_| !is_hidden) {
            Some(index) => Ok(Method { index, streaming: METHODS[index].server_streaming }),
            None => Err(Status::new(Code::Unimplemented, methods::unknown(path))),
        }
    }

    async fn unary(&self, method: Method, metadata: &Metadata, message: Bytes) -> Result<Answer, Status> {
        let counted = CallMetrics::begin(method.index, metadata.deadline);
        counted.received(message.len());
        // The future of a call is part of every stream's task, so it must be small.
        let answer = Box::pin(self.serve_unary(METHODS[method.index].path, metadata, message)).await;
        if let Ok(answer) = &answer {
            counted.sent(answer.size_bytes());
        }
        counted.end(Code::of(&answer) as u8);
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
        let method = METHODS[method.index];
        if method.is_lasting() {
            outbound.set_lasting();
        }

        let ended = {
            let served = pin!(self.serve_stream(method, &metadata, Messages::new(inbound, outbound, &counted)));
            if method.is_lasting() { self.until_stopped(method.path, served).await } else { served.await }
        };
        counted.end(Code::of(&ended) as u8);
        ended
    }

    async fn plain(&self, request: http::Request<HttpBody>) -> http::Response<HttpBody> {
        let (head, _) = request.into_parts();
        pages::answer(&self.proxy, head.method, head.uri, pages::Port::Clients).await
    }
}
