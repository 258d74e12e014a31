//! Relays the streams that are neither watches nor renewals, and counts the messages of all streams.
//!
//! A stream that the proxy does not read blocks part of its connection to the member. Snapshots and streamed ranges
//! must wait for their client, so each has its own connection. All other streams are read at once, and end if their
//! client falls too far behind.

use crate::namespace::Namespace;
use crate::unread::{Budget, DOWNLOAD_BYTES, SHORT_BYTES_MAX};
use crate::upstream::{Upstream, call, status};
use bytes::Bytes;
use fair::Flow;
use grpc::{Code, Inbound, Limits, Metadata, Outbound, Status};
use proto::methods::Method;
use quorate_client::internal::relay::{Kind, Route};
use telemetry::calls::CallMetrics;

/// The unread responses at which another stream ends.
const BACKLOG_BYTES_MAX: usize = 1 << 20;

/// Both directions of a client's stream.
pub(crate) struct Messages<'a> {
    pub requests: Requests<'a>,
    pub responses: Responses<'a>,
}

pub(crate) struct Requests<'a>(&'a mut Inbound, &'a CallMetrics);
pub(crate) struct Responses<'a>(Outbound, &'a CallMetrics);

impl<'a> Messages<'a> {
    pub fn new(inbound: &'a mut Inbound, outbound: Outbound, counted: &'a CallMetrics) -> Messages<'a> {
        Messages { requests: Requests(inbound, counted), responses: Responses(outbound, counted) }
    }
}

impl Requests<'_> {
    /// The next request, or `None` after the last. Cancel safe.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        Ok(self.0.next().await?.inspect(|message| self.1.received(message.len())))
    }

    async fn only(&mut self) -> Result<Bytes, Status> {
        self.next().await?.ok_or_else(|| Status::new(Code::Unknown, "EOF"))
    }
}

impl Responses<'_> {
    /// Waits until flow control allows another response. The first call sends the headers.
    pub async fn ready(&self) -> Result<(), Status> {
        self.0.ready().await
    }

    pub fn send(&self, message: Bytes) -> Result<(), Status> {
        self.1.sent(message.len());
        self.0.send(message)
    }

    /// Sends one response that consists of two pieces, without copying them.
    pub fn send_pieces(&self, first: Bytes, second: Bytes) -> Result<(), Status> {
        let bytes = first.len() + second.len();
        self.1.sent(bytes);
        self.0.send_piece(Some(bytes), first)?;
        self.0.send_piece(None, second)
    }
}

/// Relays a snapshot or a streamed range at the speed of its client.
pub(crate) async fn download(
    (upstream, namespace): (&Upstream, &Namespace),
    (budget, flow): (&Budget, Flow),
    path: &'static str,
    metadata: &Metadata,
    Messages { mut requests, responses }: Messages<'_>,
) -> Result<(), Status> {
    let request = namespace.request(path, requests.only().await?)?;
    let reserved = budget.downloads.reserve(&flow, DOWNLOAD_BYTES).await;
    let (client, route) = (upstream.client(), Route { kind: Kind::Download, owner: None });
    let (_, mut parts) = client.relay_stream_on(route, &call(path, metadata), request, false).await.map_err(status)?;
    while let Some(part) = parts.next().await.map_err(status)? {
        responses.send(namespace.response(path, part)?)?;
        responses.0.ready_unless_stalled(Limits::default().stall_timeout, || reserved.grant.delays_others()).await?;
    }
    Ok(())
}

/// Relays any other stream.
pub(crate) async fn relay(
    upstream: &Upstream,
    route: Route,
    method: Method,
    metadata: &Metadata,
    Messages { mut requests, responses }: Messages<'_>,
) -> Result<(), Status> {
    let first = if method.client_streaming {
        responses.ready().await?;
        let Some(first) = requests.next().await? else { return Ok(()) };
        first
    } else {
        requests.only().await?
    };
    let (client, call) = (upstream.client(), call(method.path, metadata));
    let (mut sender, mut receiver) =
        client.relay_stream_on(route, &call, first, method.client_streaming).await.map_err(status)?;
    responses.ready().await?;
    let mut backlog_bytes = 0;
    loop {
        let next_request = async {
            let Some(sender) = &sender else { return std::future::pending().await };
            sender.ready().await;
            requests.next().await
        };
        tokio::select! {
            biased;
            ready = responses.ready(), if backlog_bytes > 0 => backlog_bytes = ready.map(|()| 0)?,
            response = receiver.next() => {
                let Some(response) = response.map_err(status)? else { return Ok(()) };
                let is_memory_short = grpc::total_unsent_bytes() > fair::memory::CALLS.bytes();
                if backlog_bytes > if is_memory_short { SHORT_BYTES_MAX } else { BACKLOG_BYTES_MAX } {
                    let message = "grpc-proxy: the client does not read the responses of this stream";
                    return Err(Status::new(Code::Unavailable, message));
                }
                backlog_bytes += response.len() + 1;
                responses.send(response)?;
            }
            request = next_request, if backlog_bytes == 0 => match (request?, &mut sender) {
                (Some(request), Some(sender)) => sender.send(request),
                _ => sender = None,
            },
        }
    }
}
