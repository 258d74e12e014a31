//! Tests of routing and its errors.

use super::{Router, not_implemented, unknown};
use crate::grpc::{Code, Metadata, Method, Service};
use bytes::Bytes;
use proto::methods::path;

#[test]
fn unknown_paths_are_unimplemented() {
    let cases = [
        ("/etcdserverpb.KV/Rangez", "unknown method Rangez for service etcdserverpb.KV"),
        ("/etcdserverpb.KVx/Range", "unknown service etcdserverpb.KVx"),
        ("/", "malformed method name: \"/\""),
        ("/etcdserverpb", "malformed method name: \"/etcdserverpb\""),
    ];
    for (path, message) in cases {
        let status = unknown(path);
        assert_eq!((status.code(), status.message()), (Code::Unimplemented, message));
    }
}

#[test]
fn unimplemented_methods_are_named_in_the_error() {
    let status = not_implemented(path::USER_ADD);
    assert_eq!(status.code(), Code::Unimplemented);
    assert_eq!(status.message(), "etcdserver: UserAdd is not implemented yet");
}

/// Each call's future is moved into its connection's set of calls, so its size is a cost of every call.
#[test]
fn the_future_of_a_call_is_small() {
    fn size<'a, F>(_: impl FnOnce(&'a Router, Metadata, Bytes) -> F) -> usize {
        size_of::<F>()
    }
    let unary = size(|router: &Router, metadata, message| {
        router.unary(Method { index: 0, streaming: false }, metadata, message)
    });
    assert!(unary <= 640, "{unary} bytes");
}
