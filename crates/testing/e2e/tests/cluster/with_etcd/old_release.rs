//! etcd 3.5.1 applies a put with `prev_kv` in a txn without the permission to read, and Quorate denies it.

use crate::migration::etcdctl;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{PutRequest, RequestOp, TxnRequest};
use quorate_client::{Client, Config, Credentials};
use testkit::{Cluster, command, ours, until};

const ROOT: &str = "--user root:root --command-timeout=40s";

#[tokio::test]
async fn the_release_and_the_difference_are_reported_and_prevent_the_finish() {
    let programs = vec![testkit::our_program(), testkit::our_program(), testkit::etcd_3_5("etcd")];
    let mut cluster = Cluster::plan_of("old-release", programs, &["--bcrypt-cost=4"]);
    cluster.start_all();
    cluster.make_leader(2).await;
    assert!(cluster.members[0].logged("applies some requests differently").await.contains("upgrade it to 3.5.33"));

    for line in [
        "user add root:root",
        "user grant-role root root",
        "user add writer:writer",
        "role add writer",
        "role grant-permission writer write k",
        "user grant-role writer writer",
        "put k old",
        "auth enable",
    ] {
        etcdctl(&cluster.members[2], line, 0, &[]).await;
    }

    let writer = Config::to([cluster.members[2].client_url()]).with_credentials(Credentials::user("writer", "writer"));
    let writer = Client::new(writer).unwrap();
    let put = PutRequest { key: "k".into(), value: "new".into(), prev_kv: true, ..PutRequest::default() };
    let success = vec![RequestOp { request: Some(Request::RequestPut(put)) }];
    writer.txn(TxnRequest { success, ..TxnRequest::default() }).await.expect("etcd applies it");

    until("doctor reports the difference", async || {
        let mut doctor = command::new(ours("etcdctl"));
        doctor.args(["--endpoints", &cluster.members[0].client_url(), "doctor"]).args(ROOT.split(' '));
        String::from_utf8_lossy(&command::run(&mut doctor, b"").stdout)
            .contains("have different histories")
            .then_some(())
    })
    .await;

    let last = &mut cluster.members[2];
    last.terminate().await;
    last.program = testkit::our_program();
    last.start();
    last.logged("the keys of a peer differ").await;
    etcdctl(&cluster.members[0], &format!("{ROOT} migration finish"), 1, &["(m3) has other keys than m1"]).await;
}
