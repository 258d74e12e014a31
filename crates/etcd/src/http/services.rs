//! The JSON gateway of one connection, in front of the member's services.

use crate::access::Client;
use crate::grpc;
use crate::handle::Handle;
use crate::listen::client_limits;
use crate::rpc::{HttpHandler, Router};
use bytes::Bytes;
use gateway::Gateway;
use std::future::{Future, pending, poll_fn};
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;

/// The buffer size between the gateway and the services, in each direction.
const DUPLEX_BYTES: usize = 64 * 1024;

/// Creates a gateway. Its first request opens an in-memory gRPC connection to the services, which is served on the
/// calling thread until the gateway is dropped. At shutdown, the services end their own calls.
pub(super) fn gateway(handle: &Handle, address: Option<IpAddr>, http: HttpHandler) -> Gateway {
    let handle = handle.clone();
    let limits = client_limits(handle.settings());
    Gateway::new(limits.message_bytes_max, move || {
        let (near, far) = tokio::io::duplex(DUPLEX_BYTES);
        let handle = handle.clone();
        tokio::spawn(async move {
            // As in etcd, only a token identifies a client of the gateway.
            let client = Client { address, common_name: None };
            let router = Arc::new(Router::new(handle.clone(), client, http));
            let mut serving = pin!(grpc::serve_connection(far, Bytes::new(), router, limits, pending()));
            poll_fn(|context| handle.gather(|| serving.as_mut().poll(context))).await;
        });
        near
    })
}
