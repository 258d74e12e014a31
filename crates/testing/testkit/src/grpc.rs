//! Raw gRPC calls: each is sent once and returns the member's status. The client library retries and adjusts calls,
//! which would hide the behaviour under test.

use crate::member::Member;
use crate::wait::in_time;
use bytes::{Buf, BufMut, Bytes};
use prost::Message;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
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
        let codec = ProstCodec::<M, R>::default();
        let response = ready(channel).await?.unary(request, PathAndQuery::from_static(path), codec).await?;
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
    request(channel, path, with_hasleader(message)).await
}

/// Like [`stream`], with the `hasleader` metadata.
pub async fn stream_requiring_leader<M, R>(
    channel: &Channel,
    path: &'static str,
    message: M,
) -> Result<Streaming<R>, Status>
where
    M: Message + 'static,
    R: Message + Default + 'static,
{
    begin(channel, path, with_hasleader(message), ProstCodec::<M, R>::default()).await
}

fn with_hasleader<M>(message: M) -> Request<M> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    request
}

/// One request, any number of responses.
pub async fn stream<M, R>(channel: &Channel, path: &'static str, message: M) -> Result<Streaming<R>, Status>
where
    M: Message + 'static,
    R: Message + Default + 'static,
{
    begin(channel, path, Request::new(message), ProstCodec::<M, R>::default()).await
}

/// Like [`stream`], with custom metadata and encoded messages. It can call any RPC.
pub async fn encoded(
    channel: &Channel,
    path: &'static str,
    request: Request<Bytes>,
) -> Result<Streaming<Bytes>, Status> {
    begin(channel, path, request, Unparsed).await
}

/// Any number of requests and responses, with custom metadata.
pub async fn bidi<M, R>(
    channel: &Channel,
    path: &'static str,
    request: Request<impl tonic::codegen::tokio_stream::Stream<Item = M> + Send + 'static>,
) -> Result<Streaming<R>, Status>
where
    M: Message + 'static,
    R: Message + Default + 'static,
{
    in_time(path, async {
        let mut grpc = ready(channel).await?.max_decoding_message_size(usize::MAX);
        Ok(grpc.streaming(request, PathAndQuery::from_static(path), ProstCodec::<M, R>::default()).await?.into_inner())
    })
    .await
}

async fn begin<C>(
    channel: &Channel,
    path: &'static str,
    request: Request<C::Encode>,
    codec: C,
) -> Result<Streaming<C::Decode>, Status>
where
    C: Codec<Encode: Sync, Decode: Sync>,
{
    in_time(path, async {
        let response = ready(channel).await?.server_streaming(request, PathAndQuery::from_static(path), codec).await?;
        Ok(response.into_inner())
    })
    .await
}

/// A client that is ready for one call. The caller sets the timeout.
pub async fn ready(channel: &Channel) -> Result<Grpc<Channel>, Status> {
    let mut grpc = Grpc::new(channel.clone());
    grpc.ready().await.map_err(|error| Status::unavailable(format!("no connection: {error}")))?;
    Ok(grpc)
}

/// Passes messages as bytes.
struct Unparsed;

impl Codec for Unparsed {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Unparsed;
    type Decoder = Unparsed;

    fn encoder(&mut self) -> Unparsed {
        Unparsed
    }

    fn decoder(&mut self) -> Unparsed {
        Unparsed
    }
}

impl Encoder for Unparsed {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        out.put_slice(&message);
        Ok(())
    }
}

impl Decoder for Unparsed {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(message.copy_to_bytes(message.remaining())))
    }
}
