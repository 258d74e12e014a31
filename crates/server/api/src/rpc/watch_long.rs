//! Sends the watch responses that Hub has not built in memory, as fast as the client reads them.
//!
//! A gRPC message starts with its length, so its events are read twice: to measure them, and to encode them in pieces.
//! A stream that waits for its client holds at most [one piece](watch_piece), and delays nobody.

use super::actor::Actor;
use super::answer::failed;
use super::streams::Responses;
use super::watch_piece;
use super::watch_wire::{encode, field_len, put_event};
use fair::Flow;
use grpc::{Code, Status};
use member::hub::{Delivered, LongEvents, Response, Stop};
use node::{Handle, StreamViews, WatchStream, metrics};
use std::time::Instant;

/// The size of a piece. A single event may exceed it.
const PIECE_BYTES: usize = 64 << 10;
/// The bytes that one step measures.
const MEASURED_BYTES: usize = 1 << 20;

/// Sends `events` with the other fields of `head`, as one message or as fragments.
pub(super) async fn send(
    handle: &Handle,
    flow: &Flow,
    views: &StreamViews,
    outbound: &Responses<'_>,
    mut head: Response,
    mut events: LongEvents,
) -> Result<(), Status> {
    // Events do not wait behind lists.
    let flow = &flow.in_group("watches");
    let (started, header) = (Instant::now(), handle.header(head.revision));
    let mut count = 0;
    loop {
        let (mut ahead, mut missing) = (events.clone(), 0);
        let end = loop {
            let measure = |(bytes, count): &mut (usize, usize), event: Delivered| {
                *bytes += field_len(&event);
                *count += 1;
            };
            let ((bytes, more), stop) = read(handle, flow, views, &mut ahead, MEASURED_BYTES, measure).await?;
            missing += bytes;
            count += more;
            if stop != Stop::Piece {
                break stop;
            }
        };
        head.fragment = end == Stop::Fragment;
        let fields = encode(&header, &head);
        outbound.ready().await?;
        outbound.send_piece(Some(fields.len() + missing), fields)?;
        // The length of a piece that is partly sent, and of that part.
        let (mut length, mut sent) = (0, 0);
        while missing > 0 {
            outbound.ready().await?;
            let mut rest = events.clone();
            let (piece, stop) =
                read(handle, flow, views, &mut rest, PIECE_BYTES, |piece, event| put_event(&event, piece)).await?;
            let fits = |&left: &usize| (left == 0 || stop == Stop::Piece) && (sent == 0 || piece.len() == length);
            let left = missing.checked_sub(piece.len()).filter(fits).ok_or_else(lost)?;
            length = piece.len();
            if length > 0 {
                sent = watch_piece::send(outbound, flow, piece.into_boxed_slice(), sent).await?;
            }
            if sent == length {
                (events, missing, sent) = (rest, left, 0);
            }
        }
        if end == Stop::End {
            views.pop();
            metrics::watch_events_sent(started.elapsed(), count);
            return Ok(());
        }
        events = ahead;
    }
}

/// Reads the next events, about `bytes` of them, and adds each to the result.
async fn read<T: Default + Send + 'static>(
    handle: &Handle,
    flow: &Flow,
    views: &StreamViews,
    events: &mut LongEvents,
    bytes: usize,
    add: fn(&mut T, Delivered),
) -> Result<(T, Stop), Status> {
    let turn = handle.shares().reads.acquire(flow, 1).await;
    let view = views.current().ok_or_else(lost)?;
    let mut rest = events.clone();
    let (rest, result, stop) = net::blocking(move || {
        let mut result = T::default();
        let stop = rest.read(&view, bytes, |event| add(&mut result, event));
        drop(turn);
        (rest, result, stop)
    })
    .await;
    *events = rest;
    Ok((result, stop.map_err(|fault| failed(handle, fault))?))
}

fn lost() -> Status {
    Status::new(Code::Unavailable, "etcdserver: unread watch events have been compacted; create the watch again")
}

/// A watch stream for the member's own services. They need no whole revisions, so each piece is a response.
pub(super) struct Pieces {
    pub stream: WatchStream,
    handle: Handle,
    flow: Flow,
    /// The rest of a long response.
    rest: Option<Response>,
}

impl Pieces {
    pub fn open(Actor { handle, flow, .. }: &Actor) -> Pieces {
        Pieces { stream: handle.watch(flow), handle: handle.clone(), flow: flow.clone(), rest: None }
    }

    /// The next response, which may have no events; `None` when the member stops. Not cancel safe.
    pub async fn next(&mut self) -> Option<Response> {
        let mut response = match self.rest.take() {
            Some(rest) => rest,
            None => self.stream.next().await?,
        };
        let Some(mut long) = response.long.take() else { return Some(response) };
        let piece = read(&self.handle, &self.flow, &self.stream.views, &mut long, PIECE_BYTES, Vec::push);
        let Ok((events, stop)) = Box::pin(piece).await else {
            return Some(Response { canceled: true, ..response });
        };
        match stop {
            Stop::End => self.stream.views.pop(),
            Stop::Piece | Stop::Fragment => self.rest = Some(Response { long: Some(long), ..response.clone() }),
        }
        Some(Response { events, ..response })
    }
}
