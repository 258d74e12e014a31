//! Translates a long response to JSON as it arrives, buffering at most one short message or one scalar value.
//!
//! A long nested message, such as a range in a txn, is translated field by field too. The elements of a repeated field
//! must be contiguous, which holds for all protobuf libraries.

use crate::encode::encode;
use crate::failure::{Failure, INTERNAL};
use bytes::{Buf, Bytes, BytesMut};
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{FieldDescriptor, MessageDescriptor};

/// A longer nested message is translated field by field.
const NESTED_BYTES_MAX: usize = 16 * 1024;

pub(crate) struct IncrementalEncoder {
    /// Received bytes that are not translated yet.
    received: BytesMut,
    /// The messages whose JSON objects are open, outermost first.
    objects: Vec<Object>,
    /// Whether the opening brace was written.
    has_begun: bool,
}

struct Object {
    kind: MessageDescriptor,
    /// Bytes of the message after the last field that was begun.
    remaining: usize,
    /// The repeated field whose array is open in the JSON.
    open: Option<u32>,
    has_fields: bool,
}

impl IncrementalEncoder {
    /// Creates an encoder for a message of `size_bytes`.
    pub fn new(kind: MessageDescriptor, size_bytes: usize) -> IncrementalEncoder {
        IncrementalEncoder { received: BytesMut::new(), objects: vec![Object::new(kind, size_bytes)], has_begun: false }
    }

    /// Takes the next bytes of the message, and returns the JSON that they complete.
    pub fn push(&mut self, chunk: &[u8]) -> Result<Vec<u8>, Failure> {
        self.received.extend_from_slice(chunk);
        let mut json = Vec::new();
        if !self.has_begun {
            self.has_begun = true;
            json.push(b'{');
        }
        while let Some(object) = self.objects.last_mut() {
            if object.remaining == 0 {
                json.extend(object.open.map(|_| b']'));
                json.push(b'}');
                self.objects.pop();
                continue;
            }
            let Some((number, head, body)) = first_field(&self.received)? else { return Ok(json) };
            let length = head.checked_add(body).filter(|&length| length <= object.remaining).ok_or_else(malformed)?;
            let field = object.kind.get_field(number);
            if body > NESTED_BYTES_MAX
                && let Some(field) = field.as_ref().filter(|field| !field.is_map())
                && let Some(kind) = field.kind().as_message()
            {
                object.remaining -= length;
                object.begin(field, &mut json);
                json.push(b'{');
                self.received.advance(head);
                self.objects.push(Object::new(kind.clone(), body));
            } else if length <= self.received.len() {
                object.remaining -= length;
                let bytes = self.received.split_to(length).freeze();
                if let Some(field) = field {
                    object.write(&field, bytes, &mut json)?;
                }
            } else {
                return Ok(json);
            }
        }
        if self.received.is_empty() { Ok(json) } else { Err(malformed()) }
    }

    /// Whether the whole message has been translated.
    pub fn is_complete(&self) -> bool {
        self.objects.is_empty()
    }
}

impl Object {
    fn new(kind: MessageDescriptor, size_bytes: usize) -> Object {
        Object { kind, remaining: size_bytes, open: None, has_fields: false }
    }

    /// Writes what precedes a value of `field`.
    fn begin(&mut self, field: &FieldDescriptor, json: &mut Vec<u8>) {
        if self.open == Some(field.number()) {
            return json.push(b',');
        }
        json.extend(self.open.map(|_| b']'));
        json.extend(self.has_fields.then_some(b','));
        json.extend([&b"\""[..], field.name().as_bytes(), b"\":"].concat());
        json.extend(field.is_list().then_some(b'['));
        self.open = field.is_list().then_some(field.number());
        self.has_fields = true;
    }

    /// Writes a complete field, which `bytes` holds with its key.
    fn write(&mut self, field: &FieldDescriptor, bytes: Bytes, json: &mut Vec<u8>) -> Result<(), Failure> {
        let mut object = Vec::with_capacity(bytes.len() * 2);
        encode(&self.kind, bytes, &mut object)?;
        // `{"name":[…]}` or `{"name":…}`, or `{}` for a field that is not written.
        let bracket = usize::from(field.is_list());
        if let Some(value) = object.get(field.name().len() + 4 + bracket..object.len() - 1 - bracket) {
            self.begin(field, json);
            json.extend(value);
        }
        Ok(())
    }
}

fn malformed() -> Failure {
    Failure::new(INTERNAL, "a response is malformed")
}

/// The number of the first field and the lengths of its head and its body, if the head is complete.
fn first_field(received: &[u8]) -> Result<Option<(u32, usize, usize)>, Failure> {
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
    Ok(Some((number, received.len() - rest.remaining(), length)))
}
