//! The gateway's error format, and the mapping from gRPC codes to HTTP statuses.

use bytes::Bytes;
use http::StatusCode;
use serde_json::json;

/// The gRPC codes that the gateway itself fails with.
pub(crate) const UNKNOWN: u32 = 2;
pub(crate) const INVALID_ARGUMENT: u32 = 3;
pub(crate) const DEADLINE_EXCEEDED: u32 = 4;
pub(crate) const NOT_FOUND: u32 = 5;
pub(crate) const RESOURCE_EXHAUSTED: u32 = 8;
pub(crate) const UNIMPLEMENTED: u32 = 12;
pub(crate) const INTERNAL: u32 = 13;
pub(crate) const UNAVAILABLE: u32 = 14;
pub(crate) const UNAUTHENTICATED: u32 = 16;

/// Why a request failed: a gRPC code and a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    pub code: u32,
    pub message: String,
}

impl Failure {
    pub fn new(code: u32, message: impl Into<String>) -> Failure {
        Failure { code, message: message.into() }
    }

    /// The HTTP status of this failure.
    pub fn status(&self) -> StatusCode {
        let number = match self.code {
            0 => 200,
            1 => 499,
            3 | 9 | 11 => 400,
            4 => 504,
            5 => 404,
            6 | 10 => 409,
            7 => 403,
            8 => 429,
            12 => 501,
            14 => 503,
            16 => 401,
            _ => 500,
        };
        StatusCode::from_u16(number).expect("the status codes are valid")
    }

    /// The response body of a failed unary call.
    pub fn body(&self) -> Bytes {
        json!({ "code": self.code, "message": self.message }).to_string().into()
    }

    /// The last line of a failed streaming response.
    pub fn line(&self) -> Bytes {
        format!("{}\n", json!({ "error": { "code": self.code, "message": self.message } })).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_have_the_statuses_of_grpc_gateway() {
        let statuses: Vec<u16> = (0..=17).map(|code| Failure::new(code, "").status().as_u16()).collect();
        let expected = [200, 499, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401, 500];
        assert_eq!(statuses, expected);
    }

    #[test]
    fn failures_are_json() {
        let failure = Failure::new(INVALID_ARGUMENT, "a \"b\"\n");
        assert_eq!(failure.body(), r#"{"code":3,"message":"a \"b\"\n"}"#);
        assert_eq!(failure.line(), "{\"error\":{\"code\":3,\"message\":\"a \\\"b\\\"\\n\"}}\n");
    }
}
