//! Waits for changes that follow the request, and expiry.

use super::start;
use proto::etcdserverpb::{CompactionRequest, DeleteRangeRequest};
use testkit::v2::{self, succeed, wait};
use testkit::{put_request, until};

#[tokio::test]
async fn a_stream_has_one_event_for_each_change() {
    let member = start(&[]).await;
    let port = member.client_port;
    let mut tree = wait(port, "/d?wait=true&stream=true&recursive=true").await;
    let mut key = wait(port, "/d/e/f?wait=true&stream=true").await;
    for line in [
        "PUT /d-sibling",
        "PUT /d/e/f value=1",
        "PUT /d/_hidden/key",
        "PUT /d/e/f?refresh=true&ttl=1000",
        "PUT /d/e/f?prevValue=1 value=2",
        "DELETE /d/e/f?prevValue=2",
        "DELETE /d/e?dir=true",
        "PUT /d/e/f?prevExist=false",
        "DELETE /d?recursive=true",
    ] {
        succeed(port, line).await;
    }
    for expected in ["set /d/e/f", "compareAndSwap /d/e/f", "compareAndDelete /d/e/f"] {
        assert_eq!([tree.next().await.as_deref(), key.next().await.as_deref()], [Some(expected); 2]);
    }
    assert_eq!(tree.next().await.as_deref(), Some("delete /d/e"));
    for expected in ["create /d/e/f", "delete /d"] {
        assert_eq!([tree.next().await.as_deref(), key.next().await.as_deref()], [Some(expected); 2]);
    }
}

#[tokio::test]
async fn a_wait_ends_with_its_first_event_or_its_client() {
    let member = start(&[]).await;
    let port = member.client_port;
    let (mut later, abandoned) = (wait(port, "/a?wait=true&waitIndex=3").await, wait(port, "/b?wait=true").await);
    let watchers = async || member.get("/v2/stats/store").await.json()["watchers"].clone();
    assert_eq!(watchers().await, 2);
    succeed(port, "PUT /a").await;
    succeed(port, "DELETE /a").await;
    assert_eq!([later.next().await.as_deref(), later.next().await.as_deref()], [Some("delete /a"), None]);
    drop(abandoned);
    until("no client waits", async || (watchers().await == 0).then_some(())).await;
}

#[tokio::test]
async fn a_wait_from_an_old_index_skips_the_changes_of_other_keys() {
    let member = start(&[]).await;
    let port = member.client_port;
    for line in ["PUT /d/e/f", "PUT /d/g", "DELETE /d?recursive=true", "PUT /last"] {
        for _ in 0..20 {
            succeed(port, "PUT /other").await;
        }
        succeed(port, line).await;
    }
    // These changes are too many to look up.
    for _ in 0..300 {
        succeed(port, "PUT /last").await;
    }
    for (query, expected) in [
        ("/d/e/f?", &["set /d/e/f", "delete /d"][..]),
        ("/d?recursive=true&", &["set /d/e/f", "set /d/g", "delete /d"]),
        ("/d/never?", &["delete /d"]),
        ("/last?", &["set /last"; 301]),
    ] {
        let mut events = wait(port, &format!("{query}wait=true&stream=true&waitIndex=1")).await;
        for expected in expected {
            assert_eq!(events.next().await.as_deref(), Some(*expected), "{query}");
        }
    }
    let mut quiet = wait(port, "/quiet?wait=true&waitIndex=1").await;
    succeed(port, "PUT /quiet").await;
    assert_eq!(quiet.next().await.as_deref(), Some("set /quiet"));
}

#[tokio::test]
async fn keys_and_directories_expire() {
    let member = start(&[]).await;
    let port = member.client_port;
    let mut all = wait(port, "/?wait=true&stream=true&recursive=true").await;
    succeed(port, "PUT /kept?ttl=1000").await;
    succeed(port, "PUT /d/e/f").await;
    let mut below = wait(port, "/d/e/f?wait=true").await;
    let written = std::time::Instant::now();
    succeed(port, "PUT /key?ttl=1 value=1").await;
    for expected in ["set /kept", "set /d/e/f", "set /key", "expire /key"] {
        assert_eq!(all.next().await.as_deref(), Some(expected));
    }
    assert!(written.elapsed().as_secs() >= 1);
    succeed(port, "PUT /d?prevExist=true&ttl=0").await;
    assert_eq!(below.next().await.as_deref(), Some("expire /d"));
    let left = succeed(port, "GET /?recursive=true").await;
    assert_eq!(left["node"]["nodes"].as_array().expect("nodes").len(), 1, "{left}");
}

#[tokio::test]
async fn a_new_ttl_replaces_the_old_one() {
    let member = start(&[]).await;
    let port = member.client_port;
    let mut last = wait(port, "/last?wait=true&stream=true").await;
    for (key, change) in [("/refreshed", "?refresh=true&ttl=1000"), ("/permanent", "?prevExist=true")] {
        // On a stalled machine, the key may expire before its change.
        let attempt = async || {
            succeed(port, &format!("PUT {key}?ttl=1")).await;
            v2::ask(port, &format!("PUT {key}{change}")).await.status.is_success().then_some(())
        };
        until("the TTL is changed in time", attempt).await;
    }
    succeed(port, "PUT /last?ttl=1").await;
    assert_eq!([last.next().await.as_deref(), last.next().await.as_deref()], [Some("set /last"), Some("expire /last")]);
    assert_eq!(succeed(port, "GET /").await["node"]["nodes"].as_array().expect("nodes").len(), 2);
}

#[tokio::test]
async fn a_compacted_index_is_refused() {
    let member = start(&[]).await;
    let port = member.client_port;
    for value in 2..=4 {
        succeed(port, &format!("PUT /a value={value}")).await;
    }
    member.client().compact(CompactionRequest { revision: 3, physical: true }).await.expect("a compaction");
    let answer = v2::ask(port, "GET /a?wait=true&waitIndex=3").await;
    let expected = r#"{"errorCode":401,"message":"The event in requested index is outdated and cleared","cause":"the requested history has been cleared [4/3]","index":4}"#;
    assert_eq!((answer.status.as_u16(), answer.text().trim_end()), (400, expected));
    assert_eq!(succeed(port, "GET /a?wait=true&waitIndex=4").await["prevNode"]["value"], "3");
}

#[tokio::test]
async fn a_compacted_index_is_served_if_no_change_was_lost() {
    let member = start(&[]).await;
    let port = member.client_port;
    for line in
        ["PUT /d/a", "PUT /lost/a", "PUT /lost/b", "DELETE /lost/b?prevIndex=4", "PUT /d/a?refresh=true&ttl=999"]
    {
        succeed(port, line).await;
    }
    // A sweep would remove the compacted records. It skips a segment that is mostly live, which this value ensures.
    member.client().put(put_request("v3", vec![7; 100_000])).await.expect("a put");
    member.client().compact(CompactionRequest { revision: 7, physical: false }).await.expect("a compaction");
    succeed(port, "PUT /d/b").await;
    for query in ["/d?recursive=true&waitIndex=3", "/d/b?waitIndex=1", "/?recursive=true&waitIndex=6"] {
        assert_eq!(wait(port, &format!("{query}&wait=true")).await.next().await.as_deref(), Some("set /d/b"));
    }
    for query in ["/lost?recursive=true&waitIndex=4", "/lost/b?waitIndex=5", "/d/a?waitIndex=2"] {
        assert_eq!(v2::ask(port, &format!("GET {query}&wait=true")).await.json()["errorCode"], 401, "{query}");
    }
}

#[tokio::test]
async fn a_write_of_version_3_to_a_directory_is_no_removal_of_its_content() {
    let member = start(&[]).await;
    let (port, client) = (member.client_port, member.client());
    succeed(port, "PUT /d/a").await;
    let put = put_request("/quorate/v2/keys/d", "dir 0 0 expire 0\n");
    client.put(put.clone()).await.expect("a put");
    client.delete(DeleteRangeRequest { key: put.key, ..Default::default() }).await.expect("a deletion");
    succeed(port, "PUT /d/a").await;
    assert_eq!(wait(port, "/d/a?wait=true&waitIndex=3").await.next().await.as_deref(), Some("set /d/a"));
    assert_eq!(wait(port, "/d?wait=true&waitIndex=3").await.next().await.as_deref(), Some("set /d"));
}

#[tokio::test]
async fn a_deletion_of_version_3_ends_the_wait_for_each_of_its_nodes() {
    let member = start(&[]).await;
    let (port, client) = (member.client_port, member.client());
    for number in 10..50 {
        succeed(port, &format!("PUT /d/{number}")).await;
    }
    let mut open = wait(port, "/d/11?wait=true").await;
    let mut bystander = wait(port, "/d/49?wait=true").await;
    for (key, end) in [("/quorate/v2/keys/d", ""), ("/quorate/v2/keys/d/", "/quorate/v2/keys/d/49")] {
        client
            .delete(DeleteRangeRequest { key: key.into(), range_end: end.into(), prev_kv: false })
            .await
            .expect("a deletion");
    }
    assert_eq!(open.next().await.as_deref(), Some("delete /d/11"));
    succeed(port, "PUT /d/49").await;
    assert_eq!(bystander.next().await.as_deref(), Some("set /d/49"));
    for (action, path) in [("delete", "/d/10"), ("delete", "/d/11"), ("delete", "/d/48"), ("set", "/d/49")] {
        assert_eq!(
            wait(port, &format!("{path}?wait=true&waitIndex=42")).await.next().await,
            Some(format!("{action} {path}"))
        );
    }
    client.compact(CompactionRequest { revision: 44, physical: false }).await.expect("a compaction");
    assert_eq!(v2::ask(port, "GET /d/48?wait=true&waitIndex=43").await.json()["errorCode"], 401);
}

#[tokio::test]
async fn a_wait_reads_a_limited_size_of_compacted_revisions() {
    let member = start(&[]).await;
    let (port, client) = (member.client_port, member.client());
    succeed(port, "PUT /lock").await;
    // All records stay live, so no sweep removes one.
    for key in ["a", "b", "c", "d", "e"] {
        client.put(put_request(key, vec![7; 1_000_000])).await.expect("a put");
    }
    client.compact(CompactionRequest { revision: 7, physical: false }).await.expect("a compaction");
    succeed(port, "DELETE /lock").await;
    assert_eq!(v2::ask(port, "GET /?wait=true&recursive=true&waitIndex=3").await.json()["errorCode"], 401);
    for query in ["/?recursive=true&waitIndex=4", "/lock?waitIndex=3"] {
        assert_eq!(succeed(port, &format!("GET {query}&wait=true")).await["action"], "delete");
    }
}
