//! A cluster of one member, and calls to it. A call is sent once and unchanged, unlike those of the client library.

use std::path::PathBuf;

use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb::{AuthStatusRequest, AuthStatusResponse};
use proto::methods::path;
use testkit::{Cluster, grpc, in_time};
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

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
    channel: Channel,
}

impl Server {
    /// Starts a member whose tokens outlast the test. Authentication is off.
    pub async fn start(program: PathBuf, uses_jwt: bool, more_flags: &[&str]) -> Server {
        let flags = ["--bcrypt-cost", "4", "--auth-token-ttl", "86400", "--log-level", "error"];
        let mut cluster = Cluster::plan_of("permissions", vec![program], &[&flags, more_flags].concat());
        if uses_jwt {
            let key = cluster.directory.join("jwt.key");
            std::fs::write(&key, JWT_KEY).expect("the directory can be written");
            let options = format!("jwt,sign-method=HS256,ttl=24h,priv-key={}", key.display());
            cluster.members[0].flags(&["--auth-token", &options]);
        }
        cluster.start_all();
        cluster.leader().await;
        Server { channel: grpc::channel(&cluster.members[0]), cluster }
    }

    /// A connection for this call. Endless streams get a new one, because HTTP/2 libraries close a connection on which
    /// many streams are reset.
    pub fn channel(&self, call: &Call) -> Channel {
        if ENDLESS.contains(&call.path) { grpc::channel(&self.cluster.members[0]) } else { self.channel.clone() }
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
        let mut responses = grpc::encoded(&channel, call.path, request).await?;
        let first = responses.message().await?.ok_or_else(|| Status::ok(""))?;
        while !ENDLESS.contains(&call.path) && responses.message().await?.is_some() {}
        Ok(first)
    };
    let outcome = in_time(&format!("the response to {call}"), exchange).await;
    outcome.map_err(|status: Status| (status.code(), status.message().to_owned()))
}
