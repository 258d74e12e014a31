//! The metadata of a call: the request headers that etcd or gRPC use. All other headers are ignored.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;
use tokio::time::Instant;

use super::status::{Code, Status};

const GRPC: &[u8] = b"application/grpc";

/// The first value of each field that the edge reads.
#[derive(Default)]
pub(super) struct Headers<'a> {
    pub method: Option<&'a [u8]>,
    pub content_type: Option<&'a [u8]>,
    path: Option<&'a [u8]>,
    timeout: Option<&'a [u8]>,
    encoding: Option<&'a [u8]>,
    token: Option<&'a [u8]>,
    authorization: Option<&'a [u8]>,
    gateway_accept: Option<&'a [u8]>,
    has_leader: Option<&'a [u8]>,
    watch_batches: Option<&'a [u8]>,
    client_api_version: Option<&'a [u8]>,
    watch_resumes: Option<&'a [u8]>,
    user_agent: Option<&'a [u8]>,
    traceparent: Option<&'a [u8]>,
    tracestate: Option<&'a [u8]>,
}

impl<'a> Headers<'a> {
    /// Selects the fields in one pass.
    pub fn find(fields: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Headers<'a> {
        let mut headers = Headers::default();
        for (name, value) in fields {
            let slot = match name {
                b":method" => &mut headers.method,
                b":path" => &mut headers.path,
                b"content-type" => &mut headers.content_type,
                b"grpc-timeout" => &mut headers.timeout,
                b"grpc-encoding" => &mut headers.encoding,
                b"token" => &mut headers.token,
                b"authorization" => &mut headers.authorization,
                b"grpcgateway-accept" => &mut headers.gateway_accept,
                b"hasleader" => &mut headers.has_leader,
                b"quorate-watch-batches" => &mut headers.watch_batches,
                b"client-api-version" => &mut headers.client_api_version,
                b"quorate-watch-resumes" => &mut headers.watch_resumes,
                b"user-agent" => &mut headers.user_agent,
                b"traceparent" => &mut headers.traceparent,
                b"tracestate" => &mut headers.tracestate,
                _ => continue,
            };
            slot.get_or_insert(value);
        }
        headers
    }

    /// The path, without a query.
    pub fn path(&self) -> &'a str {
        // HTTP/2 has checked that it is ASCII.
        let target = str::from_utf8(self.path.unwrap_or_default()).unwrap_or_default();
        &target[..target.bytes().position(|byte| matches!(byte, b'?' | b'#')).unwrap_or(target.len())]
    }

    /// Whether the content type is gRPC with protobuf messages:
    /// `application/grpc`, or with `+subtype` or `;parameters` after it.
    pub fn is_grpc(&self) -> bool {
        let Some((name, rest)) = self.content_type.and_then(|value| value.split_at_checked(GRPC.len())) else {
            return false;
        };
        name.eq_ignore_ascii_case(GRPC) && matches!(rest.first(), None | Some(b'+' | b';'))
    }

    /// Whether the content type contains `application/grpc`. etcd uses this test on ports that also serve HTTP.
    pub fn mentions_grpc(&self) -> bool {
        self.content_type.is_some_and(|value| value.windows(GRPC.len()).any(|part| part == GRPC))
    }

    /// The value of `grpc-encoding`, unless it is absent or `identity`.
    pub fn encoding(&self) -> Option<&'a [u8]> {
        self.encoding.filter(|value| value != b"identity")
    }

    /// The caller's trace, if there is a `traceparent`.
    pub fn trace_context(&self) -> Option<Box<TraceContext>> {
        let (traceparent, tracestate) = (self.traceparent?.into(), self.tracestate.unwrap_or_default().into());
        Some(Box::new(TraceContext { traceparent, tracestate }))
    }

    fn token(&self) -> Option<Bytes> {
        let value = self.token.or(self.authorization)?;
        Some(Bytes::copy_from_slice(value.strip_prefix(b"Bearer ").unwrap_or(value)))
    }
}

/// The metadata of one call. Clones share the byte strings.
#[derive(Clone, Default)]
pub struct Metadata {
    /// The auth token: `token` or `authorization`, without a `Bearer ` prefix.
    pub token: Option<Bytes>,
    /// `grpcgateway-accept` is present: a gRPC gateway makes the call for one of its clients.
    pub is_from_gateway: bool,
    /// `hasleader: true`: the call fails instead of waiting for a leader.
    pub require_leader: bool,
    /// `quorate-watch-batches: true`: events may wait a few milliseconds, and revisions may share a response.
    pub allows_batches: bool,
    /// `quorate-watch-resumes: true`: the client reopens a watch that fails.
    pub resumes_watches: bool,
    /// `client-api-version`, not yet known to be UTF-8.
    pub client_api_version: Option<Bytes>,
    /// The library that `user-agent` names.
    pub agent: Agent,
    /// When the client stops waiting, on this machine's clock.
    pub deadline: Option<Instant>,
    /// The caller's trace, if the service [reads it](crate::Service::reads_trace_context).
    pub trace_context: Option<Box<TraceContext>>,
}

/// The library of a caller.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Agent {
    /// `quorate-client`.
    Quorate,
    /// gRPC for Java, such as `grpc-java-netty/1.70.0`.
    Java,
    /// Any other, or none.
    #[default]
    Other,
}

impl Agent {
    /// An application may put its own name first.
    fn of(user_agent: &[u8]) -> Agent {
        if user_agent.starts_with(b"quorate-client/") {
            return Agent::Quorate;
        }
        let is_java = user_agent.split(|byte| *byte == b' ').any(|product| product.starts_with(b"grpc-java"));
        if is_java { Agent::Java } else { Agent::Other }
    }
}

/// The headers of W3C Trace Context, not yet validated.
#[derive(Clone, Debug)]
pub struct TraceContext {
    /// `traceparent`
    pub traceparent: Vec<u8>,
    /// `tracestate`, or empty if it is absent.
    pub tracestate: Vec<u8>,
}

/// Omits the token.
impl fmt::Debug for Metadata {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Metadata")
            .field("require_leader", &self.require_leader)
            .field("deadline", &self.deadline)
            .finish_non_exhaustive()
    }
}

impl Metadata {
    /// Reads the headers of a call that begins at `now`.
    ///
    /// Fails when `grpc-timeout` is malformed, as grpc-go does.
    pub(super) fn read(headers: &Headers<'_>, now: impl FnOnce() -> Instant) -> Result<Metadata, Status> {
        let deadline = match headers.timeout {
            None => None,
            Some(text) => {
                let timeout = parse_timeout(text).ok_or_else(|| {
                    let text = String::from_utf8_lossy(text);
                    Status::new(Code::Internal, format!("malformed grpc-timeout: {text:?}"))
                })?;
                // A deadline that overflows the clock is ignored.
                now().checked_add(timeout)
            }
        };
        Ok(Metadata {
            token: headers.token(),
            is_from_gateway: headers.gateway_accept.is_some(),
            require_leader: headers.has_leader == Some(b"true"),
            allows_batches: headers.watch_batches == Some(b"true"),
            client_api_version: headers.client_api_version.map(Bytes::copy_from_slice),
            resumes_watches: headers.watch_resumes == Some(b"true"),
            agent: headers.user_agent.map_or(Agent::Other, Agent::of),
            deadline,
            trace_context: None,
        })
    }
}

/// The token of a request that is not gRPC. See [`Metadata::token`].
pub fn token(headers: &HeaderMap) -> Option<Bytes> {
    Headers::find(headers.iter().map(|(name, value)| (name.as_ref(), value.as_bytes()))).token()
}

/// `TimeoutValue TimeoutUnit` of gRPC's HTTP/2 protocol: at most eight digits
/// and one of `HMSmun`.
fn parse_timeout(text: &[u8]) -> Option<Duration> {
    let (unit, digits) = text.split_last()?;
    if digits.is_empty() || digits.len() > 8 || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let value = digits.iter().fold(0_u64, |value, digit| value * 10 + u64::from(digit - b'0'));
    match unit {
        b'H' => Some(Duration::from_secs(value * 3600)),
        b'M' => Some(Duration::from_secs(value * 60)),
        b'S' => Some(Duration::from_secs(value)),
        b'm' => Some(Duration::from_millis(value)),
        b'u' => Some(Duration::from_micros(value)),
        b'n' => Some(Duration::from_nanos(value)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(fields: &[(&'static str, &'static str)]) -> Headers<'static> {
        Headers::find(fields.iter().map(|(name, value)| (name.as_bytes(), value.as_bytes())))
    }

    #[test]
    fn timeouts() {
        assert_eq!(parse_timeout(b"5S"), Some(Duration::from_secs(5)));
        assert_eq!(parse_timeout(b"4999939u"), Some(Duration::from_micros(4_999_939)));
        assert_eq!(parse_timeout(b"99999999H"), Some(Duration::from_secs(359_999_996_400)));
        for bad in [&b""[..], b"S", b"5", b"5s", b"-5S", b"123456789S", b"5 S"] {
            assert_eq!(parse_timeout(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn content_types() {
        for good in ["application/grpc", "application/grpc+proto", "application/grpc;x=y"] {
            assert!(headers(&[("content-type", good)]).is_grpc(), "{good}");
        }
        for bad in ["application/json", "application/grpcweb", "text/plain"] {
            assert!(!headers(&[("content-type", bad)]).is_grpc(), "{bad}");
        }
        assert!(!headers(&[]).is_grpc());
    }

    #[test]
    fn fields() {
        let now = Instant::now();
        let read = |fields: &[_]| Metadata::read(&headers(fields), || now);
        let metadata = read(&[
            ("token", "a"),
            ("authorization", "b"),
            ("hasleader", "true"),
            ("client-api-version", "3.7"),
            ("grpc-timeout", "2S"),
        ])
        .unwrap();
        assert_eq!(metadata.token.as_deref(), Some(&b"a"[..]));
        assert!(metadata.require_leader);
        assert_eq!(metadata.client_api_version.as_deref(), Some(&b"3.7"[..]));
        assert_eq!(metadata.deadline, Some(now + Duration::from_secs(2)));

        let metadata = read(&[("authorization", "Bearer x.1"), ("hasleader", "yes")]).unwrap();
        assert_eq!(metadata.token.as_deref(), Some(&b"x.1"[..]));
        assert!(!metadata.require_leader);
        assert_eq!(metadata.deadline, None);

        let metadata = read(&[("token", "Bearer secret"), ("grpcgateway-accept", "*/*")]).unwrap();
        assert_eq!(metadata.token.as_deref(), Some(&b"secret"[..]));
        assert!(metadata.is_from_gateway);
        assert!(!format!("{metadata:?}").contains("secret"));

        let error = read(&[("grpc-timeout", "soon")]).unwrap_err();
        assert_eq!(error.message(), "malformed grpc-timeout: \"soon\"");
        assert_eq!(headers(&[("grpc-encoding", "identity")]).encoding(), None);
    }
}
