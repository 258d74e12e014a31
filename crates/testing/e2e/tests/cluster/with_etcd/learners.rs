//! A learner serves few RPCs and refuses the rest as etcd does. An etcd member adds the learners.

use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::*;
use proto::health::{HealthCheckRequest, HealthCheckResponse};
use proto::methods::path;
use std::path::PathBuf;
use testkit::{Cluster, Member, grpc, http1, put_request};
use tonic::transport::Channel;
use tonic::{Code, Status};

/// A cluster of one real etcd, and `program` as its learner.
async fn with_learner(title: &str, program: PathBuf) -> Cluster {
    let mut cluster = without_last(title, vec![testkit::etcd_3_5("etcd"), program]).await;
    let put = put_request("k", "v");
    cluster.members[0].client().put(put).await.expect("a put");
    add_last(&mut cluster, 0).await;
    cluster
}

/// Starts a cluster of all these programs except the last, which is configured to join it.
async fn without_last(title: &str, programs: Vec<PathBuf>) -> Cluster {
    let mut cluster = Cluster::plan_of(title, programs, &[]);
    cluster.start_first(cluster.members.len() - 1).await;
    cluster
}

/// Adds the last member as a learner, through a member of the real etcd, and starts it.
async fn add_last(cluster: &mut Cluster, through: usize) {
    let last = cluster.members.len() - 1;
    let add = MemberAddRequest { peer_urls: vec![cluster.members[last].peer_url()], is_learner: true };
    let voter = grpc::channel(&cluster.members[through]);
    // With several voters, etcd refuses until they have been connected for five seconds.
    let added = async || grpc::unary::<_, MemberAddResponse>(&voter, path::MEMBER_ADD, add.clone()).await.ok();
    testkit::until("the learner is added", added).await;
    cluster.wait_for_membership().await;
    cluster.members[last].start();
    cluster.leader().await;
}

/// Requests a promotion on the peer port. Returns the status code and the body.
async fn promote(member: &Member, id: &str) -> (u16, String) {
    let answer = http1::post(member.peer_port, &format!("/members/promote/{id}"), "").await;
    // etcd silently drops a configuration change while the previous one is pending, so a put separates them.
    member.client().kv().put("between", "").await.expect("a put");
    (answer.status.as_u16(), answer.text())
}

fn outcome<R>(answer: Result<R, Status>) -> (i32, String) {
    answer.map_or_else(|status| (status.code() as i32, status.message().to_owned()), |_| (0, String::new()))
}

/// Sends each kind of call to a learner and returns the statuses.
async fn asked(channel: &Channel) -> Vec<(&'static str, (i32, String))> {
    let range = |serializable| RangeRequest { key: "k".into(), serializable, ..RangeRequest::default() };
    let read = RequestOp { request: Some(request_op::Request::RequestRange(range(true))) };
    let txn = TxnRequest { success: vec![read], ..TxnRequest::default() };
    let watch = WatchCreateRequest { key: "k".into(), ..WatchCreateRequest::default() };
    let watch = WatchRequest { request_union: Some(RequestUnion::CreateRequest(watch)) };
    let keep = LeaseKeepAliveRequest { id: 1 };
    macro_rules! ask {
        ($answer:ty, $path:expr, $request:expr) => {
            ($path, outcome(grpc::unary::<_, $answer>(channel, $path, $request).await))
        };
    }
    vec![
        ask!(StatusResponse, path::STATUS, StatusRequest {}),
        ask!(RangeResponse, path::RANGE, range(true)),
        ask!(RangeResponse, path::RANGE, range(false)),
        ask!(PutResponse, path::PUT, put_request("k", "")),
        ask!(TxnResponse, path::TXN, txn),
        ask!(LeaseGrantResponse, path::LEASE_GRANT, LeaseGrantRequest { id: 0, ttl: 60 }),
        ask!(LeaseLeasesResponse, path::LEASE_LEASES, LeaseLeasesRequest {}),
        ask!(MemberListResponse, path::MEMBER_LIST, MemberListRequest { linearizable: false }),
        ask!(AlarmResponse, path::ALARM, AlarmRequest::default()),
        ask!(HashKvResponse, path::HASH_KV, HashKvRequest { revision: 0 }),
        ask!(HealthCheckResponse, path::HEALTH_CHECK, HealthCheckRequest::default()),
        ask!(WatchResponse, path::WATCH, watch),
        ask!(LeaseKeepAliveResponse, path::LEASE_KEEP_ALIVE, keep),
    ]
}

#[tokio::test]
async fn a_learner_refuses_most_calls() {
    let mut cluster = with_learner("learner", testkit::our_program()).await;
    let learner = &cluster.members[1];
    assert!(learner.status().await.expect("a status").is_learner);
    let client = learner.client();
    let stale = RangeRequest { key: "k".into(), serializable: true, ..RangeRequest::default() };
    testkit::until("the learner has the key", async || {
        client.range(stale.clone()).await.ok()?.kvs.first().map(|kv| assert_eq!(kv.value, "v"))
    })
    .await;
    let channel = grpc::channel(learner);
    let ours = asked(&channel).await;
    let refusal = (Code::FailedPrecondition as i32, "etcdserver: rpc not supported for learner".to_owned());
    for (number, (path, outcome)) in ours.iter().enumerate() {
        let expected = if number < 2 { (0, String::new()) } else { refusal.clone() };
        assert_eq!(*outcome, expected, "{path}, call {number}");
    }
    let parts = grpc::unary::<_, RangeStreamResponse>(&channel, path::RANGE_STREAM, stale.clone()).await;
    assert_eq!(outcome(parts), refusal, "as in etcd 3.7");
    drop(channel);

    // A removed member exits and logs the reason.
    let id = cluster.id(1).await;
    let voter = grpc::channel(&cluster.members[0]);
    let remove = MemberRemoveRequest { id };
    let _: MemberRemoveResponse =
        grpc::unary(&voter, path::MEMBER_REMOVE, remove).await.expect("the learner is removed");
    let stopped = cluster.members[1].ended().await;
    assert_eq!(stopped.status.code(), Some(0));
    assert!(stopped.log.contains("permanently removed from the cluster"));

    let real = with_learner("learner-real", testkit::etcd_3_5("etcd")).await;
    // The message is the same. Its code was Unavailable before 3.6.
    let mut theirs = asked(&grpc::channel(&real.members[1])).await;
    for (_, (code, _)) in &mut theirs {
        if *code == Code::Unavailable as i32 {
            *code = Code::FailedPrecondition as i32;
        }
    }
    assert_eq!(theirs, ours);
}

/// Only the leader knows whether a learner is ready, so a follower forwards the request.
#[tokio::test]
async fn a_learner_is_promoted_through_a_follower_of_the_other_kind() {
    for leader in [0, 1] {
        let programs = vec![testkit::our_program(), testkit::etcd_3_5("etcd"), testkit::our_program()];
        let mut cluster = without_last("promoted", programs).await;
        add_last(&mut cluster, 1).await;
        cluster.make_leader(leader).await;

        let (voter, learner) = (cluster.id(0).await.to_string(), cluster.id(2).await);
        let not_found = "membership: ID not found\n".to_owned();
        for member in &cluster.members[..2] {
            assert_eq!(promote(member, "x").await, (404, "member x not found in cluster\n".to_owned()));
            assert_eq!(promote(member, "12345").await, (404, not_found.clone()));
            let votes = "membership: can only promote a learner member\n".to_owned();
            assert_eq!(promote(member, &voter).await, (412, votes));
        }
        if leader == 0 {
            // The request of `etcdctl member promote`.
            let follower = grpc::channel(&cluster.members[1]);
            let promoted = async || {
                let asked = MemberPromoteRequest { id: learner };
                match grpc::unary::<_, MemberPromoteResponse>(&follower, path::MEMBER_PROMOTE, asked).await {
                    Ok(promoted) => Some(promoted.members),
                    Err(status) => {
                        assert!(status.message().contains("in sync with leader"), "{status:?}");
                        None
                    }
                }
            };
            let members = testkit::until("the learner is promoted", promoted).await;
            assert_eq!(members.iter().filter(|member| !member.is_learner).count(), 3);
        } else {
            let promoted = async || match promote(&cluster.members[0], &learner.to_string()).await {
                (200, members) => Some(members),
                (status, message) => {
                    assert!(status == 412 && message.contains("in sync with leader"), "{status} {message}");
                    None
                }
            };
            let members = testkit::until("the learner is promoted", promoted).await;
            assert!(members.starts_with("[{\"id\":") && members.ends_with("]}]\n"), "{members}");
            assert!(!members.contains("isLearner"), "{members}");
        }
        testkit::until("it votes", async || {
            let status = cluster.members[2].status().await?;
            (!status.is_learner).then_some(())
        })
        .await;
        let page = http1::get(cluster.members[leader].client_port, "/metrics").await.text();
        assert!(page.contains("\netcd_server_learner_promote_successes 1\n"), "the leader counts them");
        for reason in ["membership: ID not found", "membership: can only promote a learner member"] {
            assert!(page.contains(&format!("etcd_server_learner_promote_failures{{Reason=\"{reason}\"}}")), "{reason}");
        }
        cluster.wait_until_consistent().await;
    }
}
