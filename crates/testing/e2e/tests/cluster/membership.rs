//! Membership changes while clients write: no acknowledged write is lost, and every change gets a response.

use proto::etcdserverpb::{
    MemberAddRequest, MemberAddResponse, MemberListRequest, MemberPromoteRequest, MemberPromoteResponse,
    MemberRemoveRequest, MemberRemoveResponse, MemberUpdateRequest, MemberUpdateResponse,
};
use proto::methods::path;
use quorate_client::Client;
use testkit::load::{self, Load};
use testkit::{Cluster, Member, grpc};
use tonic::{Code, Status};

async fn members(client: &Client) -> Option<Vec<proto::etcdserverpb::Member>> {
    client.member_list(MemberListRequest { linearizable: true }).await.ok().map(|list| list.members)
}

/// Starts a cluster with only the first of `count` members. The others are configured to join it.
async fn of_one(title: &str, count: u16, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::plan(title, count, flags);
    cluster.start_first(1).await;
    cluster
}

async fn add(cluster: &Cluster, through: usize, number: usize, is_learner: bool) -> Result<MemberAddResponse, Status> {
    let request = MemberAddRequest { peer_urls: vec![cluster.members[number].peer_url()], is_learner };
    grpc::unary(&grpc::channel(&cluster.members[through]), path::MEMBER_ADD, request).await
}

async fn remove(cluster: &Cluster, through: usize, id: u64) -> Result<MemberRemoveResponse, Status> {
    grpc::unary(&grpc::channel(&cluster.members[through]), path::MEMBER_REMOVE, MemberRemoveRequest { id }).await
}

async fn promote(cluster: &Cluster, through: usize, id: u64) -> Result<MemberPromoteResponse, Status> {
    grpc::unary(&grpc::channel(&cluster.members[through]), path::MEMBER_PROMOTE, MemberPromoteRequest { id }).await
}

/// Adds a learner, starts it and promotes it, retrying until the cluster is ready. Returns its id.
async fn join(cluster: &mut Cluster, number: usize) -> u64 {
    let through = number - 1;
    let added = testkit::until("the learner is added", async || match add(cluster, through, number, true).await {
        Ok(added) => Some(added),
        Err(status) => {
            assert_eq!((status.code(), status.message()), (Code::Unavailable, "etcdserver: unhealthy cluster"));
            None
        }
    })
    .await;
    let id = added.member.expect("the new member").id;
    let pairs: Vec<String> = cluster.members[..=number].iter().map(Member::pair).collect();
    cluster.members[number].flags(&["--initial-cluster", &pairs.join(",")]);
    cluster.wait_for_membership().await;
    cluster.members[number].start();
    testkit::until("the learner is promoted", async || match promote(cluster, through, id).await {
        Ok(_) => Some(()),
        Err(status) => {
            let message = "etcdserver: can only promote a learner member which is in sync with leader";
            assert_eq!((status.code(), status.message()), (Code::FailedPrecondition, message));
            None
        }
    })
    .await;
    // The member refuses requests until it has applied its promotion.
    cluster.wait_for_membership().await;
    id
}

#[tokio::test]
async fn a_cluster_grows_to_five_and_shrinks_to_one_under_load() {
    let mut cluster = of_one("grows", 5, &[]).await;
    let load = Load::start(&cluster, "load", 4, &[0, 1, 2, 3, 4]);
    load.wait_for_writes(50).await;
    let mut ids = vec![cluster.id(0).await];
    for number in 1..5 {
        ids.push(join(&mut cluster, number).await);
        load.wait_for_writes(50).await;
    }
    // Remove the oldest members, including the first leader.
    for (number, &id) in ids[..4].iter().enumerate() {
        testkit::until("a member is removed", async || remove(&cluster, 4, id).await.ok()).await;
        let stopped = cluster.members[number].ended().await;
        assert_eq!(stopped.status.code(), Some(0));
        assert!(stopped.log.contains("permanently removed from the cluster"));
        load.wait_for_writes(50).await;
    }
    let acknowledged = load.stop().await;
    load::expect_all(&cluster.members[4].client(), "load", &acknowledged).await;

    // A removed member cannot rejoin.
    cluster.members[1].start();
    assert!(cluster.members[1].ended().await.last_run.contains("removed from the cluster"));
    let last = remove(&cluster, 4, ids[4]).await.expect_err("one member must stay");
    let message = "etcdserver: re-configuration failed due to not enough started members";
    assert_eq!((last.code(), last.message()), (Code::Unknown, message));
}

/// Raft makes one change at a time. The others are queued, whichever member receives them.
#[tokio::test]
async fn concurrent_changes_all_succeed() {
    let cluster = Cluster::start("changes-together", 3, &["--strict-reconfig-check=false", "--max-learners=9"]).await;
    let add = |number: usize| {
        let request =
            MemberAddRequest { peer_urls: vec![format!("http://127.0.0.1:{}", number + 1)], is_learner: true };
        let channel = grpc::channel(&cluster.members[number % 3]);
        async move { grpc::unary::<_, MemberAddResponse>(&channel, path::MEMBER_ADD, request).await }
    };
    let answers = futures_util::future::join_all((0..9).map(add)).await;
    let mut ids = Vec::new();
    for answer in answers {
        ids.push(answer.expect("it is added").member.expect("the new member").id);
    }
    let all = members(&cluster.client()).await.expect("a list");
    assert_eq!(all.len(), 12);
    assert!(ids.iter().all(|id| all.iter().any(|member| member.id == *id && member.is_learner)));
}

#[tokio::test]
async fn invalid_and_unsafe_changes_are_refused_as_in_etcd() {
    let cluster = Cluster::start("members-refused", 3, &[]).await;
    let outcome = |status: Status| (status.code(), status.message().to_owned());
    let id = cluster.id(1).await;
    let channel = grpc::channel(&cluster.members[0]);
    let change = async |id: u64, urls: &[&str]| {
        let peer_urls = urls.iter().map(|&url| url.to_owned()).collect();
        let request = MemberUpdateRequest { id, peer_urls };
        grpc::unary::<_, MemberUpdateResponse>(&channel, path::MEMBER_UPDATE, request).await
    };
    let not_found = (Code::NotFound, "etcdserver: member not found".to_owned());
    let bad = (Code::InvalidArgument, "etcdserver: given member URLs are invalid".to_owned());
    let taken = (Code::FailedPrecondition, "etcdserver: Peer URLs already exists".to_owned());
    assert_eq!(outcome(change(7, &["http://127.0.0.1:1"]).await.unwrap_err()), not_found);
    assert_eq!(outcome(change(id, &["127.0.0.1:1"]).await.unwrap_err()), bad);
    assert_eq!(outcome(change(id, &[]).await.unwrap_err()), bad);
    assert_eq!(outcome(change(id, &[&cluster.members[0].peer_url()]).await.unwrap_err()), taken);
    assert_eq!(outcome(promote(&cluster, 0, 7).await.unwrap_err()), not_found);
    let votes = (Code::FailedPrecondition, "etcdserver: can only promote a learner member".to_owned());
    assert_eq!(outcome(promote(&cluster, 0, id).await.unwrap_err()), votes);

    // Unstarted voters count towards the quorum size. With two of them, all other voters are needed.
    testkit::until("a voter is added", async || add_voter(&cluster, 1).await.ok()).await;
    add_voter(&cluster, 2).await.expect("three of five have started");
    let few = (Code::Unknown, "etcdserver: re-configuration failed due to not enough started members".to_owned());
    assert_eq!(outcome(add_voter(&cluster, 3).await.unwrap_err()), few);
    assert_eq!(outcome(remove(&cluster, 0, id).await.unwrap_err()), few);
}

async fn add_voter(cluster: &Cluster, port: u16) -> Result<MemberAddResponse, Status> {
    let request = MemberAddRequest { peer_urls: vec![format!("http://127.0.0.1:{port}")], is_learner: false };
    grpc::unary(&grpc::channel(&cluster.members[0]), path::MEMBER_ADD, request).await
}

#[tokio::test]
async fn a_member_moves_to_another_address() {
    let mut cluster = Cluster::plan("moves", 4, &[]);
    cluster.start_first(3).await;
    cluster.make_leader(0).await;
    let (id, new) = (cluster.id(2).await, cluster.members[3].peer_url());
    cluster.members[2].crash();
    let request = MemberUpdateRequest { id, peer_urls: vec![new.clone()] };
    let channel = grpc::channel(&cluster.members[0]);
    let updated: MemberUpdateResponse = grpc::unary(&channel, path::MEMBER_UPDATE, request).await.expect("an update");
    assert!(updated.members.iter().any(|member| member.id == id && member.peer_urls == [new.clone()]));
    let old = cluster.members[2].peer_url();
    for argument in cluster.members[2].arguments.iter_mut().filter(|argument| **argument == old) {
        argument.clone_from(&new);
    }
    cluster.members[2].start();
    cluster.leader().await;
    cluster.wait_until_consistent().await;
}

#[tokio::test]
async fn learners_are_promoted_automatically_with_the_flag() {
    let mut cluster = of_one("promoted-by-itself", 2, &["--auto-promote-learners"]).await;
    let id = add(&cluster, 0, 1, true).await.expect("it is added").member.expect("the new member").id;
    cluster.members[1].start();
    let client = cluster.members[0].client();
    testkit::until("the learner votes", async || {
        members(&client).await?.iter().any(|member| member.id == id && !member.is_learner).then_some(())
    })
    .await;
}

/// Two of three members are lost permanently. The third continues alone with all acknowledged writes, and the cluster
/// grows again.
#[tokio::test]
async fn the_last_member_forms_a_new_cluster_and_grows() {
    let mut cluster = Cluster::plan("alone", 4, &[]);
    cluster.start_first(3).await;
    let load = Load::start(&cluster, "load", 4, &[0, 1, 2]);
    load.wait_for_writes(200).await;
    let acknowledged = load.stop().await;
    cluster.wait_until_consistent().await;
    cluster.kill_all_when_durable().await;

    cluster.members[0].flags(&["--force-new-cluster"]);
    cluster.members[0].start();
    cluster.leader().await;
    let client = cluster.members[0].client();
    assert_eq!(members(&client).await.expect("a list").len(), 1);
    load::expect_all(&client, "load", &acknowledged).await;

    cluster.members[0].crash();
    cluster.members[0].arguments.pop();
    cluster.members[0].start();
    cluster.leader().await;
    add(&cluster, 0, 3, false).await.expect("it is added");
    let pairs = format!("{},{}", cluster.members[0].pair(), cluster.members[3].pair());
    cluster.members[3].flags(&["--initial-cluster", &pairs]);
    cluster.members[3].start();
    cluster.leader().await;
    load::expect_all(&cluster.members[3].client(), "load", &acknowledged).await;
    cluster.wait_until_consistent().await;
}
