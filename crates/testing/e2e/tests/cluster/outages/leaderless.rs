//! A running member loses its leader. It cannot tell whether a majority continues elsewhere.

use super::{Etcdctl, ROOT, create, enable_auth, expect_failover, has_watcher, library};
use super::{logged_in, open_watch, refusals, until_started, use_jwt, watch};
use crate::SHORT;
use base64::prelude::{BASE64_STANDARD, Engine};
use proto::etcdserverpb::AuthUserChangePasswordRequest;
use proto::etcdserverpb::{CompactionRequest, PutResponse, RangeRequest, WatchCreateRequest, WatchResponse};
use proto::methods::path;
use proto::status::{LEADERLESS, NO_CONNECTION};
use std::path::Path;
use std::time::Duration;
use testkit::{Cluster, Member, grpc, in_time, ours, put_request, until};
use tokio::time::sleep;

/// Members with the key `k`. The tokens of one such cluster are valid in another.
async fn start(count: u16, user: &str) -> Cluster {
    let mut cluster = Cluster::plan("leaderless", count, &[&SHORT[..], &["--bcrypt-cost=4"]].concat());
    use_jwt(&mut cluster);
    cluster.start_all();
    cluster.leader().await;
    cluster.members[0].client().put(put_request("k", "value")).await.unwrap();
    if !user.is_empty() {
        enable_auth(&cluster.members);

        // A token is bound to the stored hash, so that needs the same salt.
        let hash = bcrypt::hash_with_salt("r", 4, [7; 16]).unwrap().to_string();
        let (name, hashed_password) = ("root".to_owned(), BASE64_STANDARD.encode(hash));
        let request = AuthUserChangePasswordRequest { name, hashed_password, password: String::new() };
        let mut request = tonic::Request::new(request);
        let token = cluster.members[0].client().authenticate("root", "r").await.unwrap().token;
        request.metadata_mut().insert("token", token.parse().unwrap());
        grpc::request::<_, ()>(&grpc::channel(&cluster.members[0]), path::USER_CHANGE_PASSWORD, request).await.unwrap();
    }
    cluster
}

async fn until_refusal(member: &Member, method: &str) {
    until(method, async || (refusals(member, method).await > 0).then_some(())).await;
}

/// A second cluster with the same keys stands for the majority.
async fn cut_off(program: &Path, user: &str) {
    let (mut cluster, majority) = (start(2, user).await, start(1, user).await);
    let mut endpoints = [&cluster, &majority].map(|cluster| cluster.members[0].endpoint());
    let (both, moving) = until("a watch is at the first member", async || {
        until("the earlier watch has ended", async || (!has_watcher(&cluster.members[0]).await).then_some(())).await;
        endpoints.reverse();
        let etcdctl = Etcdctl { program: program.to_owned(), endpoints: endpoints.join(",") };
        let watch = etcdctl.spawn(&format!("{user} watch k --rev=1"));
        watch.await_line("value");
        has_watcher(&cluster.members[0]).await.then_some((etcdctl, watch))
    })
    .await;
    cluster.members[1].crash();
    Etcdctl::new(program, &majority.members).succeed(&format!("{user} put k second"));
    moving.await_line("second");
    drop(moving);
    expect_failover(&both, &cluster.members[0], user).await;
}

/// With one endpoint, a write outlasts the loss of the majority, and a watch that requires a leader is told of it.
async fn majority_returns(program: &Path, user: &str) {
    let mut cluster = start(2, user).await;
    let etcdctl = Etcdctl::new(program, &cluster.members[..1]);
    let watch = etcdctl.spawn(&format!("{user} watch k --rev=1"));
    watch.await_line("value");
    cluster.members[1].crash();
    watch.await_end();
    let write = etcdctl.spawn(&format!("{user} put k second"));
    until_refusal(&cluster.members[0], if user.is_empty() { "Put" } else { "Authenticate" }).await;
    cluster.members[1].start();
    write.await_line("OK");
}

#[tokio::test]
async fn clients_that_repeat_calls_move_to_the_majority() {
    cut_off(&ours("etcdctl"), ROOT).await;
}

#[tokio::test]
async fn they_are_served_here_if_they_have_no_other_endpoint() {
    majority_returns(&ours("etcdctl"), "").await;
}

#[tokio::test]
async fn concurrent_equal_calls_are_all_admitted() {
    let mut cluster = start(2, "").await;
    let client = cluster.members[0].client().with_resumed_watches();
    let mut sent_away = open_watch(&client).await;
    cluster.members[1].crash();
    in_time("the end", sent_away.recv()).await.unwrap_err();

    // Like etcd's client, each gives up after 100 attempts. Half of them do not back off.
    let (channel, mut calls) = (grpc::channel(&cluster.members[0]), tokio::task::JoinSet::new());
    for (channel, backoff) in vec![channel; 30].into_iter().zip([0, 25].map(Duration::from_millis).into_iter().cycle())
    {
        calls.spawn(async move {
            for _ in 0..100 {
                let mut request = tonic::Request::new(put_request("k", "value"));
                request.metadata_mut().insert("client-api-version", "3.7".parse().unwrap());
                match grpc::request::<_, PutResponse>(&channel, path::PUT, request).await {
                    Err(status) if status.message() == NO_CONNECTION => sleep(backoff).await,
                    _ => return true,
                }
            }
            false
        });
    }
    assert_eq!(calls.join_all().await, [true; 30]);
}

/// The login before a resumption would wait for the majority, and a compaction could pass the watch meanwhile.
#[tokio::test]
async fn a_watch_with_a_password_stays_unless_it_requires_a_leader() {
    let mut cluster = start(2, ROOT).await;
    let client = logged_in(&cluster.members[0], "r");
    let mut staying = open_watch(&client).await;
    let mut sent_away = open_watch(&client.with_require_leader()).await;
    cluster.members[1].crash();
    assert!(in_time("the end", sent_away.recv()).await.unwrap_err().has_message(LEADERLESS));
    cluster.members[1].start();
    Etcdctl::new(&ours("etcdctl"), &cluster.members[..1]).succeed(&format!("{ROOT} put k second"));
    assert_eq!(in_time("the event", staying.recv()).await.unwrap().unwrap().events.len(), 1);
}

#[tokio::test]
async fn a_client_with_a_password_learns_at_once_that_it_needs_no_token() {
    let mut cluster = start(2, "").await;
    let mut sent_away = open_watch(&cluster.members[0].client().with_resumed_watches()).await;
    cluster.members[1].crash();
    in_time("the end", sent_away.recv()).await.unwrap_err();
    in_time("the login", logged_in(&cluster.members[0], "r").log_in()).await.unwrap();
}

#[tokio::test]
async fn clients_that_would_not_recover_are_not_sent_away() {
    let mut cluster = start(2, "").await;
    let (member, client) = (&cluster.members[0], cluster.members[0].client().with_resumed_watches());
    let channel = library(member);
    let mut foreign = grpc::stream::<_, WatchResponse>(&channel, path::WATCH, create("k")).await.unwrap();
    assert!(foreign.message().await.unwrap().unwrap().created);
    let mut compacted = open_watch(&client).await;
    for _ in 0..2 {
        client.put(put_request("other", "value")).await.unwrap();
    }
    client.compact(CompactionRequest { revision: 4, physical: true }).await.unwrap();
    let mut resumable = open_watch(&client).await;

    cluster.members[1].crash();
    assert!(in_time("the end", resumable.recv()).await.unwrap_err().has_message(LEADERLESS));
    let mut history = client.watch(WatchCreateRequest { start_revision: 4, ..watch("other") });
    assert_eq!(in_time("a past event", history.recv()).await.unwrap().unwrap().events.len(), 1);
    let read = RangeRequest { key: "k".into(), serializable: true, ..RangeRequest::default() };
    assert_eq!(client.range(read).await.unwrap().count, 1);
    let write =
        tokio::spawn(
            async move { grpc::unary::<_, PutResponse>(&channel, path::PUT, put_request("k", "value")).await },
        );
    until_started(&cluster.members[0], "Put", 4).await;
    cluster.members[1].start();
    write.await.unwrap().unwrap();
    assert_eq!(in_time("the event", foreign.message()).await.unwrap().unwrap().events.len(), 1);
    assert_eq!(in_time("the event", compacted.recv()).await.unwrap().unwrap().events.len(), 1);
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;
    use testkit::{etcd_3_5, etcd_3_7};

    #[tokio::test]
    async fn etcdctl_moves_to_the_majority() {
        for user in ["", ROOT] {
            cut_off(&etcd_3_5("etcdctl"), user).await;
            cut_off(&etcd_3_7("etcdctl"), user).await;
        }
    }

    #[tokio::test]
    async fn etcdctl_waits_if_it_has_no_other_endpoint() {
        for user in ["", ROOT] {
            majority_returns(&etcd_3_5("etcdctl"), user).await;
            majority_returns(&etcd_3_7("etcdctl"), user).await;
        }
    }
}
