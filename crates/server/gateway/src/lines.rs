//! Translates the responses of a streaming call to lines of JSON. A long line is produced as the client reads it.

use crate::encode::{BUFFERED_BYTES_MAX, encode};
use crate::exchange::Exchange;
use crate::failure::Failure;
use crate::incremental::IncrementalEncoder;
use bytes::Bytes;
use fair::Holding;
use fair::memory::GATEWAY_LINES;
use prost_reflect::MessageDescriptor;

const LINE_START: &[u8] = b"{\"result\":";
const LINE_END: &[u8] = b"}\n";

/// Some clients parse each HTTP chunk as a line. A response up to this size is therefore sent as one chunk, unless
/// [`GATEWAY_LINES`] is used up.
const WHOLE_BYTES_MAX: usize = 8 << 20;

/// The lines of one call.
pub(crate) struct Lines {
    exchange: Exchange,
    kind: MessageDescriptor,
    /// Translates the rest of a line whose start has been returned.
    rest: Option<IncrementalEncoder>,
}

/// JSON that counts against [`GATEWAY_LINES`] until it is sent.
struct Counted {
    json: Vec<u8>,
    share: Holding,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.json
    }
}

impl Lines {
    pub fn new(exchange: Exchange, kind: MessageDescriptor) -> Lines {
        Lines { exchange, kind, rest: None }
    }

    /// Whether a part of the current line has been returned, but not its end.
    pub fn is_within_line(&self) -> bool {
        self.rest.is_some()
    }

    /// The next line or part of a line, or `None` if the call ended successfully.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        if let Some(encoder) = &mut self.rest {
            let json = piece(&mut self.exchange, encoder).await?;
            self.rest.take_if(|encoder| encoder.is_complete());
            return Ok(Some(json.into()));
        }
        let Some(size) = self.exchange.size().await? else { return Ok(None) };
        if size <= BUFFERED_BYTES_MAX {
            let Some(message) = self.exchange.next().await? else { return Ok(None) };
            let mut line = Vec::with_capacity(size * 2);
            line.extend(LINE_START);
            encode(&self.kind, message, &mut line)?;
            line.extend(LINE_END);
            return Ok(Some(line.into()));
        }
        let mut encoder = IncrementalEncoder::new(self.kind.clone(), size);
        let mut line = Counted { json: LINE_START.to_vec(), share: GATEWAY_LINES.holding() };
        while size <= WHOLE_BYTES_MAX && line.share.try_set(line.json.len()) && !encoder.is_complete() {
            line.json.extend(piece(&mut self.exchange, &mut encoder).await?);
        }
        self.rest = (!encoder.is_complete()).then_some(encoder);
        Ok(Some(Bytes::from_owner(line)))
    }
}

/// The next JSON of a line; never empty.
async fn piece(exchange: &mut Exchange, encoder: &mut IncrementalEncoder) -> Result<Vec<u8>, Failure> {
    loop {
        let mut json = encoder.push(&exchange.responses.chunk().await?)?;
        if encoder.is_complete() {
            json.extend(LINE_END);
        }
        if !json.is_empty() {
            return Ok(json);
        }
    }
}
