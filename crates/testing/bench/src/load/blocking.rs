//! Blocking calls, each on a runtime of the calling thread.

use anyhow::{Context, Result, anyhow};
use prost::Message;
use tokio::task::LocalSet;
use tokio::time::timeout;

use super::endpoint::Endpoint;
use super::wire::{TIMEOUT, Wire};
use crate::grpc;

/// Sends one request on a new connection and returns its reply.
///
/// # Errors
/// When the server is unreachable, times out or returns an error.
pub fn call<M: Message + Default>(endpoint: &Endpoint, path: &str, request: &impl Message) -> Result<M> {
    on_this_thread(async {
        let mut wire = Wire::open(endpoint, path).await?;
        let mut body = Vec::new();
        grpc::frame(request, &mut body);
        wire.connection.request(0, &body)?;
        let mut reply = None;
        while reply.is_none() {
            wire.flush()?;
            timeout(TIMEOUT, wire.read()).await.context("the request timed out")??;
            wire.receive(|_, body| reply = Some(body.and_then(grpc::message)))?;
        }
        reply.expect("the loop ends with a reply").map_err(|reason| anyhow!("{path}: {reason}"))
    })
}

/// Runs `work` on a new runtime.
pub fn on_this_thread<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context("creating a runtime")?;
    LocalSet::new().block_on(&runtime, work)
}
