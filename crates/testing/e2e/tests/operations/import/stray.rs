//! Files that file systems and file managers leave in a data directory stop neither a member nor a tool.

use crate::import::{expect_etcdutl, refused};
use testkit::Cluster;
use testkit::manual::Page;

/// Puts stray files into every directory of the member.
const SCATTER: &str = "for dir in $(find m1 wal -type d ! -name @eaDir ! -name lost+found); do
    mkdir -p $dir/@eaDir $dir/lost+found
    touch $dir/{.DS_Store,Thumbs.db,.nfs0001,._db,._0000000000000000-0000000000000000.wal,@eaDir/db}
done";

#[tokio::test]
async fn in_every_directory() {
    let mut cluster = Cluster::plan("stray", 1, &[]);
    let (page, wal) = (Page::read(&cluster), cluster.directory.join("wal").display().to_string());
    cluster.members[0].flags(&["--wal-dir", &wal]);
    page.run("mkdir -p wal/log m1/member/{log,store,snap/db}; echo text > m1/member/snap/db/notes.txt").await;
    page.run("cd m1/member/snap/db; mkdir .snapshot .snap a.db; mkfifo pipe; touch {,eh}thumbs.db").await;
    for tool in [&["defrag"][..], &["export", "--wal-dir", &wal], &["defrag"]] {
        page.run(SCATTER).await;
        cluster.start_all();
        cluster.leader().await;
        page.run("etcdctl put key value; etcdctl snapshot save saved").await;
        cluster.members[0].terminate().await;
        page.run(SCATTER).await;
        expect_etcdutl(&cluster.members[0], tool, 0, "");
        page.run(&format!("{SCATTER}; etcdutl hashkv m1")).await;
    }
    page.run("test -f m1/member/before-export/guard/notes.txt").await;

    for (name, write) in [("backup.enc", "echo x"), ("etcd-backup.lz4", "echo x"), ("nightly", "echo Salted__")] {
        page.run(&format!("{write} > m1/member/snap/db/{name}")).await;
        expect_etcdutl(&cluster.members[0], &["export", "--wal-dir", &wal], 1, &format!("but it contains {name}"));
        page.run(&format!("rm m1/member/snap/db/{name}")).await;
    }
    // A database is recognised by its contents, too.
    page.run("mkdir m1/member/snap/db/copy; cp saved m1/member/snap/db/copy").await;
    assert!(refused(&mut cluster.members[0]).await.contains("but it contains copy"));
    page.run("rm -r m1/member; etcdutl snapshot restore saved --data-dir m1; test -f m1/@eaDir/db").await;
    assert!(page.run("etcdutl snapshot status m1 -w json").await.contains("\"revision\":4"));
}
