//! The samples of `top`.

use super::support::{PATIENT, ROOT, enable_auth, etcdctl, start};
use serde_json::Value;
use testkit::{Member, our_program, until};

fn names(report: &Value, list: &str) -> Vec<String> {
    let all = report["activity"][list].as_array().into_iter().flatten();
    let mut names: Vec<String> = all.map(|it| it["name"].as_str().expect("a name").to_owned()).collect();
    names.retain(|name| !name.is_empty());
    names.sort();
    names.dedup();
    names
}

async fn top(member: &Member, user: &str) -> Value {
    etcdctl(member, &format!("top -w json --interval 100ms {user} {PATIENT}")).await.expect(0, &[]).json()
}

#[tokio::test]
async fn the_activity_of_all_members_shows_only_what_the_user_may_read() {
    let cluster = start("activity", vec![our_program(); 3], &["--warning-unary-request-duration=1ns"]).await;
    enable_auth(&cluster.members[0]).await;
    let long = format!("/own/{}", "x".repeat(300));
    // The samples cover five seconds, which a busy machine may exceed.
    let (of_root, of_friend) = until("both users see the requests", async || {
        for (number, line) in
            [(1, "put /secret/a/1 v"), (2, "get /own/b/1"), (2, "get /own/c/ /p"), (1, &format!("get {long}"))]
        {
            etcdctl(&cluster.members[number], &format!("{line} {ROOT} {PATIENT}")).await.expect(0, &[]);
        }
        let both = tokio::join!(top(&cluster.members[0], ROOT), top(&cluster.members[0], "--user=friend:f"));
        (names(&both.0, "prefixes").len() == 4 && !names(&both.1, "prefixes").is_empty()).then_some(both)
    })
    .await;
    assert_eq!(names(&of_root, "prefixes"), ["/own/b/", "/own/c/", &long[..253], "/secret/a/"]);
    assert!(names(&of_root, "clients").contains(&"127.0.0.1 root".to_owned()), "{of_root}");
    assert!(names(&of_root, "slow").contains(&"/secret/a/1".to_owned()), "{of_root}");
    // A range beyond the permission, and a key that was cut, are not shown either.
    assert_eq!(names(&of_friend, "prefixes"), ["/own/b/"]);
    assert_eq!(names(&of_friend, "slow"), ["/own/b/1"]);
    assert!(!["secret", "root"].iter().any(|word| of_friend.to_string().contains(word)), "{of_friend}");
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;
    use testkit::put;

    #[tokio::test]
    async fn top_shows_the_rates_and_watchers_of_etcd() {
        let cluster = start("activity-etcd", vec![testkit::etcd_3_7("etcd")], &[]).await;
        put(&cluster.client(), "key", "").await;
        let mut watcher = cluster.client().watch(proto::etcdserverpb::WatchCreateRequest {
            key: "key".into(),
            start_revision: 1,
            ..Default::default()
        });
        watcher.recv().await.expect("an event");
        let load = testkit::load::Load::start(&cluster, "load", 2, &[0]);
        let busy = async || {
            Some(top(&cluster.members[0], "--depth=1").await)
                .filter(|it| it["members"][0]["rates"]["request_mean"].as_f64() > Some(0.0))
        };
        let report = until("top measures the load", busy).await;
        load.stop().await;
        assert!(report["members"][0]["rates"]["writes"].as_f64() > Some(0.0), "{report}");
        assert_eq!((&report["members"][0]["status"]["watchers"], &report["activity"]), (&1.into(), &Value::Null));
    }
}
