//! The continuous backup of backup.md. The interval is shortened, and the example's time becomes a real one.

use super::{has, restore_all};
use serde_json::Value;
use testkit::manual::{Page, Running, metrics_port};
use testkit::{Cluster, http1, put, until};

pub const DIRECTORY: &str = "/mnt/backup/etcd";
pub const TIME: &str = "2026-12-28 14:05";
const RESTORABLE: &str = "quorate_archive_restorable_timestamp_seconds ";

/// Starts a block whose last command is `archive run`. Dropping the result kills the archiver.
pub async fn start(cluster: &Cluster, page: &Page, block: &str) -> Running {
    let block = block.replace(DIRECTORY, "archive").replace("etcdctl ", "exec etcdctl ");
    let block = block.replace("10.0.0.1:2382", &format!("127.0.0.1:{}", metrics_port(&cluster.members[0])));
    let mut archiver = page.begin(&format!("export TMPDIR=$PWD\n{} --interval 50ms 2>&1", block.trim_end()));
    archiver.until("stored a snapshot").await;
    archiver
}

/// Starts one member and its archiver. Three members would take seconds for each first election.
async fn start_single(title: &str) -> (Cluster, Page, Running) {
    let cluster = Cluster::start(title, 1, &["--heartbeat-interval", "20", "--election-timeout", "200"]).await;
    let page = Page::read(&cluster);
    let block = page.commands("Start the archiver")[0].replace(",10.0.0.2:2379,10.0.0.3:2379", "");
    let archiver = start(&cluster, &page, &block).await;
    (cluster, page, archiver)
}

/// Runs a block on the archive of [`start`].
pub async fn run(page: &Page, block: &str) -> String {
    page.run(&block.replace(DIRECTORY, "archive")).await
}

/// Waits until the archive has this revision.
pub async fn stored(page: &Page, location: &str, revision: i64) {
    until("the revision is archived", async || {
        let listing = page.run(&format!("etcdutl archive list {location} -w json")).await;
        let listing: Value = serde_json::from_str(&listing).expect("JSON");
        let ranges = listing["ranges"].as_array().expect("a list");
        ranges.iter().any(|range| range["lastRevision"].as_i64() >= Some(revision)).then_some(())
    })
    .await;
}

/// Waits until the archive has this revision. Returns a time at which it was the cluster's last.
async fn time_of(cluster: &Cluster, page: &Page, revision: i64) -> String {
    stored(page, "archive", revision).await;
    let now = page.run("date -u '+%s.%3N %FT%T.%3NZ'").await;
    let (seconds, time) = now.trim().split_once(' ').expect("two formats");
    until("the archiver has confirmed that time", async || {
        let metrics = http1::get(metrics_port(&cluster.members[0]), "/metrics").await.text();
        let confirmed = metrics.lines().find_map(|line| line.strip_prefix(RESTORABLE))?;
        (confirmed.parse::<f64>().ok() > seconds.parse().ok()).then_some(())
    })
    .await;
    time.to_owned()
}

#[tokio::test]
async fn an_archive_is_checked_and_the_cluster_is_restored_to_a_time() {
    check_and_restore("guide-archive", true).await.expect("the token connects the two histories");
}

#[tokio::test]
async fn after_a_restore_with_a_random_token_a_timeline_must_be_chosen() {
    let refusal = check_and_restore("guide-token", false).await.expect_err("two histories");
    assert!(refusal.contains("--timeline"), "{refusal}");
}

/// Returns the outcome of a further restore, of the newest state.
async fn check_and_restore(title: &str, uses_printed_token: bool) -> Result<String, String> {
    let (mut cluster, page, _archiver) = start_single(title).await;
    let client = cluster.client();
    let time = time_of(&cluster, &page, put(&client, "before", "v").await).await;
    let last = put(&client, "after", "v").await;
    stored(&page, "archive", last).await;
    assert_eq!(http1::get(metrics_port(&cluster.members[0]), "/health").await.status, 200);
    let checked = run(&page, &page.commands("Check the archive")[0]).await;
    assert!(checked.contains(&format!("up to revision {last}")), "{checked}");

    let write = page.commands("Restore by hand")[0].replace(TIME, &time);
    let output = run(&page, &write).await;
    let token = output.split([' ', ',']).find(|word| word.starts_with("restored-from-")).expect("a token");
    restore_all(&mut cluster, &page, uses_printed_token.then_some(token), last).await;

    // The archiver follows the new cluster, and the old one can still be restored.
    stored(&page, "archive", put(&cluster.client(), "later", "v").await).await;
    assert_eq!(run(&page, &format!("rm backup.db\n{write}")).await.lines().next(), output.lines().next());
    page.try_run("etcdutl archive restore archive --output newest.db").await
}

#[tokio::test]
async fn keys_are_put_back_after_a_compaction() {
    let (cluster, page, _archiver) = start_single("guide-revert").await;
    let client = cluster.client();
    let time = time_of(&cluster, &page, put(&client, "/app/color", "v").await).await;
    page.run(&page.commands("Save a snapshot")[0]).await;

    let [from_archive, from_file] = &page.commands("Put keys back")[..] else { panic!("two blocks") };
    for block in [from_archive, from_file] {
        page.run("etcdctl del /app/ --prefix").await;
        let last = put(&client, "other", "v").await;
        stored(&page, "archive", last).await;
        page.run(&format!("etcdctl compaction {last}")).await;
        // Without a terminal, `revert` cannot ask.
        let output = run(&page, &format!("{} --yes", block.replace(TIME, &time).trim_end())).await;
        assert!(output.contains("/app/color"), "{output}");
        assert!(has(&client, "/app/color").await && has(&client, "other").await);
    }
}
