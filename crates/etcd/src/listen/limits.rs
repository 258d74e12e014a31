//! The gRPC limits of client connections, including those of the JSON gateway.

use crate::grpc::Limits;
use crate::handle::Settings;

/// The allowance for gRPC overhead on top of `--max-request-bytes`.
const OVERHEAD_BYTES: usize = 512 * 1024;

/// The gRPC limits for clients of this member.
pub(crate) fn client_limits(settings: &Settings) -> Limits {
    Limits {
        message_bytes_max: settings.max_request_bytes + OVERHEAD_BYTES,
        streams_max: settings.max_concurrent_streams,
        keepalive_interval: settings.keepalive.0,
        keepalive_timeout: settings.keepalive.1,
        ..Limits::default()
    }
}
