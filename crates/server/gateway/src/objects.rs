//! Splits a request body into JSON objects as it arrives.
//!
//! Only finds object boundaries; the decoder validates the JSON. Each byte is scanned once.

use crate::failure::{Failure, INVALID_ARGUMENT, RESOURCE_EXHAUSTED};
use bytes::{Buf, Bytes, BytesMut};
use fair::Holding;
use fair::memory::GATEWAY_REQUESTS;
use syntax::text::MARK;

/// A buffer up to this size is kept for later objects, and does not count while it is empty.
pub(crate) const INCOMPLETE_BYTES_MIN: usize = 64 << 10;

/// The refusal of a body in the encoding that Windows PowerShell writes to files.
pub(crate) const UTF_16: &str = "the request body is encoded in UTF-16; send it in UTF-8";

pub(crate) struct Objects {
    received: BytesMut,
    share: Holding,
    /// The number of bytes of `received` that were scanned.
    scanned: usize,
    /// Objects and arrays that are open at `scanned`.
    depth: usize,
    /// Whether `scanned` is inside a string.
    in_string: bool,
    /// Whether `scanned` follows a backslash in a string.
    is_escaped: bool,
    bytes_max: usize,
}

impl Objects {
    /// `bytes_max` is the size limit of one object.
    pub fn new(bytes_max: usize) -> Objects {
        Objects {
            received: BytesMut::new(),
            share: GATEWAY_REQUESTS.holding(),
            scanned: 0,
            depth: 0,
            in_string: false,
            is_escaped: false,
            bytes_max,
        }
    }

    /// Appends a chunk of the body.
    pub fn push(&mut self, chunk: &[u8]) {
        self.received.extend_from_slice(chunk);
    }

    /// The next object, if it is complete. Fails if the input is not an object or is too long.
    ///
    /// An object counts against [`GATEWAY_REQUESTS`] until the next call, because its message may have to wait.
    pub fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        if self.scanned == 0 {
            if self.received.starts_with(MARK) {
                self.received.advance(MARK.len());
            }
            let blank = self.received.iter().take_while(|byte| byte.is_ascii_whitespace()).count();
            self.received.advance(blank);
        }
        if !self.share.try_set(self.received.len()) {
            *self = Objects::new(self.bytes_max);
            let text = "too many bytes of unfinished requests on all connections; try again later";
            return Err(Failure::new(RESOURCE_EXHAUSTED, text));
        }
        match self.received.first() {
            _ if MARK.starts_with(&self.received) => return Ok(None),
            Some(b'{') => {}
            Some(0 | 0xfe | 0xff) => return Err(Failure::new(INVALID_ARGUMENT, UTF_16)),
            _ => {
                // The body is not quoted, because it may be a password.
                let text = "the request body must be a JSON object".to_owned();
                return Err(Failure::new(INVALID_ARGUMENT, text));
            }
        }
        while let Some(byte) = self.received.get(self.scanned) {
            self.scanned += 1;
            match byte {
                _ if self.is_escaped => self.is_escaped = false,
                b'\\' if self.in_string => self.is_escaped = true,
                b'"' => self.in_string = !self.in_string,
                _ if self.in_string => {}
                b'{' | b'[' => self.depth += 1,
                b'}' | b']' => self.depth -= 1,
                _ => {}
            }
            if self.depth == 0 {
                let object = self.received.split_to(self.scanned).freeze();
                self.scanned = 0;
                if object.len() > INCOMPLETE_BYTES_MIN && self.received.len() < INCOMPLETE_BYTES_MIN {
                    // The rest would keep the large buffer alive.
                    self.received = BytesMut::from(&self.received[..]);
                }
                return if object.len() > self.bytes_max { Err(self.too_long()) } else { Ok(Some(object)) };
            }
        }
        if self.received.len() <= self.bytes_max {
            return Ok(None);
        }
        *self = Objects::new(self.bytes_max);
        Err(self.too_long())
    }

    /// Checks that the body did not end in the middle of an object.
    pub fn end(&self) -> Result<(), Failure> {
        if self.received.iter().all(u8::is_ascii_whitespace) {
            return Ok(());
        }
        Err(Failure::new(INVALID_ARGUMENT, "the request body ends in the middle of a JSON object"))
    }

    fn too_long(&self) -> Failure {
        let text = format!("a JSON object of the request body is longer than {} bytes", self.bytes_max);
        Failure::new(RESOURCE_EXHAUSTED, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_are_found_at_any_chunk_size() {
        let body = [
            MARK,
            br#" {"a":"}\"{"} {"b":[{},{"c":"\\"}]}
{}  "#,
        ]
        .concat();
        for size in 1..=body.len() {
            let mut objects = Objects::new(100);
            let mut found = Vec::new();
            for chunk in body.chunks(size) {
                objects.push(chunk);
                while let Some(object) = objects.next().unwrap() {
                    found.push(object);
                }
            }
            assert_eq!(found, [&br#"{"a":"}\"{"}"#[..], br#"{"b":[{},{"c":"\\"}]}"#, b"{}"], "pieces of {size}");
            assert_eq!(objects.end(), Ok(()));
        }
    }

    #[test]
    fn invalid_and_oversized_bodies_are_rejected() {
        let failure = |body: &[u8], bytes_max| {
            let mut objects = Objects::new(bytes_max);
            objects.push(body);
            while objects.next()?.is_some() {}
            objects.end()
        };
        assert_eq!(failure(b"", 9), Ok(()));
        assert_eq!(failure(b"\n", 9), Ok(()));
        assert_eq!(failure(b"{} x", 9).unwrap_err().code, INVALID_ARGUMENT);
        assert_eq!(failure(b"\xff\xfe{\0}\0", 9).unwrap_err().message, UTF_16);
        assert_eq!(failure(b"null", 9).unwrap_err().code, INVALID_ARGUMENT);
        assert_eq!(failure(b"{\"a\":1", 9).unwrap_err().code, INVALID_ARGUMENT);
        assert_eq!(failure(b"{\"a\":1}   ", 7), Ok(()));
        assert_eq!(failure(b"{\"a\":12}", 7).unwrap_err().code, RESOURCE_EXHAUSTED);
        assert_eq!(failure(b"{\"a\":123", 7).unwrap_err().code, RESOURCE_EXHAUSTED);
    }
}
