//! Members append Auth entries to the log even without users: reads, and changes that every member refuses. Quorate and
//! etcd 3.5 apply each other's entries, as leader or follower.

use prost::Message;
use proto::authpb::Permission;
use proto::etcdserverpb::*;
use proto::methods::path;
use testkit::{Cluster, grpc, put_request};
use tonic::Code;
use tonic::transport::Channel;

/// Returns the status code of a call, which is repeated if it meets an election. Panics on an unexpected code.
async fn code_of<M: Message + Clone + 'static>(channel: &Channel, path: &'static str, request: M) -> Code {
    // Every response begins with a header, as this one does.
    let attempt = async || match grpc::unary::<_, AuthEnableResponse>(channel, path, request.clone()).await {
        Ok(_) => Some(Code::Ok),
        Err(status) if status.code() == Code::Unavailable || status.message() == "raft proposal dropped" => None,
        Err(status) => Some(status.code()),
    };
    let code = testkit::until(&format!("{path} is answered"), attempt).await;
    assert!(matches!(code, Code::Ok | Code::FailedPrecondition | Code::InvalidArgument), "{path}: {code:?}");
    code
}

async fn ask_all(channel: &Channel) {
    let name = || "nobody".to_owned();
    for (path, code) in [
        (path::AUTH_STATUS, Code::Ok),
        (path::USER_LIST, Code::Ok),
        (path::ROLE_LIST, Code::Ok),
        (path::AUTH_DISABLE, Code::Ok),
        (path::AUTH_ENABLE, Code::FailedPrecondition),
        (path::USER_ADD, Code::InvalidArgument),
        (path::ROLE_ADD, Code::InvalidArgument),
    ] {
        assert_eq!(code_of(channel, path, AuthStatusRequest {}).await, code, "{path}");
    }
    let none = Code::FailedPrecondition;
    assert_eq!(code_of(channel, path::USER_GET, AuthUserGetRequest { name: name() }).await, none);
    assert_eq!(code_of(channel, path::ROLE_GET, AuthRoleGetRequest { role: name() }).await, none);
    assert_eq!(code_of(channel, path::USER_DELETE, AuthUserDeleteRequest { name: name() }).await, none);
    assert_eq!(code_of(channel, path::ROLE_DELETE, AuthRoleDeleteRequest { role: name() }).await, none);
    let change = AuthUserChangePasswordRequest { name: name(), password: "x".into(), ..Default::default() };
    assert_eq!(code_of(channel, path::USER_CHANGE_PASSWORD, change).await, none);
    let grant = AuthUserGrantRoleRequest { user: name(), role: "root".into() };
    assert_eq!(code_of(channel, path::USER_GRANT_ROLE, grant).await, none);
    let revoke = AuthUserRevokeRoleRequest { name: name(), role: "root".into() };
    assert_eq!(code_of(channel, path::USER_REVOKE_ROLE, revoke).await, none);
    let perm = Some(Permission { key: "k".into(), ..Default::default() });
    let grant = AuthRoleGrantPermissionRequest { name: name(), perm };
    assert_eq!(code_of(channel, path::ROLE_GRANT_PERMISSION, grant).await, none);
    let revoke = AuthRoleRevokePermissionRequest { role: name(), key: "k".into(), ..Default::default() };
    assert_eq!(code_of(channel, path::ROLE_REVOKE_PERMISSION, revoke).await, none);
}

#[tokio::test]
async fn auth_entries_that_change_no_users_crash_no_member() {
    let (ours, real) = (testkit::our_program(), testkit::etcd_3_5("etcd"));
    let mut cluster = Cluster::plan_of("auth-entries", vec![ours, real.clone(), real], &["--bcrypt-cost=4"]);
    cluster.start_all();
    for leader in [1, 0] {
        cluster.make_leader(leader).await;
        for through in [0, 2] {
            ask_all(&grpc::channel(&cluster.members[through])).await;
        }
        let put = put_request("k", "");
        assert_eq!(code_of(&grpc::channel(&cluster.members[0]), path::PUT, put).await, Code::Ok);
        cluster.wait_until_consistent().await;
        // A restart replays the entries from the log.
        cluster.members[0].crash();
        cluster.members[0].start();
        cluster.leader().await;
        cluster.wait_until_consistent().await;
    }
}
