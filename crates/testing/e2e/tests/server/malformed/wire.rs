//! Encodes protobuf by hand, because no library produces the messages that these tests send.

use prost::encoding::{WireType, encode_key, encode_varint};

pub fn varint(number: u32, value: u64) -> Vec<u8> {
    let mut out = Vec::new();
    encode_key(number, WireType::Varint, &mut out);
    encode_varint(value, &mut out);
    out
}

pub fn bytes(number: u32, value: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    encode_key(number, WireType::LengthDelimited, &mut out);
    encode_varint(value.len() as u64, &mut out);
    out.extend_from_slice(value);
    out
}

/// A field with a declared length of `claimed` bytes.
pub fn with_declared_length(number: u32, claimed: u64, value: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    encode_key(number, WireType::LengthDelimited, &mut out);
    encode_varint(claimed, &mut out);
    out.extend_from_slice(value);
    out
}

/// A varint that exceeds the maximum length.
pub fn endless_varint(number: u32) -> Vec<u8> {
    let mut out = Vec::new();
    encode_key(number, WireType::Varint, &mut out);
    out.extend_from_slice(&[0xff; 12]);
    out
}

/// A field key without a value, with any of the eight wire types.
pub fn key(number: u64, wire_type: u8) -> Vec<u8> {
    let mut out = Vec::new();
    encode_varint(number << 3 | u64::from(wire_type), &mut out);
    out
}

/// The fields of a well-formed message without groups.
pub fn fields(mut message: &[u8]) -> Vec<(u32, Vec<u8>)> {
    let mut found = Vec::new();
    while !message.is_empty() {
        let whole = message;
        let (number, wire_type) = prost::encoding::decode_key(&mut message).expect("a key");
        match wire_type {
            WireType::Varint => drop(prost::encoding::decode_varint(&mut message).expect("a number")),
            WireType::LengthDelimited => {
                let length = prost::encoding::decode_varint(&mut message).expect("a length") as usize;
                message = &message[length..];
            }
            other => panic!("{other:?} is not written here"),
        }
        found.push((number, whole[..whole.len() - message.len()].to_vec()));
    }
    found
}
