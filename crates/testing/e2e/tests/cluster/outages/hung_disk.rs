//! The disk of a follower hangs.

use super::{Etcdctl, Health, ROOT, create, enable_auth, expect_failover, expect_not_ready, has_watcher, library};
use super::{client_of, logged_in, open_watch, refusals, until_started};
use http_body_util::{BodyExt, Full};
use proto::etcdserverpb::{LeaseGrantRequest, PutResponse, WatchCreateRequest, WatchResponse};
use proto::health::health_check_response::ServingStatus;
use proto::methods::path;
use proto::status::{NO_CONNECTION, STALLED};
use proto::v3electionpb::{LeaderRequest, LeaderResponse};
use proto::v3lockpb::{LockRequest, LockResponse};
use std::path::Path;
use std::time::Instant;
use testkit::{Cluster, ELECTIONS, Member, SlowDisk, command, grpc, http1, in_time, ours, put_request, until, v2};
use tonic::Code;

const INTERRUPTED: &str = "etcdserver: request timed out, this member makes no progress";

/// Three members. The disk is that of the first, which follows.
async fn start() -> (Cluster, SlowDisk) {
    let mut cluster = Cluster::plan("hung-disk", 3, &[&ELECTIONS[..], &["--bcrypt-cost=4", v2::ENABLE]].concat());
    let disk = cluster.members[0].slow_disk();
    cluster.start_all();
    cluster.make_leader(1).await;
    (cluster, disk)
}

#[tokio::test]
async fn waiting_calls_end_and_no_lease_or_lock_is_lost() {
    let (cluster, disk) = start().await;
    let (member, healthy) = (&cluster.members[0], cluster.members[1].client());
    let (client, channel) = (member.client(), grpc::channel(member));
    let lock = async |channel, lease| {
        grpc::unary::<_, LockResponse>(&channel, path::LOCK, LockRequest { name: "lock".into(), lease }).await
    };
    for id in [1, 2] {
        client.lease_grant(LeaseGrantRequest { id, ttl: 600 }).await.unwrap();
    }
    lock(channel.clone(), 1).await.unwrap();
    let waiter = tokio::spawn(lock(channel.clone(), 2));
    let queue = testkit::keys_below(&client, "lock/", 2).await;
    let request = LeaderRequest { name: "lock".into() };
    let mut observer = grpc::stream::<_, LeaderResponse>(&channel, path::ELECTION_OBSERVE, request).await.unwrap();
    observer.message().await.unwrap();
    let mut wait = v2::wait(member.client_port, "/v2/keys/a?wait=true").await;

    disk.hang(&member.data);
    let write = client.put(put_request("waiting", "value")).await;
    assert!(write.unwrap_err().has_message(INTERRUPTED), "it takes effect, so it must not be repeated");
    let status = waiter.await.unwrap().unwrap_err();
    assert_eq!((status.code(), status.message()), (Code::Unavailable, INTERRUPTED));
    assert_eq!(wait.next().await, None);

    expect_not_ready(member, STALLED).await;
    assert_eq!(client.lease_keep_alive_once(1).await.unwrap().id, 1);
    let (refused, json, v2) = tokio::join!(
        grpc::unary::<_, PutResponse>(&channel, path::PUT, put_request("refused", "value")),
        http1::post(member.client_port, "/v3/kv/put", r#"{"key":"YQ=="}"#),
        v2::ask(member.client_port, "GET /v2/keys/"),
    );
    assert!(format!("{refused:?}").contains("REFUSED_STREAM"), "{refused:?}");
    assert_eq!((json.status.as_u16(), v2.status.as_u16()), (503, 500));

    disk.release();
    client.put(put_request("refused", "value")).await.unwrap();
    for key in ["waiting", "refused"] {
        assert_eq!(testkit::appears(&client, key).await.version, 1, "{key}");
    }
    assert_eq!(testkit::keys_below(&client, "lock/", 2).await, queue);
    healthy.lease_revoke(1).await.unwrap();
    assert_eq!(lock(grpc::channel(&cluster.members[1]), 2).await.unwrap().key, queue[1].key);
    assert_eq!(in_time("the leader", observer.message()).await.unwrap().unwrap().kv.unwrap().key, queue[1].key);
}

#[tokio::test]
async fn a_short_stall_fails_no_call_and_ends_no_watch_of_other_clients() {
    let (cluster, disk) = start().await;
    let member = &cluster.members[0];
    let (plain, library) = (grpc::channel(member), library(member));
    let write = |channel: &tonic::transport::Channel| {
        let channel = channel.clone();
        tokio::spawn(async move { grpc::unary::<_, PutResponse>(&channel, path::PUT, put_request("k", "value")).await })
    };
    let mut watch = grpc::stream::<_, WatchResponse>(&library, path::WATCH, create("k")).await.unwrap();
    assert!(watch.message().await.unwrap().unwrap().created);
    let request = http1::request("POST", "/v3/watch", &[], r#"{"create_request":{"key":"aw=="}}"#);
    let connection = http1::connect(member.client_port).await.unwrap();
    let mut json = http1::begin(connection, request.map(Full::new)).await.unwrap().into_body();
    json.frame().await.unwrap().unwrap();
    let mut health = Health::watch(member).await;

    disk.hang(&member.data);
    let before = write(&plain);
    health.until(ServingStatus::NotServing).await;
    let first = write(&library).await.unwrap().unwrap_err();
    assert!(format!("{first:?}").contains("REFUSED_STREAM"), "a library repeats it: {first:?}");
    let (repeated, during) = (write(&library), write(&plain));
    until_started(member, "Put", 4).await;
    disk.release();
    for write in [before, repeated, during] {
        write.await.unwrap().unwrap();
    }
    assert!(!in_time("the event", watch.message()).await.unwrap().unwrap().events.is_empty());
    let event = in_time("the event", json.frame()).await.unwrap().unwrap().into_data().unwrap();
    assert!(String::from_utf8_lossy(&event).contains("events"), "{event:?}");
}

#[tokio::test]
async fn a_watch_outlasts_a_change_of_its_password_only_if_that_is_the_same() {
    let (cluster, _disk) = start().await;
    enable_auth(&cluster.members);
    let (member, etcdctl) = (&cluster.members[0], Etcdctl::new(&ours("etcdctl"), &cluster.members[..1]));
    let resumed = etcdctl.spawn(&format!("{ROOT} watch k --rev=1"));
    etcdctl.succeed(&format!("{ROOT} put k first"));
    resumed.await_line("first");

    command::succeed(&mut etcdctl.command(&format!("{ROOT} user passwd root --interactive=false")), b"r\n");
    etcdctl.succeed(&format!("{ROOT} put k second"));
    resumed.await_line("second");

    let mut old = open_watch(&logged_in(member, "r")).await;
    etcdctl.change_password("root");
    etcdctl.succeed("--user=root:new put k secret");
    assert!(in_time("the end", old.recv()).await.unwrap_err().to_string().contains("the password has changed"));
}

/// Stalls the first member before `last` is called with the others. Returns a watch with a local token of that member.
async fn watch_after(cluster: &Cluster, disk: &SlowDisk, last: impl FnOnce(Etcdctl)) -> quorate_client::WatchStream {
    enable_auth(&cluster.members);
    let member = &cluster.members[0];
    let mut health = Health::watch(member).await;
    logged_in(member, "r").put(put_request("applied", "value")).await.unwrap();
    disk.hang(&member.data);
    last(Etcdctl::new(&ours("etcdctl"), &cluster.members[1..]));
    health.until(ServingStatus::NotServing).await;
    open_watch(&logged_in(member, "r")).await
}

#[tokio::test]
async fn a_local_token_for_an_old_password_gets_no_later_event() {
    let (cluster, disk) = start().await;
    let change = |healthy: Etcdctl| {
        healthy.change_password("root");
        healthy.succeed("--user=root:new put k secret");
    };
    let mut stream = watch_after(&cluster, &disk, change).await;
    disk.release();
    let error = in_time("the end", stream.recv()).await.unwrap_err();
    assert!(error.has_message("etcdserver: invalid auth token"), "{error}");
}

#[tokio::test]
async fn a_watch_stream_outlasts_its_local_token() {
    let (cluster, disk) = start().await;
    let mut stream = watch_after(&cluster, &disk, |healthy| drop(healthy.succeed(&format!("{ROOT} put k 1")))).await;
    disk.release();
    assert_eq!(in_time("the event", stream.recv()).await.unwrap().unwrap().events.len(), 1);

    // Any change of users or roles ends a local token.
    let etcdctl = Etcdctl::new(&ours("etcdctl"), &cluster.members[..1]);
    etcdctl.succeed(&format!("{ROOT} role add unrelated"));
    stream.create(super::watch("other")).await;
    let second = in_time("the second watch", stream.recv()).await.unwrap().unwrap();
    assert!(second.created && !second.canceled, "{second:?}");

    etcdctl.change_password("root");
    etcdctl.succeed("--user=root:new put k 2");
    assert!(in_time("the end", stream.recv()).await.unwrap_err().to_string().contains("the password has changed"));
}

#[tokio::test]
async fn etcds_client_must_log_in_again_after_the_local_token_of_another_member() {
    let (cluster, disk) = start().await;
    let _watch = watch_after(&cluster, &disk, |healthy| drop(healthy.succeed(&format!("{ROOT} put k 1")))).await;
    let token = cluster.members[0].client().authenticate("root", "r").await.unwrap().token;
    let channel = grpc::channel(&cluster.members[1]);
    let open = async || {
        let mut request = tonic::Request::new(futures_util::stream::iter([create("k")]));
        request.metadata_mut().insert("client-api-version", "3.7".parse().unwrap());
        request.metadata_mut().insert("token", token.parse().unwrap());
        grpc::bidi::<_, WatchResponse>(&channel, path::WATCH, request).await?.message().await
    };
    assert_eq!(open().await.unwrap_err().message(), NO_CONNECTION);
    // A client without a password cannot log in, and must not try forever.
    assert!(open().await.unwrap().unwrap().cancel_reason.ends_with("invalid auth token"));
}

/// The stream asks for a watch that needs a grant, which the member applies together with a new password.
#[tokio::test]
async fn a_local_token_gets_no_permission_that_followed_a_new_password() {
    let (cluster, disk) = start().await;
    enable_auth(&cluster.members);
    let (member, healthy) = (&cluster.members[0], Etcdctl::new(&ours("etcdctl"), &cluster.members[1..]));
    let as_root = |line: &str| healthy.succeed(&format!("{ROOT} {line}"));
    for line in ["role add reader", "role grant-permission reader read k", "user grant-role guest reader"] {
        as_root(line);
    }
    let mut health = Health::watch(member).await;
    logged_in(member, "r").put(put_request("applied", "value")).await.unwrap();
    disk.hang(&member.data);
    as_root("put k 1");
    health.until(ServingStatus::NotServing).await;
    let mut stream = open_watch(&client_of(member, "guest", "g")).await;
    disk.release();
    assert_eq!(in_time("the event", stream.recv()).await.unwrap().unwrap().events.len(), 1);
    health.until(ServingStatus::Serving).await;
    logged_in(member, "r").put(put_request("applied", "value")).await.unwrap();

    disk.hang(&member.data);
    healthy.change_password("guest");
    as_root("role grant-permission reader read secret");
    stream.create(super::watch("secret")).await;
    // This gives the request time to arrive. On a busy machine, the member may stall first and end the stream.
    has_watcher(member).await;
    disk.release();
    let answer = in_time("the refusal", stream.recv()).await;
    assert!(!matches!(&answer, Ok(Some(response)) if !response.canceled), "{answer:?}");
}

#[tokio::test]
async fn the_grpc_proxy_moves_its_watches_and_writes() {
    let (cluster, disk) = start().await;
    let proxy = crate::proxies::grpc_proxy(&cluster, &[]).await;
    let (member, client) = (&cluster.members[0], proxy.client());
    let mut watch = until("the proxy watches at the first member", async || {
        let mut watch = client.watch_stream(WatchCreateRequest { key: "k".into(), ..Default::default() }).await.ok()?;
        watch.recv().await.unwrap();
        has_watcher(member).await.then_some(watch)
    })
    .await;
    disk.hang(&member.data);
    cluster.members[1].client().put(put_request("k", "value")).await.unwrap();
    assert_eq!(in_time("the event", watch.recv()).await.unwrap().unwrap().events.len(), 1);
    Health::watch(member).await.until(ServingStatus::NotServing).await;
    until("a write reaches the first member", async || {
        client.put(put_request("other", "value")).await.unwrap();
        (refusals(member, "Put").await > 0).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_client_behind_a_load_balancer_reconnects() {
    let (cluster, disk) = start().await;
    let (member, endpoints) = (&cluster.members[0], [0, 1].map(|number| cluster.members[number].endpoint()));
    let mut gateway = Member::proxy("gateway", ours("etcd"), &cluster.directory, cluster.ports.port(6), &endpoints);
    gateway.start();
    let id = cluster.id(0).await;
    let client = until("a connection leads to the first member", async || {
        let client = gateway.client();
        (client.status().await.ok()?.header?.member_id == id).then_some(client)
    })
    .await;
    disk.hang(&member.data);
    cluster.members[1].client().put(put_request("k", "value")).await.unwrap();
    Health::watch(member).await.until(ServingStatus::NotServing).await;
    assert_ne!(client.put(put_request("moved", "value")).await.unwrap().header.unwrap().member_id, id);
}

async fn clients_move_on(program: &Path, user: &str) {
    let (cluster, disk) = start().await;
    let member = &cluster.members[0];
    let [alone, both, healthy] = [0..1, 0..2, 1..3].map(|members| Etcdctl::new(program, &cluster.members[members]));
    member.client().put(put_request("k", "value")).await.unwrap();
    member.client().lease_grant(LeaseGrantRequest { id: 1, ttl: 600 }).await.unwrap();
    if !user.is_empty() {
        enable_auth(&cluster.members);
    }
    let watch = |etcdctl: &Etcdctl| {
        let watch = etcdctl.spawn(&format!("{user} watch k --rev=1"));
        watch.await_line("value");
        watch
    };
    let mut endpoints = [member.endpoint(), cluster.members[1].endpoint()];
    let moving = until("a watch is at the first member", async || {
        endpoints.reverse();
        let watch = watch(&Etcdctl { program: program.to_owned(), endpoints: endpoints.join(",") });
        has_watcher(member).await.then_some(watch)
    })
    .await;
    let staying = watch(&alone);
    let mut health = Health::watch(member).await;

    disk.hang(&member.data);
    let hung = Instant::now();
    healthy.succeed(&format!("{user} put k second"));
    health.until(ServingStatus::NotServing).await;
    moving.await_line("second");
    alone.expect(&format!("{user} endpoint status"), STALLED);
    both.expect(&format!("{user} lease keep-alive --once 1"), "keepalived");
    alone.expect(&format!("{user} lease keep-alive --once 1"), "keepalived");
    let doctor = Etcdctl::new(&ours("etcdctl"), &cluster.members);
    let report = testkit::command::run(&mut doctor.command(&format!("{user} doctor -w json")), b"").stdout;
    let report = String::from_utf8(report).unwrap();
    assert!(report.contains("m1") && !report.contains("no-answer") && !report.contains("not-examined"), "{report}");
    let attempts = refusals(member, "Watch").await;
    assert!(attempts < 20 * hung.elapsed().as_secs(), "{attempts} attempts are a busy loop");

    disk.release();
    health.until(ServingStatus::Serving).await;
    staying.await_line("second");
    drop((moving, staying));

    // Only these commands cause refusals now.
    disk.hang(&member.data);
    healthy.succeed(&format!("{user} put k third"));
    health.until(ServingStatus::NotServing).await;
    expect_failover(&Etcdctl::new(program, &cluster.members), member, user).await;
}

#[tokio::test]
async fn clients_move_to_other_endpoints_or_resume_with_the_disk() {
    clients_move_on(&ours("etcdctl"), ROOT).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn etcdctl_moves_to_other_endpoints_or_resumes_with_the_disk() {
        for user in ["", ROOT] {
            clients_move_on(&testkit::etcd_3_5("etcdctl"), user).await;
            clients_move_on(&testkit::etcd_3_7("etcdctl"), user).await;
        }
    }
}
