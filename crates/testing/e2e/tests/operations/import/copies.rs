//! Backup jobs from the time of etcd copy `member/snap/db`. `etcdutl` restores such a copy, or says why it cannot.

use crate::import::refused;
use std::os::unix::fs::{MetadataExt, symlink};
use testkit::manual::Page;
use testkit::{Cluster, until};

/// Replaces the member's only segment with two others: it seals the first, and a sweep rewrites that.
const SWEEP: &str = "head -c 100000 /dev/zero | tr '\\0' x | etcdctl put large; etcdctl del large
    etcdctl compact --physical $(etcdctl get key -w fields | sed -n 's/\"Revision\" : //p'); etcdctl defrag";
/// Succeeds if the member's `snap/db` has links to all of its segments, and to no others.
const LINKED: &str =
    "diff <(cd m1/member/store; ls -i *.rev) <(cd m1/member/snap/db; ls -i *.rev | sed 's/[0-9]*_//' | sort -k2)";

async fn running(title: &str) -> (Cluster, Page) {
    let mut cluster = Cluster::plan(title, 1, &[]);
    let page = Page::read(&cluster);
    start(&mut cluster).await;
    put(&page, "first").await;
    (cluster, page)
}

async fn start(cluster: &mut Cluster) {
    cluster.start_all();
    cluster.leader().await;
}

/// Writes the key, and waits until a segment has it.
async fn put(page: &Page, value: &str) {
    page.run(&format!("etcdctl put key {value}")).await;
    until("the value is written", async || page.try_run(&format!("grep -q {value} m1/member/store/*.rev")).await.ok())
        .await;
}

/// Replaces the data of the member with a restored copy. Returns the value of the key.
async fn restored(cluster: &mut Cluster, page: &Page, arguments: &str) -> String {
    cluster.members[0].crash();
    let member = &cluster.members[0];
    let flags =
        format!("--name m1 --initial-cluster {} --initial-advertise-peer-urls {}", member.pair(), member.peer_url());
    page.run(&format!("rm -r m1; etcdutl snapshot restore {arguments} --data-dir m1 {flags}")).await;
    start(cluster).await;
    page.run("etcdctl get key --print-value-only").await.trim().to_owned()
}

async fn expect_refusal(page: &Page, copy: &str, cause: &str) {
    for command in [format!("status {copy}"), format!("restore {copy} --data-dir refused")] {
        let output = page.try_run(&format!("etcdutl snapshot {command}")).await.expect_err(&command);
        assert!(output.contains(cause), "{command}: {output}");
    }
    page.run("test ! -e refused/member").await;
}

#[tokio::test]
async fn each_kind_of_copy_is_restored() {
    let (mut cluster, page) = running("copies").await;
    page.run(SWEEP).await;
    put(&page, "second").await;

    page.run("cp -a m1/member/snap/db a; cp -r m1/member/snap b; mkdir c d e").await;
    page.run("tar -cC m1/member/snap db | tar -xC c; tar -cC m1/member snap wal | tar -xC d").await;
    page.run("tar -cC m1 member/snap/db | tar -xC e").await;
    put(&page, "third").await;

    for copy in ["a", "b", "c", "d", "e"] {
        let status = page
            .run(&format!("etcdutl hashkv {copy}; etcdutl du {copy}; etcdutl snapshot status {copy} -w json"))
            .await;
        assert!(status.contains("\"revision\":5"), "{status}");
        assert_eq!(restored(&mut cluster, &page, copy).await, "second");
    }
}

#[tokio::test]
async fn the_last_of_several_copies_to_one_place_counts() {
    let (mut cluster, page) = running("repeated-copies").await;
    page.run(&format!("{SWEEP}; mkdir merged; cp -r m1/member/snap merged; cp -a m1/member/snap/db nested")).await;

    // The new history begins with lower numbers of segments.
    restored(&mut cluster, &page, "nested").await;
    put(&page, "second").await;
    page.run("cp -r m1/member/snap merged; cp -a m1/member/snap/db nested").await;

    expect_refusal(&page, "nested", "/nested/db for the later one").await;
    assert_eq!(restored(&mut cluster, &page, "nested/db").await, "second");
    assert_eq!(restored(&mut cluster, &page, "merged").await, "second");
}

#[tokio::test]
async fn an_incomplete_copy_is_refused() {
    let (mut cluster, page) = running("incomplete-copies").await;
    page.run(SWEEP).await;
    put(&page, "second").await;
    page.run("cp -a m1/member/snap/db whole").await;

    for (change, cause) in [
        ("rm $last", ".rev is missing"),
        ("rm $first", ".rev is missing"),
        ("rm *.list", "lacks the file *.list"),
        ("truncate -s 0 *.list", ".list is truncated"),
        ("truncate -s -3 $first", "is damaged"),
        ("printf y | dd of=$first bs=1 seek=70 conv=notrunc", "is damaged"),
        ("rm *", "it has no data"),
        ("truncate -s -3 $last", "ends in the middle of a write, after revision 4"),
    ] {
        let names = "first=$(ls *.rev | sort -t_ -k2 | head -1); last=$(ls *.rev | sort -t_ -k2 | tail -1)";
        page.run(&format!("rm -rf copy; cp -a whole copy; cd copy; {names}; {change}")).await;
        expect_refusal(&page, "copy", cause).await;
    }
    assert_eq!(restored(&mut cluster, &page, "copy --skip-hash-check").await, "first");

    // The directory of a member has later writes in its log.
    expect_refusal(&page, "m1/member", "give a backup, or the directory that contains `member`").await;
}

#[tokio::test]
async fn a_copy_during_sweeps_fails_or_is_restored() {
    let (_cluster, page) = running("busy-copies").await;
    let sweeps = format!("for round in $(seq 15); do {SWEEP}; done");
    let copies = "for round in $(seq 300); do cp -a m1/member/snap/db part && mv part copy-$round; rm -rf part; done";
    tokio::join!(page.run(&sweeps), page.run(copies));

    // One of each set of files is enough.
    let distinct = "for copy in copy-*; do echo $copy $(ls $copy); done | sort -uk2 | cut -d' ' -f1";
    let copies = page.run(distinct).await;
    assert!(!copies.is_empty());
    for copy in copies.lines() {
        page.run(&format!("etcdutl snapshot restore {copy} --skip-hash-check --data-dir restored-{copy}")).await;
    }
}

#[tokio::test]
async fn the_links_follow_the_store() {
    let (mut cluster, page) = running("links").await;
    page.run(&format!("{SWEEP}; {LINKED}")).await;

    // A start does not take the link for that of a backup, which would make it copy the last segment.
    let segments = page.run("ls -i m1/member/store/*.rev").await;
    cluster.members[0].crash();
    start(&mut cluster).await;
    assert_eq!(page.run("ls -i m1/member/store/*.rev").await, segments);

    for change in
        ["rm m1/member/snap/db/*", "touch m1/member/snap/db/old.rev", "mv m1 old; cp -r old m1", "cp -al m1 new"]
    {
        cluster.members[0].crash();
        page.run(change).await;
        start(&mut cluster).await;
        page.run(LINKED).await;
    }

    page.run("find m1/member/snap -type f -delete").await;
    until("the links are back", async || page.try_run(LINKED).await.ok()).await;

    // An obstacle, such as a full disk, delays the links only while it lasts.
    page.run(&format!("mkdir m1/member/snap/db/list.new; {SWEEP}; rmdir m1/member/snap/db/list.new")).await;
    until("there is a list", async || page.try_run("ls m1/member/snap/db/*.list").await.ok()).await;
    page.run(LINKED).await;

    page.run(SWEEP.trim_end_matches("; etcdctl defrag")).await;
    cluster.members[0].terminate().await;
    page.run(&format!("etcdutl defrag --data-dir m1; {LINKED}; cp -a m1/member/snap/db stopped")).await;
    page.run("etcdutl export --data-dir m1; test ! -e m1/member/before-export/guard").await;
    start(&mut cluster).await;
    page.run(LINKED).await;
    assert_eq!(restored(&mut cluster, &page, "stopped").await, "first");
}

#[tokio::test]
async fn links_that_a_member_has_not_kept_are_refused() {
    let (mut cluster, page) = running("stale-links").await;
    cluster.members[0].terminate().await;

    // Like an earlier build, a member that does not see the links writes to a copy of the last segment.
    page.run("mv m1/member/snap/db unseen").await;
    start(&mut cluster).await;
    put(&page, "second").await;
    cluster.members[0].terminate().await;

    expect_refusal(&page, "unseen", "is out of date").await;
}

#[tokio::test]
async fn a_member_does_not_ignore_a_copy_that_was_put_back() {
    let (mut cluster, page) = running("unpacked-copy").await;
    page.run("cp -a m1/member/snap/db copy").await;
    cluster.members[0].terminate().await;

    page.run("cp -a copy m1/member/snap/db").await;
    assert!(refused(&mut cluster.members[0]).await.contains("but it contains copy"));

    page.run("rm -r m1/member/snap/db; cp -a copy m1/member/snap/db").await;
    assert!(refused(&mut cluster.members[0]).await.contains("has the files of an older copy"));

    page.run("rm -r m1/member; mkdir -p m1/member/snap; cp -a copy m1/member/snap/db").await;
    assert!(refused(&mut cluster.members[0]).await.contains("is a copy from another data directory"));
    page.run("mv m1/member unpacked").await;
    assert_eq!(restored(&mut cluster, &page, "unpacked").await, "first");
}

#[tokio::test]
async fn a_copy_that_is_put_back_does_not_overwrite_the_store() {
    let (mut cluster, page) = running("overwriting-copy").await;
    let put_back =
        "cksum m1/member/store/*.rev >before; cp -r copy/snap m1/member; cksum m1/member/store/*.rev | cmp before";

    // The copied segment grows, and the member stops.
    page.run("mkdir copy; cp -r m1/member/snap copy").await;
    put(&page, "second").await;
    cluster.members[0].terminate().await;
    page.run(put_back).await;
    assert!(refused(&mut cluster.members[0]).await.contains("has the files of an older copy"));
    page.run("rm -r copy/snap m1/member/snap/db").await;
    start(&mut cluster).await;

    // The copied segment grows and is sealed, and the member crashes.
    page.run("cp -r m1/member/snap copy").await;
    put(&page, "third").await;
    page.run(SWEEP).await;
    cluster.members[0].crash();
    page.run(put_back).await;
    start(&mut cluster).await;
    assert_eq!(page.run("etcdctl get key --print-value-only").await, "third\n");
}

#[tokio::test]
async fn segments_that_a_copy_has_emptied_return_from_their_links() {
    let (mut cluster, page) = running("emptied-segments").await;
    page.run(SWEEP).await;
    cluster.members[0].terminate().await;
    page.run("for file in m1/member/store/*.rev; do rm $file; touch $file; done").await;

    assert!(refused(&mut cluster.members[0]).await.contains("does not know hard links"));
    let refusal = page.try_run("etcdutl snapshot restore m1 --data-dir other").await.expect_err("a refusal");
    page.run(refusal.split('`').nth(1).expect("a command")).await;

    start(&mut cluster).await;
    assert_eq!(page.run("etcdctl get key --print-value-only").await, "first\n");
}

#[tokio::test]
async fn a_copy_of_a_member_that_has_not_joined_is_refused() {
    let mut cluster = Cluster::plan("early-copy", 3, &[]);
    let page = Page::read(&cluster);
    cluster.members[0].start();
    until("there is a copy", async || page.try_run("ls m1/member/snap/db/*.list").await.ok()).await;
    cluster.members[0].crash();

    page.run("cp -a m1/member/snap/db copy").await;
    expect_refusal(&page, "copy", "was still joining the cluster").await;
}

#[tokio::test]
async fn a_copy_serves_wherever_a_snapshot_does() {
    let (_cluster, page) = running("copy-as-snapshot").await;
    page.run("cp -a m1/member/snap/db copy").await;

    assert!(page.run("etcdctl history key --archive copy").await.contains("first"));
    page.run("etcdutl cluster restore copy --output restored --yes m1=127.0.0.1").await;
    page.run("grep -q first restored/m1/data/member/store/*.rev").await;
    page.run("test -z \"$(grep archive-location: restored/m1/etcd.yaml | grep -v '^#')\"").await;
}

#[tokio::test]
async fn a_member_runs_without_links() {
    let mut cluster = Cluster::plan("no-links", 1, &[]);
    let (page, member) = (Page::read(&cluster), cluster.members[0].data.join("member"));
    let other_disk = tempfile::tempdir_in("/dev/shm").expect("a directory in memory");
    std::fs::create_dir_all(&member).and_then(|()| symlink(&other_disk, member.join("store"))).expect("a link");
    let [here, there] = [&*member, other_disk.path()].map(|dir| dir.metadata().expect("it exists").dev());
    assert_ne!(here, there);

    start(&mut cluster).await;
    cluster.members[0].logged("so a copy of that directory is no backup").await;
    page.run(&format!("{SWEEP}; cp -r m1/member/snap copy")).await;
    expect_refusal(&page, "copy", "could not create hard links").await;
}
