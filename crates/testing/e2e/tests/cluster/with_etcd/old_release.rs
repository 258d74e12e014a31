//! etcd 3.5.1 applies a put with `prev_kv` in a txn without the permission to read, and Quorate denies it.

use super::comparison::{await_alarm, started};
use crate::migration::etcdctl;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{PutRequest, RequestOp, TxnRequest};
use quorate_client::{Client, Config, Credentials};
use testkit::{Cluster, Member, etcd_3_5, http1, our_program, until};

const ROOT: &str = "--user root:root --command-timeout=40s";
const REFUSAL: &str = "(m3) runs etcd 3.5.1, which checks permissions differently; upgrade it to 3.5.33";

/// Two members of Quorate, a leader of etcd, and the user root.
async fn mixed(title: &str) -> Cluster {
    let cluster = started(title, vec![our_program(), our_program(), etcd_3_5("etcd")]).await;
    assert!(cluster.members[0].logged("applies some requests differently").await.contains("upgrade it to 3.5.33"));

    for line in ["user add root:root", "user grant-role root root"] {
        etcdctl(&cluster.members[2], line, 0, &[]).await;
    }
    cluster
}

fn client_as(member: &Member, user: &str) -> Client {
    Client::new(Config::to([member.client_url()]).with_credentials(Credentials::user(user, user))).unwrap()
}

#[tokio::test]
async fn a_difference_raises_the_alarm_and_prevents_the_finish() {
    let mut cluster = mixed("old-release").await;
    let last = cluster.id(2).await;
    for line in [
        "user add writer:writer",
        "role add writer",
        "role grant-permission writer write k",
        "user grant-role writer writer",
        "put k old",
        "auth enable",
    ] {
        etcdctl(&cluster.members[2], line, 0, &[]).await;
    }

    let put = PutRequest { key: "k".into(), value: "new".into(), prev_kv: true, ..PutRequest::default() };
    let success = vec![RequestOp { request: Some(Request::RequestPut(put)) }];
    let writer = client_as(&cluster.members[2], "writer");
    writer.txn(TxnRequest { success, ..TxnRequest::default() }).await.expect("etcd applies it");

    await_alarm(&client_as(&cluster.members[0], "root"), last).await;
    let ready = http1::get(cluster.members[0].client_port, "/readyz").await;
    assert!(!ready.status.is_success() && ready.text().contains("CORRUPT"), "{}", ready.text());
    etcdctl(&cluster.members[0], &format!("{ROOT} doctor"), 1, &["have different histories"]).await;

    // The cluster is mixed already, so its last member may switch.
    let member = &mut cluster.members[2];
    member.terminate().await;
    member.program = our_program();
    member.start();
    member.logged("the keys of a peer differ").await;
    until("the finish is refused for the keys", async || {
        let finish = client_as(&cluster.members[0], "root").downgrade_enable(syntax::version::FINISH_MIGRATION).await;
        finish.expect_err("the keys differ").to_string().contains("(m3) has other keys than m1").then_some(())
    })
    .await;
}

#[tokio::test]
async fn authentication_is_not_enabled_until_the_old_member_is_switched() {
    let mut cluster = mixed("old-release-enable").await;
    etcdctl(&cluster.members[0], "auth enable", 1, &[REFUSAL]).await;

    // A member that is down applies the entries when it returns.
    until("the cluster version is decided", async || {
        let versions = http1::get(cluster.members[0].client_port, "/version").await.json();
        (versions["etcdcluster"] == "3.5.0").then_some(())
    })
    .await;
    cluster.make_leader(1).await;
    cluster.members[2].terminate().await;
    etcdctl(&cluster.members[0], "auth enable", 1, &[REFUSAL]).await;

    // After a restart, nobody knows its version.
    cluster.terminate_all().await;
    cluster.members[..2].iter_mut().for_each(Member::start);
    cluster.leader().await;
    etcdctl(&cluster.members[0], "auth enable", 1, &["(m3) is unreachable, and may run an old release"]).await;
    assert!(!cluster.client_of(&[0]).auth_status().await.expect("a status").enabled);

    cluster.members[2].program = our_program();
    cluster.members[2].start();
    until("authentication is enabled", async || cluster.client_of(&[0]).auth_enable().await.ok()).await;
}

#[tokio::test]
async fn initial_auth_waits_for_the_switch_of_the_old_member() {
    let mut cluster = mixed("old-release-initial").await;
    let password = cluster.directory.join("password");
    std::fs::write(&password, "root").expect("the file is written");

    let member = &mut cluster.members[0];
    member.terminate().await;
    member.flags(&["--initial-auth", &format!("--initial-root-password-file={}", password.display())]);
    member.start();
    member.logged(REFUSAL).await;
    assert!(!cluster.client_of(&[1]).auth_status().await.expect("a status").enabled);

    let member = &mut cluster.members[2];
    member.terminate().await;
    member.program = our_program();
    member.start();
    let root = client_as(&cluster.members[1], "root");
    until("authentication is enabled", async || root.auth_status().await.ok().filter(|status| status.enabled)).await;
}
