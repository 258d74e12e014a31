//! `compare` and `salvage` on data directories with one cluster id and two histories.

use super::salvage::expect;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use testkit::{Cluster, command, damage};

/// Runs the only member until it has acknowledged these writes, and copies its data to `name`.
async fn write_and_copy(cluster: &mut Cluster, writes: usize, name: &str) {
    cluster.start_all();
    cluster.leader().await;
    for _ in 0..writes {
        cluster.client().kv().put("key", name.to_owned()).await.expect("a put");
    }
    cluster.members[0].terminate().await;
    damage::copy(&cluster.members[0].data, &cluster.directory.join(name));
}

/// The directory, history, shared revision and verdict of each row.
fn compared(dir: &Path, names: &[&str]) -> Value {
    let mut etcdutl = command::new(testkit::ours("etcdutl"));
    let output = command::run(etcdutl.args(["compare", "-w", "json"]).args(names).current_dir(dir), b"");
    let rows: Vec<Value> = serde_json::from_slice(&output.stdout).expect("a list");
    rows.iter().map(|it| json!([it["dataDir"], it["history"], it["sharedRevision"], it["newest"]])).collect()
}

/// The second history has a later term, so it would win an election.
async fn second_bootstrap(title: &str, program: PathBuf) -> Cluster {
    let mut cluster = Cluster::plan_of(title, vec![program], &[]);
    write_and_copy(&mut cluster, 97, "old").await;
    damage::wipe(&cluster.members[0].data);
    write_and_copy(&mut cluster, 0, "first").await;
    write_and_copy(&mut cluster, 0, "new").await;
    let dir = &cluster.directory;
    expect(dir, "compare old new", 1, &["HISTORY", "two histories", "No revision is known to be shared"]);
    assert_eq!(compared(dir, &["old", "new"]), json!([["new", 1, null, false], ["old", 2, null, false]]));
    assert_eq!(compared(dir, &["first", "new"]), json!([["new", null, null, true], ["first", null, null, false]]));
    cluster
}

#[tokio::test]
async fn an_empty_second_cluster_is_not_newer_than_the_first() {
    let cluster = second_bootstrap("histories-bootstrap", testkit::our_program()).await;
    expect(&cluster.directory, "salvage old new --allow-loss --output all.db", 1, &["old and new have two histories"]);
    assert!(!cluster.directory.join("all.db").exists());
}

#[tokio::test]
async fn a_fork_is_shown_with_its_last_shared_revision() {
    let mut cluster = Cluster::plan("histories-fork", 1, &[]);
    write_and_copy(&mut cluster, 3, "base").await;
    write_and_copy(&mut cluster, 9, "one").await;
    damage::copy(&cluster.directory.join("base"), &cluster.members[0].data);
    write_and_copy(&mut cluster, 1, "two").await;
    let dir = &cluster.directory;
    let rows = json!([["one", 1, 4, false], ["base", 1, null, false], ["two", 2, 4, false]]);
    assert_eq!(compared(dir, &["base", "two", "one"]), rows);
    for line in ["compare base one two", "salvage base one two --output all.db"] {
        expect(dir, line, 1, &["two histories", "up to revision 4."]);
    }
    expect(dir, "salvage base two --output two.db", 0, &["Reached revision 5"]);
}

#[cfg(feature = "all")]
mod with_etcd {
    #[tokio::test]
    async fn positions_tell_the_histories_of_etcd_apart() {
        super::second_bootstrap("histories-etcd", testkit::etcd_3_7("etcd")).await;
    }
}
