//! gRPC's message framing: a compression flag of one byte and a length of four bytes. A unary request and its reply
//! have one message each, and a stream has many.

use prost::Message;

const PREFIX_BYTES: usize = 5;

/// Replaces the contents of `out` by the framed message.
pub fn frame(message: &impl Message, out: &mut Vec<u8>) {
    out.clear();
    let length = u32::try_from(message.encoded_len()).expect("a request is shorter than 4 GiB");
    out.push(0);
    out.extend_from_slice(&length.to_be_bytes());
    message.encode(out).expect("encoding into a Vec cannot fail");
}

/// The first frame, including its prefix, if it is complete.
pub fn first_frame(bytes: &[u8]) -> Option<&[u8]> {
    let [_, length @ ..] = bytes.first_chunk::<PREFIX_BYTES>()?;
    bytes.get(..PREFIX_BYTES + u32::from_be_bytes(*length) as usize)
}

/// The one message in the body of a reply.
///
/// # Errors
/// When the body is not exactly one uncompressed message of this type.
pub fn message<M: Message + Default>(body: &[u8]) -> Result<M, String> {
    let Some(([compressed, length @ ..], message)) = body.split_first_chunk::<PREFIX_BYTES>() else {
        return Err(format!("a reply of {} bytes is not a gRPC frame", body.len()));
    };
    if *compressed != 0 {
        return Err("unexpected compressed reply".to_owned());
    }
    let length = u32::from_be_bytes(*length) as usize;
    if length != message.len() {
        return Err(format!("a reply declares {length} bytes and has {}", message.len()));
    }
    M::decode(message).map_err(|error| format!("a reply that cannot be decoded: {error}"))
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::{PutRequest, PutResponse};

    use super::*;

    #[test]
    fn a_framed_message_round_trips() {
        let request = PutRequest { key: "k".into(), value: "v".into(), ..Default::default() };
        let mut body = b"left over".to_vec();
        frame(&request, &mut body);
        assert_eq!(body, [0, 0, 0, 0, 6, 0x0a, 1, b'k', 0x12, 1, b'v']);
        assert_eq!(message::<PutRequest>(&body), Ok(request));
    }

    #[test]
    fn the_first_frame_has_its_declared_length() {
        let bytes = [0, 0, 0, 0, 2, b'a', b'b', 0, 0, 0, 0, 1];
        assert_eq!(first_frame(&bytes), Some(&bytes[..7]));
        for short in [&bytes[..0], &bytes[..4], &bytes[..6], &bytes[7..]] {
            assert_eq!(first_frame(short), None);
        }
        assert_eq!(first_frame(&[0, 0xff, 0xff, 0xff, 0xff]), None);
    }

    #[test]
    fn malformed_frames_are_rejected() {
        for (body, reason) in [
            (&[][..], "a reply of 0 bytes is not a gRPC frame"),
            (&[1, 0, 0, 0, 0], "unexpected compressed reply"),
            (&[0, 0, 0, 0, 1], "a reply declares 1 bytes and has 0"),
        ] {
            assert_eq!(message::<PutResponse>(body), Err(reason.to_owned()));
        }
        assert!(message::<PutResponse>(&[0, 0, 0, 0, 1, 0xff]).unwrap_err().contains("cannot be decoded"));
    }
}
