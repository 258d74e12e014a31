//! With authentication disabled, clients that send credentials get the same responses as from etcd.

use proto::etcdserverpb::{
    AuthStatusRequest, AuthStatusResponse, AuthenticateRequest, AuthenticateResponse, PutResponse, ResponseHeader,
};
use proto::methods::path;
use quorate_client::{Client, Config, Credentials};
use testkit::{Cluster, grpc, put_request};

#[tokio::test]
async fn authentication_is_reported_as_disabled() {
    let mut transcripts = Vec::new();
    for program in [testkit::our_program(), testkit::etcd_3_5("etcd")] {
        let mut cluster = Cluster::plan_of("auth-off", vec![program], &[]);
        cluster.start_all();
        cluster.leader().await;
        let mut lines = Vec::new();
        let channel = grpc::channel(&cluster.members[0]);
        for (name, password) in [("root", "x"), ("root", ""), ("", "x"), ("", "")] {
            let request = AuthenticateRequest { name: name.to_owned(), password: password.to_owned() };
            let answer = grpc::unary::<_, AuthenticateResponse>(&channel, path::AUTHENTICATE, request).await;
            let status = answer.expect_err("no token without authentication");
            lines.push(format!("{name}:{password}: {:?} {}", status.code(), status.message()));
        }
        for _ in 0..2 {
            let status: AuthStatusResponse =
                grpc::unary(&channel, path::AUTH_STATUS, AuthStatusRequest {}).await.expect("a status");
            let ResponseHeader { revision, cluster_id, member_id, raft_term } = status.header.expect("a header");
            assert!(cluster_id != 0 && member_id != 0 && raft_term != 0, "a whole header");
            lines.push(format!("enabled {} revision {} @{revision}", status.enabled, status.auth_revision));
            let put = put_request("k", "");
            let _: PutResponse = grpc::unary(&channel, path::PUT, put).await.expect("a put");
        }
        let mut config = Config::to([cluster.members[0].endpoint()]);
        config.credentials = Some(Credentials::user("root", "x"));
        let client = Client::new(config).expect("a client");
        client.log_in().await.expect("login succeeds without a token");
        client.put(put_request("k", "")).await.expect("a put");
        transcripts.push(lines);
    }
    let [ours, real] = &transcripts[..] else { panic!("two clusters") };
    assert_eq!(ours, real);
    assert_eq!(ours[0], "root:x: FailedPrecondition etcdserver: authentication is not enabled");
    assert_eq!(ours[4..], ["enabled false revision 1 @1", "enabled false revision 1 @2"]);
}
