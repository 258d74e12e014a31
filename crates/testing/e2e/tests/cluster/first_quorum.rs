//! Logs and responses of a member before its cluster first reaches a quorum.

use crate::records::{NO_QUORUM, first_records, mark, records};
use crate::{SHORT, SHORT_ELECTION};
use std::time::Duration;
use testkit::{Cluster, Member, http1};

/// The time without a leader that the record reports, in seconds.
fn waited_seconds(record: &serde_json::Value) -> u64 {
    let waited = record["waited"].as_str().expect("a duration");
    waited.strip_suffix('s').expect("in seconds").parse().expect("a number")
}

async fn get(port: u16, path: &str) -> http1::Answer {
    testkit::until("the port answers", async || http1::try_get(port, path).await.ok()).await
}

/// Starts only the first member and checks its health. Returns its metrics port.
async fn start_without_quorum(cluster: &mut Cluster) -> u16 {
    let port = cluster.ports.port(6);
    let member = &mut cluster.members[0];
    member.flags(&["--listen-metrics-urls", &format!("http://127.0.0.1:{port}")]);
    member.start();
    let health = get(port, "/health").await;
    assert_eq!(health.status.as_u16(), 503);
    assert_eq!(health.text(), "{\"health\":\"false\",\"reason\":\"RAFT NO LEADER\"}\n");
    // Clients wait until the member can serve them.
    let early = tokio::time::timeout(Duration::from_millis(300), http1::try_get(member.client_port, "/health")).await;
    assert!(early.is_err(), "clients are not served yet: {early:?}");
    port
}

#[tokio::test]
async fn the_log_names_missing_members_until_there_is_a_leader() {
    let mut cluster = Cluster::plan("first-quorum", 3, &SHORT);
    cluster.members[0].start();
    let first = &cluster.members[0];
    let lines = first_records(first, NO_QUORUM, 3).await;
    // Three election timeouts, then twice and four times as long.
    for (line, timeouts) in lines.iter().zip([3, 9, 21]) {
        let least = (SHORT_ELECTION * timeouts).as_secs();
        assert!(waited_seconds(line) >= least, "sooner than {least} s: {line}");
    }
    let record = &lines[2];
    assert_eq!((&record["voters"], &record["needed"], &record["answer"]), (&3.into(), &2.into(), &1.into()));
    let unreachable: Vec<&str> =
        record["lacking"].as_array().expect("a list").iter().filter_map(|one| one.as_str()).collect();
    for (number, name) in [(1, "m2"), (2, "m3")] {
        let url = cluster.members[number].peer_url();
        let found = unreachable
            .iter()
            .any(|one| one.starts_with(&format!("{name}: ")) && one.contains(&url) && one.contains("refused"));
        assert!(found, "{name}: {unreachable:?}");
    }

    cluster.members[1].start();
    cluster.leader().await;
    // The log is in chronological order.
    testkit::until("the election is logged after the last warning", async || {
        let output = mark(&cluster.members[0]).await;
        (output.rfind("elected leader") > output.rfind(NO_QUORUM)).then_some(())
    })
    .await;
}

#[tokio::test]
async fn probes_are_answered_at_once_on_the_metrics_port() {
    let mut cluster = Cluster::plan("first-quorum-probes", 3, &[]);
    let port = start_without_quorum(&mut cluster).await;
    assert_eq!(get(port, "/livez").await.status.as_u16(), 200);
    assert_eq!(get(port, "/metrics").await.status.as_u16(), 200);
    // The peer port responds too.
    assert_eq!(get(cluster.members[0].peer_port, "/version").await.status.as_u16(), 200);

    cluster.start_all();
    cluster.leader().await;
    assert_eq!(get(port, "/readyz").await.status.as_u16(), 200);
    assert_eq!(get(cluster.members[0].client_port, "/health").await.status.as_u16(), 200);
}

#[tokio::test]
async fn bootstrap_flags_are_ignored_with_a_warning_once_there_is_data() {
    const IGNORED: &str = "flag is ignored: the data directory already contains a member";
    let mut cluster = Cluster::start("first-flags", 1, &[]).await;
    let ignored = |log: &str| -> Vec<String> {
        let records = records(log, IGNORED);
        records.iter().map(|record| record["flag"].as_str().expect("it names the flag").to_owned()).collect()
    };
    let id = cluster.id(0).await;
    cluster.members[0].crash();
    cluster.members[0].start();
    cluster.leader().await;
    assert!(ignored(&cluster.members[0].terminate().await.log).is_empty(), "the same flags again");

    let also = format!("{},m2=http://127.0.0.1:1", cluster.members[0].pair());
    cluster.members[0].flags(&["--initial-cluster-token", "another", "--initial-cluster", &also]);
    cluster.members[0].start();
    cluster.leader().await;
    first_records(&cluster.members[0], IGNORED, 2).await;
    assert_eq!(ignored(&mark(&cluster.members[0]).await), ["initial-cluster-token", "initial-cluster"]);
    assert_eq!(cluster.id(0).await, id, "the member keeps its id");

    // The peer URL changes without a member update.
    cluster.members[0].crash();
    cluster.members[0].flags(&["--initial-advertise-peer-urls", "http://127.0.0.1:1"]);
    cluster.members[0].start();
    cluster.leader().await;
    let found = cluster.members[0].logged("etcdctl member update").await;
    let command = format!("etcdctl member update {id:x} --peer-urls=http://127.0.0.1:1");
    assert!(found.contains(&command) && found.contains(&cluster.members[0].peer_url()), "{found}");
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;
    use proto::etcdserverpb::{MemberAddRequest, MemberAddResponse, MemberListRequest};
    use proto::methods::path;
    use testkit::{ELECTIONS, grpc};

    /// A joining member has no configuration until a leader sends one, so it cannot count missing members. An etcd
    /// member adds it.
    #[tokio::test]
    async fn a_member_that_joins_without_a_leader_logs_that_none_has_reached_it() {
        const UNREACHED: &str = "no leader has reached this member yet";
        let programs = vec![testkit::etcd_3_5("etcd"), testkit::etcd_3_5("etcd"), testkit::our_program()];
        let mut cluster = Cluster::plan_of("first-quorum-join", programs, &ELECTIONS);
        cluster.start_first(2).await;
        let url = cluster.members[2].peer_url();
        let add = MemberAddRequest { peer_urls: vec![url.clone()], is_learner: true };
        let voter = grpc::channel(&cluster.members[0]);
        // etcd refuses until its voters have been connected for five seconds.
        let added: MemberAddResponse =
            testkit::until("it is added", async || grpc::unary(&voter, path::MEMBER_ADD, add.clone()).await.ok()).await;
        assert_eq!(added.members.len(), 3);
        let list = MemberListRequest { linearizable: true };
        let list = cluster.members[1].client().member_list(list).await.expect("a list");
        assert_eq!(list.members.len(), 3, "the surviving member lists the learner");

        cluster.members[0].crash();
        let stays = &cluster.members[1];
        testkit::until("there is no leader", async || (stays.status().await?.leader == 0).then_some(())).await;
        cluster.members[2].start();
        let joiner = &cluster.members[2];
        let record = first_records(joiner, UNREACHED, 1).await.remove(0);
        assert_eq!(record["peer-urls"], serde_json::json!([url]));
        // The member list that it fetched includes the member that is down.
        let gone = cluster.members[0].peer_url();
        let unreachable = record["lacking"].as_array().expect("a list");
        assert!(unreachable.len() == 1 && unreachable[0].as_str().is_some_and(|one| one.contains(&gone)), "{record}");
        let log = mark(joiner).await;
        assert!(records(&log, NO_QUORUM).is_empty(), "{log}");

        cluster.members[0].start();
        // A learner cannot campaign, so it does not forget a leader that is only silent.
        let led = cluster.leader().await;
        let names = [0, 1].map(|number| cluster.members[number].name.clone());
        cluster.members[..2].iter().for_each(Member::pause);
        let joiner = &cluster.members[2];
        const SILENT: &str = "the leader is unresponsive: too few members are reachable for a quorum";
        let lines = first_records(joiner, SILENT, 2).await;
        assert!(lines.iter().all(|record| record["leader"] == names[led]), "{lines:?}");
        // The first line may precede the timeout of the connections.
        let unreachable = lines[1]["lacking"].as_array().expect("a list");
        let found = |name: &String| {
            unreachable.iter().any(|one| one.as_str().is_some_and(|one| one.starts_with(&format!("{name}: "))))
        };
        assert!(unreachable.len() == 2 && names.iter().all(found), "{lines:?}");
        cluster.members[..2].iter_mut().for_each(Member::crash);
        cluster.start_all();
        cluster.leader().await;
        testkit::until("the learner reconnects and stops warning", async || {
            let output = mark(&cluster.members[2]).await;
            let last = output.rfind(SILENT)?;
            output[last..].contains("established TCP streaming connection").then_some(())
        })
        .await;
    }

    /// Before its first quorum, etcd gives the same health response and does not serve its client port either.
    #[tokio::test]
    async fn the_real_etcd_answers_the_same_probes() {
        let mut cluster = Cluster::plan_of("first-quorum-real", vec![testkit::etcd_3_5("etcd"); 3], &[]);
        start_without_quorum(&mut cluster).await;
    }
}
