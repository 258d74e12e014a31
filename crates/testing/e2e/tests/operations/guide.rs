//! Runs the commands of the operator's guides in docs/guides verbatim and checks the documented results.
//!
//! Only addresses and timeouts are changed: `10.0.0.N:2379` to `:2381` become the ports of member N on this machine,
//! and `/var/lib/etcd` its data directory.

pub mod archive;
mod repairs;
pub mod secured;
mod terminal;

#[cfg(feature = "all")]
mod timed {
    mod stale;
}

#[cfg(feature = "all")]
mod with_etcd {
    mod migration;
}

#[cfg(feature = "all")]
mod with_tools {
    mod advice;
    mod archive;
    mod backup;
    mod certificates;
    mod drill;
}

use proto::etcdserverpb::{MemberListRequest, RangeRequest};
use quorate_client::Client;
use testkit::manual::Page;
use testkit::{Cluster, Member, put, put_request};

async fn has(client: &Client, key: &str) -> bool {
    let range = RangeRequest { key: key.to_owned().into(), ..RangeRequest::default() };
    !client.range(range).await.expect("a range").kvs.is_empty()
}

/// The revision at which a cluster begins if it is restored at the beginning of this second.
fn clock_revision() -> i64 {
    let now = std::time::UNIX_EPOCH.elapsed().expect("the clock is set").as_secs();
    (i64::try_from(now).expect("it fits") - 1_767_225_600) * 100_000
}

fn set(member: &mut Member, flag: &str, value: &str) {
    match member.arguments.iter().rposition(|argument| argument == flag) {
        Some(at) => value.clone_into(&mut member.arguments[at + 1]),
        None => member.flags(&[flag, value]),
    }
}

/// Gives a member the settings that a command has printed as lines for /etc/default/etcd.
fn configure(member: &mut Member, output: &str) {
    let settings: Vec<(&str, &str)> =
        output.lines().filter_map(|line| line.strip_prefix("ETCD_")?.split_once('=')).collect();
    assert_eq!(settings.len(), 4, "{output}");
    for (name, value) in settings {
        set(member, &format!("--{}", name.to_lowercase().replace('_', "-")), value.trim_matches('"'));
    }
}

#[tokio::test]
async fn a_backup_is_restored_on_all_machines() {
    let cluster = Cluster::start("guide-backup", 3, &[]).await;
    let page = Page::read(&cluster);
    back_up_and_restore(cluster, &page, &page.commands("Save a snapshot")[0]).await;
}

async fn back_up_and_restore(mut cluster: Cluster, page: &Page, save: &str) -> Cluster {
    let client = cluster.client();
    put(&client, "before", "v").await;
    let output = page.run(save).await;
    assert!(output.contains("Snapshot saved at backup.db") && !output.contains("warn"), "{output}");
    let last = put(&client, "after", "v").await;
    restore_all(&mut cluster, page, None, last).await;
    cluster
}

/// Restores `backup.db`, which has the key `before` and lacks `after`. `last` is the last revision of the old cluster.
/// `token` takes the place of the random one.
async fn restore_all(cluster: &mut Cluster, page: &Page, token: Option<&str>, last: i64) {
    cluster.crash_all();
    let [_, compute, restore] = &page.commands("Restore by hand")[..] else { panic!("three blocks") };
    let earliest = clock_revision();
    let values = page.run(compute).await;
    let token = token.or_else(|| values.lines().find_map(|line| line.strip_prefix("TOKEN="))).expect("a token");
    assert!(!page.run(compute).await.contains(token), "each restore has its own token");
    let mut restore = format!("{values}TOKEN={token}\n{restore}");
    if cluster.members.len() == 1 {
        restore = restore.replace(",m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380", "");
    }
    if cluster.members[0].tls.is_some() {
        restore = restore.replace("http:", "https:");
    }
    for (number, member) in cluster.members.iter_mut().enumerate() {
        std::fs::remove_dir_all(&member.data).expect("the old data is removed");
        let own = format!("10.0.0.{}", number + 1);
        let restore = restore
            .replace("--name m1", &format!("--name {}", member.name))
            .replacen("10.0.0.1", &own, 1)
            .replace("/var/lib/etcd", &member.data.display().to_string());
        page.run(&restore).await;
        set(member, "--initial-cluster-token", token);
    }
    cluster.start_all();
    cluster.leader().await;
    let client = cluster.client();
    assert!(has(&client, "before").await && !has(&client, "after").await);
    let revision = put(&client, "new", "v").await;
    assert!((earliest..=clock_revision()).contains(&(revision - 1)), "the revision {revision} follows the clock");
    assert!(revision > last + 1_000_000, "clients that have seen the old cluster see newer revisions");
    cluster.wait_until_consistent().await;
}

#[tokio::test]
async fn a_lost_majority_is_replaced_by_the_newest_member() {
    let mut cluster = Cluster::start("guide-majority", 3, &[]).await;
    let page = Page::read(&cluster);
    for number in 0..100 {
        put(&cluster.client(), &format!("key/{number}"), "v").await;
    }
    cluster.wait_until_consistent().await;
    // The member that continues is a follower.
    cluster.make_leader(1).await;
    cluster.members[2].crash();
    put(&cluster.client_of(&[0, 1]), "last", "v").await;
    cluster.crash_all();

    let [find] = &page.inline("Recover from a lost majority", "etcdutl compare")[..] else {
        panic!("one command of etcdutl")
    };
    let dirs = [2, 0].map(|number: usize| cluster.members[number].data.display().to_string());
    let output = page.run(&find.replace("DIR…", &dirs.join(" "))).await;
    assert!(output.lines().any(|line| line.contains(&dirs[1]) && line.contains("true")), "{output}");

    cluster.members[0].flags(&["--force-new-cluster"]);
    cluster.members[0].start();
    cluster.leader().await;
    cluster.members[0].crash();
    cluster.members[0].arguments.pop();
    cluster.members[0].start();
    cluster.leader().await;
    assert!(has(&cluster.members[0].client(), "last").await);

    // The others join with empty directories, as under "Add a member".
    let [add] = &page.commands("Add a member")[..] else { panic!("one block of commands") };
    std::fs::remove_dir_all(&cluster.members[1].data).expect("the old data is removed");
    let output = page.run(&add.replace("m4", "m2").replace("10.0.0.4", "10.0.0.2")).await;
    configure(&mut cluster.members[1], &output);
    cluster.members[1].start();
    let id = output.split_whitespace().nth(1).expect("the id of the new member").to_owned();
    testkit::until("the new member votes", async || {
        page.try_run(&format!("etcdctl --endpoints 10.0.0.1:2379 member promote {id}")).await.ok()
    })
    .await;
    cluster.wait_until_consistent().await;
    let members = cluster.members[1].client().member_list(MemberListRequest { linearizable: true }).await;
    assert_eq!(members.expect("a list").members.len(), 2);
}

#[tokio::test]
async fn a_store_over_its_quota_accepts_writes_again() {
    let cluster = Cluster::start("guide-quota", 1, &["--quota-backend-bytes", "2000000"]).await;
    let page = Page::read(&cluster);
    let client = cluster.client();
    let big = |key: &'static str| put_request(key, vec![7; 500_000]);
    let refusal = testkit::until("the quota is exceeded", async || client.put(big("big")).await.err()).await;
    assert!(refusal.has_message("etcdserver: mvcc: database space exceeded"), "{refusal:?}");
    let [compact] = &page.commands("Over the quota")[..] else { panic!("one block of commands") };
    page.run("etcdctl --endpoints 10.0.0.1:2379 del big").await;
    page.run(&compact.replace("etcdctl ", "etcdctl --endpoints 10.0.0.1:2379 ")).await;
    testkit::until("writes are accepted again", async || client.put(big("after")).await.ok()).await;
}
