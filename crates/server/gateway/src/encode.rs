//! Encodes a protobuf message as JSON in etcd's format: protobuf field names, no fields with default values, 64-bit
//! numbers as strings, bytes in base64, enum values by name.

use crate::failure::{Failure, INTERNAL};
use bytes::Bytes;
use prost_reflect::{DynamicMessage, MessageDescriptor, SerializeOptions};

const OPTIONS: SerializeOptions = SerializeOptions::new().use_proto_field_name(true);

/// Longer responses are translated incrementally: a decoded message with many small fields takes sixty times its
/// length in memory.
pub(crate) const BUFFERED_BYTES_MAX: usize = 64 * 1024;

/// Appends the JSON of an encoded message.
pub(crate) fn encode(kind: &MessageDescriptor, message: Bytes, json: &mut Vec<u8>) -> Result<(), Failure> {
    let unreadable = |error: String| Failure::new(INTERNAL, format!("cannot write a {} in JSON: {error}", kind.name()));
    let message = DynamicMessage::decode(kind.clone(), message).map_err(|error| unreadable(error.to_string()))?;
    let written = message.serialize_with_options(&mut serde_json::Serializer::new(json), &OPTIONS);
    written.map_err(|error| unreadable(error.to_string()))
}
