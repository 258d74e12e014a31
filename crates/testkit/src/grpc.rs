//! Raw gRPC calls: each is sent once and returns the member's status. The client library retries and adjusts calls,
//! which would hide the behaviour under test.

use crate::member::Member;
use crate::wait::in_time;
use prost::Message;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::metadata::MetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status, Streaming};
use tonic_prost::ProstCodec;

/// A connection to this member, established on the first call.
pub fn channel(member: &Member) -> Channel {
    Endpoint::from_shared(member.client_url()).expect("a URL").connect_lazy()
}

/// One request, one response.
pub async fn unary<M, R>(channel: &Channel, path: &'static str, message: M) -> Result<R, Status>
where
    M: Message + 'static,
    R: Message + Default + 'static,
{
    request(channel, path, Request::new(message)).await
}

/// Like [`unary`], with custom metadata.
pub async fn request<M, R>(channel: &Channel, path: &'static str, request: Request<M>) -> Result<R, Status>
where
    M: Message + 'static,
    R: Message + Default + 'static,
{
    in_time(path, async {
        let mut grpc = Grpc::new(channel.clone());
        grpc.ready().await.map_err(|error| Status::unavailable(format!("no connection: {error}")))?;
        let codec = ProstCodec::<M, R>::default();
        let response = grpc.unary(request, PathAndQuery::from_static(path), codec).await?;
        Ok(response.into_inner())
    })
    .await
}

/// Like [`unary`], with the `hasleader` metadata. For a stream, returns the first response.
pub async fn requiring_leader<M, R>(channel: &Channel, path: &'static str, message: M) -> Result<R, Status>
where
    M: Message + 'static,
    R: Message + Default + 'static,
{
    let mut requiring_leader = Request::new(message);
    requiring_leader.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    request(channel, path, requiring_leader).await
}

/// One request, any number of responses.
pub async fn stream<M, R>(channel: &Channel, path: &'static str, message: M) -> Result<Streaming<R>, Status>
where
    M: Message + 'static,
    R: Message + Default + 'static,
{
    in_time(path, async {
        let mut grpc = Grpc::new(channel.clone());
        grpc.ready().await.map_err(|error| Status::unavailable(format!("no connection: {error}")))?;
        let codec = ProstCodec::<M, R>::default();
        let response = grpc.server_streaming(Request::new(message), PathAndQuery::from_static(path), codec).await?;
        Ok(response.into_inner())
    })
    .await
}
