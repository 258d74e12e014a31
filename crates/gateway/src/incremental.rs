//! Translates a long response to JSON as it arrives, buffering at most one top-level field.
//!
//! For a range, that is one key-value pair. The elements of a repeated field must be contiguous, which holds for all
//! protobuf libraries.

use crate::encode::encode;
use crate::failure::{Failure, INTERNAL};
use bytes::{Buf, Bytes, BytesMut};
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::MessageDescriptor;

pub(crate) struct IncrementalEncoder {
    kind: MessageDescriptor,
    /// Received bytes that are not translated yet.
    received: BytesMut,
    /// Bytes of the message that are not translated.
    remaining: usize,
    /// The repeated field whose array is open in the JSON.
    open: Option<u32>,
    /// Whether the opening brace was written.
    has_begun: bool,
    has_fields: bool,
}

impl IncrementalEncoder {
    /// Creates an encoder for a message of `size_bytes`.
    pub fn new(kind: MessageDescriptor, size_bytes: usize) -> IncrementalEncoder {
        IncrementalEncoder {
            kind,
            received: BytesMut::new(),
            remaining: size_bytes,
            open: None,
            has_begun: false,
            has_fields: false,
        }
    }

    /// Takes the next bytes of the message, and returns the JSON that they complete.
    pub fn push(&mut self, chunk: &[u8]) -> Result<Vec<u8>, Failure> {
        self.received.extend_from_slice(chunk);
        let mut json = Vec::new();
        if !self.has_begun {
            self.has_begun = true;
            json.push(b'{');
        }
        while let Some((number, length)) = first_field(&self.received)? {
            let field = self.received.split_to(length).freeze();
            self.remaining = self.remaining.checked_sub(length).ok_or_else(malformed)?;
            self.write(number, field, &mut json)?;
        }
        if self.is_complete() {
            json.extend(self.open.take().map(|_| b']'));
            json.push(b'}');
        }
        Ok(json)
    }

    /// Whether the whole message has been translated.
    pub fn is_complete(&self) -> bool {
        self.remaining == 0
    }

    fn write(&mut self, number: u32, field: Bytes, json: &mut Vec<u8>) -> Result<(), Failure> {
        let mut object = Vec::with_capacity(field.len() * 2);
        encode(&self.kind, field, &mut object)?;
        let described = self.kind.get_field(number);
        // `{"name":[…]}` or `{"name":…}`, or `{}` for a field that is not written.
        let (list, name) = described.map_or((false, 0), |field| (field.is_list(), field.name().len()));
        let Some(inner) = object.get(1..object.len() - 1).filter(|inner| !inner.is_empty()) else { return Ok(()) };
        if list && self.open == Some(number) {
            json.push(b',');
            json.extend(&inner[name + 4..inner.len() - 1]);
            return Ok(());
        }
        json.extend(self.open.take().map(|_| b']'));
        json.extend(self.has_fields.then_some(b','));
        self.has_fields = true;
        if list {
            self.open = Some(number);
            json.extend(&inner[..inner.len() - 1]);
        } else {
            json.extend(inner);
        }
        Ok(())
    }
}

fn malformed() -> Failure {
    Failure::new(INTERNAL, "a response is malformed")
}

/// The number and length of the first field, if it is complete.
fn first_field(received: &[u8]) -> Result<Option<(u32, usize)>, Failure> {
    /// The maximum encoded size of a field's key and length.
    const HEAD_BYTES_MAX: usize = 20;
    let mut rest = received;
    let head = |rest: &[u8]| match rest.len() < HEAD_BYTES_MAX {
        true => Ok(None),
        false => Err(malformed()),
    };
    let Ok((number, wire_type)) = decode_key(&mut rest) else { return head(received) };
    let length = match wire_type {
        WireType::Varint => decode_varint(&mut rest).map(|_| 0),
        WireType::LengthDelimited => decode_varint(&mut rest),
        WireType::SixtyFourBit => Ok(8),
        WireType::ThirtyTwoBit => Ok(4),
        WireType::StartGroup | WireType::EndGroup => return Err(malformed()),
    };
    let Ok(length) = length else { return head(received) };
    let length = usize::try_from(length).map_err(|_| malformed())?;
    let total = (received.len() - rest.remaining()).checked_add(length).ok_or_else(malformed)?;
    Ok((total <= received.len()).then_some((number, total)))
}
