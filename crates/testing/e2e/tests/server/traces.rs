//! Distributed tracing, as a collector sees it.

mod collector;
#[cfg(feature = "all")]
mod with_etcd;

use crate::single::Single;
use collector::{Collector, attributes};
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::*;
use proto::methods::path;
use std::path::PathBuf;
use testkit::http2::{Client, Reader, frame};
use testkit::{Cluster, Member, Ports, get_request, http1, our_program, put_request, until};

/// The id of the caller's span.
const PARENT: u64 = 0xb7ad_6b71_6920_3331;

fn flags(address: &str) -> [&str; 3] {
    ["--enable-distributed-tracing", "--distributed-tracing-address", address]
}

fn traceparent(trace: u128) -> String {
    format!("00-{trace:032x}-{PARENT:016x}-01")
}

/// Makes a call with these headers, and returns its gRPC code.
async fn call_with(member: &Member, fields: &[(&str, &str)], path: &str, request: impl Message) -> String {
    Client::connect(member.client_port).await.call(path, fields, frame(&request.encode_to_vec())).await.grpc().0
}

/// Makes a call in the sampled trace with this number.
async fn call(member: &Member, trace: u128, path: &str, request: impl Message) -> String {
    call_with(member, &[("traceparent", &traceparent(trace)), ("tracestate", "vendor=a")], path, request).await
}

/// The names of the caller's child and its descendants, such as `a(b c)`.
fn tree(spans: &[Span]) -> String {
    fn below(spans: &[Span], parent: &[u8]) -> String {
        let children = spans.iter().filter(|span| span.parent_span_id == parent);
        let texts = children.map(|span| match below(spans, &span.span_id).as_str() {
            "" => span.name.clone(),
            children => format!("{}({children})", span.name),
        });
        texts.collect::<Vec<_>>().join(" ")
    }
    below(spans, &PARENT.to_be_bytes())
}

fn named<'a>(spans: &'a [Span], name: &str) -> &'a Span {
    spans.iter().find(|span| span.name == name).unwrap_or_else(|| panic!("no span {name} in {spans:?}"))
}

/// Makes each call that has a span of its own in etcd, and some that fail. Returns a line for each span that etcd has.
async fn spans_of_all_operations(program: PathBuf) -> String {
    let collector = Collector::start(0).await;
    let names = ["--distributed-tracing-service-name=store", "--distributed-tracing-instance-id=one"];
    let mut single = Single::start_as(program, &[&flags(&collector.address)[..], &names].concat()).await;
    let range = RangeRequest { key: "a".into(), range_end: "b".into(), limit: 5, ..Default::default() };
    let success = vec![RequestOp {
        request: Some(Request::RequestPut(PutRequest { lease: 7, ..put_request("b", "secret value") })),
    }];
    let txn = TxnRequest { compare: vec![Compare { key: "c".into(), ..Default::default() }], success, failure: vec![] };
    call(&single, 1, path::PUT, put_request("a", "secret value")).await;
    call(&single, 1, path::RANGE, range.clone()).await;
    call(&single, 1, path::RANGE, RangeRequest { revision: 99, serializable: true, ..range.clone() }).await;
    call(&single, 1, path::RANGE_STREAM, range).await;
    call(&single, 1, path::LEASE_GRANT, LeaseGrantRequest { id: 7, ttl: 600 }).await;
    call(&single, 1, path::LEASE_KEEP_ALIVE, LeaseKeepAliveRequest { id: 7 }).await;
    call(&single, 1, path::TXN, txn).await;
    call(&single, 1, path::LEASE_REVOKE, LeaseRevokeRequest { id: 7 }).await;
    call(&single, 1, path::DELETE_RANGE, DeleteRangeRequest { key: "a".into(), ..Default::default() }).await;
    call(&single, 1, path::COMPACT, CompactionRequest { revision: 2, physical: true }).await;
    call(&single, 1, path::UNLOCK, ()).await;

    let mut client = single.grpc().await;
    let mut watch = client.begin(path::WATCH, &[("traceparent", &traceparent(1))]);
    let create = WatchCreateRequest { key: "a".into(), prev_kv: true, ..Default::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    watch.send.send_data(frame(&request.encode_to_vec()).into(), false).unwrap();
    assert!(Reader::new(watch.body().await).next::<WatchResponse>().await.unwrap().created);
    watch.send.send_reset(h2::Reason::CANCEL);
    let has_ended = |span: &Span| span.name == "etcdserverpb.Watch/Watch";
    until("the watch is exported", async || collector.spans().iter().any(has_ended).then_some(())).await;
    single.cluster.members[0].terminate().await;

    let spans = collector.trace(1);
    // etcd implements Unlock as a call of its own client.
    let unlock = &named(&spans, "v3lockpb.Lock/Unlock").span_id;
    let is_common = |span: &&Span| {
        !matches!(span.name.as_str(), "consensus" | "wal_write" | "wal_fsync" | "apply" | "read_index")
            && span.parent_span_id != *unlock
    };
    let line = |span: &Span| {
        let parent = spans.iter().find(|parent| parent.span_id == span.parent_span_id);
        let events: Vec<&str> = span.events.iter().map(|event| event.name.as_str()).collect();
        let status = span.status.clone().unwrap_or_default();
        format!(
            "{} < {}: {:?} [{}] {events:?} {:?} {:?} {:?}\n",
            span.name,
            parent.map_or("caller", |parent| &parent.name),
            span.kind(),
            attributes(&span.attributes),
            span.trace_state,
            status.code(),
            status.message,
        )
    };
    format!("{}\n{}", collector.resource(), spans.iter().filter(is_common).map(line).collect::<String>())
}

#[tokio::test]
async fn spans_have_etcds_names_and_attributes() {
    let spans = spans_of_all_operations(our_program()).await;
    assert!(spans == include_str!("traces/spans.txt"), "the spans differ from spans.txt:\n{spans}");
}

#[tokio::test]
async fn a_write_shows_consensus_disk_and_apply_at_the_leader_and_at_a_follower() {
    let collector = Collector::start(0).await;
    let flags = [&flags(&collector.address)[..], &["--unsafe-no-fsync=false"]].concat();
    let cluster = Cluster::start("traces", 3, &flags).await;
    let leader = cluster.leader().await;
    for (trace, member) in [(1, leader), (2, cluster.others(leader)[0])] {
        assert_eq!(call(&cluster.members[member], trace, path::PUT, put_request("a", "secret value")).await, "0");
    }
    let range = get_request("a");
    assert_eq!(call(&cluster.members[leader], 3, path::RANGE, range).await, "0");

    for (trace, expected) in [
        (1, "etcdserverpb.KV/Put(put(consensus(wal_write wal_fsync) apply))"),
        (2, "etcdserverpb.KV/Put(put(consensus(wal_write wal_fsync) apply))"),
        (3, "etcdserverpb.KV/Range(range(read_index))"),
    ] {
        let complete = async || Some(collector.trace(trace)).filter(|spans| !tree(spans).is_empty());
        let spans = until("the trace is exported", complete).await;
        assert_eq!(tree(&spans), expected);
        for span in &spans {
            assert!(span.start_time_unix_nano < span.end_time_unix_nano, "{span:?}");
            for child in spans.iter().filter(|child| child.parent_span_id == span.span_id) {
                assert!(span.start_time_unix_nano <= child.start_time_unix_nano, "{spans:?}");
                assert!(child.end_time_unix_nano <= span.end_time_unix_nano, "{spans:?}");
            }
        }
    }
    let spans = collector.trace(2);
    assert!(named(&spans, "consensus").end_time_unix_nano <= named(&spans, "apply").start_time_unix_nano);
}

#[tokio::test]
async fn a_write_without_a_quorum_shows_where_it_waited() {
    let collector = Collector::start(0).await;
    let mut cluster = Cluster::start("traces-quorum", 2, &flags(&collector.address)).await;
    let leader = cluster.leader().await;
    cluster.members[1 - leader].crash();
    let fields = [("traceparent", &traceparent(1)[..]), ("grpc-timeout", "500m")];
    assert_eq!(call_with(&cluster.members[leader], &fields, path::PUT, put_request("a", "secret value")).await, "4");

    let complete = async || Some(collector.trace(1)).filter(|spans| !tree(spans).is_empty());
    let spans = until("the trace is exported", complete).await;
    let error = |name| named(&spans, name).status.clone().unwrap().message;
    assert_eq!(error("etcdserverpb.KV/Put"), "context deadline exceeded");
    assert_eq!(error("consensus"), "the call ended before this member saw the commit");
    assert!(spans.iter().all(|span| span.name != "apply"));
}

#[tokio::test]
async fn the_caller_decides_on_sampling_and_the_rate_applies_without_a_caller() {
    for (rate, new_traces) in [("0", 0), ("1000000", 2)] {
        let collector = Collector::start(0).await;
        let flags = [&flags(&collector.address)[..], &["--distributed-tracing-sampling-rate", rate]].concat();
        let mut single = Single::start_as(our_program(), &flags).await;
        let unsampled = format!("00-{:032x}-{PARENT:016x}-00", 2);
        for traceparent in [&traceparent(1), &unsampled, "malformed"] {
            assert_eq!(
                call_with(&single, &[("traceparent", traceparent)], path::PUT, put_request("a", "secret value")).await,
                "0"
            );
        }
        assert_eq!(call_with(&single, &[], path::PUT, put_request("a", "secret value")).await, "0");
        for (trace, header) in [(3, "traceparent"), (4, "grpc-metadata-traceparent")] {
            let request = http1::request("POST", "/v3/kv/put", &[(header, &traceparent(trace))], r#"{"key":"YQ=="}"#);
            assert_eq!(http1::ask(single.client_port, request).await.status, 200);
        }
        single.cluster.members[0].terminate().await;

        let is_traced = [1, 2, 3, 4].map(|trace| tree(&collector.trace(trace)).starts_with("etcdserverpb.KV/Put(put("));
        assert_eq!(is_traced, [true, false, true, true], "rate {rate}");
        let is_new_put = |span: &&Span| span.name == "etcdserverpb.KV/Put" && span.parent_span_id.is_empty();
        assert_eq!(collector.spans().iter().filter(is_new_put).count(), new_traces, "rate {rate}");
    }
}

#[tokio::test]
async fn spans_contain_no_keys_while_authentication_is_enabled() {
    let collector = Collector::start(0).await;
    let flags = [&flags(&collector.address)[..], &["--distributed-tracing-sampling-rate=1000000", "--bcrypt-cost=4"]];
    let mut single = Single::start_as(our_program(), &flags.concat()).await;
    let client = single.client();
    client.user_add("root", "secret password").await.unwrap();
    client.user_grant_role("root", "root").await.unwrap();
    client.auth_enable().await.unwrap();
    let token = client.authenticate("root", "secret password").await.unwrap().token;
    let fields = [("traceparent", &traceparent(1)[..]), ("token", &token)];
    assert_eq!(call_with(&single, &fields, path::PUT, put_request("secret key", "secret value")).await, "0");
    assert_ne!(call(&single, 2, path::RANGE, get_request("secret")).await, "0");
    single.cluster.members[0].terminate().await;

    assert!(tree(&collector.trace(1)).ends_with("apply))"));
    assert!(tree(&collector.trace(2)).starts_with("etcdserverpb.KV/Range(range"));
    let all = format!("{:?}", collector.spans());
    assert!(!all.contains("secret") && !all.contains(&token), "{all}");
}

#[tokio::test]
async fn a_collector_that_is_down_causes_one_warning_and_gets_spans_when_it_is_back() {
    const WARNING: &str = "failed to export spans";
    let ports = Ports::reserve();
    let mut single = Single::start_as(our_program(), &flags(&format!("127.0.0.1:{}", ports.port(0)))).await;
    single.logged("distributed tracing setup enabled").await;
    // These are more spans than one batch has.
    for _ in 0..250 {
        assert_eq!(call(&single, 1, path::PUT, put_request("a", "secret value")).await, "0");
    }
    single.logged(WARNING).await;

    let collector = Collector::start(ports.port(0)).await;
    until("a trace arrives", async || {
        assert_eq!(call(&single, 2, path::PUT, put_request("a", "secret value")).await, "0");
        collector.trace(2).pop()
    })
    .await;
    assert_eq!(single.cluster.members[0].terminate().await.log.matches(WARNING).count(), 1);
}

#[tokio::test]
async fn a_collector_that_never_responds_blocks_neither_requests_nor_shutdown() {
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut single = Single::start_as(our_program(), &flags(&silent.local_addr().unwrap().to_string())).await;
    let (mut client, traceparent) = (single.grpc().await, traceparent(1));
    // These are more spans than the queue holds.
    for _ in 0..1_200 {
        let answer = client
            .call(path::PUT, &[("traceparent", &traceparent)], frame(&put_request("a", "secret value").encode_to_vec()))
            .await;
        assert_eq!(answer.grpc().0, "0");
    }
    let log = single.cluster.members[0].terminate().await.log;
    assert!(log.contains("the tracing collector did not accept the last spans in time"));
}
