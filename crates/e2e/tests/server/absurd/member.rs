//! The member under test, and snapshots of its state.

use std::path::PathBuf;

use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb::{
    AlarmRequest, AlarmResponse, AuthRoleDeleteRequest, AuthRoleListRequest, AuthRoleListResponse,
    AuthUserDeleteRequest, AuthUserListRequest, AuthUserListResponse, LeaseGrantRequest, LeaseGrantResponse,
    LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest, MemberListRequest, MemberListResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse,
};
use proto::methods::path;
use tokio::net::TcpStream;
use tokio::time::timeout;

use testkit::http2::{Answer, Client, frame};
use testkit::{Cluster, TIMEOUT};

/// Short timeouts, so that a single member elects itself quickly.
const QUICK: [&str; 4] = ["--heartbeat-interval", "10", "--election-timeout", "100"];
/// The prefix of keys that [`state`] ignores, such as the bystander's.
pub const IGNORED_PREFIX: &str = "\u{f8ff}";

/// The attacked key's lease.
pub const LEASE: i64 = 7;
/// The lease that the bystander renews.
pub const BYSTANDERS_LEASE: i64 = 4711;

pub struct TestServer {
    _cluster: Cluster,
    pub port: u16,
}

/// The state that a refused request must not change.
#[derive(Debug, PartialEq)]
pub struct State {
    kvs: Vec<proto::mvccpb::KeyValue>,
    leases: Vec<i64>,
    alarms: Vec<(u64, i32)>,
    members: Vec<u64>,
}

impl TestServer {
    /// Starts a member with a lease and two versions of one key.
    pub async fn start(title: &str, program: PathBuf) -> TestServer {
        TestServer::start_with(title, program, &[]).await
    }

    /// Like [`start`], with additional flags.
    pub async fn start_with(title: &str, program: PathBuf, flags: &[&str]) -> TestServer {
        let mut cluster = Cluster::plan_of(title, vec![program], &[&QUICK[..], &["--bcrypt-cost=4"], flags].concat());
        cluster.start_all();
        cluster.leader().await;
        let server = TestServer { port: cluster.members[0].client_port, _cluster: cluster };
        let mut client = server.client().await;
        let _: LeaseGrantResponse =
            call(&mut client, path::LEASE_GRANT, LeaseGrantRequest { id: LEASE, ttl: 3600 }).await;
        for lease in [0, LEASE] {
            let put = PutRequest { key: "k".into(), value: "v".into(), lease, ..Default::default() };
            let _: PutResponse = call(&mut client, path::PUT, put).await;
        }
        server
    }

    /// A client on a connection of its own.
    pub async fn client(&self) -> Client {
        Client::new(self.connect().await).await
    }

    pub async fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(("127.0.0.1", self.port)).await.expect("the member listens");
        stream.set_nodelay(true).expect("TCP_NODELAY can be set");
        stream
    }
}

/// Reads the member's state. Alarms and members are included only if `whole`, because that goes through the log.
pub async fn state(client: &mut Client, whole: bool) -> State {
    let range = RangeRequest { key: "\0".into(), range_end: IGNORED_PREFIX.into(), ..Default::default() };
    let range: RangeResponse = call(client, path::RANGE, range).await;
    let leases: LeaseLeasesResponse = call(client, path::LEASE_LEASES, LeaseLeasesRequest {}).await;
    let mut leases: Vec<i64> = leases.leases.iter().map(|lease| lease.id).collect();
    leases.sort_unstable();
    let mut state = State { kvs: range.kvs, leases, alarms: Vec::new(), members: Vec::new() };
    if whole {
        let members: MemberListResponse = call(client, path::MEMBER_LIST, MemberListRequest::default()).await;
        state.members = members.members.iter().map(|member| member.id).collect();
        state.alarms = alarms(client).await;
    }
    state
}

async fn alarms(client: &mut Client) -> Vec<(u64, i32)> {
    let alarms: AlarmResponse = call(client, path::ALARM, AlarmRequest::default()).await;
    alarms.alarms.iter().map(|alarm| (alarm.member_id, alarm.alarm)).collect()
}

/// Disarms all alarms, so that they do not affect the next request.
pub async fn disarm(client: &mut Client) {
    for (member_id, alarm) in alarms(client).await {
        let request = AlarmRequest { action: 2, member_id, alarm };
        let _: AlarmResponse = call(client, path::ALARM, request).await;
    }
}

/// Revokes all leases except the two fixed ones. Others could expire during a later case.
pub async fn revoke(client: &mut Client) {
    let leases: LeaseLeasesResponse = call(client, path::LEASE_LEASES, LeaseLeasesRequest {}).await;
    for lease in leases.leases.iter().filter(|lease| ![LEASE, BYSTANDERS_LEASE].contains(&lease.id)) {
        // It may have expired meanwhile.
        let _gone =
            ask(client, path::LEASE_REVOKE, &[], frame(&LeaseRevokeRequest { id: lease.id }.encode_to_vec())).await;
    }
}

/// Deletes all users and roles, so that no case depends on an earlier one.
pub async fn delete_users_and_roles(client: &mut Client) {
    let users: AuthUserListResponse = call(client, path::USER_LIST, AuthUserListRequest {}).await;
    for name in users.users {
        call::<()>(client, path::USER_DELETE, AuthUserDeleteRequest { name }).await;
    }
    let roles: AuthRoleListResponse = call(client, path::ROLE_LIST, AuthRoleListRequest {}).await;
    for role in roles.roles {
        call::<()>(client, path::ROLE_DELETE, AuthRoleDeleteRequest { role }).await;
    }
}

/// A valid call that must succeed.
pub async fn call<R: Message + Default>(client: &mut Client, path: &str, request: impl Message) -> R {
    let answer = ask(client, path, &[], frame(&request.encode_to_vec())).await;
    assert_eq!(answer.grpc(), ("0".to_owned(), String::new()), "{path}");
    answer.message()
}

/// Sends any body and waits for the response, with a timeout.
pub async fn ask(client: &mut Client, path: &str, fields: &[(&str, &str)], body: Vec<u8>) -> Answer {
    let mut call = client.begin(path, fields);
    call.send.send_data(Bytes::from(body), true).expect("the connection is open");
    timeout(TIMEOUT, call.answer()).await.unwrap_or_else(|_| panic!("{path} is not answered"))
}
