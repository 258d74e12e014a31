//! `etcdctl member resize` fails no write, and no change of the size begins a second cluster.

use proto::etcdserverpb::MemberListRequest;
use std::ops::Range;
use testkit::load::{Load, expect_all};
use testkit::{Cluster, Member, command, http1, ours, put_request, until};

/// Those of the Helm chart.
const FLAGS: [&str; 4] = ["--auto-rejoin", "--strict-first-start", "--auto-promote-learners", "--max-learners=6"];

fn list(cluster: &Cluster, size: usize) -> String {
    cluster.members[..size].iter().map(Member::pair).collect::<Vec<_>>().join(",")
}

/// Starts these members, as the last ones of a cluster.
fn start(cluster: &mut Cluster, numbers: Range<usize>) {
    let list = list(cluster, numbers.end);
    for member in &mut cluster.members[numbers] {
        member.flags(&["--initial-cluster", &list]);
        member.start();
    }
}

/// Returns the output if the command succeeds, or else its error.
async fn resize(cluster: &Cluster, arguments: &[&str]) -> Result<String, String> {
    let mut etcdctl = command::new(ours("etcdctl"));
    etcdctl.args(["--endpoints", &cluster.members[0].endpoint(), "--command-timeout=10s", "member", "resize"]);
    etcdctl.args(arguments);
    let output = tokio::task::spawn_blocking(move || command::run(&mut etcdctl, b"")).await.expect("it ends");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() { Ok(text) } else { Err(text) }
}

/// Waits until the first `size` members serve, as the only ones.
async fn await_size(cluster: &Cluster, size: usize) {
    for member in &cluster.members[..size] {
        until(&format!("{} is one of {size} voters", member.name), async || {
            let listed = member.client().member_list(MemberListRequest { linearizable: true }).await.ok()?.members;
            (listed.len() == size && listed.iter().all(|it| !it.is_learner)).then_some(())
        })
        .await;
    }
}

/// Goes from one member to three and back, twice, and checks the acknowledged writes. Returns the errors of the others.
async fn grow_and_shrink() -> Vec<String> {
    let mut failed = Vec::new();
    let mut cluster = Cluster::plan("resize", 3, &FLAGS);
    start(&mut cluster, 0..1);
    await_size(&cluster, 1).await;
    let (one, three) = (list(&cluster, 1), list(&cluster, 3));
    for title in ["empty", "kept"] {
        for added in [2, 0] {
            assert_eq!(resize(&cluster, &[&three]).await.unwrap().matches("Added").count(), added);
        }
        start(&mut cluster, 1..3);
        await_size(&cluster, 3).await;
        cluster.make_leader(2).await;
        let load = Load::through([0, 1, 2].map(|_| cluster.client()), title, std::time::Duration::ZERO);
        assert!(resize(&cluster, &[&one]).await.unwrap().contains("Done. Voters: 1, learners: 0."));
        for member in &mut cluster.members[1..] {
            assert!(member.ended().await.status.success());
        }
        let (acknowledged, errors) = load.stop_with_errors().await;
        expect_all(&cluster.members[0].client(), title, &acknowledged).await;
        failed.extend(errors);
    }
    failed
}

#[tokio::test]
async fn a_cluster_shrinks_under_load_and_grows_again_over_old_data() {
    grow_and_shrink().await;
}

#[cfg(feature = "all")]
mod timed {
    /// A client has half a second to leave a member.
    #[tokio::test]
    async fn no_write_fails_while_a_cluster_shrinks() {
        assert_eq!(super::grow_and_shrink().await, [""; 0]);
    }
}

#[tokio::test]
async fn a_majority_of_new_members_waits_until_it_is_added() {
    start_early("resize-early", "--strict-first-start").await;
}

#[tokio::test]
async fn new_members_that_reach_the_cluster_wait_without_a_strict_start() {
    start_early("resize-plain", "--strict-first-start=false").await;
}

#[tokio::test]
async fn new_members_of_an_existing_cluster_wait_while_it_is_down() {
    let mut cluster = Cluster::plan("resize-existing", 3, &["--auto-rejoin", "--initial-cluster-state=existing"]);
    start(&mut cluster, 1..3);
    for member in &cluster.members[1..] {
        member.logged("no other member responds").await;
    }
}

/// Grows from one member to three, of which the new ones start before they are added.
async fn start_early(name: &str, flag: &str) {
    let mut cluster = Cluster::plan(name, 3, &[&FLAGS[..], &["--max-learners=1", flag]].concat());
    start(&mut cluster, 0..1);
    await_size(&cluster, 1).await;
    cluster.client().put(put_request("key", "")).await.unwrap();
    start(&mut cluster, 1..3);
    for member in &cluster.members[1..] {
        member.logged("\"awaited\":\"m1\"").await;
    }
    resize(&cluster, &[&list(&cluster, 3)]).await.unwrap();
    await_size(&cluster, 3).await;
    cluster.wait_until_consistent().await;
    assert_eq!(cluster.members[2].status().await.unwrap().header.unwrap().revision, 2);
}

#[tokio::test]
async fn a_member_that_is_down_may_leave_but_not_stay() {
    let mut cluster = Cluster::start("resize-down", 3, &FLAGS).await;
    cluster.make_leader(0).await;
    cluster.members[1].crash();
    let refusal = resize(&cluster, &[&list(&cluster, 2)]).await.unwrap_err();
    assert!(refusal.contains("(m2) is healthy") && !refusal.contains("Removed"), "{refusal}");
    resize(&cluster, &[&list(&cluster, 1)]).await.unwrap();
    await_size(&cluster, 1).await;
}

#[tokio::test]
async fn a_cluster_that_is_down_stops_only_a_deployment_that_drops_members() {
    let cluster = Cluster::plan("resize-previous", 5, &[]);
    let file = cluster.directory.join("previous");
    let previous = format!("--previous={}", file.display());
    let deploy = async |list: String| resize(&cluster, &[&list, &previous, "--command-timeout=100ms"]).await;
    assert!(deploy(list(&cluster, 1)).await.unwrap().contains("does not exist"));
    std::fs::write(&file, list(&cluster, 3)).unwrap();
    for size in [3, 5] {
        assert!(deploy(list(&cluster, size)).await.unwrap().contains("deploy again"));
    }
    assert!(deploy(list(&cluster, 1)).await.unwrap_err().contains("no majority"));
    assert!(deploy(list(&cluster, 3).replace("http:", "https:")).await.unwrap_err().contains("changes peer URLs"));
}

#[tokio::test]
async fn a_member_serves_while_it_announces_its_removal_and_stays_if_that_is_cancelled() {
    let cluster = Cluster::start("resize-delay", 2, &["--removal-delay=1h", "--strict-reconfig-check=false"]).await;
    let (member, id) = (&cluster.members[1], cluster.id(1).await);
    let readiness = async |status: u16| {
        let probe = async || (http1::get(member.client_port, "/readyz").await.status == status).then_some(());
        until(&format!("/readyz answers {status}"), probe).await;
    };
    readiness(200).await;
    let client = member.client().with_timeout(None);
    let removal = tokio::spawn(async move { client.member_remove(id).await });
    readiness(503).await;
    member.client().put(put_request("key", "")).await.unwrap();
    removal.abort();
    readiness(200).await;
    await_size(&cluster, 2).await;
}

#[tokio::test]
async fn a_learner_exits_when_a_growth_is_taken_back() {
    let mut cluster = Cluster::plan("resize-back", 2, &[&FLAGS[..], &["--auto-promote-learners=false"]].concat());
    start(&mut cluster, 0..1);
    await_size(&cluster, 1).await;
    assert!(resize(&cluster, &[&list(&cluster, 2)]).await.unwrap().contains("--initial-cluster-state=existing"));
    cluster.members[1].flags(&["--initial-cluster-state=existing"]);
    start(&mut cluster, 1..2);
    cluster.members[1].logged("ready to serve client requests").await;
    resize(&cluster, &[&list(&cluster, 1)]).await.unwrap();
    assert!(cluster.members[1].ended().await.status.success());
}

#[tokio::test]
async fn a_learner_without_entries_finds_its_new_id_when_the_cluster_returns() {
    let mut cluster = Cluster::plan("resize-again", 3, &[&FLAGS[..], &["--strict-reconfig-check=false"]].concat());
    let start_alone = async |member: &mut Member| {
        member.start();
        // A start opens the port for a moment to see that it is free, so a connection proves nothing.
        let members = until("the peer port serves", async || http1::try_get(member.peer_port, "/members").await.ok());
        assert_eq!(members.await.status, 200);
    };
    start(&mut cluster, 0..2);
    await_size(&cluster, 2).await;
    resize(&cluster, &[&list(&cluster, 3)]).await.unwrap();

    // Without a leader, the learner gets its id and no entry.
    cluster.members[1].crash();
    cluster.members[0].terminate().await;
    start_alone(&mut cluster.members[0]).await;
    start_alone(&mut cluster.members[2]).await;
    cluster.members[2].logged("joining the cluster under a new id").await;
    cluster.members[2].crash();
    cluster.members[1].start();
    for size in [2, 3] {
        let list = list(&cluster, size);
        until("the cluster is resized", async || resize(&cluster, &[&list]).await.ok()).await;
    }

    cluster.members[0].crash();
    cluster.members[1].crash();
    start_alone(&mut cluster.members[2]).await;
    start(&mut cluster, 0..2);
    await_size(&cluster, 3).await;
}

#[tokio::test]
async fn with_add_only_no_member_is_removed() {
    let mut cluster = Cluster::plan("resize-add-only", 3, &FLAGS);
    start(&mut cluster, 0..2);
    await_size(&cluster, 2).await;

    let output = resize(&cluster, &[&list(&cluster, 1), "--add-only"]).await.unwrap();
    assert!(output.contains("stays, because of --add-only") && output.contains("Voters: 2, learners: 0"), "{output}");
    let output = resize(&cluster, &[&list(&cluster, 3), "--add-only"]).await.unwrap();
    assert!(output.contains("Voters: 2, learners: 1"), "{output}");
}

#[tokio::test]
async fn a_first_deployment_must_match_a_cluster_that_runs() {
    let mut cluster = Cluster::plan("resize-takeover", 3, &FLAGS);
    start(&mut cluster, 0..2);
    await_size(&cluster, 2).await;
    let previous = format!("--previous={}", cluster.directory.join("missing").display());
    resize(&cluster, &[&list(&cluster, 2), &previous]).await.unwrap();
    for other in [list(&cluster, 1), list(&cluster, 3), list(&cluster, 2).replace("http:", "https:")] {
        assert!(resize(&cluster, &[&other, &previous]).await.unwrap_err().contains("already runs"));
    }
}

#[tokio::test]
async fn a_cluster_that_has_not_begun_takes_a_longer_list() {
    let mut cluster = Cluster::plan("resize-longer", 3, &FLAGS);
    start(&mut cluster, 1..2);
    cluster.members[1].logged("waiting for all initial members").await;

    cluster.members[0].start();
    assert!(!cluster.members[1].ended().await.status.success());
    cluster.members[1].logged("made its first start with a longer --initial-cluster").await;

    start(&mut cluster, 1..3);
    await_size(&cluster, 3).await;
}

#[tokio::test]
async fn a_first_start_keeps_its_list_if_a_dropped_member_may_have_data() {
    let mut cluster = Cluster::plan("resize-shorter", 3, &FLAGS);
    cluster.members[0].start();
    cluster.members[0].logged("waiting for all initial members").await;
    cluster.members[0].crash();

    start(&mut cluster, 0..1);
    let warning = cluster.members[0].logged("a first start that was made with another --initial-cluster").await;
    assert!(warning.contains("m3") && warning.contains("delete this member's data directory"), "{warning}");

    start(&mut cluster, 1..3);
    await_size(&cluster, 3).await;
}
