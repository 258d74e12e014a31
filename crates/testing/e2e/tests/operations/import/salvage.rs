//! The offline tools on the damaged data directories of a cluster.

use super::{expect_etcdutl, restore};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use testkit::damage::{self, Log};
use testkit::load::{Load, expect_all};
use testkit::{Cluster, command};

/// Runs etcdutl in `dir`, and asserts its exit code and parts of its output.
#[track_caller]
pub fn expect(dir: &Path, line: &str, code: i32, parts: &[&str]) {
    let output = command::run(command::new(testkit::ours("etcdutl")).args(line.split(' ')).current_dir(dir), b"");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.code() == Some(code) && parts.iter().all(|part| text.contains(part)), "{line}: {text}");
}

fn flip(data: &Path, log: Log, text: &str) {
    let (file, offset) = damage::find(data, log, text.as_bytes());
    damage::flip_bit(&file, offset);
}

/// Each member loses another value in both logs. `by` restores the result.
async fn salvage_and_restore(title: &str, by: PathBuf, program: PathBuf) {
    let mut lost = Cluster::start(title, 3, &[]).await;
    let values = ["first value", "second value", "third value"];
    for (key, value) in ["a", "b", "c"].into_iter().zip(values) {
        lost.client().kv().put(key, value).await.unwrap();
    }
    let load = Load::start(&lost, "load", 4, &[0, 1, 2]);
    load.wait_for_writes(100).await;
    let acknowledged = load.stop().await;
    lost.wait_until_consistent().await;
    let dir = &lost.members[0].data.parent().unwrap().to_owned();
    let [one, two, three] = [0, 1, 2].map(|at| lost.members[at].data.file_name().unwrap().display().to_string());
    let salvage = format!("salvage {one} {two} {three} --timeout 1ms --output");
    expect(dir, &format!("{salvage} all.db"), 1, &["is in use by another process"]);
    for (member, value) in lost.members.iter_mut().zip(values) {
        member.signal(rustix::process::Signal::TERM);
        member.wait();
        flip(&member.data, Log::WriteAhead, value);
    }
    expect(dir, &format!("compare {one} {two}"), 0, &["is damaged"]);
    expect(dir, &format!("snapshot restore {one}"), 0, &["is damaged"]);

    lost.members.iter().zip(values).for_each(|(member, value)| flip(&member.data, Log::Revisions, value));
    for tool in ["compare", "hashkv", "snapshot restore --data-dir unused", "export --data-dir"] {
        expect(dir, &format!("{tool} {one}"), 1, &["is corrupt at offset", "etcdutl salvage"]);
    }
    expect(dir, &format!("salvage {one} --output one.db"), 1, &["changes of revision 2:", "--allow-loss"]);
    assert!(!dir.join("one.db").exists() && !dir.join("one.db.salvaging").exists());
    expect(dir, &format!("salvage {one} --output one.db --allow-loss"), 0, &["--bump-revision 1000000"]);
    expect(dir, &format!("{salvage} one.db"), 1, &["one.db already exists"]);
    expect(dir, &format!("{salvage} {one}/all.db"), 1, &["which must not change"]);
    expect(dir, &format!("{salvage} all.db default.etcd"), 1, &["give only the directories of one cluster"]);
    // The files that a killed salvage leaves.
    std::fs::create_dir_all(dir.join("all.db.salvaging/merged.1")).unwrap();
    expect(dir, &format!("{salvage} all.db"), 0, &["Nothing is missing.", "etcdutl snapshot restore"]);
    assert_eq!(dir.join("all.db").metadata().unwrap().permissions().mode() & 0o777, 0o600);

    let title = format!("{title}-anew");
    let mut cluster = Cluster::plan_of(&title, vec![program], &[]);
    restore(&cluster, 0, &title, &dir.join("all.db"), Some(&by), 0);
    cluster.start_all();
    cluster.leader().await;
    expect_all(&cluster.client(), "load", &acknowledged).await;
    for (key, value) in ["a", "b", "c"].into_iter().zip(values) {
        assert_eq!(cluster.client().kv().get(key).await.unwrap().unwrap().value, value);
    }

    // Only the write-ahead log stays damaged.
    flip(&lost.members[0].data, Log::Revisions, "virst value");
    expect_etcdutl(&lost.members[0], &["export"], 0, "is damaged");
    expect(dir, &format!("{salvage} etcd.db"), 1, &["is a data directory of etcd"]);
}

#[tokio::test]
async fn a_log_that_was_set_aside_on_its_own_file_system_is_read() {
    let mut cluster = Cluster::start("salvage-beside", 1, &[]).await;
    cluster.client().kv().put("key", "value").await.unwrap();
    // Only the write-ahead log is salvaged, and it has every acknowledged write.
    cluster.crash_all();
    let member = cluster.members[0].data.join("member");
    std::fs::rename(member.join("log"), member.join("moved")).unwrap();
    ["damaged/log", "log"].iter().for_each(|dir| std::fs::create_dir_all(member.join(dir)).unwrap());
    std::fs::rename(member.join("moved"), member.join("log/damaged")).unwrap();
    let line = format!("salvage {} --output beside.db --allow-loss -w json", member.join("damaged").display());
    expect(&cluster.directory, &line, 0, &[r#""keys":1"#]);
}

#[tokio::test]
async fn three_damaged_members_are_salvaged() {
    salvage_and_restore("salvage-ours", testkit::ours("etcdutl"), testkit::our_program()).await;
}

#[cfg(feature = "all")]
mod with_etcd {
    #[tokio::test]
    async fn etcd_restores_a_salvaged_snapshot() {
        super::salvage_and_restore("salvage-etcd", testkit::etcd_3_7("etcdutl"), testkit::etcd_3_7("etcd")).await;
    }
}
