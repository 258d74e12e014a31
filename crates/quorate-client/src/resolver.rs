//! Resolves the host names of endpoints for hyper's connector.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use hyper_util::client::legacy::connect::dns::Name;
use tonic::codegen::{BoxFuture, Service};

/// Unlike hyper's own resolver, this one knows `localhost` without `/etc/hosts`.
#[derive(Clone)]
pub(crate) struct Resolver;

impl Service<Name> for Resolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = BoxFuture<Self::Response, io::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        // The connector sets the port.
        let lookup = tokio::task::spawn_blocking(move || os::resolve(&format!("{name}:0")));
        Box::pin(async move { Ok(lookup.await??.into_iter()) })
    }
}
