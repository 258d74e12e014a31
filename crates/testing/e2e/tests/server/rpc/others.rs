//! Leases, the cluster, maintenance, health, and the HTTP endpoints.

use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb::{
    AlarmRequest, AlarmResponse, HashKvRequest, HashKvResponse, HashRequest, HashResponse, LeaseGrantRequest,
    LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseLeasesRequest, LeaseLeasesResponse,
    LeaseRevokeRequest, LeaseRevokeResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, MemberListRequest,
    MemberListResponse, MoveLeaderRequest, MoveLeaderResponse, PutRequest, PutResponse, StatusRequest, StatusResponse,
};
use proto::health::{HealthCheckRequest, HealthCheckResponse, HealthListRequest, HealthListResponse};
use proto::methods::path;

use crate::single::Single;
use testkit::http2::{Reader, frame, messages};
use testkit::{http1, put_request};

fn grpc_status(code: &str, message: &str) -> (String, String) {
    (code.to_owned(), message.to_owned())
}

#[tokio::test]
async fn leases_are_granted_renewed_and_revoked() {
    let member = Single::start().await;
    let mut client = member.grpc().await;
    let asked = std::time::Instant::now();
    let granted: LeaseGrantResponse = client.unary(path::LEASE_GRANT, LeaseGrantRequest { ttl: 60, id: 0 }).await;
    assert!(granted.id > 0);
    assert_eq!(granted.ttl, 60);
    let again = LeaseGrantRequest { ttl: 60, id: granted.id };
    assert_eq!(client.refused(path::LEASE_GRANT, again).await, grpc_status("9", "etcdserver: lease already exists"));

    let request = PutRequest { key: "k".into(), lease: granted.id, ..Default::default() };
    let _: PutResponse = client.unary(path::PUT, request).await;
    let request = LeaseTimeToLiveRequest { id: granted.id, keys: true };
    let left: LeaseTimeToLiveResponse = client.unary(path::LEASE_TIME_TO_LIVE, request).await;
    assert_eq!((left.granted_ttl, &left.keys[..]), (60, &[Bytes::from("k")][..]));
    assert!((58 - asked.elapsed().as_secs() as i64..=60).contains(&left.ttl));
    let request = LeaseTimeToLiveRequest { id: 12345, keys: false };
    let left: LeaseTimeToLiveResponse = client.unary(path::LEASE_TIME_TO_LIVE, request).await;
    assert_eq!((left.id, left.ttl, left.granted_ttl), (12345, -1, 0));

    // Each request gets one response, in order. The stream ends when the client closes its side.
    let mut renewals = client.begin(path::LEASE_KEEP_ALIVE, &[]);
    let ask = |id| frame(&LeaseKeepAliveRequest { id }.encode_to_vec());
    renewals.send.send_data(Bytes::from([ask(granted.id), ask(12345)].concat()), true).unwrap();
    let answer = renewals.answer().await;
    assert_eq!(answer.grpc().0, "0");
    let kept = messages::<LeaseKeepAliveResponse>(&answer.body);
    let kept: Vec<_> = kept.iter().map(|kept| (kept.id, kept.ttl)).collect();
    assert_eq!(kept, [(granted.id, 60), (12345, 0)]);

    // In a batch, all valid requests get responses before a malformed one ends the stream.
    let mut renewals = client.begin(path::LEASE_KEEP_ALIVE, &[]);
    let id_of = |number: i64| if number % 3 == 0 { granted.id } else { 20_000 + number };
    let asked: Vec<u8> = (0..100).flat_map(|number| ask(id_of(number)).to_vec()).collect();
    renewals.send.send_data(Bytes::from([&asked[..], &frame(b"\xff")].concat()), true).unwrap();
    let answer = renewals.answer().await;
    assert_eq!(answer.grpc().0, "13", "{:?}", answer.grpc());
    let kept = messages::<LeaseKeepAliveResponse>(&answer.body);
    assert_eq!(kept.len(), 100);
    for (number, kept) in kept.iter().enumerate() {
        let id = id_of(number as i64);
        assert_eq!((kept.id, kept.ttl), (id, if id == granted.id { 60 } else { 0 }));
    }

    let all: LeaseLeasesResponse = client.unary(path::LEASE_LEASES, LeaseLeasesRequest {}).await;
    assert_eq!(all.leases.iter().map(|lease| lease.id).collect::<Vec<_>>(), [granted.id]);
    let revoke = LeaseRevokeRequest { id: granted.id };
    let revoked: LeaseRevokeResponse = client.unary(path::LEASE_REVOKE, revoke).await;
    assert_eq!(revoked.header.unwrap().revision, 3);
    let gone = grpc_status("5", "etcdserver: requested lease not found");
    assert_eq!(client.refused(path::LEASE_REVOKE, revoke).await, gone);
}

#[tokio::test]
async fn a_member_reports_its_state() {
    let member = Single::start().await;
    member.wait_for_cluster_version().await;
    let mut client = member.grpc().await;
    let status: StatusResponse = client.unary(path::STATUS, StatusRequest {}).await;
    let header = status.header.unwrap();
    assert_eq!((status.version.as_str(), status.storage_version.as_str()), ("3.7.5", "3.7.0"));
    assert_eq!((status.leader, status.raft_term, header.revision), (header.member_id, header.raft_term, 1));
    assert!(status.raft_applied_index > 0 && status.raft_index >= status.raft_applied_index);
    assert_eq!((status.is_learner, status.errors.len(), status.db_size_quota), (false, 0, 2 << 30));

    let request = MemberListRequest { linearizable: true };
    let list: MemberListResponse = client.unary(path::MEMBER_LIST, request).await;
    let listed = list.header.unwrap();
    assert_eq!((listed.member_id, listed.revision), (header.member_id, 0));
    assert_eq!(list.members.len(), 1);
    assert_eq!((list.members[0].id, list.members[0].name.as_str()), (header.member_id, "m1"));
    assert_eq!(list.members[0].client_urls, [member.client_url()]);

    let hashed: HashKvResponse = client.unary(path::HASH_KV, HashKvRequest { revision: 0 }).await;
    assert_eq!((hashed.hash_revision, hashed.compact_revision), (1, -1));
    let _: HashResponse = client.unary(path::HASH, HashRequest {}).await;
    let future = client.refused(path::HASH_KV, HashKvRequest { revision: 9 }).await;
    assert_eq!(future, grpc_status("11", "etcdserver: mvcc: required revision is a future revision"));

    let on = AlarmRequest { action: 1, member_id: header.member_id, alarm: 1 };
    let raised: AlarmResponse = client.unary(path::ALARM, on).await;
    assert_eq!((raised.alarms.len(), raised.alarms[0].alarm), (1, 1));
    let put = put_request("k", "");
    let full = grpc_status("8", "etcdserver: mvcc: database space exceeded");
    assert_eq!(client.refused(path::PUT, put.clone()).await, full);
    let page = member.get("/health").await;
    assert_eq!(page.status, 503);
    assert_eq!(page.body, "{\"health\":\"false\",\"reason\":\"ALARM NOSPACE\"}\n");
    let off = AlarmRequest { action: 2, ..on };
    let _: AlarmResponse = client.unary(path::ALARM, off).await;
    let _: PutResponse = client.unary(path::PUT, put).await;

    let unknown_target = client.refused(path::MOVE_LEADER, MoveLeaderRequest { target_id: 1 }).await;
    assert_eq!(unknown_target, grpc_status("9", "etcdserver: bad leader transferee"));
    let itself = MoveLeaderRequest { target_id: header.member_id };
    let _: MoveLeaderResponse = client.unary(path::MOVE_LEADER, itself).await;
}

#[tokio::test]
async fn health_checks_and_unknown_methods() {
    let member = Single::start().await;
    let mut client = member.grpc().await;
    let check = |service: &str| HealthCheckRequest { service: service.to_owned() };
    let good: HealthCheckResponse = client.unary(path::HEALTH_CHECK, check("")).await;
    assert_eq!(good.status, 1);
    let unknown = client.refused(path::HEALTH_CHECK, check("etcdserverpb.KV")).await;
    assert_eq!(unknown, grpc_status("5", "unknown service"));
    let list: HealthListResponse = client.unary(path::HEALTH_LIST, HealthListRequest {}).await;
    assert_eq!(list.statuses[""].status, 1);

    let mut watching = client.begin(path::HEALTH_WATCH, &[]);
    watching.send.send_data(Bytes::from(frame(&check("other").encode_to_vec())), true).unwrap();
    let first: Option<HealthCheckResponse> = Reader::new(watching.body().await).next().await;
    assert_eq!(first.unwrap().status, 3);

    let missing = client.refused("/etcdserverpb.KV/Guess", StatusRequest {}).await;
    assert_eq!(missing, grpc_status("12", "unknown method Guess for service etcdserverpb.KV"));
    let garbled = client.call(path::PUT, &[], frame(b"\x0a\x05x")).await.grpc();
    assert!(garbled.0 == "13" && garbled.1.starts_with("grpc: error unmarshalling request"), "{garbled:?}");
    let answer = client.call(path::STATUS, &[("hasleader", "true"), ("client-api-version", "3.6")], frame(b"")).await;
    assert_eq!(answer.grpc().0, "0");
}

#[tokio::test]
async fn one_port_for_http_and_grpc() {
    let member = Single::start().await;
    member.wait_for_cluster_version().await;
    // An idle connection, whose protocol is still unknown, does not delay others.
    let _silent = member.connect().await;
    let mut client = member.grpc().await;
    let _: HashResponse = client.unary(path::HASH, HashRequest {}).await;

    let version = member.get("/version").await;
    assert_eq!(version.header("content-type"), "application/json");
    assert_eq!(version.body, r#"{"etcdserver":"3.7.5","etcdcluster":"3.7.0","storage":"3.7.0"}"#);
    assert_eq!(member.get("/health?serializable=true").await.body, r#"{"health":"true","reason":""}"#);
    let ready = member.get("/readyz?verbose&exclude=linearizable_read").await;
    assert_eq!(ready.body, "[+]data_corruption ok\n[+]serializable_read ok\n[+]disk_space ok\n[+]non_learner ok\nok\n");
    let nothing = member.get("/nothing").await;
    assert_eq!((nothing.status.as_u16(), &*nothing.text()), (404, "404 page not found\n"));
    let wrong = http1::ask(member.client_port, http1::request("DELETE", "/health", &[], "")).await;
    assert_eq!((wrong.status.as_u16(), wrong.header("allow")), (405, "GET"));
    assert_eq!(wrong.body, "Method Not Allowed\n");

    let metrics = member.get("/metrics").await.text();
    let hash = r#"grpc_method="Hash",grpc_service="etcdserverpb.Maintenance",grpc_type="unary"} 1"#;
    for line in [
        "\n# TYPE etcd_server_has_leader gauge\netcd_server_has_leader 1\n",
        "\n# TYPE etcd_server_proposals_failed_total counter\netcd_server_proposals_failed_total 0\n",
        "\netcd_server_version{server_version=\"3.7.5\"} 1\n",
        "\netcd_disk_wal_fsync_duration_seconds_bucket{le=\"0.001\"} ",
        &format!("\ngrpc_server_started_total{{{hash}\n"),
        &format!("\ngrpc_server_handled_total{{grpc_code=\"OK\",{hash}\n"),
    ] {
        assert!(metrics.contains(line), "{line}");
    }
}
