//! The first API of the client works against a running member. All other tests use `quorate-client`.

use client::etcdserverpb::{LeaseGrantRequest, MemberListRequest, RangeRequest, WatchCreateRequest};
use client::quoratepb::{ReportBackupRequest, SurveyRequest};
use client::relay::Call;
use client::{Client, Code, Config, Connector, Credentials, Error, Op, Result};
use testkit::{Cluster, TIMEOUT, in_time};

#[tokio::test]
async fn the_first_client_forwards_its_calls() -> Result<()> {
    let program = env!("CARGO_BIN_EXE_etcd").into();
    let mut cluster = Cluster::plan_of("first-client", vec![program], &["--bcrypt-cost=4"]);
    cluster.start_all();
    cluster.leader().await;

    let config = Config { timeout: Some(TIMEOUT), ..Config::to([cluster.members[0].endpoint()]) };
    let client = Client::new(config.clone())?;
    in_time("keys and watches", keys_and_watches(&client)).await?;
    in_time("leases and locks", leases_and_locks(&client)).await?;
    in_time("maintenance", maintenance(&client)).await?;
    in_time("relayed calls", relayed_calls(&client)).await?;

    client.user_add("root", "secret").await?;
    client.user_grant_role("root", "root").await?;
    client.auth_enable().await?;
    let refusal = client.kv().put("k", "").await;
    assert!(matches!(&refusal, Err(Error::Status(status)) if status.code == Code::InvalidArgument), "{refusal:?}");

    let credentials = Some(Credentials::User { name: "root".into(), password: "secret".into() });
    assert_eq!(Client::new(Config { credentials, ..config })?.user_list().await?.users, ["root"]);
    Ok(())
}

async fn keys_and_watches(client: &Client) -> Result<()> {
    let kv = client.kv();
    let revision = kv.put("k", "value").await?;
    assert_eq!(kv.get("k").await?.expect("the key").value, "value");
    assert_eq!(client.range(RangeRequest { key: "k".into(), ..Default::default() }).await?.count, 1);

    let mut listing = kv.list("k").await?;
    assert_eq!(listing.count(), 1);
    assert_eq!(listing.next().await?.expect("the key").mod_revision, revision);

    let create = WatchCreateRequest { key: "k".into(), start_revision: revision, ..Default::default() };
    assert!(client.watch_stream(create.clone()).await?.next().await?.expect("a response").created);
    assert!(client.watch(create).next().await?.is_some());
    assert_eq!(kv.watch("k", revision).next().await?.len(), 1);
    assert!(kv.delete("k").await?);
    Ok(())
}

async fn leases_and_locks(client: &Client) -> Result<()> {
    client.lease_grant(LeaseGrantRequest { id: 7, ttl: 600 }).await?;
    assert_eq!(client.lease_keep_alive(7).next().await?.expect("a renewal").ttl, 600);

    let session = client.session(TIMEOUT).await?;
    let guard = session.lock("lock").await?;
    client.kv().txn().when(guard.is_owner()).then(Op::put("guarded", "")).commit().await?;
    assert!(session.client().kv().get("guarded").await?.is_some());
    assert!(client.session(TIMEOUT).await?.try_lock("lock").await?.is_none());
    guard.unlock().await?;

    let leadership = session.campaign("election", "first").await?;
    assert_eq!(client.election("election").observe().next().await?.value, "first");
    leadership.resign().await?;
    session.close().await
}

async fn relayed_calls(client: &Client) -> Result<()> {
    let call = |path| Call { path, metadata: Vec::new(), deadline: None, is_repeatable: false };

    // The key and the value are the fields 1 and 2.
    client.relay(&call("/etcdserverpb.KV/Put"), "\x0a\x01r\x12\x01v".into()).await?;
    assert_eq!(client.kv().get("r").await?.expect("the key").value, "v");

    let (_, mut responses) = client.relay_stream(&call("/etcdserverpb.Maintenance/Snapshot"), "".into(), false).await?;
    assert!(responses.next().await?.is_some());
    Ok(())
}

async fn maintenance(client: &Client) -> Result<()> {
    assert_eq!(client.member_list(MemberListRequest::default()).await?.members.len(), 1);
    assert_eq!(client.survey(SurveyRequest::default()).await?.members.len(), 1);
    assert!(client.snapshot().await?.next().await?.is_some());
    assert!(client.metrics_page().await?.text.contains("etcd_server_has_leader"));
    client.report_backup(ReportBackupRequest { is_restorable: true, age_seconds: 0 }).await?;
    Connector::new(&client.endpoints()[0], None, TIMEOUT)?.connect().await.expect("a connection");
    Ok(())
}
