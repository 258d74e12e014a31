//! A running cluster of one member.

use std::ops::Deref;
use std::path::PathBuf;

use testkit::http2::Client;
use testkit::{Cluster, Member, http1};
use tokio::net::TcpStream;

pub struct Single {
    pub cluster: Cluster,
}

impl Single {
    pub async fn start() -> Single {
        Single::start_as(testkit::our_program(), &[]).await
    }

    /// Starts Quorate or etcd with additional flags.
    pub async fn start_as(program: PathBuf, flags: &[&str]) -> Single {
        let mut cluster = Cluster::plan_of("single", vec![program], flags);
        cluster.start_all();
        cluster.leader().await;
        Single { cluster }
    }

    /// Waits until the leader has set the cluster version, which it does in the background.
    pub async fn wait_for_cluster_version(&self) {
        let status = async || self.status().await.filter(|status| !status.storage_version.is_empty());
        testkit::until("the cluster version is set", status).await;
    }

    /// The resident memory of the process.
    pub fn resident_bytes(&self) -> usize {
        self.memory_bytes("VmRSS") as usize
    }

    /// A raw gRPC client on a connection of its own.
    pub async fn grpc(&self) -> Client {
        Client::new(self.connect().await).await
    }

    /// A connection to the client port.
    pub async fn connect(&self) -> TcpStream {
        let stream = http1::connect(self.client_port).await.expect("the member listens");
        stream.set_nodelay(true).expect("TCP_NODELAY can be set");
        stream
    }

    pub async fn get(&self, path: &str) -> http1::Answer {
        http1::get(self.client_port, path).await
    }

    pub async fn post(&self, path: &str, body: &str) -> http1::Answer {
        http1::post(self.client_port, path, body).await
    }
}

impl Deref for Single {
    type Target = Member;

    fn deref(&self) -> &Member {
        &self.cluster.members[0]
    }
}
