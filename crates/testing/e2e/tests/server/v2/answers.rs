//! The responses that etcd 3.4 gives.

use super::start;
use testkit::http1::{self, Answer};
use testkit::v2;

/// Writes a hidden key until the index is 10. Members of etcd and Quorate then use the same indexes.
pub async fn align_index(port: u16) {
    testkit::until("the index is 10", async || (v2::index(&v2::ask(port, "PUT /_start").await) == 10).then_some(()))
        .await;
}

/// JSON without times of expiry and TTLs.
pub fn without_times(json: &str) -> String {
    let mut parts = json.trim_end().split(r#""expiration":"#);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        let rest = part.split_once(',').expect("the indexes follow").1;
        let rest = rest.strip_prefix(r#""ttl":"#).map_or(rest, |ttl| ttl.split_once(',').expect("indexes follow").1);
        format!(r#"{text}"expiration":…,{rest}"#)
    })
}

/// The status, the index and the body.
pub fn summary(answer: &Answer) -> String {
    format!("{} {} {}", answer.status.as_u16(), v2::index(answer), without_times(&answer.text()))
}

#[tokio::test]
async fn keys_have_the_recorded_responses() {
    let member = start(&[]).await;
    align_index(member.client_port).await;
    let lines: Vec<&str> =
        include_str!("answers.txt").lines().filter(|line| !matches!(line.get(..1), None | Some("#"))).collect();
    assert!(lines.len() > 100);
    for exchange in lines.chunks(2) {
        assert_eq!(summary(&v2::ask(member.client_port, exchange[0]).await), exchange[1].trim(), "{}", exchange[0]);
    }
}

#[tokio::test]
async fn a_response_has_the_headers_and_the_ttl() {
    let member = start(&[]).await;
    let answer = v2::ask(member.client_port, "PUT /a?ttl=1000 value=1").await;
    let status = member.status().await.expect("a status");
    assert_eq!(answer.header("x-etcd-cluster-id"), format!("{:x}", status.header.expect("a header").cluster_id));
    assert_eq!(answer.header("x-raft-term"), status.raft_term.to_string());
    assert!((1..=status.raft_index).contains(&answer.header("x-raft-index").parse().expect("a number")));
    assert_eq!(answer.header("content-type"), "application/json");
    assert!((900..=1000).contains(&answer.json()["node"]["ttl"].as_u64().expect("a TTL")), "{answer:?}");
    let head = v2::ask(member.client_port, "HEAD /a").await;
    assert_eq!((head.status.as_u16(), v2::index(&head), head.body.len()), (200, v2::index(&answer), 0));
}

#[tokio::test]
async fn members_are_listed_and_changed() {
    let member = start(&["--strict-reconfig-check=false"]).await;
    let id = format!("{:x}", member.cluster.id(0).await);
    let (client, peer) = (member.client_url(), member.peer_url());
    let listed = format!(r#"{{"id":"{id}","name":"m1","peerURLs":["{peer}"],"clientURLs":["{client}"]}}"#);
    assert_eq!(member.get("/v2/members").await.text(), format!("{{\"members\":[{listed}]}}\n"));
    assert_eq!(member.get("/v2/members/leader").await.text(), format!("{listed}\n"));
    assert_eq!(member.get("/v2/machines").await.text(), client);

    let change = async |method, path: &str, body: &str| {
        let request = http1::request(method, path, &[("content-type", "application/json")], body);
        let answer = http1::ask(member.client_port, request).await;
        format!("{} {}", answer.status.as_u16(), answer.text())
    };
    let (urls, own) = (format!(r#"{{"peerURLs":["{peer}"]}}"#), format!("/v2/members/{id}"));
    assert_eq!(change("POST", "/v2/members", &urls).await, r#"409 {"message":"membership: peerURL exists"}"#);
    assert_eq!(change("POST", "/v2/members", "{}").await, r#"400 {"message":"no valid URLs given"}"#);
    assert_eq!(change("PUT", &own, &urls).await, "204 ");
    assert_eq!(change("PUT", "/v2/members/x", &urls).await, r#"404 {"message":"No such member: x"}"#);
    assert_eq!(change("DELETE", "/v2/members/12", "").await, r#"404 {"message":"No such member: 12"}"#);
    assert_eq!(member.post("/v2/members", &urls).await.status, 415);
}

#[tokio::test]
async fn statistics_count_requests() {
    let member = start(&[]).await;
    for line in ["PUT /a", "PUT /a", "GET /a", "GET /b", "DELETE /a?prevValue=1"] {
        v2::ask(member.client_port, line).await;
    }
    let store = member.get("/v2/stats/store").await.json();
    let counts =
        ["setsSuccess", "getsSuccess", "getsFail", "compareAndDeleteFail", "deleteFail"].map(|name| &store[name]);
    assert_eq!(counts, [2, 1, 1, 1, 0]);
    let own = member.get("/v2/stats/self").await.json();
    assert_eq!([&own["name"], &own["state"]], ["m1", "StateLeader"]);
    assert_eq!(own["leaderInfo"]["leader"], own["id"]);
    assert_eq!(member.get("/v2/stats/leader").await.json()["leader"], own["id"]);
}
