//! The JSON gateway of one connection, in front of the member's services.

use crate::client::Client;
use crate::limits::client_limits;
use crate::rpc::{HttpHandler, Router};
use bytes::Bytes;
use gateway::Gateway;
use node::Handle;
use parking_lot::Mutex;
use std::future::{Future, pending, poll_fn};
use std::pin::pin;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};
use telemetry::logging::throttle::Throttle;

/// The minimum interval between warnings about the requests of one RPC.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Creates a gateway. Its first request opens an in-memory gRPC connection to the services, which is served on the
/// calling thread until the gateway closes it. At shutdown, the services end their own calls.
pub(super) fn gateway(handle: &Handle, client: Client, http: HttpHandler) -> Gateway {
    let handle = handle.clone();
    let limits = client_limits(handle.settings());
    let client = Client { uses_gateway: true, ..client };
    Gateway::new(limits.message_bytes_max, log_ignored, move |pipe| {
        let (handle, client) = (handle.clone(), client.clone());
        tokio::spawn(async move {
            let _panics = os::threads::ConnectionGuard;
            let router = Arc::new(Router::new(handle.clone(), client, http));
            let mut serving = pin!(grpc::serve_connection(pipe, Bytes::new(), router, limits, pending()));
            net::turn::take_turns(pin!(poll_fn(|context| handle.gather(|| serving.as_mut().poll(context))))).await;
        });
    })
}

fn log_ignored(path: &'static str, reason: &str) {
    static THROTTLE: LazyLock<Mutex<Throttle>> = LazyLock::new(|| Mutex::new(Throttle::new(WARNING_INTERVAL)));
    let due = THROTTLE.lock().due(path, Instant::now());
    if let Some(suppressed) = due {
        tracing::warn!(method = path, reason, "suppressed-lines" = suppressed, "ignored a part of a gateway request");
    }
}
