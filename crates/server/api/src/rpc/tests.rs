//! Tests of routing and its errors.

use super::{Router, credentials, unknown};
use crate::client::Client;
use bytes::Bytes;
use grpc::{Code, Metadata, Method, Service};
use node::access::Credentials;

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
fn a_certificate_counts_only_without_a_token_and_without_a_gateway() {
    let client = Client { common_name: Some("root".into()), ..Client::default() };
    assert!(matches!(credentials(&Metadata::default(), &client), Credentials::CommonName("root")));
    let with_token = Metadata { token: Some(Bytes::new()), ..Metadata::default() };
    assert!(matches!(credentials(&with_token, &client), Credentials::Token(_)));
    let forwarded = Metadata { is_from_gateway: true, ..Metadata::default() };
    assert!(matches!(credentials(&forwarded, &client), Credentials::None));
}

/// Each call's future is moved into its connection's set of calls, so its size is a cost of every call.
#[test]
fn the_future_of_a_call_is_small() {
    fn size<'a, F>(_: impl FnOnce(&'a Router, &'a Metadata, Bytes) -> F) -> usize {
        size_of::<F>()
    }
    let unary = size(|router: &Router, metadata, message| {
        router.unary(Method { index: 0, streaming: false }, metadata, message)
    });
    assert!(unary <= 384, "{unary} bytes");
}
