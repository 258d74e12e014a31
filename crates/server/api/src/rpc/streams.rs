//! Both directions of a streaming call, with decoding and metrics.

use bytes::Bytes;
use grpc::{Code, Inbound, Outbound, Status};
use prost::Message;
use std::time::Duration;
use telemetry::calls::CallMetrics;

pub(super) struct Messages<'a> {
    pub(super) inbound: Requests<'a>,
    pub(super) outbound: Responses<'a>,
}

/// The requests from the client.
pub(super) struct Requests<'a> {
    inbound: &'a mut Inbound,
    counted: &'a CallMetrics,
}

/// The responses to the client.
pub(super) struct Responses<'a> {
    outbound: Outbound,
    counted: &'a CallMetrics,
}

impl<'a> Messages<'a> {
    pub(super) fn new(inbound: &'a mut Inbound, outbound: Outbound, counted: &'a CallMetrics) -> Messages<'a> {
        Messages { inbound: Requests { inbound, counted }, outbound: Responses { outbound, counted } }
    }
}

impl Requests<'_> {
    /// The next request, or `None` after the last. Cancel safe.
    pub(super) async fn next<M: Message + Default>(&mut self) -> Result<Option<M>, Status> {
        let next = self.inbound.next().await.inspect_err(|status| self.counted.stream_failed(status.code() as u8));
        let Some(message) = next? else { return Ok(None) };
        self.counted.received(message.len());
        // grpc-go uses a different message here than for unary requests.
        let unreadable = |error| format!("grpc: failed to unmarshal the received message: {error}");
        let decoded = M::decode(message).map_err(|error| Status::new(Code::Internal, unreadable(error)));
        decoded.map(Some).inspect_err(|status| self.counted.stream_failed(status.code() as u8))
    }
}

impl Responses<'_> {
    /// Waits until flow control allows another response.
    pub(super) async fn ready(&self) -> Result<(), Status> {
        self.outbound.ready().await
    }

    /// Sends one response.
    pub(super) fn send(&self, message: Bytes) -> Result<(), Status> {
        self.counted.sent(message.len());
        self.outbound.send(message)
    }

    /// Sends a piece of a response. `total_bytes` is its whole length for the first piece, and `None` for later ones.
    pub(super) fn send_piece(&self, total_bytes: Option<usize>, piece: Bytes) -> Result<(), Status> {
        if let Some(bytes) = total_bytes {
            self.counted.sent(bytes);
        }
        self.outbound.send_piece(total_bytes, piece)
    }

    /// See [`Outbound::ready_unless_stalled`].
    pub(super) async fn ready_unless_stalled(
        &self,
        limit: Duration,
        delays_others: impl Fn() -> bool,
    ) -> Result<(), Status> {
        self.outbound.ready_unless_stalled(limit, delays_others).await
    }
}
