//! A client of this member's services that has the identity of a caller of the console.

use crate::client::Client;
use crate::limits::client_limits;
use crate::rpc::{HttpHandler, Router};
use bytes::Bytes;
use grpc::Limits;
use node::Handle;
use quorate_client::internal::Socket;
use quorate_client::{Config, Credentials};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// The timeout of each request.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Other callers wait meanwhile.
const WORK_TIMEOUT: Duration = Duration::from_secs(60);
/// One revision can have any number of events.
const RESPONSE_BYTES_MAX: usize = 32 << 20;

/// Who calls, and where.
#[derive(Clone)]
pub(super) struct Caller {
    pub handle: Handle,
    pub client: Client,
    pub http: HttpHandler,
    pub token: Option<String>,
}

impl Caller {
    /// Runs `work` on a thread of its own, so that it delays no other connection. It is cancelled with this future.
    pub async fn run<T: Send + 'static>(
        self,
        work: impl AsyncFnOnce(quorate_client::Client) -> T + Send + 'static,
    ) -> std::io::Result<T> {
        let Caller { handle, client, http, token } = self;
        let mut config = Config::to(["localhost:0"]).with_timeout(REQUEST_TIMEOUT);
        config.credentials = token.map(Credentials::Token);
        config.response_bytes_max = RESPONSE_BYTES_MAX;
        config.request_bytes_max = client_limits(handle.settings()).message_bytes_max;

        let edge = tokio::runtime::Handle::current();
        let serve = move |socket: std::os::unix::net::UnixStream| {
            let limits = Limits { serves_http: false, ..client_limits(handle.settings()) };
            let router = Arc::new(Router::new(handle.clone(), client.clone(), http));
            edge.spawn(async move {
                let _panics = os::threads::ConnectionGuard;
                let Ok(socket) = tokio::net::UnixStream::from_std(socket) else { return };
                let stream = tls::Stream::Plain(Socket::Unix(socket));
                net::turn::take_turns(std::pin::pin!(grpc::serve_connection(
                    stream,
                    Bytes::new(),
                    router,
                    limits,
                    pending()
                )))
                .await;
            });
        };

        let (_waiting, cancelled) = oneshot::channel::<()>();
        net::blocking(move || {
            tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
                let client = quorate_client::Client::served_by(config, serve).map_err(std::io::Error::other)?;
                tokio::select! {
                    result = tokio::time::timeout(WORK_TIMEOUT, work(client)) => {
                        result.map_err(|_| std::io::Error::other("this takes too long for the console. Use etcdctl"))
                    }
                    _ = cancelled => Err(std::io::ErrorKind::Interrupted.into()),
                }
            })
        })
        .await
    }
}
