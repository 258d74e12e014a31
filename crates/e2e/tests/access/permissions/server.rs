//! A cluster of one member, and calls to it. A call is sent once and unchanged, unlike those of the client library.

use std::path::PathBuf;

use bytes::{Buf, BufMut, Bytes};
use prost::Message;
use proto::etcdserverpb::{AuthStatusRequest, AuthStatusResponse};
use proto::methods::path;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};

use testkit::{Cluster, TIMEOUT};
use super::requests::Call;

pub const JWT_KEY: &[u8] = b"the key that signs tokens in the permission tests";

/// The RPCs whose responses do not end.
const ENDLESS: [&str; 3] = [path::WATCH, path::ELECTION_OBSERVE, path::HEALTH_WATCH];

#[derive(Clone, Debug)]
pub enum Credential {
    None,
    Token(String),
    Bearer(String),
}

/// The first response, or the status. The code is `Ok` if a stream ends without a response.
pub type Outcome = Result<Bytes, (Code, String)>;

pub struct Server {
    pub cluster: Cluster,
    endpoint: Endpoint,
    channel: Channel,
}

impl Server {
    /// Starts a member whose tokens outlast the test. Authentication is off.
    pub async fn start(program: PathBuf, uses_jwt: bool) -> Server {
        let flags = ["--bcrypt-cost", "4", "--auth-token-ttl", "86400", "--log-level", "error"];
        let mut cluster = Cluster::plan_of("permissions", vec![program], &flags);
        if uses_jwt {
            let key = cluster.directory.join("jwt.key");
            std::fs::write(&key, JWT_KEY).expect("the directory can be written");
            let options = format!("jwt,sign-method=HS256,ttl=24h,priv-key={}", key.display());
            cluster.members[0].flags(&["--auth-token", &options]);
        }
        cluster.start_all();
        cluster.leader().await;
        let endpoint = Endpoint::from_shared(cluster.members[0].client_url()).expect("a URL");
        Server { cluster, channel: endpoint.connect_lazy(), endpoint }
    }

    /// A connection for this call. Endless streams get a new one, because HTTP/2 libraries close a connection on which
    /// many streams are reset.
    pub fn channel(&self, call: &Call) -> Channel {
        if ENDLESS.contains(&call.path) { self.endpoint.connect_lazy() } else { self.channel.clone() }
    }

    /// Sends a call that must succeed.
    pub async fn expect<R: Message + Default>(&self, call: &Call, credential: &Credential) -> R {
        let outcome = send(self.channel(call), call, credential).await;
        R::decode(outcome.unwrap_or_else(|status| panic!("{call}: {status:?}"))).expect("a valid response")
    }

    /// Whether authentication is on, and the auth revision.
    pub async fn auth_status(&self) -> (bool, u64) {
        let call = Call::new(path::AUTH_STATUS, AuthStatusRequest {});
        let status: AuthStatusResponse = self.expect(&call, &Credential::None).await;
        (status.enabled, status.auth_revision)
    }
}

pub async fn send(channel: Channel, call: &Call, credential: &Credential) -> Outcome {
    let mut request = Request::new(call.request.clone());
    let metadata = request.metadata_mut();
    match credential {
        Credential::None => None,
        Credential::Token(token) => metadata.insert("token", token.parse().expect("ASCII")),
        Credential::Bearer(token) => {
            metadata.insert("authorization", format!("Bearer {token}").parse().expect("ASCII"))
        }
    };
    let exchange = async {
        let mut grpc = Grpc::new(channel);
        grpc.ready().await.expect("the member accepts connections");
        let path = PathAndQuery::from_static(call.path);
        let mut responses = grpc.server_streaming(request, path, Unparsed).await?.into_inner();
        let first = responses.message().await?.ok_or_else(|| Status::ok(""))?;
        while !ENDLESS.contains(&call.path) && responses.message().await?.is_some() {}
        Ok(first)
    };
    let outcome = tokio::time::timeout(2 * TIMEOUT, exchange).await.unwrap_or_else(|_| panic!("no response to {call}"));
    outcome.map_err(|status: Status| (status.code(), status.message().to_owned()))
}

/// Passes messages as bytes, so that one function serves all RPCs.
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
