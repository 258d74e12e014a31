//! Routes the calls of one client connection.

use crate::state::Proxy;
use crate::streams::{self, CONNECTION_DOWNLOADS_MAX, Messages};
use crate::unread::{Overflow, hold};
use crate::upstream::{decode, encode};
use crate::{pages, renewals};
use bytes::Bytes;
use grpc::{Answer, Code, HttpBody, Inbound, Metadata, Method, Outbound, Service, Status};
use proto::etcdserverpb::TxnRequest;
use proto::etcdserverpb::request_op::Request;
use proto::methods::{self, METHODS, path};
use std::sync::Arc;
use telemetry::calls::CallMetrics;
use tokio::sync::Semaphore;

pub(crate) struct Connection {
    proxy: Arc<Proxy>,
    overflow: Overflow,
    downloads: Semaphore,
}

impl Connection {
    pub fn new(proxy: Arc<Proxy>) -> Connection {
        Connection { proxy, overflow: Overflow::default(), downloads: Semaphore::new(CONNECTION_DOWNLOADS_MAX) }
    }

    async fn serve_unary(&self, path: &'static str, metadata: &Metadata, message: Bytes) -> Result<Answer, Status> {
        let Proxy { settings, namespace, upstream, cache, watches } = &*self.proxy;
        let message = namespace.request(path, message)?;
        let relay = || async {
            let writing = cache.writing(path, &message);
            let response = match path {
                path::RANGE => cache.range(upstream, metadata, message.clone()).await?,
                _ => upstream.unary(path, metadata, message.clone()).await?,
            };
            if let Some(writing) = writing {
                writing.complete(&response);
            } else if path == path::AUTHENTICATE {
                watches.logged_in(message.clone(), response.clone())?;
            }
            namespace.response(path, response)
        };
        match path {
            path::MEMBER_LIST if !settings.registration.address.is_empty() => {
                Ok(encode(&Box::pin(settings.registration.members(upstream, namespace)).await).into())
            }
            path::RANGE | path::LEASE_LEASES | path::LEASE_TIME_TO_LIVE => self.overflow.read(relay).await,
            path::TXN if decode(message.clone()).is_ok_and(|txn| only_reads(&txn)) => self.overflow.read(relay).await,
            path::TXN | path::DELETE_RANGE | path::PUT => self.overflow.write(relay()).await,
            _ => Ok(hold(relay().await?, None)),
        }
    }

    async fn serve_stream(
        &self,
        method: methods::Method,
        metadata: &Metadata,
        messages: Messages<'_>,
    ) -> Result<(), Status> {
        let Proxy { namespace, upstream, watches, .. } = &*self.proxy;
        // The large futures are boxed, so that each stream holds only its own.
        match method.path {
            path::WATCH => watches.serve(metadata, messages).await,
            path::LEASE_KEEP_ALIVE => Box::pin(renewals::relay(upstream, metadata, messages)).await,
            path::SNAPSHOT | path::RANGE_STREAM => {
                let _permit = self.downloads.acquire().await;
                Box::pin(streams::download((upstream, namespace), method.path, metadata, messages)).await
            }
            _ => Box::pin(streams::relay(upstream, method, metadata, messages)).await,
        }
    }
}

fn only_reads(txn: &TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).all(|operation| match &operation.request {
        Some(Request::RequestTxn(nested)) => only_reads(nested),
        other => matches!(other, Some(Request::RequestRange(_))),
    })
}

impl Service for Connection {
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
        let ended =
            self.serve_stream(METHODS[method.index], &metadata, Messages::new(inbound, outbound, &counted)).await;
        counted.end(Code::of(&ended) as u8);
        ended
    }

    async fn plain(&self, request: http::Request<HttpBody>) -> http::Response<HttpBody> {
        let (head, _) = request.into_parts();
        pages::answer(&self.proxy, head.method, head.uri, true).await
    }
}
