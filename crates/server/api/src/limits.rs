//! The gRPC limits of client connections, including those of the JSON gateway.

use grpc::Limits;
use member::limits::GRPC_OVERHEAD_BYTES;
use node::Settings;

/// The gRPC limits for clients of this member.
pub(crate) fn client_limits(settings: &Settings) -> Limits {
    Limits {
        message_bytes_max: settings.max_request_bytes + GRPC_OVERHEAD_BYTES,
        streams_max: settings.max_concurrent_streams,
        keepalive_interval: settings.keepalive.0,
        keepalive_timeout: settings.keepalive.1,
        // A call that outlasts the stop must still get its error, and the call that removes this member its response.
        stop_timeout: Limits::default().stop_timeout + settings.request_timeout,
        ..Limits::default()
    }
}
