//! Encodes a sequence of byte strings as one fuzz input.

/// Splits an input into pieces, each prefixed with a big-endian 16-bit length. A length is clamped to the remaining
/// input.
pub fn pieces(mut bytes: &[u8]) -> Vec<&[u8]> {
    let mut pieces = Vec::new();
    while let Some((length, rest)) = bytes.split_first_chunk::<2>() {
        let (piece, after) = rest.split_at(usize::from(u16::from_be_bytes(*length)).min(rest.len()));
        pieces.push(piece);
        bytes = after;
    }
    pieces
}

/// The inverse of [`pieces`]. Overlong pieces are truncated.
pub fn join<'a>(pieces: impl IntoIterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for piece in pieces {
        let piece = &piece[..piece.len().min(usize::from(u16::MAX))];
        bytes.extend_from_slice(&(piece.len() as u16).to_be_bytes());
        bytes.extend_from_slice(piece);
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_round_trip() {
        let whole = [&b"one"[..], b"", b"three"];
        assert_eq!(pieces(&join(whole)), whole);
        assert_eq!(pieces(&[0, 9, 7]), [&[7][..]]);
        assert!(pieces(&[1]).is_empty());
    }
}
