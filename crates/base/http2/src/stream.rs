//! The state of one open stream, and the receive window that streams and connections both have.

use std::collections::VecDeque;

use bytes::Bytes;
use bytes::buf::Chain;

use crate::frame::{EndStream, StreamId};
use crate::hpack::encoder::Head;

/// The part of flow control that limits the peer (RFC 9113, section 6.9).
#[derive(Debug)]
pub struct ReceiveWindow {
    /// The bytes that the peer may still send.
    available: u32,
    /// The bytes that were consumed since the last WINDOW_UPDATE.
    released: u32,
}

impl ReceiveWindow {
    pub fn new(available: u32) -> ReceiveWindow {
        ReceiveWindow { available, released: 0 }
    }

    /// Counts received bytes. Returns false if they exceed the window.
    pub fn take(&mut self, bytes: u32) -> bool {
        self.available.checked_sub(bytes).map(|rest| self.available = rest).is_some()
    }

    /// Counts consumed bytes. Returns the increment of a WINDOW_UPDATE if one is due. The threshold follows the
    /// remaining window, so data that is never consumed does not prevent updates for other data.
    pub fn release(&mut self, bytes: u32) -> Option<u32> {
        self.released += bytes;
        (self.released > self.available / 2).then(|| {
            self.available += self.released;
            std::mem::take(&mut self.released)
        })
    }
}

/// Output that waits for flow control or for its turn.
#[derive(Debug)]
pub enum Part {
    Headers(Head),
    Data(Chain<Bytes, Bytes>),
}

/// A stream that is open or half-closed. A closed one is removed.
#[derive(Debug)]
pub struct Stream {
    /// The send window minus the peer's SETTINGS_INITIAL_WINDOW_SIZE, so that a new setting need not change it.
    pub send_credit: i64,
    pub receive_window: ReceiveWindow,
    /// Each part with its share of `Connection::queued_bytes`.
    pub queue: VecDeque<(Part, usize)>,
    /// The peer has not sent END_STREAM.
    pub is_receiving: bool,
    /// The caller has not ended its side. If it has, the last part of the queue gets END_STREAM.
    pub is_sending: bool,
    /// The stream is in one of the connection's lists.
    pub is_scheduled: bool,
    /// The stream is reset when its queue is empty.
    pub is_abandoned: bool,
    /// The stream has its whole receive window, although the initial window was narrowed.
    pub is_widened: bool,
    /// The stream has no end of its own.
    pub is_lasting: bool,
    pub turn: Turn,
}

/// Whether the caller waits for its turn to produce data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Turn {
    None,
    Awaited,
    Granted,
}

impl Stream {
    pub fn new(receive_window_bytes: u32, remote_end: EndStream) -> Stream {
        Stream {
            send_credit: 0,
            receive_window: ReceiveWindow::new(receive_window_bytes),
            queue: VecDeque::new(),
            is_receiving: matches!(remote_end, EndStream::No),
            is_sending: true,
            is_scheduled: false,
            is_abandoned: false,
            is_widened: false,
            is_lasting: false,
            turn: Turn::None,
        }
    }

    /// Whether it has output, or waits for its turn.
    pub fn has_work(&self) -> bool {
        !self.queue.is_empty() || self.turn == Turn::Awaited
    }

    /// Whether its END_STREAM is in the output.
    pub fn has_sent_all(&self) -> bool {
        !self.is_sending && self.queue.is_empty()
    }

    /// Adds the stream to `list` if it has work and is in no list.
    pub fn schedule(&mut self, id: StreamId, list: &mut VecDeque<StreamId>) {
        if self.has_work() && !std::mem::replace(&mut self.is_scheduled, true) {
            list.push_back(id);
        }
    }
}
