//! Unary calls and downloads through the gRPC proxy: the cache, namespaces, registration and pages.

use super::*;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::response_op::Response;
use proto::etcdserverpb::{self as pb, MemberListRequest, RequestOp, TxnRequest};
use proto::{v3electionpb, v3lockpb};
use quorate_client::range::FROM_KEY;
use rustix::process::Signal;
use testkit::{get_request, put, put_request};

async fn client_urls(proxy: &Member) -> Vec<String> {
    let members = proxy.client().member_list(MemberListRequest::default()).await.expect("a list").members;
    members.into_iter().flat_map(|member| member.client_urls).collect()
}

#[tokio::test]
async fn a_silent_member_is_logged_and_gets_no_further_calls() {
    let cluster = Cluster::start("proxy-silent", 3, &[]).await;
    let follower = &cluster.members[cluster.others(cluster.leader().await)[0]];
    let proxy = grpc_proxy(&cluster, &[]).await;
    let (client, mut reached) = (proxy.client(), std::collections::BTreeSet::new());
    until("the proxy uses all members", async || {
        let response = client.range(get_request("k")).await.ok()?;
        reached.insert(response.header?.member_id);
        (reached.len() == 3).then_some(())
    })
    .await;
    follower.signal(rustix::process::Signal::STOP);
    let impatient = client.clone().with_timeout(Some(std::time::Duration::from_millis(1500)));
    let request = put_request("k", "");
    let is_report = |line: &str| line.contains("cannot reach a member") && line.contains(&follower.endpoint());
    proxy.log.repeat_until("the silent member", is_report, async || drop(impatient.put(request.clone()).await)).await;
    for _ in 0..6 {
        put(&client, "k", "v").await;
    }
}

#[tokio::test]
async fn serializable_ranges_are_cached_until_their_keys_change() {
    let cluster = Cluster::start("proxy-cache", 1, &[]).await;
    let proxy = grpc_proxy(&cluster, &[]).await;
    let client = proxy.client();
    put(&client, "k", "1").await;
    let count = async |name| metric(&proxy, "/proxy/metrics", &format!("etcd_grpc_proxy_cache_{name}_total")).await;
    until("two ranges are hits", async || {
        assert_eq!(value(&client, "k").await, "1");
        (count("hits").await >= 2 && count("keys").await == 1).then_some(())
    })
    .await;
    let (hits, misses) = (count("hits").await, count("misses").await);
    let ranges = r#"grpc_server_started_total{grpc_method="Range",grpc_service="etcdserverpb.KV",grpc_type="unary"}"#;
    assert_eq!(
        (metric(&proxy, "/proxy/metrics", ranges).await, metric(&proxy, "/metrics", ranges).await),
        (misses + hits, misses)
    );

    let lease = client.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 0 }).await.expect("a lease").id;
    client.put(PutRequest { key: "k".into(), value: "2".into(), lease, ..PutRequest::default() }).await.expect("a put");
    assert_eq!(value(&client, "k").await, "2");
    client.lease_revoke(lease).await.expect("a revocation");
    assert_eq!(value(&client, "k").await, "");
    put(&cluster.client(), "k", "3").await;
    until("a write past the proxy is seen", async || (value(&client, "k").await == "3").then_some(())).await;
}

#[tokio::test]
async fn a_namespace_hides_all_other_keys() {
    let cluster = Cluster::start("proxy-namespace", 1, &[]).await;
    let proxy = grpc_proxy(&cluster, &["--namespace", "n/"]).await;
    let (client, direct) = (proxy.client(), cluster.client());
    let all = WatchCreateRequest { range_end: FROM_KEY, prev_kv: true, ..create("\0") };
    let (mut stream, _) = watch(&proxy, &[], all).await;
    let lease = client.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 0 }).await.expect("a lease").id;
    let leased = |key: &'static str| PutRequest { key: key.into(), lease, prev_kv: true, ..PutRequest::default() };
    for key in ["a", "n/k", "n0"] {
        direct.put(leased(key)).await.expect("a put");
    }
    assert_eq!(client.put(leased("k")).await.expect("a put").prev_kv.expect("the old value").key, "k");
    let mut events = Vec::new();
    while events.len() < 2 {
        events.extend(stream.next().await.events);
    }
    let keys: Vec<Bytes> =
        events.into_iter().flat_map(|event| event.kv.into_iter().chain(event.prev_kv)).map(|kv| kv.key).collect();
    assert_eq!(keys, ["k"; 3]);

    let all = RangeRequest { key: FROM_KEY, range_end: FROM_KEY, ..RangeRequest::default() };
    let only = |request| TxnRequest { success: vec![RequestOp { request: Some(request) }], ..TxnRequest::default() };
    let mut response =
        client.txn(only(Request::RequestTxn(only(Request::RequestRange(all.clone()))))).await.expect("a txn");
    let Some(Response::ResponseTxn(mut response)) = response.responses.remove(0).response else { panic!("no txn") };
    let Some(Response::ResponseRange(nested)) = response.responses.remove(0).response else { panic!("no range") };
    for found in [
        nested,
        client.range(all.clone()).await.expect("a range"),
        client.range_stream(all.clone()).await.expect("a range"),
    ] {
        assert_eq!(found.kvs.into_iter().map(|kv| kv.key).collect::<Vec<_>>(), ["k"]);
    }
    let request = pb::LeaseTimeToLiveRequest { id: lease, keys: true };
    assert_eq!(client.lease_time_to_live(request).await.expect("a lease").keys, ["k"]);
    let refused = client.put(PutRequest::default()).await.expect_err("no key");
    assert!(refused.has_message("etcdserver: key is not provided"), "{refused}");
    let delete = pb::DeleteRangeRequest { key: FROM_KEY, range_end: FROM_KEY, prev_kv: true };
    assert_eq!(client.delete(delete).await.expect("a deletion").prev_kvs[0].key, "k");
    assert_eq!(direct.range(all).await.expect("a range").count, 2);
    let usage = grpc::unary::<(), ()>(&grpc::channel(&proxy), path::USAGE, ()).await;
    assert_eq!(usage.expect_err("it would show other keys").code(), tonic::Code::Unimplemented);
}

#[tokio::test]
async fn locks_elections_snapshots_and_long_messages_pass() {
    let cluster = Cluster::start("proxy-services", 1, &[]).await;
    let proxy = grpc_proxy(&cluster, &[]).await;
    let (client, channel) = (proxy.client(), grpc::channel(&proxy));
    let lease = client.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 0 }).await.expect("a lease").id;
    let lock = v3lockpb::LockRequest { name: "lock".into(), lease };
    let locked: v3lockpb::LockResponse = grpc::unary(&channel, path::LOCK, lock).await.expect("a lock");
    assert_eq!(locked.key, format!("lock/{lease:x}"));
    let campaign = v3electionpb::CampaignRequest { name: "e".into(), lease, value: "me".into() };
    let _: v3electionpb::CampaignResponse =
        grpc::unary(&channel, path::ELECTION_CAMPAIGN, campaign).await.expect("a leader");
    let observe = v3electionpb::LeaderRequest { name: "e".into() };
    let mut leaders = grpc::stream::<_, v3electionpb::LeaderResponse>(&channel, path::ELECTION_OBSERVE, observe)
        .await
        .expect("a stream");
    assert_eq!(
        leaders.message().await.expect("a response").and_then(|leader| leader.kv).expect("a leader").value,
        "me"
    );

    let long: Bytes = (0..1 << 20).map(|at: u32| (at % 251) as u8).collect();
    put(&client, "long", long.clone()).await;
    assert_eq!(value(&client, "long").await, long);
    let refused = client.put(put_request("k", vec![0; 1600 << 10])).await;
    assert!(refused.expect_err("too long").to_string().ends_with("larger than max (1638407 vs. 1572864)"));
    let mut parts = grpc::stream::<_, pb::SnapshotResponse>(&channel, path::SNAPSHOT, pb::SnapshotRequest {})
        .await
        .expect("a stream");
    let mut bytes = 0;
    while let Some(part) = parts.message().await.expect("a part") {
        bytes += part.blob.len();
    }
    assert!(bytes > long.len() && bytes % 512 == 32, "{bytes} bytes are a database and its hash");
}

/// Two proxies register, and the second is Quorate's.
async fn register(first: PathBuf) {
    let cluster = Cluster::start("proxy-registration", 1, &[]).await;
    let flags = ["--resolver-prefix", "proxies", "--resolver-ttl", "600"];
    let first = launch(plan("grpc-proxy", first, &cluster, 0), &flags).await;
    let mut second = launch(plan("grpc-proxy", testkit::our_program(), &cluster, 1), &flags).await;
    let mut both = vec![first.endpoint(), second.endpoint()];
    both.sort();
    for proxy in [&first, &second] {
        until("both are listed", async || {
            let mut urls = client_urls(proxy).await;
            urls.sort();
            (urls == both).then_some(())
        })
        .await;
    }
    let values = testkit::keys_below(&cluster.client(), "proxies/", 2).await;
    let values: Vec<String> = values.iter().map(|kv| String::from_utf8_lossy(&kv.value).into_owned()).collect();
    assert_eq!(values[0].replace(&both[0], &both[1]), values[1]);
    second.signal(Signal::TERM);
    second.ended().await;
    until("one is listed", async || (client_urls(&first).await == [first.endpoint()]).then_some(())).await;
}

#[tokio::test]
async fn registered_proxies_are_the_member_list() {
    register(testkit::our_program()).await;
}

#[tokio::test]
async fn synced_endpoints_outlive_the_given_one() {
    let mut cluster = Cluster::start("proxy-sync", 3, &[]).await;
    let given = cluster.others(cluster.leader().await)[0];
    let (port, metrics_port) = (cluster.ports.port(6), cluster.ports.port(7));
    let proxy = Member::proxy(
        "grpc-proxy",
        testkit::our_program(),
        &cluster.directory,
        port,
        &[cluster.members[given].endpoint()],
    );
    let metrics = format!("--metrics-addr=http://127.0.0.1:{metrics_port}");
    let proxy = launch(proxy, &["--endpoints-auto-sync-interval=50ms", "--advertise-client-url=", &metrics]).await;
    for member in &cluster.members {
        proxy.logged(&member.client_url()).await;
    }
    assert_eq!(client_urls(&proxy).await.len(), 3);

    cluster.members[given].crash();
    until("it is healthy", async || (http1::get(metrics_port, "/health").await.status == 200).then_some(())).await;
    until("a range is served", async || proxy.client().range(serializable("k")).await.ok()).await;
    assert_eq!(metric(&proxy, "/metrics", "etcd_server_has_leader").await, 1);
    cluster.crash_all();
    for page in ["/health", "/proxy/health"] {
        let answer = http1::get(port, page).await;
        assert_eq!((answer.status.as_u16(), answer.json()["health"].as_str()), (503, Some("false")));
    }
    assert_eq!(http1::get(port, "/debug/pprof/").await.status, 404);
}

#[cfg(feature = "all")]
mod with_etcd {
    #[tokio::test]
    async fn proxies_of_both_programs_list_each_other() {
        super::register(testkit::etcd_3_7("etcd")).await;
    }
}
