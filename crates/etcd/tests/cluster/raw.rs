//! Raw gRPC calls: each is sent once and returns the member's status. The client library retries and adjusts calls,
//! which would hide the behaviour under test.

use crate::harness::{Member, TIMEOUT};
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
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
    answered(path, async {
        let mut grpc = Grpc::new(channel.clone());
        grpc.ready().await.map_err(|error| Status::unavailable(format!("no connection: {error}")))?;
        let codec = ProstCodec::<M, R>::default();
        let response = grpc.unary(request, PathAndQuery::from_static(path), codec).await?;
        Ok(response.into_inner())
    })
    .await
}

/// The timeout allows for the request itself and one that it waits for.
async fn answered<T>(path: &str, call: impl Future<Output = T>) -> T {
    let answer = tokio::time::timeout(2 * TIMEOUT, call).await;
    answer.unwrap_or_else(|_| panic!("{path} is not answered"))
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
    answered(path, async {
        let mut grpc = Grpc::new(channel.clone());
        grpc.ready().await.map_err(|error| Status::unavailable(format!("no connection: {error}")))?;
        let codec = ProstCodec::<M, R>::default();
        let response = grpc.server_streaming(Request::new(message), PathAndQuery::from_static(path), codec).await?;
        Ok(response.into_inner())
    })
    .await
}

/// Requests a promotion on the peer port. Returns the HTTP status and the body.
#[allow(dead_code, reason = "used by the real-etcd and metrics tests")]
pub async fn promote(member: &Member, id: &str) -> (u16, String) {
    let exchange = async {
        let mut stream = TcpStream::connect(("127.0.0.1", member.peer_port)).await?;
        let head =
            format!("POST /members/promote/{id} HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
        stream.write_all(head.as_bytes()).await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await?;
        Ok::<_, std::io::Error>(answer)
    };
    let answer = tokio::time::timeout(TIMEOUT, exchange).await.expect("a response in time").expect("a response");
    let (head, body) = answer.split_once("\r\n\r\n").expect("a head and a body");
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status");
    (status, body.to_owned())
}
